//! A bank that runs all services on one machine, behind a proxy with static routes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock, WallTime};
use harness_sim::{Config, Link, MachineSpec, Process, World};
use tokio::time::sleep;

use crate::base::http::{Answer, Client, OutgoingRequest, listen, serve};
use crate::services::client_history::{ClientHistory, collect_books};
use crate::services::payments::{card_network, data_centre, database};
use crate::services::pods::container::{self, Spec};
use crate::services::{Entries, customers, health_check, monitor, service};
use harness_checkers::Violation;
use harness_checkers::payments::Books;
use harness_scenario::{Scenario, Workload};

const PROXY: u16 = 4140;
const WEB: u16 = 80;
const MACHINES: [&str; 8] =
    ["cluster", "database", "dc-1", "dc-2", "mastercard", "customers", "monitor", "pingdom"];

/// The machines.
pub fn machines(seed: u64) -> Config {
    MACHINES.iter().fold(Config::new(seed), |config, name| config.machine(MachineSpec::new(*name)))
}

/// The workload of `monzo-2017` at twice its rate, so that a minute has enough requests.
pub fn workload() -> Arc<Workload> {
    let text = include_str!("../../../../scenario/builtin/monzo-2017.toml");
    let scenario = Scenario::parse("monzo-2017", "monzo-2017.toml", text);
    let mut workload = scenario.expect("the built-in scenario is good").workload;
    workload.journeys.iter_mut().for_each(|journey| journey.rate *= 2.0);
    Arc::new(workload)
}

/// A running bank.
#[derive(Clone)]
pub struct Bank {
    pub world: World,
    pub history: ClientHistory,
    pub stand_in: bool,
    workload: Arc<Workload>,
    services: Vec<String>,
    running: Arc<Lock<BTreeMap<String, Process>>>,
}

impl Bank {
    /// A bank without clients: see [`Bank::start_clients`].
    pub fn start(world: World, stand_in: bool) -> Self {
        let link = Link::with_latency(Duration::from_millis(10));
        world.set_links(link, link);
        let workload = workload();
        let mut services: Vec<String> = Vec::new();
        for name in workload.journeys.iter().flat_map(|journey| &journey.path) {
            if !services.contains(name) {
                services.push(name.clone());
            }
        }
        let (history, running) = (ClientHistory::default(), Arc::default());
        let bank = Bank { world, history, stand_in, workload, services, running };
        bank.start_database();
        let routes = bank.entries();
        world.start("cluster", "proxy", move |env| proxy(env, routes));
        for name in &bank.services {
            bank.start_service(name);
        }
        bank.start_centre("dc-1");
        bank.start_centre("dc-2");
        let targets =
            vec![bank.address("edge"), bank.address("card-processor"), bank.web("pingdom")];
        let config = monitor::MonitorConfig { port: WEB, targets };
        world.start("monitor", "monitor", |env| monitor::run(env, config));
        bank
    }

    /// Starts the customers, the card network and the health check.
    pub fn start_clients(&self) -> Vec<Process> {
        let Bank { world, history, workload, .. } = self.clone();
        let data_centres = vec![self.web("dc-1"), self.web("dc-2")];
        let (entries, clients) = (self.entries(), self.entries());
        let customers_config = customers::CustomersConfig {
            entries,
            workload: workload.clone(),
            history: history.clone(),
        };
        let network_config = card_network::CardNetworkConfig {
            data_centres,
            workload: workload.clone(),
            history: history.clone(),
        };
        let check =
            health_check::HealthCheckConfig { port: WEB, entries: clients, workload, history };
        vec![
            world.start("customers", "app", |env| {
                customers::run(env, customers_config, Default::default(), None)
            }),
            world.start("mastercard", "scheme", |env| card_network::run(env, network_config)),
            world.start("pingdom", "check", |env| health_check::run(env, check)),
        ]
    }

    /// Stops the clients, waits for the replay of card payments, and returns the books.
    pub async fn stop_clients(&self, clients: Vec<Process>) -> Books {
        for process in &clients {
            self.world.kill(process);
        }
        sleep(Duration::from_secs(30)).await;
        let (database, centres) = (self.web("database"), [self.web("dc-1"), self.web("dc-2")]);
        on(self.world, "monitor", move |env| async move {
            collect_books(&env, database, &centres).await.expect("all of them answer")
        })
        .await
    }

