//! Stands between an unchanged test suite and a stack. It shields the suite from faults where that is safe, and notes
//! the errors that reach it all the same.
//!
//! A gateway runs on the suite's host. It listens on the published ports, and takes the suite's connections to the
//! services' own addresses too.
//!
//! | module | content |
//! |---|---|
//! | `repeat`, `refusals` | repeats requests, and finds the errors in responses |
//! | `http`, `transfer`, `framing` | HTTP/1: a connection, the bytes of an exchange, and the ends of its messages |
//! | `http2` | HTTP/2 and gRPC |
//! | `relay` | passes on other protocols |
//! | `pace` | the suite's clock |
//! | `log` | what the suite has experienced |

mod framing;
mod http;
mod http2;
mod log;
pub(super) mod pace;
mod refusals;
mod relay;
mod repeat;
mod transfer;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use harness_wire::{Decoder, Sender};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::sleep;

use self::log::Log;
use super::Program;
use super::driver::{self, Purpose};
use super::drives::programs;
use super::stack::listeners_of;
use crate::hosts::clients;
use crate::hosts::launch::{erase, start_host};
use crate::hosts::machines::machines;
use crate::model::error::Result;
use crate::model::outcome::Reason;
use crate::model::suite::{Pass, Protocol, Refusal, Role};
use crate::model::wording::Phrase;
use crate::state::disturbance::{Disturbance, disturbance};
use crate::state::{config, world};

const FIRST_BACKOFF: Duration = Duration::from_millis(250);
/// A pool can find a dead connection long after a fault, so this many repeats are always allowed.
const REPEATS_MIN: u32 = 3;
/// The ports for the services' own addresses start here, below those that clients get.
const PRIVATE_PORTS: u16 = 20_000;
/// The head of a request is seldom longer, and its first line is enough.
const PEEKED_BYTES: usize = 8192;

/// Starts a task of a gateway.
#[expect(
    clippy::disallowed_methods,
    reason = "it is not `Send`, and stops with the gateway's own host"
)]
fn spawn(task: impl Future + 'static) {
    tokio::task::spawn_local(task);
}

#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// Whether it only forwards bytes.
    pub is_plain: bool,
    /// Patterns for `METHOD PATH`, and whether they are safe to repeat. The last one that matches counts.
    pub repeats: Vec<(String, bool)>,
    /// How long the services may take to recover from a fault.
    pub recovery_time: Duration,
    /// How long a command may run after that.
    pub timeout: Duration,
}

/// The port of a service.
#[derive(Clone)]
pub(crate) struct Destination {
    pub name: String,
    pub address: SocketAddr,
}

impl Destination {
    fn current_address(&self) -> SocketAddr {
        SocketAddr::new(machines().follow(self.address.ip()), self.address.port())
    }

    /// Returns a function that says whether its present program has stopped since, in a run with faults.
    fn watch_server(&self) -> impl Fn() -> bool + use<> {
        let servers = programs().servers.borrow().clone();
        let server = servers.into_iter().find(|(host, _)| world().ip(host) == self.address.ip());
        move || {
            server.as_ref().is_some_and(|(_, program)| program.strong_count() == 0)
                && disturbance().borrow().first_start().is_some()
        }
    }
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Gate {
    Unbound,
    Closed,
    /// A command waits with its first connection.
    Called,
    Open,
}

pub(crate) struct Gateway {
    host: String,
    /// Which copy of the suite it serves, if that runs under faults.
    copy: Option<usize>,
    rules: Rules,
    /// By the port on which it listens.
    destinations: BTreeMap<u16, Destination>,
    gate: watch::Sender<Gate>,
    log: Log,
    /// Whether a request of the present command has still failed after the time for a recovery.
    has_given_up: Cell<bool>,
}

impl Gateway {
    /// Adds a host with a closed gateway.
    pub async fn start(
        (host, copy): (&str, Option<usize>),
        rules: &Rules,
        mut destinations: BTreeMap<u16, Destination>,
    ) -> Rc<Self> {
        let free = Vec::from_iter(
            (PRIVATE_PORTS..).take(1000).filter(|it| !destinations.contains_key(it)),
        );
        let listeners =
            Vec::from_iter(programs().hosts.borrow().keys().flat_map(|host| listeners_of(host)));
        destinations.extend(free.into_iter().zip(listeners));
        let gateway = Rc::new(Gateway {
            host: host.to_owned(),
            copy,
            rules: rules.clone(),
            destinations,
            gate: watch::Sender::new(Gate::Unbound),
            log: Log::default(),
            has_given_up: Cell::default(),
        });
        let own = gateway.clone();
        start_host(host, "", erase(async move |_| own.listen().await));
        programs().gateways.borrow_mut().insert(host.to_owned(), gateway.clone());
        gateway.reach(Gate::Closed).await;
        gateway
    }

