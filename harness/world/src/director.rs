//! Builds the cluster of the bank, runs the acts, and checks the books at the end.

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_scenario::platform::{self, Schema};
use harness_sim::World;
use mini_apiserver::Version;
use mini_apiserver::cluster::Description;
use mini_apiserver::controllers::{LeaderLock, RateLimit};
use mini_etcd::server;
use tokio::time::{Instant, sleep, sleep_until};

use super::balancer::Backends;
use super::branch::Branch;
use super::control_plane::{self, ControlPlane};
use super::downtimes::{Apiservers, Downtimes};
use super::etcd::Etcd;
use super::etcd_clients::{self, Certificates};
use super::external_systems::ExternalSystems;
use super::faults::FaultInjector;
use super::image_programs::{self, ImagePrograms, ProgramImages};
use super::images::Images;
use super::images::KEEPALIVE;
use super::leaders::Leaders;
use super::operators::{self, Machines, OperatorContext};
use super::samples::Samples;
use super::step_runner::{Operator, StepRunner};
use super::topology::{Topology, port};
use super::{balancer, cloud, manifests, nodes};
use harness_scenario::Request;
use harness_scenario::outcome::event_kind::SCENARIO_ENDED;
use harness_scenario::outcome::{ActSpan, Downtime, LeftoverSocket, StepOutcome};
use harness_scenario::{Act, End};

/// How long the bank runs before the first act, so that no start-up effects reach into it.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Acts and steps of a run.
#[derive(Default)]
pub struct DirectorState {
    /// The acts that were run.
    pub acts: Vec<ActSpan>,
    /// The end of each act in virtual time.
    pub ends: Vec<(String, Duration)>,
    /// The steps that became due.
    pub steps: Vec<StepOutcome>,
    /// Whether the run ended early, at its stop condition.
    pub stopped: bool,
    /// Whether the run has reached the end of the last act.
    pub complete: bool,
    /// The periods in which the control plane was down.
    pub downtimes: Vec<Downtime>,
    /// The leftover sockets after the acts, before the remaining faults ended.
    pub leftover_sockets: Vec<LeftoverSocket>,
}

/// Runs the scenario of a request on the bank.
///
/// # Errors
/// The cluster cannot be built.
pub async fn run_scenario(
    world: World,
    request: &Request,
    topology: Arc<Topology>,
    external: ExternalSystems,
) -> Result<DirectorState, String> {
    let programs = image_programs::find(&request.scenario)?;
    run_with(world, request, topology, external, programs).await
}

/// As [`run_scenario`], with the programs of its images.
pub(crate) async fn run_with(
    world: World,
    request: &Request,
    topology: Arc<Topology>,
    external: ExternalSystems,
    images: ProgramImages,
) -> Result<DirectorState, String> {
    let Some((programs, mut notices)) =
        ImagePrograms::start(world, &topology, &request.scenario, images)?
    else {
        return run_cluster(world, request, topology, external, None).await;
    };
    tokio::select! {
        biased;
        why = image_programs::follow(&mut notices) => Err(why),
        result = run_cluster(world, request, topology, external, Some(&programs)) => result,
    }
}

