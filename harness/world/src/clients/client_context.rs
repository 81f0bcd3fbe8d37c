//! The context of a workload client.

use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;

use super::client_history::ClientHistory;
use super::session::Session;

/// The environment and settings of a workload's client.
pub struct ClientContext {
    /// The client's process.
    pub env: Env,
    /// The client's number in the workload, from 1.
    pub number: u32,
    /// The mean pause between two operations.
    pub pause: Duration,
    /// The addresses of etcd.
    pub endpoints: Vec<SocketAddr>,
    /// The timeout of a request.
    pub request_timeout: Duration,
    /// Records the results.
    pub history: ClientHistory,
}

impl ClientContext {
    /// Creates a session of the client. `what` and the client's number key its random streams.
    pub fn session(&self, what: &str) -> Session {
        let name = format!("{what} {}", self.number);
        Session::new(&self.env, &name, &self.endpoints, self.request_timeout)
    }
}
