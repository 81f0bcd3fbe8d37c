//! Tests of a control plane in the simulator: loss of a node and of a leader, determinism, request
//! load.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use harness_env::Env;
use harness_env::host::BoxFuture;
use harness_sim::{Config, MachineSpec, Process, Report, World};
use mini_apiserver::kubelet::{Runtime, Sandbox};
use mini_apiserver::rest_client::{Client, Identity};
use mini_apiserver::{Version, controllers, housekeeping, kubelet, scheduler};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::launch::{of_2017, start, start_member};

const DEPLOYMENTS: &str = "/apis/extensions/v1beta1/namespaces/default/deployments";
const SERVICES: &str = "/api/v1/namespaces/default/services";
const ENDPOINTS: &str = "/api/v1/namespaces/default/endpoints";
const NODES: [&str; 3] = ["node-a", "node-b", "node-c"];
const SERVICE_COUNT: usize = 8;
const REPLICAS: usize = 3;

/// Containers that start in 1 s and stop in 2 s.
#[derive(Clone, Default)]
struct Containers(Arc<Mutex<BTreeSet<String>>>);

impl Runtime for Containers {
    fn start(&self, sandbox: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        self.0.lock().expect("no panic").insert(sandbox.uid);
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(())
        })
    }

    fn stop(&self, uid: &str, _: Duration) -> BoxFuture<'static, ()> {
        self.0.lock().expect("no panic").remove(uid);
        Box::pin(tokio::time::sleep(Duration::from_secs(2)))
    }

    fn running(&self) -> Vec<String> {
        self.0.lock().expect("no panic").iter().cloned().collect()
    }
}

fn start_etcd(world: &World) -> Process {
    start_member(world, "etcd", &of_2017(world, "api"))
}

fn start_apiserver(world: &World) -> Process {
    start(world, "api", of_2017(world, "api").apiserver_program())
}

fn start_controllers(world: &World, machine: &'static str) -> Process {
    let server = SocketAddr::new(world.ip("api"), 8080);
    start_controllers_of(world, machine, server, Version::V1_7)
}

fn start_controllers_of(
    world: &World,
    machine: &'static str,
    server: SocketAddr,
    version: Version,
) -> Process {
    world.start(machine, "controller-manager", move |env| async move {
        let config = controllers::Config {
            server,
            leader_lock: controllers::LeaderLock::Endpoints,
            identity: machine.to_string(),
            version,
        };
        let housekeeping = housekeeping::Config::new(config.server);
        controllers::run_with_rate_limit(env, config, housekeeping, Default::default())
            .await
            .map_err(|error| error.to_string())
    })
}

fn start_scheduler(world: &World) -> Process {
    let server = SocketAddr::new(world.ip("api"), 8080);
    world.start("master-a", "scheduler", move |env| async move {
        let leader_lock = controllers::LeaderLock::ConfigMaps;
        let config = scheduler::Config { server, leader_lock, identity: "master-a".into() };
        scheduler::run_release(env, config, Version::V1_7).await.map_err(|error| error.to_string())
    })
}

fn start_kubelet(world: &World, index: usize, runtime: Containers) -> Process {
    let server = SocketAddr::new(world.ip("api"), 8080);
    world.start(NODES[index], "kubelet", move |env| async move {
        let config = kubelet::Config {
            node: NODES[index].to_string(),
            zone: NODES[index].trim_start_matches("node-").to_string(),
            labels: BTreeMap::new(),
            status: serde_json::Value::Null,
            has_token_secrets: true,
            server,
            pod_ips: (0..250).map(|n| IpAddr::from([10, 9, index as u8, n])).collect(),
            runtime: Arc::new(runtime),
        };
        let limit = kubelet::RateLimit::default();
        kubelet::run(env, config, Version::V1_35, Vec::new(), limit)
            .await
            .map_err(|error| error.to_string())
    })
}

