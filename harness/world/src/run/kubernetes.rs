//! Builds and runs a cluster with Kubernetes, and checks the books of its ledger at the end.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_http::balancer::{self, Backends};
use harness_scenario::platform::{self, Schema};
use harness_scenario::{Action, ChangeAction, Request, RunError, Scenario};
use harness_sim::{Event, World};
use mini_apiserver::Version;
use mini_apiserver::cluster::Description;
use mini_apiserver::controllers::{LeaderLock, RateLimit};
use mini_etcd::server;
use tokio::time::sleep;

use super::director::{DirectorState, end_scenario, run_acts, start_warm_up_rules};
use super::outcome::SimulatedRun;
use super::race::DirectedRace;
use super::release;
use super::stop::Stop;
use crate::base::topology::{Topology, port};
use crate::cluster::control_plane::{self, ControlPlane};
use crate::cluster::downtimes::{Apiservers, Downtimes};
use crate::cluster::edge_balancer::EdgeBalancer;
use crate::cluster::etcd::{self, Etcd};
use crate::cluster::etcd_clients::{self, Certificates};
use crate::cluster::leases::Leases;
use crate::cluster::{cloud, nodes, real_masters};
use crate::programs::Programs;
use crate::programs::notices::Containers;
use crate::programs::pods::{ImagePrograms, ProgramImages};
use crate::record::causal_chain;
use crate::record::leaders::Leaders;
use crate::services::external_systems::ExternalSystems;
use crate::services::generated_objects;
use crate::services::simulated_images::{Images, KEEPALIVE};
use crate::steps::faults::FaultInjector;
use crate::steps::runner::StepRunner;
use crate::steps::staff::{self, Machines, StaffContext};

/// How long the cluster runs before the first act, so that no start-up effects reach into it.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Runs the scenario of a request. `images` are those that have programs.
pub(crate) async fn run(
    world: World,
    (request, stop): (&Request, &Stop),
    (topology, external): (Arc<Topology>, ExternalSystems),
    images: ProgramImages,
    real: Option<Programs>,
) -> Result<DirectorState, RunError> {
    if images.is_empty() {
        return run_cluster(world, (request, stop), (topology, external), None, real).await;
    }
    let (programs, notices) =
        ImagePrograms::start(world, &topology, &request.scenario, images, real.clone())
            .map_err(RunError::CannotRun)?;
    real.iter().for_each(|real| real.set_runtime(programs.runtime.clone()));
    let mut containers = Containers::default();
    let result = tokio::select! {
        biased;
        why = containers.follow(notices, real.as_ref()) => Err(RunError::CannotRun(why)),
        result = run_cluster(world, (request, stop), (topology, external), Some(&programs), real.clone()) => result,
    };
    real.inspect(|real| real.add_assertions(programs.runtime.assertions()));
    result.map_err(|error| containers.explain(error, &programs.runtime))
}

