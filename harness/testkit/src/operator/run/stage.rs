//! Builds the world of a run: mirror, gateway, installed manifests, outside systems and the operator's host.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use apimachinery::manifest::hooks;
use harness_env::{Env, Lock};
use harness_sim::{Process, World};
use http::StatusCode;
use mini_etcd::client::{self, Generation};
use serde_json::Value;
use tokio::sync::RwLockReadGuard;

use super::single_run::Chooser;
use crate::cluster::{CONTROL_PLANE, Cluster};
use crate::operator::inject::interference::OtherClients;
use crate::operator::inject::protocol::{Kubernetes, Users};
use crate::operator::setup::api::{Api, start_idle};
use crate::operator::setup::case::{Operator, UserCheck};
use crate::operator::setup::connections::{Connections, Program, program};
use crate::operator::setup::host::{Host, Launch};
use crate::operator::setup::outside::{self, Outside};
use crate::operator::setup::webhooks::{self, Relay, Webhooks};
use crate::operator::setup::{certificates, definitions, installer};
use crate::operator::state::mirror::{self, Mirror};
use crate::operator::state::names::machine;
use crate::pods::{APISERVER_PORT, Pods};
use crate::search::run::gateway::{self, Client, Route};
use crate::search::{
    Fault, GATEWAY, HOST, History, Http, Injector, Protocol, Replicas, SECOND_CONTROL_PLANE,
    Violation, run_to_end,
};
use crate::service::{ClientSettings, HttpService, Stamp};

/// Failures of the test's own parts.
pub(crate) const INSTALL: &str = "install";
pub(crate) const WORKLOAD: &str = "workload";

/// The machine of workload and checks.
const USER: &str = "desk";
/// The gateway's port for the workload and the checks.
const USER_PORT: u16 = 443;
/// The gateway's port for the first replica of the tested program. The other routes have the next ports.
const PROGRAM_PORT: u16 = 8000;

/// A cluster with everything around the operator, which has not started yet.
pub(crate) struct Stage {
    pub case: Arc<Operator>,
    pub world: World,
    pub host: Arc<dyn Host>,
    pub replicas: Arc<Replicas>,
    pub injector: Arc<Injector>,
    pub history: Arc<Lock<History>>,
    pub mirror: Arc<Lock<Mirror>>,
    pub users: Arc<Lock<Users>>,
    pub warnings: Lock<Vec<String>>,
    /// The containers of an operator that is deployed.
    pub pods: Option<Arc<Pods>>,
    /// The installed objects. Large definitions have only their names.
    pub installed: Vec<Value>,
    /// The manifests that an upgrade applies.
    pub upgrade: Vec<Value>,
    pub is_upgraded: Arc<AtomicBool>,
    /// The processes that must not end: stand-ins and servers of webhooks, each with its description.
    pub helpers: Vec<(String, Process)>,
    /// The machine of the users.
    pub env: Env,
}

/// Returns the machines of a run besides those of the cluster.
pub(crate) fn machines(case: &Operator) -> impl Iterator<Item = String> {
    let others = [GATEWAY, USER, SECOND_CONTROL_PLANE].into_iter();
    let others = others.chain((!case.outside.is_empty()).then_some(outside::MACHINE));
    replica_machines(case).into_iter().chain(others.map(str::to_owned))
}

/// Returns the machines of the replicas, with one more for a fault that starts another replica.
fn replica_machines(case: &Operator) -> Vec<String> {
    (0..=usize::from(case.replicas)).filter(|_| !case.hosting.is_deployed()).map(machine).collect()
}

