//! The systems around the cluster: database, data centres, monitor and clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use tokio::time::sleep;

use super::client_history::{self, ClientHistory};
use super::generated_objects::Application;
use super::payments::{card_network, data_centre, database};
use super::{Entries, api_journeys, customers, health_check, monitor};
use crate::base::topology::{Host, Topology, port};
use crate::base::unit::{Program, Unit};
use crate::record::stop_condition::StopCondition;
use harness_checkers::payments::Books;
use harness_checkers::{Violation, payments};
use harness_scenario::outcome::Severity;
use harness_scenario::platform::Users;
use harness_scenario::{Scenario, Settings, Workload};

/// How long the data centres may take to replay their advices after the clients have stopped.
const RECONCILIATION_MAX: Duration = Duration::from_mins(5);
/// The pause between two audits.
const POLL: Duration = Duration::from_secs(10);

/// The systems around the cluster. Clones share their state.
#[derive(Clone)]
pub struct ExternalSystems {
    workload: Arc<Workload>,
    users: Users,
    namespace: String,
    entries: Arc<Lock<Entries>>,
    stand_in: bool,
    stand_in_used: Arc<AtomicBool>,
    /// The requests of the clients and their results.
    pub history: ClientHistory,
    clients: Arc<Lock<Vec<Process>>>,
    books: Arc<Lock<Result<Books, String>>>,
}

impl ExternalSystems {
    /// Creates the systems for a scenario. The run ends early at `severity`.
    pub fn new(scenario: &Scenario, settings: &Settings, severity: Option<Severity>) -> Self {
        let stop_condition = severity.map(|severity| StopCondition::new(scenario, severity));
        ExternalSystems {
            workload: Arc::new(scenario.workload.clone()),
            users: scenario.platform.users.clone(),
            namespace: scenario.cluster.namespace.clone(),
            entries: Arc::default(),
            stand_in: settings.level("standin") != "off",
            stand_in_used: Arc::default(),
            history: ClientHistory::new(stop_condition),
            clients: Arc::default(),
            books: Arc::new(Lock::new(Err("no audit has run".to_owned()))),
        }
    }

    /// Starts the database, which the pods of the ledger need.
    pub fn start_database(&self, world: World, topology: &Topology) {
        unit(world, &topology.database, "database", |env| {
            database::run(env, database::DatabaseConfig { port: port::WEB })
        });
    }

    /// Starts the data centres, the monitor and the clients.
    pub fn start(&self, world: World, topology: &Topology, apps: &[Application]) {
        let entry =
            |app: &Application| Some((app.name.clone(), topology.edge_balancer.port(app.entry?)));
        let entries: Entries = apps.iter().filter_map(entry).collect();
        self.entries.lock().clone_from(&entries);
        for centre in &topology.data_centres {
            let config = data_centre::DataCentreConfig {
                port: port::WEB,
                entries: entries.clone(),
                workload: self.workload.clone(),
                stand_in: self.stand_in,
                needed: self.stand_in_used.clone(),
            };
            unit(world, centre, "stand-in", move |env| data_centre::run(env, config.clone()));
        }
        let mut targets: Vec<SocketAddr> = vec![topology.health_check.port(port::WEB)];
        for app_port in apps.iter().filter_map(|app| app.entry) {
            targets.extend(topology.workers.iter().map(|worker| worker.host.port(app_port)));
        }
        let uses_api = self.workload.journeys.iter().any(|journey| journey.entry.is_api());
        targets.extend(uses_api.then(|| topology.office.port(port::WEB)));
        unit(world, &topology.monitor, "pager", move |env| {
            monitor::run(env, monitor::MonitorConfig { port: port::WEB, targets: targets.clone() })
        });
        let (workload, history) = (self.workload.clone(), self.history.clone());
        let health = health_check::HealthCheckConfig {
            port: port::WEB,
            entries: entries.clone(),
            workload: workload.clone(),
            history: history.clone(),
        };
        let customers = customers::CustomersConfig {
            entries,
            workload: workload.clone(),
            history: history.clone(),
        };
        let data_centres: Vec<_> =
            topology.data_centres.iter().map(|dc| dc.port(port::WEB)).collect();
        let has_cards = !data_centres.is_empty();
        let cards = card_network::CardNetworkConfig { data_centres, workload, history };
        let users = self.users.clone();
        let mut clients = vec![
            world.start(&topology.health_check.name, "check", |env| health_check::run(env, health)),
            world.start(&topology.customers.name, "customers", |env| {
                customers::run(env, customers, users, None)
            }),
        ];
        clients.extend(has_cards.then(|| {
            world.start(&topology.card_network.name, "cards", |env| card_network::run(env, cards))
        }));
        *self.clients.lock() = clients;
        if uses_api {
            let config = api_journeys::Config {
                server: topology.api(),
                namespace: self.namespace.clone(),
                workload: self.workload.clone(),
                samples: self.history.samples.clone(),
            };
            let engineers = world
                .start(&topology.office.name, "engineers", |env| api_journeys::run(env, config));
            self.clients.lock().push(engineers);
        }
    }