    /// The violations that the checker finds.
    pub fn violations(&self, books: &Books) -> Vec<Violation> {
        harness_checkers::payments::check(&self.history.acknowledged(), books)
    }

    pub fn start_database(&self) -> Process {
        let config = database::DatabaseConfig { port: WEB };
        self.world.start("database", "database", move |env| database::run(env, config))
    }

    pub fn start_centre(&self, machine: &str) -> Process {
        let config = data_centre::DataCentreConfig {
            port: WEB,
            entries: self.entries(),
            workload: self.workload.clone(),
            stand_in: self.stand_in,
            needed: Arc::default(),
        };
        self.world.start(machine, "centre", |env| data_centre::run(env, config))
    }

    pub fn start_service(&self, name: &str) {
        let config = service::ServiceConfig {
            name: name.to_owned(),
            port: self.address(name).port(),
            proxy: SocketAddr::new(self.world.ip("cluster"), PROXY),
            database: self.web("database"),
            workload: self.workload.clone(),
        };
        let spec = Spec { service: config.name.clone(), ..Spec::default() };
        let serve = |env| container::run(env, spec, |container| service::run(container, config));
        let process = self.world.start("cluster", name, serve);
        self.running.lock().insert(name.to_owned(), process);
    }

    /// The process of a service.
    pub fn service(&self, name: &str) -> Process {
        self.running.lock()[name].clone()
    }

    /// Kills a service, so that connections to it are refused.
    pub fn kill(&self, name: &str) {
        self.world.kill(&self.service(name));
    }

    /// The address of a service.
    pub fn address(&self, service: &str) -> SocketAddr {
        let n = self.services.iter().position(|name| name == service).expect("a known service");
        SocketAddr::new(self.world.ip("cluster"), 8000 + n as u16)
    }

    /// The address of the only program on a machine.
    pub fn web(&self, machine: &str) -> SocketAddr {
        SocketAddr::new(self.world.ip(machine), WEB)
    }

    /// The number of requests of a journey, and of successful ones, between two seconds of the run.
    pub fn success_counts(&self, journey: &str, from: u64, to: u64) -> (usize, usize) {
        let began = WallTime(self.world.wall().0 - self.world.now().as_nanos() as i64);
        let samples = self.history.samples.all(began);
        let within = |at: f64| (from as f64..to as f64).contains(&at);
        let sent = samples.iter().filter(|s| *s.journey == *journey && within(s.at));
        let (ok, failed): (Vec<_>, Vec<_>) = sent.partition(|sample| sample.ok);
        (ok.len() + failed.len(), ok.len())
    }

    fn entries(&self) -> Entries {
        self.services.iter().map(|name| (name.clone(), self.address(name))).collect()
    }
}

/// Forwards each request to the service in its `Host` header.
async fn proxy(env: Env, routes: BTreeMap<String, SocketAddr>) -> Result<(), String> {
    let (tasks, client) = (env.tasks(), Client::new(&env));
    let listener = listen(&env, PROXY).await?;
    serve(&tasks, listener, move |sent| {
        let (client, to) = (client.clone(), routes[&sent.host]);
        async move {
            let within = Duration::from_hours(1);
            let (host, path) = (sent.host.as_str(), sent.path.as_str());
            let outgoing =
                OutgoingRequest { method: sent.method, to, host, path, body: sent.body, within };
            let answer = client.send(outgoing).await;
            answer
                .unwrap_or_else(|why| Answer::text(http::StatusCode::BAD_GATEWAY, why.to_string()))
        }
    })
    .await;
    Ok(())
}

/// Runs `program` on `machine` and returns its result.
pub async fn on<T, F>(
    world: World,
    machine: &str,
    program: impl FnOnce(Env) -> F + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let (send, receive) = tokio::sync::oneshot::channel();
    world.start(machine, "test", |env| async move {
        let _ = send.send(program(env).await);
        Ok(())
    });
    receive.await.expect("the program ran to its end")
}
