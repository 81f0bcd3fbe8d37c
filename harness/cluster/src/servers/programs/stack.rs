//! The services that a suite tests, and the ports at which it reaches them.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::time::timeout;

use super::Program;
use super::drives::programs;
use super::exec;
use super::gateway::Destination;
use super::host::{self, Starting};
use super::start::Start;
use crate::hosts::names::names;
use crate::model::error::Result;
use crate::state::world;

/// How long a service may take to listen or to complete. Waiting costs no real time.
const START_LIMIT: Duration = Duration::from_mins(5);
/// A service that has run this long without listening is a worker.
const QUIET_TIME: Duration = Duration::from_secs(10);
/// A service that has failed this often does not just wait for its database. Each start costs real time.
const EXITS_MAX: usize = 20;

/// Running services, which an unchanged test suite can [check](Stack::check). `Sim::compose` returns one too.
#[derive(Clone, Debug, Default)]
pub struct Stack {
    pub(super) hosts: Vec<String>,
    /// The address behind each port of the suite's `localhost`.
    pub(super) published: BTreeMap<u16, String>,
}

impl Stack {
    /// Returns a stack without services.
    pub fn new() -> Self {
        Stack::default()
    }

    /// Starts a [program](crate::Sim::program), and waits until it listens, has run for ten seconds without listening,
    /// or has exited successfully. Each of its ports is [published](Self::publish) as itself, unless that is taken.
    ///
    /// # Errors
    /// Other hosts cannot reach it, or it has not printed its [ready line](Program::ready_line).
    pub async fn add(&mut self, name: &str, program: impl Into<Program>) -> Result {
        let program = program.into();
        let goal = match (&program.ready_line, program.port) {
            (Some(_), _) => Goal::Readiness,
            (None, Some(port)) => Goal::Ports(vec![port]),
            (None, None) => Goal::Any,
        };
        let Starting(start) = host::start(name, "", program);
        let is_running = await_start(name, start.clone(), &goal).await?;
        if let Some(address) =
            start.borrow().private_address().filter(|_| matches!(goal, Goal::Any))
        {
            return Err(format!("{name} listens only on {address}, which other hosts cannot reach. Make it listen on 0.0.0.0").into());
        }
        self.hosts.extend(is_running.then(|| name.to_owned()));
        for Destination { name, address } in listeners_of(name) {
            self.published.entry(address.port()).or_insert(name);
        }
        Ok(())
    }

    /// Lets a suite reach an address such as `api:80` at a port of `localhost`.
    pub fn publish(&mut self, port: u16, address: &str) {
        self.published.insert(port, address.to_owned());
    }

    /// Keeps the faults of [`check`](Self::check) away from a service and its replicas.
    ///
    /// # Errors
    /// No such service is running.
    pub fn spare(&mut self, service: &str) -> Result {
        let hosts = self.hosts_of(service)?;
        self.hosts.retain(|host| !hosts.contains(host));
        Ok(())
    }

    /// Returns the hosts of all services that have not completed, for [`Sim::chaos`](crate::Sim::chaos).
    pub fn services(&self) -> Vec<String> {
        self.hosts.clone()
    }

    /// Returns the address behind a published port, such as `api:80` for `8080:80`.
    pub fn address(&self, published: u16) -> Option<String> {
        self.published.get(&published).cloned()
    }

    /// Returns a command with the image, the variables and the directory of a service, for a [`Suite`](crate::Suite).
    /// It shares no volume with the service, and reaches that service's ports on `localhost` too.
    ///
    /// # Errors
    /// There is no such service, or the command is empty.
    pub fn command(
        &self,
        service: &str,
        words: impl IntoIterator<Item: Into<String>>,
    ) -> Result<Program> {
        let host = self.hosts_of(service)?.swap_remove(0);
        let words = Vec::from_iter(words.into_iter().map(Into::into));
        let program = programs().hosts.borrow()[&host].sibling(&words)?;
        #[cfg(feature = "images")]
        let program = program.without_shared_volumes();
        Ok(Program { hostname: None, stop_signal: None, neighbour: Some(host), ..program })
    }