    /// Starts further customers of a journey.
    pub(crate) fn surge(
        &self,
        world: World,
        topology: &Topology,
        journey: &str,
        rate: f64,
        duration: Duration,
    ) {
        let mut workload = (*self.workload).clone();
        workload.journeys.retain(|known| known.name == journey);
        workload.journeys.iter_mut().for_each(|journey| journey.rate = rate);
        let config = customers::CustomersConfig {
            entries: self.entries.lock().clone(),
            workload: workload.into(),
            history: self.history.clone(),
        };
        let users = self.users.clone();
        // The same name gives them the next range of request ids.
        let program = move |env| customers::run(env, config, users, Some(duration));
        self.clients.lock().push(world.start(&topology.customers.name, "customers", program));
    }

    /// Whether the cluster failed to answer a card payment, so that stand-in made a difference.
    pub fn stand_in_was_used(&self) -> bool {
        self.stand_in_used.load(Ordering::Relaxed)
    }

    /// Waits until every open request has a response or has timed out. Otherwise the last failures
    /// would be missing in the history.
    pub async fn drain_requests(&self) {
        sleep(self.workload.patience).await;
    }

    /// Stops the clients, waits until the data centres have replayed their advices, and reads the
    /// books.
    pub async fn reconcile_and_audit(&self, world: World, topology: &Topology) {
        for process in self.clients.lock().drain(..) {
            world.kill(&process);
        }
        let until = world.now() + RECONCILIATION_MAX;
        loop {
            sleep(POLL).await;
            let books = self.audit(world, topology).await;
            let done = books.as_ref().is_ok_and(|books| books.advices.is_empty());
            *self.books.lock() = books;
            if done || world.now() >= until {
                return;
            }
        }
    }

    async fn audit(&self, world: World, topology: &Topology) -> Result<Books, String> {
        let database = topology.database.port(port::WEB);
        let centres: Vec<SocketAddr> =
            topology.data_centres.iter().map(|dc| dc.port(port::WEB)).collect();
        let (send, receive) = tokio::sync::oneshot::channel();
        world.start(&topology.office.name, "auditor", move |env: Env| async move {
            // The receiver is gone only if the run is over.
            let _ = send.send(client_history::collect_books(&env, database, &centres).await);
            Ok(())
        });
        receive.await.unwrap_or_else(|_| Err("the audit was not finished".to_owned()))
    }

    /// Checks the payments. Call [`ExternalSystems::reconcile_and_audit`] first.
    pub fn violations(&self) -> Vec<Violation> {
        match &*self.books.lock() {
            Ok(books) => payments::check(&self.history.acknowledged(), books),
            Err(why) => vec![Violation {
                checker: payments::NAME.to_owned(),
                text: format!("the books could not be read: {why}"),
                data_loss: false,
            }],
        }
    }
}

/// Starts a supervised program.
fn unit<F>(
    world: World,
    host: &Host,
    name: &str,
    program: impl Fn(Env) -> F + Send + Sync + 'static,
) where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let program: Program = Arc::new(move |env, _| Box::pin(program(env)));
    Unit::started(world, &host.name, name, program);
}