    /// Waits until a command has connected.
    pub async fn called(&self) {
        self.reach(Gate::Called).await;
    }

    pub fn open(&self) {
        self.gate.send_replace(Gate::Open);
    }

    /// Treats these refusals as expected answers, in addition to the baseline's refusals.
    pub fn expect(&self, refusals: BTreeSet<Refusal>) {
        self.log.expected.replace(refusals);
    }

    async fn reach(&self, state: Gate) {
        _ = self.gate.subscribe().wait_for(|gate| *gate >= state).await;
    }

    /// Starts a command on its host at once.
    pub fn run(self: &Rc<Self>, program: &Program) -> impl Future<Output = Pass> + use<> {
        let (own, program) = (self.clone(), program.clone());
        self.has_given_up.set(false);
        let client = clients::start(&self.host, async move |env| {
            let Rules { timeout, .. } = own.rules;
            let limit = async {
                if tokio::time::timeout(timeout, own.called()).await.is_err() {
                    return "has neither connected nor ended";
                }
                own.reach(Gate::Open).await;
                sleep(timeout).await;
                Disturbance::calm(own.rules.recovery_time + timeout).await;
                "has not ended"
            };
            let failure = tokio::select! {
                biased;
                result = driver::run(&program, &env, Purpose::Suite(&own)) => {
                    result.err().map(|error| error.reason())
                }
                problem = limit => Some(Reason::from(format!(
                    "{} {problem} within {timeout:?} of virtual time; see {}",
                    program.command.name,
                    config().wording.say(Phrase::Timeout)
                ))),
            };
            let first_start = disturbance().borrow().first_start().unwrap_or(Duration::MAX);
            Ok(Pass { failure, ..own.log.take(own.copy.map_or(Duration::ZERO, |_| first_start)) })
        });
        async { client.wait().await.expect("no fault reaches its host") }
    }

    /// Returns where a command's connection to another host goes instead.
    pub(super) fn route(&self, to: SocketAddr) -> Option<SocketAddr> {
        let own = world().ip(&self.host);
        if to.ip().is_loopback() || to.ip() == own {
            return None;
        }
        let port = self
            .destinations
            .iter()
            .find(|(_, it)| it.current_address() == to)
            .map(|(port, _)| *port);
        if port.is_none() {
            let to = Destination { name: to.to_string(), address: to };
            self.log.speaks(Protocol::Other);
            // Nothing tells when it ends.
            std::mem::forget(self.log.connection(&to, Some("has bypassed the gateway")));
        }
        Some(SocketAddr::new(own, port?))
    }

    /// Returns the pass that this run imitates, and whether its failed attempts reach the service.
    fn script<T>(&self, read: impl FnOnce(&Pass, bool) -> Option<T>) -> Option<T> {
        let Role::Imitation { of, failed_attempts_arrive } = &config().guidance.role else {
            return None;
        };
        read(&of.copies[self.copy?], *failed_attempts_arrive)
    }

    async fn listen(self: &Rc<Self>) -> Result {
        let mut listeners = Vec::new();
        for (port, to) in &self.destinations {
            listeners.push((TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).await?, to));
        }
        self.gate.send_replace(Gate::Closed);
        let accept = async |(listener, to): &(TcpListener, &Destination)| -> Result {
            loop {
                spawn(self.clone().serve(listener.accept().await?.0, (*to).clone()));
            }
        };
        try_join_all(listeners.iter().map(accept)).await.map(drop)
    }