fn service(index: usize) -> (Value, Value) {
    let labels = json!({"app": format!("s{index}")});
    let service = json!({
        "metadata": {"name": format!("s{index}")},
        "spec": {"selector": labels, "ports": [{"port": 80}]},
    });
    let deployment = json!({
        "metadata": {"name": format!("s{index}")},
        "spec": {"replicas": REPLICAS, "template": {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "main", "image": "s:1"}]},
        }},
    });
    (service, deployment)
}

/// Waits until each Service has all its addresses and none on the node `without`. Returns the time
/// that this took.
async fn wait_until_settled(client: &Client, without: &str) -> Duration {
    let begun = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let Ok(list) = client.list(ENDPOINTS).await else { continue };
        let whole = list["items"].as_array().into_iter().flatten().filter(|object| {
            let subsets = object["subsets"].as_array().cloned().unwrap_or_default();
            let addresses: Vec<Value> = subsets
                .iter()
                .flat_map(|subset| subset["addresses"].as_array().cloned().unwrap_or_default())
                .collect();
            addresses.len() == REPLICAS
                && addresses.iter().all(|address| address["nodeName"] != without)
        });
        if whole.count() == SERVICE_COUNT {
            return begun.elapsed();
        }
        assert!(begun.elapsed() < Duration::from_hours(1), "timeout: {list:#}");
    }
}

/// Creates the Services unless a node was `lost`, and returns the time until all have their
/// addresses.
async fn deploy_and_wait(
    env: Env,
    server: SocketAddr,
    lost: &'static str,
) -> Result<Duration, String> {
    let client = Client::new(&env, "kubectl", server, Identity::User("me".into()));
    if lost.is_empty() {
        while client.list(SERVICES).await.is_err() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        for index in 0..SERVICE_COUNT {
            let (service, deployment) = service(index);
            client.create(SERVICES, &service).await.map_err(|error| error.to_string())?;
            client.create(DEPLOYMENTS, &deployment).await.map_err(|error| error.to_string())?;
        }
    }
    Ok(wait_until_settled(&client, lost).await)
}

async fn measure_recovery(world: &World, name: &str, lost: &'static str) -> Duration {
    let server = SocketAddr::new(world.ip("api"), 8080);
    let took = Arc::new(Mutex::new(Duration::ZERO));
    let shared = took.clone();
    let operator = world.start("desk", name, move |env| async move {
        let taken = deploy_and_wait(env, server, lost).await?;
        *shared.lock().expect("no panic") = taken;
        Ok::<(), String>(())
    });
    assert_eq!(operator.exited().await, harness_sim::Exit::Returned(Ok(())));
    *took.lock().expect("no panic")
}

fn run(seed: u64) -> Report<Vec<Duration>> {
    let machines = ["etcd", "api", "master-a", "master-b", "desk"].into_iter().chain(NODES);
    let config =
        machines.fold(Config::new(seed), |config, name| config.machine(MachineSpec::new(name)));
    harness_sim::run(config, |world| async move {
        let _etcd = start_etcd(&world);
        let _apiserver = start_apiserver(&world);
        let leader = start_controllers(&world, "master-a");
        tokio::time::sleep(Duration::from_secs(5)).await;
        let _standby = start_controllers(&world, "master-b");
        let _scheduler = start_scheduler(&world);
        let runtimes: Vec<Containers> = NODES.iter().map(|_| Containers::default()).collect();
        let mut kubelets = Vec::new();
        for (index, runtime) in runtimes.iter().enumerate() {
            kubelets.push(start_kubelet(&world, index, runtime.clone()));
        }
        let mut took = vec![measure_recovery(&world, "deploy", "").await];
        // The leader fails together with a node.
        world.kill(&leader);
        world.kill(&kubelets[2]);
        took.push(measure_recovery(&world, "await", NODES[2]).await);
        // The node returns. Its pods were deleted in the meantime.
        let _kubelet = start_kubelet(&world, 2, runtimes[2].clone());
        tokio::time::sleep(Duration::from_mins(2)).await;
        assert!(runtimes[2].running().is_empty(), "sandboxes without a pod must stop");
        took
    })
}