async fn run_cluster(
    world: World,
    (request, stop): (&Request, &Stop),
    (topology, external): (Arc<Topology>, ExternalSystems),
    programs: Option<&ImagePrograms>,
    real: Option<Programs>,
) -> Result<DirectorState, RunError> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let members = scenario.cluster.etcd_members as usize;
    let (profile, generation) = (release(request, "etcd")?, release(request, "etcd-client")?);
    let version: Version = release(request, "kubernetes")?;
    let mesh = scenario.version(settings, "linkerd").to_owned();
    let leaders = Leaders::default();
    let real_etcd = real.as_ref().and_then(|it| it.of_members(&leaders));
    if real_etcd.is_some() && has_etcd_costs(scenario) {
        let why = "the keys `etcd-cpu-*` and `etcd-disk-*` need the simulated etcd; remove --program etcd";
        return Err(RunError::CannotRun(why.to_owned()));
    }
    let certificates = Certificates::of(request, &topology.etcd)?;
    let keys = Arc::new(Lock::new(scenario.platform.control_plane.clone()));
    let configure = {
        let (leaders, certificates, keys) = (leaders.clone(), certificates.clone(), keys.clone());
        let has_pre_vote = scenario.has_pre_vote(settings);
        Arc::new(move |config: &mut server::Config| {
            config.pre_vote = has_pre_vote;
            config.observer = Some(leaders.on(&config.name));
            certificates.install(config);
            let keys = platform::ControlPlane::of(&keys.lock());
            (config.quota_bytes, config.costs) = (Some(keys.etcd_quota), etcd::costs(&keys));
        })
    };
    let etcd = Arc::new(Etcd::start(world, &topology.etcd, members, profile, configure, real_etcd));
    let listed = (0..members).map(|n| topology.etcd_client(n)).collect();
    let address = topology.api_balancer.port(port::APISERVER);
    let mut cluster = Description::new(address).release(version).etcd_servers(listed);
    cluster.apiserver.etcd_client = generation;
    etcd_clients::configure(&mut cluster.apiserver, request, &certificates);
    if scenario.has_real_etcd(settings) {
        cluster.apiserver.etcd_settings.observer = Some(crate::record::telemetry::write_seen);
    }
    let directed =
        scenario.directed_race(settings).map(|event| (event, mini_etcd::client::Race::default()));
    cluster.apiserver.etcd_settings.race = directed.as_ref().map(|(_, race)| race.clone());
    let config = control_plane::Config {
        apiserver: cluster.apiserver,
        leader_lock: match settings.level("leader-lock") {
            _ if version >= Version::V1_35 => LeaderLock::Leases,
            "endpoints" => LeaderLock::Endpoints,
            _ => LeaderLock::ConfigMaps,
        },
    };
    let limit = RateLimit {
        qps: settings.number("controller-qps"),
        burst: settings.number("controller-burst") as u32,
    };
    let root = programs.map_or("", |programs| &programs.root_certificate);
    let masters = real.as_ref().and_then(|it| Some((it, it.of_masters()?)));
    let has_real_masters = masters.is_some();
    if let Some(real) =
        real.as_ref().filter(|_| has_real_masters && scenario.has_real_etcd(settings))
    {
        real.note(
            "API objects are not recorded when both etcd and Kubernetes are real, so the story \
             omits pod, node and Endpoints states; remove --program etcd to see them"
                .to_owned(),
        );
    }
    let control_plane = match masters {
        Some(it) => real_masters::start(world, &topology, it, &config, limit, keys, root),
        None => ControlPlane::start(world, &topology, &config, limit, keys, root),
    };
    let applications = Arc::new(generated_objects::applications_with(scenario, settings));
    let backends = balance(world, &topology);
    let apiservers = Apiservers { units: control_plane.apiservers(), backends: backends.clone() };
    let images = Arc::new(Images::new(&topology, scenario, &applications));
    let edge_balancer = EdgeBalancer::start(world, &topology, &images);
    if scenario.has_database() {
        external.start_database(world, &topology);
    }
    let runtime = programs.map(|programs| &programs.runtime);
    // Without a number, each kubelet has the default of its release.
    let declared = |name: &str| {
        scenario.numbers.iter().any(|it| it.name == name).then(|| settings.number(name))
    };
    let kubelet_limit = mini_apiserver::kubelet::RateLimit {
        qps: declared("kubelet-qps"),
        burst: declared("kubelet-burst").map(|it| it as u32),
    };
    let workers = Arc::new(nodes::Workers::start(
        world,
        &topology,
        &images,
        version,
        runtime,
        has_real_masters,
        kubelet_limit,
    ));
    programs.inspect(|programs| programs.register_in(world, workers.pods.clone(), &images));
    let (others, zones) = (
        [control_plane.masters.clone(), workers.machines.clone()].concat(),
        &scenario.cluster.zones,
    );
    let leases = scenario.names_lease_holder().then(|| Leases::follow(world, &topology));
    let faults = FaultInjector::new(world, etcd.clone(), leaders.clone(), others, zones, settings)
        .with_programs(real.clone(), &scenario.commands)
        .with_leases(leases.unwrap_or_default())
        .with_pods(workers.pods.clone(), images.registry.clone());

    let context = StaffContext {
        world,
        topology: topology.clone(),
        machines: Arc::new(Machines { etcd: etcd.clone(), control_plane }),
        faults,
        workload_api: generated_objects::workload_api(version),
        namespace: scenario.cluster.namespace.clone(),
        monitor: topology.monitor.port(port::WEB),
        journeys: scenario.workload.journeys.clone().into(),
        listed_members: members,
        applications: Arc::new(generated_objects::as_deployed(scenario, &applications)),
        deployed: Arc::default(),
        last_applied: Arc::default(),
        scenario: scenario.clone(),
        workers,
        images,
        edge_balancer,
        external: external.clone(),
    };
    let runner = StepRunner::new(world, &topology.office.name, scenario.calendar);
    let staff = {
        let context = context.clone();
        move |env, actor: &str| staff::ClusterStaff::new(env, context.clone(), actor)
    };
    start_warm_up_rules(request, &runner, &staff);
    stop.limit(world, context.deploy_bank(&mesh)).await.transpose()?;
    context.images.is_installed.store(true, std::sync::atomic::Ordering::Relaxed);
    // A step can bring its container later.
    let has_later =
        stop.is_reached() || scenario.steps().any(|step| matches!(step.action, Action::Object(_)));
    if let Some(name) = runtime.and_then(|it| it.find_unused()).filter(|_| !has_later) {
        let why = format!("no container in the cluster uses the image `{name}`");
        return Err(RunError::CannotRun(why));
    }
    if context.images.mechanisms.pod_autoscaler {
        cloud::start_pod_autoscaler(world, &topology, &context.workers);
    }
    external.start(world, &topology, &applications);
    if let Some(nodes) = &topology.nodes {
        cloud::start(world, &topology, &context.workers, nodes);
    }
    stop.limit(world, sleep(SETTLE_TIME)).await;

    let downtimes = Downtimes::watch(world, etcd, leaders, Some(apiservers));
    let race =
        directed.map(|(event, race)| DirectedRace { race, event, context: &context, backends });
    let mut state = run_acts(
        (request, stop),
        &runner,
        (&context.faults, race.as_ref()),
        &external.history.samples,
        staff,
    )
    .await;
    state.complete &= stop.limit(world, external.drain_requests()).await.is_some();
    let mut state = end_scenario(state, &runner, &downtimes, &context.faults);
    if state.complete && scenario.has_database() {
        let audit = external.reconcile_and_audit(world, &topology);
        state.complete = stop.limit(world, audit).await.is_some();
    }
    if !state.complete && scenario.has_database() {
        stop.skipped_checks.lock().push(harness_checkers::payments::NAME.to_owned());
    }
    if let Some((inspection, programs)) = stop.inspection.as_ref().zip(real.as_ref()) {
        inspection.inspect(request, programs).await;
    }
    Ok(state)
}