async fn run_cluster(
    world: World,
    request: &Request,
    topology: Arc<Topology>,
    external: ExternalSystems,
    programs: Option<&ImagePrograms>,
) -> Result<DirectorState, String> {
    let (scenario, settings) = (&request.scenario, &request.settings);
    let parse = |component: &str| scenario.version(settings, component);
    let members = scenario.cluster.etcd_members as usize;
    let profile = parse("etcd").parse().map_err(|_| format!("etcd {}", parse("etcd")))?;
    let version: Version =
        parse("kubernetes").parse().map_err(|_| format!("kubernetes {}", parse("kubernetes")))?;
    let generation = parse("etcd-client")
        .parse()
        .map_err(|_| format!("etcd-client {}", parse("etcd-client")))?;
    let mesh = parse("linkerd").to_owned();

    let leaders = Leaders::default();
    crate::programs::member::report_to(&leaders);
    let certificates = Certificates::of(request, &topology.etcd)?;
    let keys = Arc::new(Lock::new(scenario.platform.control_plane.clone()));
    let config_override = {
        let (leaders, certificates, keys) = (leaders.clone(), certificates.clone(), keys.clone());
        Arc::new(move |config: &mut server::Config| {
            config.observer = Some(leaders.on(&config.name));
            certificates.install(config);
            config.quota_bytes = Some(platform::ControlPlane::of(&keys.lock()).etcd_quota);
        })
    };
    let etcd = Arc::new(Etcd::start(world, &topology.etcd, members, profile, config_override));
    let listed = (0..members).map(|n| topology.etcd_client(n)).collect();
    let address = topology.api_balancer.port(port::APISERVER);
    let mut cluster = Description::new(address).release(version).etcd_servers(listed);
    cluster.apiserver.etcd_client = generation;
    etcd_clients::configure(&mut cluster.apiserver, request, &certificates);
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
    let control_plane = ControlPlane::start_with(world, &topology, &config, limit, keys, root);
    let applications = Arc::new(manifests::applications_with(scenario, settings));
    let backends = balance(world, &topology, &applications);
    let apiservers = Apiservers { units: control_plane.apiservers(), backends };
    let images = Arc::new(Images::new(&topology, scenario, &applications));
    if scenario.has_database() {
        external.start_database(world, &topology);
    }
    let runtime = programs.map(|programs| &programs.runtime);
    let workers = Arc::new(nodes::Workers::start(world, &topology, &images, version, runtime));
    programs.inspect(|programs| programs.register_in(workers.pods.clone(), scenario.clone()));
    let (others, zones) = (
        [control_plane.masters.clone(), workers.machines.clone()].concat(),
        &scenario.cluster.zones,
    );
    let faults = FaultInjector::new(world, etcd.clone(), leaders.clone(), others, zones, settings)
        .with_pods(workers.pods.clone(), images.registry.clone());

    let context = OperatorContext {
        world,
        topology: topology.clone(),
        machines: Arc::new(Machines { etcd: etcd.clone(), control_plane }),
        faults,
        workload_api: manifests::workload_api(version),
        namespace: scenario.cluster.namespace.clone(),
        monitor: topology.monitor.port(port::WEB),
        journeys: scenario.workload.journeys.clone().into(),
        listed_members: members,
        applications: Arc::new(manifests::as_deployed(scenario, &applications)),
        deployed: Arc::default(),
        scenario: scenario.clone(),
        workers,
        images,
        external: external.clone(),
    };
    context.deploy_bank(&mesh).await?;
    programs.map_or(Ok(()), |programs| programs.check_used(scenario))?;
    cloud::start_pod_autoscaler(world, &topology, &context.workers, scenario);
    external.start(world, &topology, &applications);
    if let Some(nodes) = &topology.nodes {
        cloud::start(world, &topology, &context.workers, nodes);
    }
    sleep(SETTLE_TIME).await;

    let runner = StepRunner::new(world, &topology.office.name, scenario.calendar);
    let operator = {
        let context = context.clone();
        move |env, actor: &str| operators::BankOperator::new(env, context.clone(), actor)
    };
    let downtimes = Downtimes::watch(world, etcd, leaders, Some(apiservers));
    let state =
        run_acts(request, &runner, &context.faults, &external.history.samples, operator).await;
    external.drain_requests().await;
    let state = end_scenario(state, &runner, &downtimes, &context.faults);
    if state.complete && scenario.has_database() {
        external.reconcile_and_audit(world, &topology).await;
    }
    Ok(state)
}

/// Records how the acts left the system. After the last act it ends all faults, which the final
/// checks need. Call it when the requests of the acts have ended, so that none profits from that.
pub(super) fn end_scenario(
    state: DirectorState,
    runner: &StepRunner,
    downtimes: &Downtimes,
    faults: &FaultInjector,
) -> DirectorState {
    let leftover = |socket: harness_sim::LeftoverSocket| LeftoverSocket {
        local: socket.local.to_string(),
        peer: socket.peer.to_string(),
        state: socket.state.to_owned(),
        age: socket.age.as_secs_f64(),
        machine: socket.machine,
    };
    let state = DirectorState {
        steps: runner.log.close(),
        downtimes: downtimes.during(&state.acts, &state.ends),
        leftover_sockets: runner.world.leftover_sockets().into_iter().map(leftover).collect(),
        ..state
    };
    if state.complete {
        let repairs = faults.has_active_faults();
        let text = match repairs {
            true => {
                "the scenario is over; the simulator ends the remaining faults for its final checks"
            }
            false => "the scenario is over",
        };
        tracing::info!(kind = SCENARIO_ENDED, repairs, "{text}");
        faults.heal();
    }
    state
}

