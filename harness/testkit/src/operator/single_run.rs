//! One run: a cluster, the tested program, the workload, the faults of a schedule, and the checks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use harness_sim::World;
use mini_apiserver::rest_client::{Client, Identity};
use mini_etcd::client::{self, Generation};
use serde_json::Value;
use tokio::time::sleep;

use super::end_state::EndState;
use super::names::machine;
use super::protocol::Kubernetes;
use super::requests::write_sender;
use super::{deletions, installer, leases};
use crate::cluster::{CONTROL_PLANE, Cluster, ClusterConfig};
use crate::kube_client::{kube_client, kube_client_with};
use crate::search::gateway::{self, Route};
use crate::search::{
    Fault, GATEWAY, History, Injector, Replicas, RunResult, SECOND_CONTROL_PLANE, Schedule, Sender,
    Settings, Subject, Violation, panics, program_result,
};

/// The machine of workload and checks.
const USER: &str = "desk";
/// The gateway's port for the workload and the checks.
const USER_PORT: u16 = 443;
/// The gateway's port for the first replica of the tested program. The others have the next ports.
const PROGRAM_PORT: u16 = 8000;

/// The time that the program has to start before the workload begins.
const HEAD_START: Duration = Duration::from_secs(1);

/// The number of writes a second that no operator needs for a quiet time. A program that exceeds it usually
/// reacts to its own writes.
const STORM: u64 = 10;

/// A program that uses a cluster.
pub(crate) type Program =
    Arc<dyn Fn(kube::Client) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// An operator with its workload, its checks and the size of its cluster.
#[derive(Clone)]
pub struct Operator {
    pub(crate) program: Program,
    /// The number of replicas that always run.
    pub(crate) replicas: u8,
    pub(crate) definitions: Vec<Value>,
    pub(crate) workload: Option<Program>,
    pub(crate) checks: Vec<(String, Program)>,
    pub(crate) nodes: u8,
}

impl Operator {
    /// Prepares the machines of `count` replicas.
    fn replicas(&self, world: World, count: usize) -> Replicas {
        let program = self.program.clone();
        let start = move |replica: usize, machine: &str| {
            let server = SocketAddr::new(world.ip(GATEWAY), PROGRAM_PORT + replica as u16);
            let program = program.clone();
            world.start(machine, "operator", move |env| async move {
                let incarnation = env.identity().incarnation;
                let client = kube_client_with(&env, server, move |mut request| {
                    let sender = Sender { replica, incarnation, sent: world.now() };
                    write_sender(request.headers_mut(), sender);
                    request
                });
                program(client).await
            })
        };
        Replicas::new(world, (0..count).map(machine).collect(), false, start)
    }
}

impl Subject for Operator {
    type State = EndState;

    fn run(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: Option<Arc<EndState>>,
    ) -> (RunResult, EndState) {
        let (case, settings) = (self.clone(), settings.clone());
        let history = Arc::new(Lock::new(History::new(schedule)));
        // One more for a fault that starts another replica.
        let count = usize::from(case.replicas) + 1;
        let is_stale = schedule.0.iter().any(|injection| injection.fault == Fault::StaleCache);
        let machines = [GATEWAY, USER, SECOND_CONTROL_PLANE].map(str::to_owned);
        let config = (0..count).map(machine).chain(machines);
        let config =
            config.fold(settings.cluster.clone().nodes(case.nodes), ClusterConfig::machine);
        let report = config.run(settings.seed, move |cluster| async move {
            let replicas = Arc::new(case.replicas(cluster.world(), count));
            let spare = Some(count - 1);
            let injector = Arc::new(Injector::new(cluster.clone(), replicas.clone(), spare));
            if is_stale {
                injector.add_apiserver().await;
            }
            let (shared, log) = (injector.clone(), history.clone());
            let ports = (0..count).map(|replica| (PROGRAM_PORT + replica as u16, Some(replica)));
            let route = |(port, program)| Route { port, program, protocol: Arc::new(Kubernetes) };
            let routes = ports.chain([(USER_PORT, None)]).map(route).collect();
            let serve = move |env| gateway::run(env, routes, shared, log);
            cluster.world().start(GATEWAY, "gateway", serve);
            let (programs, log) = (replicas.clone(), history.clone());
            let director = Director { case, settings, cluster, replicas, injector, history };
            let (state, violation) = match director.run(expected).await {
                Ok(state) => (state, None),
                Err((state, violation)) => (state, Some(violation)),
            };
            let unsupported = programs.unsupported().map(|why| Violation::new(why, Vec::new()));
            let mut history = log.lock();
            let missed = history.pending().to_vec();
            let history = std::mem::take(&mut history.entries);
            (history, state, unsupported.or(violation), programs.take_exits(), missed)
        });
        let (history, state, violation, mut exits, missed) = report.result;
        let violation = violation.or_else(|| leases::find_former_holder(&history));
        exits.extend(panics(&report.events));
        exits.sort();
        let machines = (0..count).map(machine).collect();
        let (digest, simulated) = (report.digest, report.simulated);
        (RunResult { history, machines, violation, exits, missed, digest, simulated }, state)
    }

    fn allows(&self, fault: Fault) -> bool {
        fault != Fault::SecondReplica || self.replicas == 1
    }

    fn remove_random_values(state: &mut EndState, other: &EndState) -> Vec<String> {
        state.remove_random_values(other)
    }
}

struct Director {
    case: Operator,
    settings: Settings,
    cluster: Cluster,
    replicas: Arc<Replicas>,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
}

type Failure = (EndState, Violation);

