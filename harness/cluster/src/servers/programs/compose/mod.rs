//! Starts the services of a Compose file as hosts, in the order of `depends_on`.
//!
//! `file` reads it, and `services` turns each service into a program. Health checks run only until they pass, because
//! Compose uses them only for that order.

mod file;
mod services;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use futures_util::future::try_join_all;
use harness_sim::program_driver::outside;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::drives::programs;
use super::exec;
use super::host::{self, Starting};
use super::stack::{self, Goal, Stack};
use super::start::Start;
use crate::hosts::names::names;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::model::naming::TEST_HOST;
use crate::state::world;
use file::{Condition, Project};
use services::{Health, Planned};

/// A Compose file, for [`Sim::compose`](crate::Sim::compose). It also converts from a path.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Sim::compose`"]
pub struct Compose {
    path: PathBuf,
    images: Option<PathBuf>,
    services: Vec<String>,
}

impl Compose {
    /// Names a file, or a directory in which Compose finds its file and that file's override.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Compose { path: path.into(), images: None, services: Vec::new() }
    }

    /// Sets the directory of saved images, in place of `ANATOMY_IMAGES`.
    pub fn images(self, directory: impl Into<PathBuf>) -> Self {
        Compose { images: Some(directory.into()), ..self }
    }

    /// Starts only this service and those that it depends on, as `docker compose up SERVICE` does. It can be repeated.
    pub fn service(mut self, name: &str) -> Self {
        self.services.push(name.to_owned());
        self
    }

    /// Reads the file and unpacks the images. Returns the names of the hosts.
    #[doc(hidden)]
    pub fn hosts(&self) -> Result<Vec<String>, String> {
        Ok(self.plan()?.into_iter().flat_map(|service| service.hosts).collect())
    }

    fn plan(&self) -> Result<Vec<Planned>, String> {
        let project =
            Project::read(&self.path, &self.services).map_err(|why| self.explain(&why))?;
        let plan = |name: &String| {
            Planned::new(self, &project, name)
                .map_err(|why| self.explain(&format!("{name}: {why}")))
        };
        project.services.keys().map(plan).collect()
    }

    fn explain(&self, why: &str) -> String {
        format!("cannot start {}: {why}", self.path.display())
    }
}

impl<P: AsRef<Path>> From<P> for Compose {
    fn from(path: P) -> Self {
        Compose::new(path.as_ref())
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
    let own = compose.clone();
    let services = outside(move || own.plan())?;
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
    let hosts =
        try_join_all(services.iter().map(&run)).await.map_err(|why| compose.explain(&why))?;
    programs().flush(None);
    let published = services.iter().flat_map(|service| {
        service.ports.iter().filter_map(|(port, published)| {
            Some(((*published)?, format!("{}:{port}", service.name)))
        })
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
    // Otherwise that name would lead to the test's own host.
    if let Some(host) = service.hosts.first().filter(|_| service.name == TEST_HOST) {
        names().point(TEST_HOST, host);
    }
    starts
}

/// Returns the host, unless it has completed.
async fn await_start(
    service: &Planned,
    host: &str,
    start: watch::Receiver<Start>,
    must_complete: bool,
) -> Result<Option<String>, String> {
    let goal = match &service.health {
        _ if must_complete => Goal::Completion,
        Some(health) => {
            let explain = |why| {
                format!("{host} is not healthy: {why}{}", start.borrow().describe_last_error())
            };
            health.await_pass(host).await.map_err(explain)?;
            Goal::Any
        }
        None if service.ports.is_empty() => Goal::Any,
        None => Goal::Ports(service.ports.iter().map(|(port, _)| *port).collect()),
    };
    Ok(stack::await_start(host, start, &goal).await?.then(|| host.to_owned()))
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