    fn hosts_of(&self, service: &str) -> Result<Vec<String>> {
        let all = Vec::from_iter(programs().hosts.borrow().keys().cloned());
        let is_replica = |host: &str| {
            host.rsplit_once('-').is_some_and(|it| it.0 == service && it.1.parse::<u32>().is_ok())
        };
        let own = match all.iter().any(|host| host == service) {
            true => vec![service.to_owned()],
            false => all.iter().filter(|host| is_replica(host)).cloned().collect(),
        };
        match own.is_empty() {
            true => {
                Err(format!("there is no service {service:?}; expected one of {}", all.join(", "))
                    .into())
            }
            false => Ok(own),
        }
    }

    /// Returns what a command reaches on `localhost`.
    pub(crate) async fn ports_of(&self, command: &Program) -> Result<BTreeMap<u16, Destination>> {
        let mut ports = BTreeMap::new();
        for (port, name) in &self.published {
            let host = name.rsplit_once(':').map_or("", |(host, _)| host);
            if !names().is_published(host) {
                self.hosts_of(host)
                    .map_err(|error| error.context(format!("cannot publish {name}")))?;
            }
            let address = lookup_host(name).await?.next().expect("a lookup has a result");
            ports.insert(*port, Destination { name: name.clone(), address });
        }
        ports.extend(
            command
                .neighbour
                .iter()
                .flat_map(|it| listeners_of(it))
                .map(|it| (it.address.port(), it)),
        );
        Ok(ports)
    }

    pub(crate) fn describe_ports(&self) -> String {
        let ports =
            self.published.iter().map(|(port, address)| format!("localhost:{port} is {address}"));
        match Vec::from_iter(ports).join(", ") {
            ports if ports.is_empty() => "the stack has no published port".to_owned(),
            ports => format!("for the suite, {ports}"),
        }
    }
}

/// Returns the ports of a host's program that other hosts can reach.
pub(super) fn listeners_of(host: &str) -> Vec<Destination> {
    let interface = programs().servers.borrow().get(host).and_then(|it| it.upgrade());
    let public = interface.iter().flat_map(|it| it.listening()).filter(|it| !it.ip().is_loopback());
    let ports = std::collections::BTreeSet::from_iter(public.map(|address| address.port()));
    let destination = |port| Destination {
        name: format!("{host}:{port}"),
        address: (world().ip(host), port).into(),
    };
    ports.into_iter().map(destination).collect()
}

/// When a service has started, unless it completes before.
#[cfg_attr(not(feature = "images"), expect(dead_code, reason = "only Compose has jobs"))]
pub(super) enum Goal {
    Completion,
    /// As for [`Starting`].
    Readiness,
    Ports(Vec<u16>),
    /// It listens, or has run for [`QUIET_TIME`].
    Any,
}

/// Returns whether the service has not completed.
pub(super) async fn await_start(
    host: &str,
    mut start: watch::Receiver<Start>,
    goal: &Goal,
) -> Result<bool, String> {
    let is_up = |it: &Start| {
        it.has_completed
            || match goal {
                Goal::Completion => false,
                Goal::Readiness => it.is_ready,
                Goal::Ports(ports) => it.is_listening(|port| ports.contains(&port)),
                Goal::Any => it.is_listening(|_| true),
            }
    };
    let wait = async {
        loop {
            let exits = start.borrow().exits;
            if let Ok(Ok(state)) =
                timeout(QUIET_TIME, start.wait_for(|it| is_up(it) || it.exits >= EXITS_MAX)).await
            {
                return is_up(&state);
            }
            if matches!(goal, Goal::Any) && start.borrow().exits == exits && exec::is_running(host)
            {
                return true;
            }
        }
    };
    let result = timeout(START_LIMIT, wait).await;
    let state = start.borrow();
    let problem = match (result, goal) {
        (Ok(true), _) => return Ok(!state.has_completed),
        (Ok(false), _) => format!("has failed {EXITS_MAX} times"),
        (_, Goal::Completion) => format!("has not completed within {START_LIMIT:?}"),
        (_, Goal::Readiness) => format!("has not printed its ready line within {START_LIMIT:?}"),
        (_, Goal::Ports(ports)) => {
            format!("has not started to listen on {} within {START_LIMIT:?}", ports[0])
        }
        (_, Goal::Any) => format!("has not started within {START_LIMIT:?}"),
    };
    Err(format!("{host} {problem}{}", state.describe_last_error()))
}
