//! Tests of the targets and of the faults with programs that do nothing.

use harness_sim::{Config, run};
use mini_etcd::server;

use tokio::time::sleep;

use super::text::describe_side;
use super::*;
use crate::base::topology::{API_BALANCER, Host, Topology};
use crate::base::unit::Program;
use harness_scenario::{self as scenario, Scenario, Source};

/// The scenario `ordinary-day` with a power loss of each target.
fn scenario_with(names: &[&str]) -> Scenario {
    let source = scenario::source("ordinary-day").expect("the built-in text");
    let step =
        "[[step]]\nact = \"afternoon\"\nat = \"+1m\"\nactor = \"chance\"\ndo = \"power-off\"";
    let steps = names.iter().map(|name| format!("\n{step}\non = \"{name}\"\n"));
    let text = source.text.clone() + &steps.collect::<String>();
    let source = Source { text, ..source };
    source.parse().expect("a valid scenario")
}

/// The machines of a cluster with etcd and idle programs.
fn bank(world: World, scenario: &Scenario, topology: &Topology) -> FaultInjector {
    let leaders = Leaders::default();
    let observed = leaders.clone();
    let config_override = Arc::new(move |config: &mut server::Config| {
        config.observer = Some(observed.on(&config.name));
    });
    let profile = "3.1.8".parse().expect("a release");
    let etcd = Arc::new(Etcd::start(world, &topology.etcd, 3, profile, config_override, None));
    let idle: Program = Arc::new(|_, _| Box::pin(std::future::pending()));
    let on = |host: &Host, names: &[&str]| {
        let units = names.iter().map(|name| Unit::new(world, &host.name, name, idle.clone()));
        let units: Vec<Unit> = units.collect();
        units.iter().for_each(Unit::start);
        SupervisedMachine { host: host.clone(), units }
    };
    let masters = topology.masters.iter().map(|host| on(host, &["apiserver", "scheduler"]));
    let workers = topology.workers.iter().map(|worker| on(&worker.host, &["kubelet"]));
    let (others, zones) = (masters.chain(workers).collect(), &scenario.cluster.zones);
    FaultInjector::new(world, etcd, leaders, others, zones, &scenario.defaults())
}

/// Runs `test` with the injector, the topology and the targets of [`scenario_with`].
fn with_bank<F: Future<Output = ()>>(
    names: &[&str],
    test: impl FnOnce(World, FaultInjector, Topology, Vec<Target>) -> F + Send + 'static,
) {
    let scenario = scenario_with(names);
    let target = |step: &scenario::Step| match &step.action {
        Action::Fault(FaultAction::PowerOff(target)) => target.clone(),
        other => panic!("{other:?}"),
    };
    let targets: Vec<Target> = scenario.main_act().steps.iter().map(target).collect();
    let topology = Topology::of(&scenario, &scenario.defaults());
    let config = topology.machines().into_iter().fold(Config::new(1), Config::machine);
    run(config, move |world| async move {
        let faults = bank(world, &scenario, &topology);
        // Wait for the election.
        sleep(Duration::from_secs(5)).await;
        test(world, faults, topology, targets).await;
    });
}

#[test]
fn targets_select_the_machines_that_exist() {
    let names = [
        "node-6",
        "node-7",
        "etcd-7",
        "all members",
        "2 of the rest",
        "all",
        "node-2 to node-4, master-1, node-3",
        "all masters, all nodes",
    ];
    with_bank(&names, |_, faults, _, targets| async move {
        let of = |n: usize| faults.machines(&targets[n]);
        assert_eq!(of(0), ["node-6"]);
        assert_eq!(of(1), [""; 0]);
        assert_eq!(of(2), ["etcd-7"]);
        assert_eq!(of(3), ["etcd-1", "etcd-2", "etcd-3"]);
        assert_eq!(of(4), ["etcd-1", "etcd-2"]);
        assert_eq!(of(5).len(), 3 + 3 + 6, "all members, masters and workers");
        assert_eq!(of(6), ["node-2", "node-3", "node-4", "master-1"]);
        assert_eq!(of(7).len(), 3 + 6);
    });
}

#[test]
fn zone_selects_the_machines_of_the_cluster_in_it() {
    with_bank(&["zone a"], |world, faults, topology, targets| async move {
        let zone = ["etcd-1", "master-1", "node-1", "node-4"];
        assert_eq!(faults.machines(&targets[0]), zone);
        faults.power_off(&faults.machines(&targets[0]));
        let without_power = faults.hosts().filter(|host| !world.has_power(&host.name));
        assert_eq!(without_power.map(|host| host.name.as_str()).collect::<Vec<_>>(), zone);
        assert_eq!(topology.database.zone, "a");
        assert!(world.has_power(&topology.database.name), "it is not the cluster's");
        assert!(faults.has_active_faults());
        faults.heal();
        assert!(!faults.has_active_faults());
    });
}

#[test]
fn leader_and_follower_are_known_and_follow_an_election() {
    with_bank(&["the leader", "a follower"], |_, faults, _, targets| async move {
        let of = |n: usize| faults.machines(&targets[n]);
        let (leader, follower) = (of(0), of(1));
        assert!(leader.len() == 1 && follower.len() == 1 && leader != follower);
        faults.power_off(&leader);
        sleep(Duration::from_secs(10)).await;
        assert!(of(0).len() == 1 && of(0) != leader, "{:?} after {leader:?}", of(0));
    });
}

#[test]
fn kill_ends_supervised_processes_and_power_loss_ends_all() {
    with_bank(&["zone a", "etcd-1"], |world, faults, _, targets| async move {
        let zone = faults.machines(&targets[0]);
        let text =
            "etcd on etcd-1; apiserver and scheduler on master-1; kubelet on node-1 and node-4";
        assert_eq!(faults.programs_are(&targets[0]), format!("{text} are"));
        assert_eq!(faults.programs_are(&targets[1]), "etcd on etcd-1 is");
        let pod = world.start("node-1", "pod", |_| std::future::pending());
        let running = || -> Vec<Process> {
            let all = zone.iter().flat_map(|machine| faults.processes(machine));
            all.filter(Process::is_alive).collect()
        };
        assert_eq!(running().len(), 5);
        faults.kill(&zone);
        assert_eq!((running().len(), pod.is_alive()), (0, true));
        sleep(Duration::from_secs(2)).await;
        assert_eq!(running().len(), 5, "their supervisor has started them again");
        faults.power_off(&zone);
        assert_eq!((running().len(), pod.is_alive()), (0, false));
        faults.power_on(&zone);
        sleep(Duration::from_secs(3)).await;
        assert_eq!((running().len(), pod.is_alive()), (5, false));
    });
}

#[test]
fn each_pair_is_listed_once_even_if_both_groups_have_both_machines() {
    let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
    let (from, to) = (names(&["a", "b"]), names(&["a", "b", "c"]));
    let pairs: Vec<_> = undirected_pairs(&from, &to).collect();
    assert_eq!(pairs, [("a", "b"), ("a", "c"), ("b", "c")]);
}

#[test]
fn side_of_a_path_is_described_by_ranges_of_machines() {
    let side =
        |names: &[&str]| describe_side(&names.iter().map(ToString::to_string).collect::<Vec<_>>());
    assert_eq!(side(&["node-1", "node-2", "node-3", "node-5"]), "(node-1 to node-3, node-5)");
    assert_eq!(side(&["etcd-1", "etcd-2", "master-3"]), "(etcd-1, etcd-2, master-3)");
    assert_eq!(side(&[API_BALANCER]), "the API load balancer");
}