impl Director {
    async fn run(&self, expected: Option<Arc<EndState>>) -> Result<EndState, Failure> {
        let fail = |title: String| (EndState::default(), Violation::new(title, Vec::new()));
        let world = self.cluster.world();
        let env = start_inspector(world).await;
        let endpoints = vec![self.cluster.etcd()];
        let config = client::Config { endpoints, generation: Generation::Grpc105 };
        let etcd = client::Client::new(&env, "inspector", config);
        let changes = deletions::Changes::follow(&env, etcd.clone());
        let user = Identity::User("installer".to_owned());
        let client = Client::new(&env, "installer", self.cluster.apiserver(), user);
        for definition in &self.case.definitions {
            let created = installer::install(&client, definition).await;
            created.map_err(|error| fail(format!("the custom resource is not served: {error}")))?;
        }
        for replica in 0..usize::from(self.case.replicas) {
            let replicas = self.replicas.clone();
            world.spawn(async move { replicas.supervise(replica).await });
        }
        sleep(HEAD_START).await;
        if let Some(workload) = &self.case.workload {
            self.run_as_user("workload", workload)
                .await
                .map_err(|error| fail(format!("the workload failed: {error}")))?;
        }
        let mut state = self.wait_for_rest(&etcd, expected.as_deref()).await?;
        let history = self.history.lock().entries.clone();
        state.deletions = changes.count(&history).map_err(fail)?;
        if let Some(detail) = expected.and_then(|expected| state.extra_deletion(&expected)) {
            let title = "the program deletes an object whose owner exists";
            return Err((state, Violation::new(title, vec![detail])));
        }
        for (name, check) in &self.case.checks {
            if let Err(error) = self.run_as_user("check", check).await {
                let title = format!("the check {name:?} failed");
                return Err((state, Violation::new(title, vec![error])));
            }
        }
        Ok(state)
    }

    async fn run_as_user(&self, name: &str, program: &Program) -> Result<(), String> {
        let world = self.cluster.world();
        let server = SocketAddr::new(world.ip(GATEWAY), USER_PORT);
        let program = program.clone();
        let start = move |env| async move { program(kube_client(&env, server)).await };
        let process = world.start(USER, name, start);
        match tokio::time::timeout(self.settings.timeout, process.exited()).await {
            Ok(exit) => program_result(exit),
            Err(_) => {
                world.kill(&process);
                Err(format!("no end after {:?}", self.settings.timeout))
            }
        }
    }

    /// Waits until no object has changed for the quiet time, and the cluster has the expected state. All
    /// faults must have ended before, and the run is not shorter than the one without faults.
    async fn wait_for_rest(
        &self,
        etcd: &client::Client,
        expected: Option<&EndState>,
    ) -> Result<EndState, Failure> {
        let start = self.injector.now();
        let mut state = self.read(etcd, expected).await?;
        loop {
            sleep(self.settings.quiet_time).await;
            let next = self.read(etcd, expected).await?;
            let faults_end = self.injector.end();
            let is_late = next.at >= start.max(faults_end) + self.settings.timeout;
            let changed = next.changed_since(&state);
            if !changed.is_empty() {
                if is_late || self.is_storm() {
                    let violation = self.endless_writes(&changed);
                    return Err((next, violation));
                }
            } else if let Some(expected) = expected {
                let is_over = state.at >= faults_end && next.at >= expected.at;
                if is_over && next.objects == expected.objects {
                    return Ok(next);
                }
                if is_late {
                    let title = format!(
                        "{} min after the last fault, the cluster differs from that of the run \
                         without faults",
                        self.settings.timeout.as_secs() / 60
                    );
                    let details = next.differences(expected, 8);
                    return Err((next, Violation::new(title, details)));
                }
            } else {
                return Ok(next);
            }
            state = next;
        }
    }

    async fn read(
        &self,
        etcd: &client::Client,
        expected: Option<&EndState>,
    ) -> Result<EndState, Failure> {
        let state = EndState::read(etcd, self.injector.now(), expected).await;
        state.map_err(|error| (EndState::default(), Violation::new(error, Vec::new())))
    }

    /// Returns the object of each write of the program during the last quiet time.
    fn recent_writes(&self) -> Vec<String> {
        let now = self.injector.now();
        let history = self.history.lock();
        let entries = history.entries.iter().rev();
        let recent = entries.take_while(|entry| entry.at + self.settings.quiet_time >= now);
        recent
            .filter(|entry| entry.is_accepted_write())
            .map(|entry| entry.moment.object.clone())
            .collect()
    }

    /// Whether the program writes so much that waiting longer is useless.
    fn is_storm(&self) -> bool {
        self.recent_writes().len() as u64 >= STORM * self.settings.quiet_time.as_secs()
    }

    fn endless_writes(&self, changed: &[&str]) -> Violation {
        let written = self.recent_writes();
        let writes = written.len();
        let seconds = self.settings.quiet_time.as_secs();
        let mut details = vec![format!("{writes} writes of the program in the last {seconds} s")];
        // An object that is created and deleted in turns can be absent from both compared states.
        let mut counts = std::collections::BTreeMap::<&str, usize>::new();
        written.iter().for_each(|object| *counts.entry(object).or_default() += 1);
        let most = counts.into_iter().max_by_key(|(_, count)| *count);
        details.extend(most.map(|(object, count)| format!("{count} of them to {object}")));
        details.extend(changed.iter().take(5).map(|key| format!("{key} changed")));
        let title = if self.is_storm() {
            format!("the program writes more than {STORM} times a second")
        } else {
            "the cluster does not come to rest after the workload".to_owned()
        };
        Violation::new(title, details)
    }
}

/// Starts a process on the machine of the control plane, and returns its environment.
async fn start_inspector(world: World) -> Env {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    world.start(CONTROL_PLANE, "inspector", |env| async move {
        let _ = sender.send(env);
        std::future::pending().await
    });
    receiver.await.expect("the process runs until the end")
}
