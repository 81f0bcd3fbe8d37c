//! Runs a program as a host, and tells when it is ready.

use std::net::SocketAddr;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;

use super::Program;
use super::driver::{self, Purpose};
use crate::Sim;

/// The start of a program. Awaiting it waits until the program accepts TCP connections from other
/// hosts and has nothing left to do, or until it has exited successfully.
#[derive(Debug)]
#[non_exhaustive]
pub struct Starting(watch::Receiver<Start>);

/// The progress of a host's first start.
#[derive(Debug)]
pub(super) struct Start {
    host: String,
    port: Option<u16>,
    listening: Vec<SocketAddr>,
    pub is_ready: bool,
}

impl Start {
    /// Computation takes no time, so a server that listens and waits for no sync has finished its start.
    pub fn update(&mut self, listening: Vec<SocketAddr>, waits_for_disk: bool) {
        let is_awaited = |address: &SocketAddr| match self.port {
            Some(port) => address.port() == port,
            None => !address.ip().is_loopback(),
        };
        self.is_ready |= !waits_for_disk && listening.iter().any(is_awaited);
        self.listening = listening;
    }

    fn describe(&self) -> String {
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

impl IntoFuture for Starting {
    type Output = ();
    type IntoFuture = LocalBoxFuture<'static, ()>;

    fn into_future(self) -> Self::IntoFuture {
        let Starting(mut start) = self;
        if let Some(sim) = Sim::current() {
            sim.state().programs.awaited.borrow_mut().push(start.clone());
        }
        async move { _ = start.wait_for(|start| start.is_ready).await }.boxed_local()
    }
}

/// # Real programs
impl Sim {
    /// Adds a host that runs a real process: your binary, a [function](Program::function), or a
    /// server such as [`Postgres`](crate::Postgres).
    ///
    /// It starts again after each restart, with the same disk, which the test finds at
    /// [`dir`](Self::dir). A power loss undoes its unsynced writes. Its output becomes
    /// [events](Self::events), and an unsuccessful exit fails the test.
    ///
    /// ```no_run
    /// use anatomy_cluster::{Chaos, Postgres, Program, sim};
    ///
    /// sim().search(async |sim| {
    ///     let postgres = Postgres::new().migrations("migrations");
    ///     let api = Program::new("target/debug/api").env("DATABASE_URL", postgres.url("db"));
    ///     sim.program("db", postgres).await;
    ///     sim.program("api", api).await;
    ///     sim.chaos("db", &[Chaos::Kill, Chaos::LostReply]);
    ///     sim.get("http://api:8080/orders").await
    /// });
    /// ```
    ///
    /// # Panics
    /// If the name is taken or is not a valid host name.
    #[track_caller]
    pub fn program(self, name: &str, program: impl Into<Program>) -> Starting {
        self.program_in("", name, program)
    }

    /// Like [`program`](Self::program), in an availability zone.
    #[track_caller]
    pub fn program_in(self, zone: &str, name: &str, program: impl Into<Program>) -> Starting {
        let program: Program = program.into();
        let (start, starting) = watch::channel(Start {
            host: name.to_owned(),
            port: program.port,
            listening: Vec::new(),
            is_ready: false,
        });
        self.host_in(zone, name, async move |env| {
            driver::run(&program, &env, Purpose::Host(&start)).await?;
            start.send_modify(|start| start.is_ready = true);
            Ok(())
        });
        Starting(starting)
    }

    /// Explains why the programs that the test has awaited are not ready, one per line.
    pub(crate) fn describe_starts(self) -> String {
        let state = self.state();
        let awaited = state.programs.awaited.borrow();
        let starts = awaited.iter().map(watch::Receiver::borrow);
        starts.filter(|start| !start.is_ready).map(|start| start.describe()).collect()
    }
}