impl Stage {
    /// Installs the manifests, and only then asks for the schedule.
    pub async fn new(
        case: Arc<Operator>,
        cluster: Cluster,
        choose: Chooser,
        stored: &definitions::Stored,
    ) -> Result<Self, Violation> {
        let world = cluster.world();
        let failed =
            |check: &'static str| move |why: String| Violation::new(check, why, Vec::new());
        let mirror = Arc::new(Lock::new(Mirror::new(world, case.always.clone())));
        let (etcd, shared) = (cluster.etcd(), mirror.clone());
        world.start(CONTROL_PLANE, "inspector", move |env| {
            let config = client::Config { endpoints: vec![etcd], generation: Generation::Grpc105 };
            mirror::follow(client::Client::new(&env, "inspector", config), shared)
        });
        let env = start_idle(world, USER, "others").await;
        let api = |server| Api(HttpService::new(&env, server, &ClientSettings::default(), None));

        let pods = cluster.pods().map_err(failed(HOST))?;
        let namespace = &case.namespace().map_err(failed(INSTALL))?;
        let account = case.account().ok().flatten().filter(|_| pods.is_none());
        let all = case.first_manifests().iter();
        let (shared, own): (Vec<_>, Vec<_>) =
            all.partition(|it| !stored.is_empty() && definitions::is_shared(it));
        let (mut objects, mut warnings) =
            (Vec::from_iter(own.into_iter().cloned()), case.installed.warnings.clone());
        if !shared.is_empty() {
            let to = (&env, &cluster, &api(cluster.apiserver()));
            definitions::restore(stored, case.first_manifests(), to)
                .await
                .map_err(failed(INSTALL))?;
        }
        if case.old.is_some() {
            case.hosting.mark_old(&case, &mut objects);
            // Both versions need the same certificate authority, so they are prepared as one list. Null separates them.
            let new = case.installed.objects.iter().filter(|it| hooks(it).is_none());
            objects.push(Value::Null);
            objects.extend(new.cloned().chain(case.upgrade_hooks()));
        }
        installer::set_namespace(&mut objects, namespace);
        let webhooks = match &pods {
            Some(pods) => certificates::issue(&mut objects, namespace, &pods.runtime)
                .map(|()| None)
                .map_err(failed(INSTALL))?,
            None => prepare_webhooks(&case, world, &mut objects, &mut warnings),
        };
        let separator = objects.iter().position(Value::is_null).unwrap_or(objects.len());
        let upgrade = objects.drain(separator..).skip(1).collect();
        let installed = installer::install(
            &api(cluster.apiserver()),
            &objects,
            pods.is_some(),
            case.old.is_some(),
        )
        .await;
        warnings.extend(installed.map_err(failed(INSTALL))?);
        objects.extend(shared.into_iter().map(definitions::outline));
        let schedule = &choose();

        let (users, relay) = (Arc::<Lock<Users>>::default(), Arc::<Relay>::default());
        let desk = api(SocketAddr::new(world.ip(GATEWAY), USER_PORT));
        let others = OtherClients {
            world,
            api: desk,
            env: env.clone(),
            mirror: mirror.clone(),
            webhooks: pods.is_none().then(|| relay.clone()),
        };
        let user = account
            .as_ref()
            .map(|(namespace, name)| format!("system:serviceaccount:{namespace}:{name}").parse());
        let user =
            user.transpose().map_err(|_| failed(INSTALL)("invalid service account name".into()))?;
        let kubernetes: Arc<dyn Protocol> =
            Arc::new(Kubernetes { user, has_tokens: pods.is_some(), others, users: users.clone() });
        let (routes, launches) =
            routes(&case, world, &kubernetes, namespace, webhooks.as_ref(), pods.as_deref());

        let host = case.hosting.begin(&cluster, &case).map_err(failed(HOST))?;
        let replicas = Arc::new(host.clone().replicas(world, launches.clone()));
        let spare = pods.is_none().then_some(case.replicas.into());
        let injector = Arc::new(Injector::new(cluster, replicas.clone(), spare));
        if schedule.0.iter().any(|injection| injection.fault == Fault::StaleCache) {
            injector.add_apiserver().await;
        }
        let history = Arc::new(Lock::new(History::new(schedule).with_delays(case.delays.clone())));
        let (shared, log) = (injector.clone(), history.clone());
        world.start(GATEWAY, "gateway", move |env| gateway::run(env, routes, shared, log));
        if webhooks.is_some() {
            let injector = injector.clone();
            world.start(GATEWAY, "relay", move |env| relay.run(world, env, injector));
        }
        let is_upgraded = launches[0].is_upgraded.clone();
        let helpers = start_webhooks(&case, world, launches);
        let mut stage = Stage {
            case,
            world,
            host,
            replicas,
            injector,
            history,
            mirror,
            users,
            warnings: Lock::new(warnings),
            pods,
            installed: objects,
            upgrade,
            is_upgraded,
            helpers,
            env,
        };
        for (index, system) in stage.case.outside.iter().enumerate() {
            let process = system.start(world, index, &*stage.host, stage.mirror.clone());
            stage
                .helpers
                .extend(process.map(|process| (format!("the stub {}", system.name), process)));
        }
        Ok(stage)
    }

