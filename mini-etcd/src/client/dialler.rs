//! Opens the connections of a client and names its random streams.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::host::BoxFuture;
use harness_env::{Env, Preemption, Rng};

use super::generation::Generation;
use super::quota::Label;
use super::transport::{Pings, Transport};

pub(super) struct Dialler {
    pub env: Env,
    /// The name of the client.
    pub name: Arc<str>,
    pub generation: Generation,
    pub pings: Option<Pings>,
}

impl Dialler {
    /// Returns the client's random stream for `what`.
    pub fn rng(&self, what: &str) -> Rng {
        self.env.rng(&format!("etcd-client {} {what}", self.name))
    }

    /// Returns the client's scheduling points for `what`.
    pub fn points(&self, what: &str) -> Preemption {
        self.env.preemption(&format!("etcd-client {} {what}", self.name))
    }

    /// Connects to an endpoint. Boxed, so that the crates of callers do not compile h2 again.
    pub fn dial(
        &self,
        endpoint: SocketAddr,
        settings: Preemption,
    ) -> BoxFuture<'_, io::Result<Arc<Transport>>> {
        let label = Label { client: self.name.clone(), endpoint };
        Box::pin(Transport::dial(&self.env, label, self.generation, self.pings, settings))
    }
}
