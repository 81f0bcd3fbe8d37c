//! How cluster components reach the apiservers.

use std::net::SocketAddr;

use harness_env::Env;
use mini_apiserver::Version;
use mini_apiserver::rest_client::{Client, Identity};

/// An apiserver address, and the release whose client-go the components use.
#[derive(Clone, Copy, Debug)]
pub struct ApiEndpoint {
    pub address: SocketAddr,
    pub release: Version,
}

impl ApiEndpoint {
    /// Returns a client for a long-running component.
    pub fn client(self, env: &Env, name: &str, user: Identity) -> Client {
        Client::new(env, name, self.address, user).for_release(env, self.release)
    }
}
