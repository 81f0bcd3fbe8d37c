//! Tells when a program has started, and why it has not.

use std::net::SocketAddr;

use super::Program;

/// The progress of a host's first start.
#[derive(Debug)]
pub(super) struct Start {
    host: String,
    port: Option<u16>,
    /// If set, only a line with this text makes it ready.
    line: Option<String>,
    listening: Vec<SocketAddr>,
    waits_for_disk: bool,
    pub is_ready: bool,
    /// Whether it has exited successfully.
    pub has_completed: bool,
    /// How often it has failed, and why it has last done so.
    pub exits: usize,
    pub last_error: Option<String>,
}

impl Start {
    pub fn new(host: &str, program: &Program) -> Self {
        Start {
            host: host.to_owned(),
            port: program.port,
            line: program.ready_line.clone(),
            listening: Vec::new(),
            waits_for_disk: false,
            is_ready: false,
            has_completed: false,
            exits: 0,
            last_error: None,
        }
    }

    /// Computation takes no time, so a server that listens and waits for no sync has finished its start.
    pub fn update(&mut self, listening: Vec<SocketAddr>, waits_for_disk: bool) {
        let is_awaited = |address: &SocketAddr| match self.port {
            Some(port) => address.port() == port,
            None => !address.ip().is_loopback(),
        };
        self.is_ready |= self.line.is_none() && !waits_for_disk && listening.iter().any(is_awaited);
        (self.listening, self.waits_for_disk) = (listening, waits_for_disk);
    }

    /// Returns whether this line has made it ready.
    pub fn read(&mut self, line: &str) -> bool {
        let is_awaited = !self.is_ready && self.line.as_ref().is_some_and(|it| line.contains(it));
        self.is_ready |= is_awaited;
        is_awaited
    }

    /// Returns an address if it listens only where other hosts cannot reach it.
    pub fn private_address(&self) -> Option<SocketAddr> {
        self.listening
            .first()
            .copied()
            .filter(|_| self.listening.iter().all(|it| it.ip().is_loopback()))
    }

    /// Returns a further line for a message.
    pub fn describe_last_error(&self) -> String {
        self.last_error.as_ref().map_or_default(|error| format!("\n{error}"))
    }

    pub fn end(&mut self, error: Option<&str>) {
        self.has_completed = error.is_none();
        self.is_ready |= self.has_completed;
        self.exits += usize::from(error.is_some());
        self.last_error = error.map(str::to_owned);
        self.listening.clear();
    }

    /// Returns whether it has finished its start, and other hosts can reach one of the wanted ports.
    pub fn is_listening(&self, is_wanted: impl Fn(u16) -> bool) -> bool {
        !self.waits_for_disk
            && self.listening.iter().any(|it| !it.ip().is_loopback() && is_wanted(it.port()))
    }

    pub fn describe(&self) -> String {
        let addresses = Vec::from_iter(self.listening.iter().map(SocketAddr::to_string)).join(", ");
        let problem = match self.port {
            _ if let Some(line) = &self.line => format!("it has not printed {line:?}"),
            _ if self.listening.is_empty() => {
                "it listens on no TCP port, and has not exited. If it is meant to do neither, do not await `sim.program`"
                    .to_owned()
            }
            Some(port) if self.listening.iter().all(|address| address.port() != port) => {
                format!("it listens on {addresses}, but not on port {port}")
            }
            None if self.private_address().is_some() => {
                format!(
                    "it listens only on {addresses}, which other hosts cannot reach. Make it listen on 0.0.0.0"
                )
            }
            _ => "it still waits for its disk".to_owned(),
        };
        let error = self.last_error.as_ref().map_or_default(|error| format!("; {error}"));
        format!("\n  the test waits for the start of {}, but {problem}{error}", self.host)
    }
}