    /// Returns a client that no fault affects. The apiserver does not restart while the guard exists.
    pub async fn installer(&self) -> (Api, RwLockReadGuard<'_, ()>) {
        let (server, guard) = self.injector.apiserver_for_user().await;
        (Api(HttpService::new(&self.env, server, &ClientSettings::default(), None)), guard)
    }

    /// Returns the number of faults so far.
    pub fn count_faults(&self) -> usize {
        self.history.lock().entries.iter().filter(|entry| entry.fault.is_some()).count()
    }

    /// Adds warnings about the manifests, unless a fault can have caused them.
    pub fn warn(&self, warnings: impl IntoIterator<Item = String>) {
        if self.count_faults() == 0 {
            self.warnings.lock().extend(warnings);
        }
    }

    /// Runs a workload or a check as a user.
    pub async fn run_as_user(
        &self,
        name: &str,
        program: &Program,
        limit: Duration,
    ) -> Result<(), String> {
        let (world, program) = (self.world, program.clone());
        let systems = self.case.outside.iter().enumerate();
        let outside =
            systems.map(|(index, it)| (it.name.clone(), Outside::address(world, index))).collect();
        let (apiserver, settings) =
            (SocketAddr::new(world.ip(GATEWAY), USER_PORT), self.case.client.clone());
        let mark: Stamp = Arc::new(|headers| _ = headers.insert(gateway::WORKLOAD, 1.into()));
        let stamp = (name == WORKLOAD).then_some(mark);
        let start = move |env| async move {
            program(Connections {
                env,
                apiserver,
                namespace: "default".into(),
                outside,
                settings,
                stamp,
            })
            .await
        };
        run_to_end(world, &world.start(USER, name, start), limit, &self.injector).await
    }

    /// Writes an object that is not compared, so that all later objects get other versions.
    pub async fn shift_versions(&self) {
        let server = SocketAddr::new(self.world.ip(GATEWAY), USER_PORT);
        let api = Api(HttpService::new(&self.env, server, &ClientSettings::default(), None));
        let lease = serde_json::json!({ "metadata": { "name": "anatomy-variation" } });
        let _ =
            api.create("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", &lease).await;
    }

    /// Copies the states of the stand-ins that the host runs into the mirror.
    pub async fn read_hosted_states(&self) -> Result<(), Violation> {
        for (index, system) in self.case.outside.iter().enumerate() {
            if let Some(state) = system.read_state(self.world, index, &self.env).await {
                let state = state.map_err(|why| Violation::new(HOST, why, Vec::new()))?;
                self.mirror.lock().set_outside(&system.name, state);
            }
        }
        Ok(())
    }
}