/// Starts the load balancers. Returns the backends of the one in front of the apiservers.
fn balance(world: World, topology: &Topology, applications: &[manifests::Application]) -> Backends {
    let apiservers: Vec<_> = topology.masters.iter().map(|m| m.port(port::APISERVER)).collect();
    let backends = Backends::new(&apiservers);
    let servers = backends.clone();
    let balancer = world.start(&topology.api_balancer.name, "elb", move |env| {
        balancer::serve(env, port::APISERVER, servers)
    });
    // The probes of a client end at the balancer, so it probes the apiservers itself.
    apiservers.iter().for_each(|server| balancer.keepalive(*server, KEEPALIVE));
    for entry in applications.iter().filter_map(|app| app.entry) {
        let nodes = topology.workers.iter().map(|worker| worker.host.port(entry)).collect();
        let name = format!("elb-{entry}");
        world.start(&topology.edge_balancer.name, &name, move |env| {
            balancer::run(env, entry, nodes)
        });
    }
    backends
}

/// Runs the acts of a request in order, with the operators that `operator` creates.
pub(super) async fn run_acts<D: Operator>(
    request: &Request,
    runner: &StepRunner,
    faults: &FaultInjector,
    samples: &Samples,
    operator: impl Fn(Env, &str) -> D + Clone + Send + 'static,
) -> DirectorState {
    let (world, calendar) = (runner.world, &request.scenario.calendar);
    let mut state = DirectorState::default();
    let branch = {
        let (runner, operator) = (runner.clone(), operator.clone());
        Branch::follow(world, request, move |delay, due| {
            let (runner, operator) = (runner.clone(), operator.clone());
            world.spawn(async move {
                sleep(delay).await;
                runner.run(due, operator).await;
            });
        })
    };
    for (number, act) in request.scenario.acts.iter().enumerate() {
        faults.skip(Duration::from_nanos((act.starts.0 - world.wall().0).try_into().unwrap_or(0)));
        world.jump_wall(act.starts);
        tokio::select! {
            biased;
            () = samples.stop_condition_reached() => state.stopped = true,
            () = run_act(&branch, (number, act), runner, &operator) => {}
        }
        state.acts.push(ActSpan {
            name: act.name.clone(),
            start: calendar.offset_of(act.starts),
            end: calendar.offset_of(world.wall()),
        });
        state.ends.push((act.name.clone(), world.now()));
        if state.stopped || request.until.as_ref() == Some(&act.name) {
            return state;
        }
    }
    state.complete = true;
    state
}

async fn run_act<D: Operator>(
    branch: &Branch,
    (number, act): (usize, &Act),
    runner: &StepRunner,
    operator: &(impl Fn(Env, &str) -> D + Clone + Send + 'static),
) {
    let (world, began) = (runner.world, Instant::now());
    let until = began + act.lasts_at_most();
    let (done, mut steps) = tokio::sync::mpsc::channel::<()>(1);
    for index in 0..act.steps.len() {
        let at = began + branch.step_time(act, index);
        // A rule does not end, so no act waits for it.
        let done = act.steps[index].rule.is_none().then(|| done.clone());
        let (branch, runner, operator) = (branch.clone(), runner.clone(), operator.clone());
        world.spawn(async move {
            sleep_until(at).await;
            if let Some(due) = branch.due_step(world, number, index) {
                runner.run(due, operator).await;
            }
            drop(done);
        });
    }
    drop(done);
    match act.end {
        End::At(_) => sleep_until(until).await,
        End::Settled { quiet, .. } => {
            let settled = async {
                // No message is ever sent: the channel closes when the last step is finished.
                steps.recv().await;
                let done = world.now();
                loop {
                    let calm_since = world.last_event().max(done);
                    let calm = world.now().saturating_sub(calm_since);
                    if calm >= quiet {
                        break;
                    }
                    sleep(quiet - calm).await;
                }
            };
            tokio::select! {
                biased;
                () = settled => {}
                () = sleep_until(until) => {}
            }
        }
    }
}