fn has_etcd_costs(scenario: &Scenario) -> bool {
    let later = scenario.steps().filter_map(|step| match &step.action {
        Action::Change(ChangeAction::ConfigureControlPlane(keys)) => Some(keys),
        _ => None,
    });
    let mut all = later.chain([&scenario.platform.control_plane]);
    all.any(|keys| etcd::costs(&Schema::of(keys)) != server::Costs::default())
}

/// Adds the requests of the journeys and the results of the checkers to a finished run.
pub(super) fn finish(
    scenario: &Scenario,
    state: DirectorState,
    events: &[Event],
    external: &ExternalSystems,
) -> SimulatedRun {
    let limited = causal_chain::stream_limit(events).is_some()
        || etcd_clients::differ_without_stream_limit(scenario);
    let used = [("standin", external.stand_in_was_used()), ("etcd-client", limited)];
    let irrelevant = used.into_iter().filter(|(_, is_used)| !is_used);
    let is_audited = state.complete && scenario.has_database();
    SimulatedRun {
        samples: external.history.samples.during(&state.acts, scenario.calendar.zero()),
        violations: if is_audited { external.violations() } else { Vec::new() },
        irrelevant_factors: irrelevant.map(|(name, _)| name.to_owned()).collect(),
        state,
    }
}

/// Starts the apiservers' load balancer, and returns its backends.
fn balance(world: World, topology: &Topology) -> Backends {
    let apiservers: Vec<_> = topology.masters.iter().map(|m| m.port(port::APISERVER)).collect();
    let backends = Backends::new(&apiservers);
    let servers = backends.clone();
    let balancer = world.start(&topology.api_balancer.name, "elb", move |env| {
        balancer::serve(env, port::APISERVER, servers)
    });
    // The probes of a client end at the balancer, so it probes the apiservers itself.
    apiservers.iter().for_each(|server| balancer.keepalive(*server, KEEPALIVE));
    backends
}