#[test]
fn services_recover_from_the_loss_of_a_node_and_a_leader() {
    let report = run(1);
    let [deploy, recover] = report.result[..] else { panic!("{:?}", report.result) };
    assert!(deploy < Duration::from_mins(2), "{deploy:?}");
    // The time counts from the last heartbeat.
    let eviction = Duration::from_mins(5);
    assert!(recover > eviction && recover < 2 * eviction, "{recover:?}");
    let leaders: Vec<_> = report
        .events
        .iter()
        .filter(|event| event.kind == "leader.acquired" && event.process == "controller-manager")
        .map(|event| event.machine.as_str())
        .collect();
    assert_eq!(leaders, ["master-a", "master-b"]);
}

#[test]
#[ignore = "slow"]
fn control_plane_runs_with_the_same_seed_are_identical() {
    assert_eq!(run(7).digest, run(7).digest);
}

/// Forwards connections to `server` and counts the requests that begin with `line`.
async fn count(
    env: Env,
    server: SocketAddr,
    line: &'static str,
    counted: Arc<Mutex<usize>>,
) -> Result<(), String> {
    let tasks = env.tasks();
    let listener = env.listen_port(8080).await.map_err(|error| error.to_string())?;
    loop {
        let client = listener.accept().await.map_err(|error| error.to_string())?;
        let (env, counted) = (env.clone(), counted.clone());
        tasks.spawn(async move {
            let Ok(server) = env.connect(server).await else { return };
            let (mut from_client, mut to_client) = tokio::io::split(client);
            let (mut from_server, mut to_server) = tokio::io::split(server);
            let requests = async {
                let mut buffer = vec![0; 64 * 1024];
                while let Ok(n @ 1..) = from_client.read(&mut buffer).await {
                    *counted.lock().expect("no panic") +=
                        usize::from(buffer[..n].starts_with(line.as_bytes()));
                    if to_server.write_all(&buffer[..n]).await.is_err() {
                        return;
                    }
                }
            };
            // Dropping the streams closes the other side too.
            let (_, _) = tokio::join!(requests, tokio::io::copy(&mut from_server, &mut to_client));
        });
    }
}

/// Returns how often the controllers of a release read the Endpoints object of a Service in two
/// minutes.
fn reads_in_two_minutes(version: Version) -> usize {
    let machines = ["etcd", "api", "master-a", "desk"];
    let config = machines
        .iter()
        .fold(Config::new(5), |config, name| config.machine(MachineSpec::new(*name)));
    let report = harness_sim::run(config, move |world| async move {
        let _etcd = start_etcd(&world);
        let _apiserver = start_apiserver(&world);
        let server = SocketAddr::new(world.ip("api"), 8080);
        let counted = Arc::new(Mutex::new(0));
        let counter = counted.clone();
        let _counter = world.start("desk", "counter", move |env| {
            count(env, server, "GET /api/v1/namespaces/default/endpoints/web ", counter)
        });
        let through = SocketAddr::new(world.ip("desk"), 8080);
        let _controllers = start_controllers_of(&world, "master-a", through, version);
        let operator = world.start("desk", "person", move |env| async move {
            let user = Identity::User("person".to_string());
            let client = Client::new(&env, "kubectl", server, user);
            let service = json!({
                "apiVersion": "v1", "kind": "Service", "metadata": { "name": "web" },
                "spec": { "selector": { "app": "web" }, "ports": [{ "port": 80 }] },
            });
            while client.create(SERVICES, &service).await.is_err() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok::<(), String>(())
        });
        assert_eq!(operator.exited().await, harness_sim::Exit::Returned(Ok(())));
        tokio::time::sleep(Duration::from_mins(2)).await;
        *counted.lock().expect("no panic")
    });
    report.result
}

#[test]
fn endpoints_are_read_every_30_s_up_to_1_7_only() {
    let reads = [Version::V1_5, Version::V1_7, Version::V1_8].map(reads_in_two_minutes);
    assert!((4..=6).contains(&reads[0]) && reads[0] == reads[1], "{reads:?}");
    assert_eq!(reads[2], 0, "1.8 reads its informer");
}
