//! CPU time of one simulated minute of a small control plane: an etcd member, an apiserver, the
//! controllers, the scheduler and one node.
//!
//! `--check` exits with 1 if it takes more than [`CPU_MAX`]. `--runs N` simulates fewer minutes, for a
//! profiler.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use harness_sim::{Config, Exit, MachineSpec, World};
use mini_apiserver::cluster::Description;
use mini_apiserver::rest_client::{Client, Identity};

const CPU_MAX: Duration = Duration::from_millis(25);
const RUNS: u64 = 20;
/// After this time, all programs are ready.
const START: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_secs(60);

/// The CPU time of a run.
#[derive(Clone, Copy)]
struct Cost {
    /// Until [`START`].
    start: Duration,
    /// Until the end of the minute.
    total: Duration,
}

/// Returns the CPU time of this thread.
fn cpu() -> Duration {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let nanos = times.split(' ').next().expect("three numbers");
    Duration::from_nanos(nanos.parse().expect("a number"))
}

fn start(world: &World) {
    for program in Description::new(SocketAddr::new(world.ip("master"), 443)).nodes(1).programs() {
        let machine = if program.node.is_some() { "node" } else { "master" };
        world.start(machine, program.name, move |env| program.run(env));
    }
}

fn simulate(seed: u64) -> Cost {
    let machines = [MachineSpec::new("master"), MachineSpec::new("node")];
    let config = machines.into_iter().fold(Config::new(seed), Config::machine);
    let report = harness_sim::run(config, |world| async move {
        start(&world);
        tokio::time::sleep(START).await;
        let start = cpu();
        tokio::time::sleep(MINUTE - START).await;
        let cost = Cost { start, total: cpu() };
        check(&world).await;
        cost
    });
    report.result
}

/// Checks that the node has joined and that the controllers work.
async fn check(world: &World) {
    let server = SocketAddr::new(world.ip("master"), 443);
    let user = world.start("node", "user", move |env| async move {
        let client = Client::new(&env, "user", server, Identity::User("user".to_string()));
        let node = client.get("/api/v1/nodes/node-1").await.map_err(|error| error.to_string())?;
        assert_eq!(node["status"]["conditions"][0]["status"], "True", "{node}");
        let account = "/api/v1/namespaces/default/serviceaccounts/default";
        client.get(account).await.map(drop).map_err(|error| error.to_string())
    });
    let exit = user.exited().await;
    assert_eq!(exit, Exit::Returned(Ok(())));
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().collect();
    let runs = arguments.iter().skip_while(|name| *name != "--runs").nth(1);
    let runs = runs.map_or(RUNS, |number| number.parse().expect("a number of runs"));
    let first = simulate(0);
    let mut costs: Vec<Cost> = (1..=runs).map(simulate).collect();
    costs.sort_by_key(|cost| cost.total);
    let median = costs[costs.len() / 2];
    println!("CPU time       first 5 s   60 s");
    for (name, cost) in [("first run", first), ("median run", median)] {
        let millis = |time: Duration| time.as_secs_f64() * 1000.0;
        println!("{name:<12} {:>8.1} ms {:>5.1} ms", millis(cost.start), millis(cost.total));
    }
    if arguments.iter().any(|name| name == "--check") && median.total > CPU_MAX {
        eprintln!("at most {CPU_MAX:?} are allowed");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