    async fn serve(self: Rc<Self>, mut client: TcpStream, to: Destination) -> io::Result<()> {
        self.gate.send_if_modified(|gate| {
            *gate == Gate::Closed && std::mem::replace(gate, Gate::Called) != *gate
        });
        self.reach(Gate::Open).await;
        client.set_nodelay(true)?;
        if self.rules.is_plain && !matches!(config().guidance.role, Role::Outage) {
            let result = async {
                tokio::io::copy_bidirectional(&mut client, &mut connect(&to).await?).await
            };
            return result.await.map(drop).or_else(|_| client.set_zero_linger());
        }
        let began = world().now();
        let server = self.connect(&to).await?;
        let (mut first, mut greeting) = (vec![0; PEEKED_BYTES], vec![0; PEEKED_BYTES]);
        let waited = world().now() - began;
        let has_other_protocol = async {
            // A server of HTTP/2 does not wait for its client either.
            let count = server.peek(&mut greeting).await.unwrap_or_default();
            if Decoder::begins_streams(Sender::Server, &greeting[..count]) {
                std::future::pending().await
            }
        };
        let count = tokio::select! {
            biased;
            count = client.peek(&mut first) => count?,
            () = has_other_protocol => 0,
        };
        if Decoder::begins_streams(Sender::Client, &first[..count]) {
            http2::serve(&self, (client, server), &to, waited).await.map_err(io::Error::other)?;
        } else if framing::is_request(&first[..count]) {
            http::serve(&self, (client, server), &to, waited).await?;
        } else {
            relay::relay(&self, client, server, &to).await;
        }
        Ok(())
    }

    /// Whatever has not arrived is safe to repeat.
    async fn connect(&self, to: &Destination) -> io::Result<TcpStream> {
        let entry = self.log.connection(to, Some("has not been accepted"));
        let (mut repeats, _waiting) = (0, self.log.wait());
        loop {
            match self.in_time(connect(to)).await {
                Err(_) if self.wait_to_repeat(repeats).await => repeats += 1,
                Err(error) => {
                    if self.has_given_up.get() {
                        self.log.note_closed(to);
                    }
                    return Err(error);
                }
                result => return result.inspect(|_| entry.update(|it| it.awaited = None)),
            }
        }
    }

    /// Ends an attempt that a fault has left without an answer, as a host that has lost its power does.
    async fn in_time<T>(&self, attempt: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let began = world().now();
        let overdue = async {
            _ = disturbance().subscribe().wait_for(|it| it.ended > 0 && it.last_end >= began).await;
            Disturbance::calm(self.rules.recovery_time / 2).await;
        };
        tokio::select! {
            biased;
            result = attempt => result,
            () = overdue => Err(ErrorKind::TimedOut.into()),
        }
    }

    /// Returns whether a failed attempt may be repeated. That waits for the end of the faults, because the first
    /// attempt could otherwise take effect after later writes, which no service can prevent.
    async fn wait_to_repeat(&self, repeats: u32) -> bool {
        let deadline = || disturbance().borrow().calm_at(self.rules.recovery_time);
        if deadline().is_zero() {
            return false;
        } else if world().now() >= deadline() && (repeats >= REPEATS_MIN || self.has_given_up.get())
        {
            self.has_given_up.set(true);
            return false;
        }
        Disturbance::calm(Duration::ZERO).await;
        world().deliver_delayed();
        let backoff = FIRST_BACKOFF * 2u32.pow(repeats.min(7));
        let left = deadline().checked_sub(world().now()).filter(|left| !left.is_zero());
        sleep(left.map_or(backoff, |left| left.min(backoff))).await;
        true
    }
}

async fn connect(to: &Destination) -> io::Result<TcpStream> {
    let server = TcpStream::connect(to.current_address()).await?;
    server.set_nodelay(true).map(|()| server)
}
