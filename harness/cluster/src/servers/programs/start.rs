//! Tells when a program has started, and why it has not.

use std::net::SocketAddr;

/// The progress of a host's first start.
#[derive(Debug)]
pub(super) struct Start {
    host: String,
    port: Option<u16>,
    listening: Vec<SocketAddr>,
    pub is_ready: bool,
}

impl Start {
    pub fn new(host: &str, port: Option<u16>) -> Self {
        Start { host: host.to_owned(), port, listening: Vec::new(), is_ready: false }
    }

    /// Computation takes no time, so a server that listens and waits for no sync has finished its start.
    pub fn update(&mut self, listening: Vec<SocketAddr>, waits_for_disk: bool) {
        let is_awaited = |address: &SocketAddr| match self.port {
            Some(port) => address.port() == port,
            None => !address.ip().is_loopback(),
        };
        self.is_ready |= !waits_for_disk && listening.iter().any(is_awaited);
        self.listening = listening;
    }

    pub fn describe(&self) -> String {
        let addresses = Vec::from_iter(self.listening.iter().map(SocketAddr::to_string)).join(", ");
        let is_private = self.listening.iter().all(|address| address.ip().is_loopback());
        let problem = match self.port {
            _ if self.listening.is_empty() => {
                "it listens on no TCP port, and has not exited. If it is meant to do neither, do not await `sim.program`"
                    .to_owned()
            }
            Some(port) if self.listening.iter().all(|address| address.port() != port) => {
                format!("it listens on {addresses}, but not on port {port}")
            }
            None if is_private => {
                format!(
                    "it listens only on {addresses}, which other hosts cannot reach. Make it listen on 0.0.0.0"
                )
            }
            _ => "it still waits for its disk".to_owned(),
        };
        format!("\n  the test waits for the start of {}, but {problem}", self.host)
    }
}
