//! Starts the services of a Compose file as hosts, in the order of `depends_on`.
//!
//! `file` reads it, and `services` turns each service into a program. Health checks run only until they pass, because
//! Compose uses them only for that order.

mod file;
mod services;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::try_join_all;
use harness_sim::program_driver::outside;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::drives::programs;
use super::exec;
use super::host::{self, Starting};
use super::start::Start;
use crate::hosts::names::names;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::state::world;
use file::{Condition, Project};
use services::{Health, Planned};

/// How long a service may take to listen or to complete. Waiting costs no real time.
const START_LIMIT: Duration = Duration::from_mins(5);
/// A service that has run this long without listening is a worker.
const QUIET_TIME: Duration = Duration::from_secs(10);

/// A Compose file, for [`Sim::compose`](crate::Sim::compose). It also converts from a path.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Sim::compose`"]
pub struct Compose {
    path: PathBuf,
    images: Option<PathBuf>,
}

impl Compose {
    /// Names a file, or a directory in which Compose finds its file and that file's override.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Compose { path: path.into(), images: None }
    }

    /// Sets the directory of saved images, in place of `ANATOMY_IMAGES`.
    pub fn images(self, directory: impl Into<PathBuf>) -> Self {
        Compose { images: Some(directory.into()), ..self }
    }
}

impl<P: AsRef<Path>> From<P> for Compose {
    fn from(path: P) -> Self {
        Compose::new(path.as_ref())
    }
}

/// The running services of a [`Compose`] file.
#[derive(Clone, Debug)]
pub struct Stack {
    hosts: Vec<String>,
    /// The service and its port behind each published one.
    published: BTreeMap<u16, (String, u16)>,
}

impl Stack {
    /// Returns the hosts of all services that have not completed, for [`Sim::chaos`](crate::Sim::chaos).
    pub fn services(&self) -> Vec<String> {
        self.hosts.clone()
    }

    /// Returns the address behind a published port, such as `api:80` for `8080:80`.
    pub fn address(&self, published: u16) -> Option<String> {
        self.published.get(&published).map(|(service, port)| format!("{service}:{port}"))
    }
}

/// How far a service has come.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Progress {
    Waiting,
    Started,
    Ready,
}

pub(crate) async fn start(compose: Compose) -> Result<Stack> {
    let explain = |why: String| format!("cannot start {}: {why}", compose.path.display());
    let path = compose.path.clone();
    let project = outside(move || Project::read(&path)).map_err(explain)?;
    let plan = |name: &String| {
        Planned::new(&compose, &project, name).map_err(|why| explain(format!("{name}: {why}")))
    };
    let services = project.services.keys().map(plan).collect::<Result<Vec<_>, _>>()?;
    let progress = BTreeMap::from_iter(
        services.iter().map(|it| (&*it.name, watch::Sender::new(Progress::Waiting))),
    );
    let run = async |service: &Planned| {
        for (name, condition) in &service.needs {
            let wanted =
                if *condition == Condition::Started { Progress::Started } else { Progress::Ready };
            // A dependency that is not required can be in another profile.
            if let Some(other) = progress.get(&**name) {
                _ = other.subscribe().wait_for(|it| *it >= wanted).await;
            }
        }
        let starts = start_hosts(service);
        progress[&*service.name].send_replace(Progress::Started);
        let must_complete = services
            .iter()
            .flat_map(|it| &it.needs)
            .any(|it| *it == (service.name.clone(), Condition::Completed));
        let hosts = service.hosts.iter().zip(starts);
        let running = try_join_all(
            hosts.map(|(host, start)| await_start(service, host, start, must_complete)),
        )
        .await?;
        progress[&*service.name].send_replace(Progress::Ready);
        Ok::<_, String>(running)
    };
    let hosts = try_join_all(services.iter().map(&run)).await.map_err(explain)?;
    programs().flush(None);
    let published = services.iter().flat_map(|service| {
        service
            .ports
            .iter()
            .filter_map(|(port, published)| Some(((*published)?, (service.name.clone(), *port))))
    });
    Ok(Stack {
        hosts: hosts.into_iter().flatten().flatten().collect(),
        published: published.collect(),
    })
}

fn start_hosts(service: &Planned) -> Vec<watch::Receiver<Start>> {
    let start = |host: &String| {
        // Exiting is how a container waits for its database.
        units().restart_on_error(host);
        let Starting(start) = host::start(host, "", service.program.clone());
        start
    };
    let starts = service.hosts.iter().map(start).collect();
    for alias in &service.aliases {
        names().add_addresses(alias, service.hosts.iter().map(|host| world().ip(host)));
    }
    starts
}

/// Returns the host, unless it has completed.
async fn await_start(
    service: &Planned,
    host: &str,
    mut start: watch::Receiver<Start>,
    must_complete: bool,
) -> Result<Option<String>, String> {
    let state = start.clone();
    let explain = |problem: String| {
        let error = state.borrow().last_error.as_ref().map_or_default(|error| format!("\n{error}"));
        format!("{host} {problem}{error}")
    };
    if let Some(health) = service.health.as_ref().filter(|_| !must_complete) {
        health.await_pass(host).await.map_err(|why| explain(format!("is not healthy: {why}")))?;
    }
    let is_up = |it: &Start| match &service.ports[..] {
        _ if it.has_completed || must_complete => it.has_completed,
        [] => it.is_listening(|_| true),
        ports => it.is_listening(|own| ports.iter().any(|(port, _)| *port == own)),
    };
    let wait = async {
        loop {
            let exits = start.borrow().exits;
            if timeout(QUIET_TIME, start.wait_for(is_up)).await.is_ok() {
                return;
            }
            let is_steady = start.borrow().exits == exits && exec::is_running(host);
            if is_steady && !must_complete && (service.ports.is_empty() || service.health.is_some())
            {
                return;
            }
        }
    };
    timeout(START_LIMIT, wait).await.map_err(|_| {
        let missing = if must_complete { "completed".to_owned() } else { "started".to_owned() };
        let ports = service
            .ports
            .first()
            .filter(|_| !must_complete)
            .map(|(port, _)| format!(" to listen on {port}"));
        explain(format!("has not {missing}{} within {START_LIMIT:?}", ports.unwrap_or_default()))
    })?;
    let has_completed = state.borrow().has_completed;
    Ok((!has_completed).then(|| host.to_owned()))
}

impl Health {
    /// As in Docker, the first check comes after one interval. An earlier one could reach a temporary server.
    async fn await_pass(&self, host: &str) -> Result<(), String> {
        let (end_of_start, mut failures) = (world().now() + self.start_period, 0);
        loop {
            sleep(if world().now() < end_of_start { self.start_interval } else { self.interval })
                .await;
            let result = timeout(self.timeout, exec::check(host, self.command.clone())).await;
            let Err(why) = result.unwrap_or(Err("its check has timed out".to_owned())) else {
                return Ok(());
            };
            failures += u32::from(world().now() >= end_of_start);
            if failures >= self.retries {
                return Err(why);
            }
        }
    }
}