/// Adapts the webhooks of the manifests to the test.
fn prepare_webhooks(
    case: &Operator,
    world: World,
    objects: &mut Vec<Value>,
    warnings: &mut Vec<String>,
) -> Option<Webhooks> {
    if !case.has_webhooks() && objects.iter().any(webhooks::is_configuration) {
        webhooks::remove(objects);
        warnings.push(
            "the manifests' webhooks are skipped because the test does not call `.webhooks(…)`"
                .into(),
        );
    }
    webhooks::redirect(objects, world.ip(GATEWAY))
}

/// Starts the function that serves the webhooks, on each replica's machine. The relay uses it only while the
/// replica runs.
fn start_webhooks(case: &Operator, world: World, launches: Vec<Launch>) -> Vec<(String, Process)> {
    let start = |launch: Launch| {
        let (new, webhooks) = (case.webhooks.clone()?, launch.webhooks.clone()?);
        let (old, own) = (case.old.as_ref().and_then(|it| it.webhooks.clone()), launch.clone());
        let handler: webhooks::Handler =
            Arc::new(move |to, request| own.version(&old, &new)(to, request));
        let machine = launch.machine.clone();
        // Without a header, the gateway takes its requests for those of the replica's latest process.
        let connections = move |env| Connections { stamp: None, ..launch.connections(world, env) };
        let serve = move |env| webhooks::serve(connections(env), webhooks, handler);
        Some(("the webhook handler".to_owned(), world.start(&machine, "webhooks", serve)))
    };
    launches.into_iter().filter_map(start).collect()
}

/// Returns the routes of the gateway, and the addresses that each replica uses. All pods use the same.
fn routes(
    case: &Operator,
    world: World,
    kubernetes: &Arc<dyn Protocol>,
    namespace: &str,
    webhooks: Option<&Webhooks>,
    pods: Option<&Pods>,
) -> (Vec<Route>, Vec<Launch>) {
    let mut routes = Vec::new();
    let is_upgraded = Arc::<AtomicBool>::default();
    let mut add = |replica, protocol| {
        let port = PROGRAM_PORT + routes.len() as u16;
        let client = if pods.is_some() { Client::Pod } else { Client::Replica(replica) };
        routes.push(Route { port, client, protocol, tls: None });
        SocketAddr::new(world.ip(GATEWAY), port)
    };
    let launch = |(replica, machine)| {
        let apiserver = add(replica, kubernetes.clone());
        let outside = case.outside.iter().enumerate().map(|(index, Outside { name, .. })| {
            let (server, failure) =
                (Outside::address(world, index), StatusCode::INTERNAL_SERVER_ERROR);
            (name.clone(), add(replica, Arc::new(Http { name: name.clone(), server, failure })))
        });
        let (outside, namespace, webhooks) =
            (outside.collect(), namespace.to_owned(), webhooks.cloned());
        Launch {
            replica,
            machine,
            incarnation: 0,
            apiserver,
            namespace,
            outside,
            webhooks,
            client: case.client.clone(),
            is_upgraded: is_upgraded.clone(),
        }
    };
    let machines = if pods.is_some() { vec![String::new()] } else { replica_machines(case) };
    let launches = machines.into_iter().enumerate().map(launch).collect();
    let route = |port, client, tls| Route { port, client, protocol: kubernetes.clone(), tls };
    routes.push(route(USER_PORT, Client::User, None));
    routes.extend(pods.map(|pods| route(APISERVER_PORT, Client::Pod, Some(pods.acceptor.clone()))));
    (routes, launches)
}

impl UserCheck {
    /// Returns the program that executes the check now. It sets `is_mistake` if the check itself is wrong.
    pub fn program(&self, stage: &Stage, is_mistake: Arc<Lock<bool>>) -> Program {
        match self.clone() {
            UserCheck::Function(program) => program,
            UserCheck::Objects(check) => {
                let objects = stage.mirror.lock().objects.clone();
                program(move |_| {
                    let result =
                        check(&objects).inspect_err(|it| *is_mistake.lock() = it.is_mistake);
                    std::future::ready(result.map_err(|error| error.text))
                })
            }
        }
    }
}
