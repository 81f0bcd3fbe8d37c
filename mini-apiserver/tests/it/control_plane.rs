//! Tests of a whole control plane over loopback: etcd, apiserver, controller-manager, scheduler and
//! one kubelet. Only the containers are simulated.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::real::Machine;
use harness_env::{Env, Task, Tasks};
use mini_apiserver::cluster::Description;
use mini_apiserver::kubelet::{Runtime, Sandbox};
use mini_apiserver::rest_client::{Client, Identity};
use mini_apiserver::{Version, controllers, housekeeping, kubelet, scheduler};
use mini_etcd::client::Generation;
use mini_etcd::{Profile, server};
use serde_json::{Value, json};

const DEPLOYMENTS: &str = "/apis/extensions/v1beta1/namespaces/default/deployments";
const DAEMON_SETS: &str = "/apis/extensions/v1beta1/namespaces/default/daemonsets";
const SERVICES: &str = "/api/v1/namespaces/default/services";
const ENDPOINTS: &str = "/api/v1/namespaces/default/endpoints";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";

/// Starts sandboxes immediately and records them.
#[derive(Clone, Default)]
struct Containers(Arc<Mutex<BTreeMap<String, Sandbox>>>);

impl Containers {
    fn sandboxes(&self) -> Vec<Sandbox> {
        self.0.lock().expect("no panic").values().cloned().collect()
    }
}

impl Runtime for Containers {
    fn start(&self, sandbox: Sandbox) -> BoxFuture<'static, Result<(), String>> {
        self.0.lock().expect("no panic").insert(sandbox.uid.clone(), sandbox);
        Box::pin(std::future::ready(Ok(())))
    }

    fn stop(&self, uid: &str, _: Duration) -> BoxFuture<'static, ()> {
        self.0.lock().expect("no panic").remove(uid);
        Box::pin(std::future::ready(()))
    }

    fn running(&self) -> Vec<String> {
        self.0.lock().expect("no panic").keys().cloned().collect()
    }
}

struct Cluster {
    env: Env,
    server: SocketAddr,
    kubectl: Client,
    containers: Containers,
    tasks: Tasks,
    _kubelet: Option<Task>,
}

async fn free_port(env: &Env) -> SocketAddr {
    env.listen_port(0).await.expect("a free port").local_addr()
}

impl Cluster {
    async fn start(name: &str, version: Version) -> Cluster {
        let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(&dir).expect("a directory");
        let env = |process: &str| Machine::new(process, &dir).env();
        let here = env("test");
        let (client, peer) = (free_port(&here).await, free_port(&here).await);
        let address = free_port(&here).await;
        let tasks = here.tasks();
        let etcd = server::Config::new("etcd", client, peer, Profile::V3_2_9);
        let mut cluster =
            Description::new(address).release(version).etcd_member(etcd).apiserver_alone();
        cluster.apiserver.etcd_client = Generation::Grpc104;
        for program in cluster.programs() {
            let env = env(program.name);
            tasks.spawn(async move { program.run(env).await.expect("it runs") });
        }
        let (leader_lock, identity) = (controllers::LeaderLock::Endpoints, "a".to_string());
        let config = controllers::Config {
            server: address,
            leader_lock,
            identity: identity.clone(),
            version,
        };
        tasks.spawn({
            let env = env("controller-manager");
            async move {
                let housekeeping = housekeeping::Config::new(config.server);
                controllers::run_with_rate_limit(env, config, housekeeping, Default::default())
                    .await
                    .expect("it keeps the lease")
            }
        });
        let config = scheduler::Config { server: address, leader_lock, identity };
        tasks.spawn({
            let env = env("scheduler");
            async move {
                scheduler::run_release(env, config, Version::V1_7)
                    .await
                    .expect("it keeps the lease")
            }
        });
        let me = Identity::User("me".to_string());
        let kubectl = Client::new(&here, "kubectl", address, me);
        let containers = Containers::default();
        let mut cluster =
            Cluster { env: here, server: address, kubectl, containers, tasks, _kubelet: None };
        cluster.restart_kubelet();
        cluster
            .until("a node", async |client| Some(client.get("/api/v1/nodes/node-a1").await.ok()?))
            .await;
        cluster
    }

    /// Replaces the kubelet by a new one; the containers keep running.
    fn restart_kubelet(&mut self) {
        self._kubelet = None;
        let config = kubelet::Config {
            node: "node-a1".to_string(),
            zone: "a".to_string(),
            labels: BTreeMap::new(),
            status: serde_json::Value::Null,
            has_token_secrets: true,
            server: self.server,
            pod_ips: (1..=8).map(|n| IpAddr::V4(Ipv4Addr::new(10, 1, 0, n))).collect(),
            runtime: Arc::new(self.containers.clone()),
        };
        let env = self.env.clone();
        self._kubelet = Some(self.tasks.spawn_owned(async move {
            let limit = kubelet::RateLimit::default();
            kubelet::run(env, config, Version::V1_35, Vec::new(), limit).await.expect("it runs");
        }));
    }

    /// Creates a Deployment and a Service with the name `ledger`.
    async fn deploy(&self, replicas: u32) {
        let service = json!({
            "metadata": {"name": "ledger"},
            "spec": {"selector": {"app": "ledger"}, "ports": [
                {"name": "http", "port": 80, "targetPort": "http"},
            ]},
        });
        self.kubectl.create(SERVICES, &service).await.expect("created");
        let deployment = json!({
            "metadata": {"name": "ledger"},
            "spec": {"replicas": replicas, "template": template("ledger:1")},
        });
        self.kubectl.create(DEPLOYMENTS, &deployment).await.expect("created");
    }

    async fn until<T>(&self, what: &str, look: impl AsyncFn(&Client) -> Option<T>) -> T {
        let wait = async {
            loop {
                if let Some(found) = look(&self.kubectl).await {
                    return found;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        match tokio::time::timeout(Duration::from_mins(2), wait).await {
            Ok(found) => found,
            Err(_) => panic!("timeout waiting for {what}: {:#}", self.dump().await),
        }
    }

    async fn dump(&self) -> Value {
        let pods = self.kubectl.list(PODS).await.unwrap_or_default();
        let endpoints = self.kubectl.list(ENDPOINTS).await.unwrap_or_default();
        json!([pods, endpoints])
    }

    /// Waits until the Endpoints of `ledger` have `count` ready addresses, and returns them.
    async fn addresses(&self, count: usize) -> Vec<String> {
        self.until(&format!("{count} addresses"), async |client| {
            let object = client.get(&format!("{ENDPOINTS}/ledger")).await.ok()?;
            let ips: Vec<String> = object["subsets"]
                .as_array()?
                .iter()
                .flat_map(|subset| subset["addresses"].as_array().cloned().unwrap_or_default())
                .filter_map(|address| address["ip"].as_str().map(str::to_string))
                .collect();
            (ips.len() == count).then_some(ips)
        })
        .await
    }
}

fn template(image: &str) -> Value {
    json!({
        "metadata": {"labels": {"app": "ledger"}},
        "spec": {"containers": [{"name": "main", "image": image, "ports": [
            {"name": "http", "containerPort": 8080},
        ]}]},
    })
}

#[tokio::test]
async fn service_survives_updates_and_scaling_to_zero_until_its_deletion() {
    let cluster = Cluster::start("service-life", Version::V1_7).await;
    let kubectl = &cluster.kubectl;
    cluster.deploy(2).await;
    let first = cluster.addresses(2).await;

    // The token of a pod is accepted, a wrong one is not.
    let sandbox = cluster.containers.0.lock().expect("no panic").values().next().cloned();
    let files = sandbox.expect("a running pod").files;
    let token = files["/var/run/secrets/kubernetes.io/serviceaccount/token"].clone();
    let pod = Identity::ServiceAccount { token };
    let pod = Client::new(&cluster.env, "linkerd", cluster.server, pod);
    pod.list(ENDPOINTS).await.expect("the token is accepted");
    let wrong = Identity::ServiceAccount { token: "default:default-token:guess".to_string() };
    let intruder = Client::new(&cluster.env, "intruder", cluster.server, wrong);
    assert_eq!(intruder.list(ENDPOINTS).await.expect_err("wrong token").code(), Some(401));

    // Update the image, then roll back.
    for image in ["ledger:2", "ledger:1"] {
        let patch = json!({"spec": {"template": template(image)}});
        kubectl.patch_merge(&format!("{DEPLOYMENTS}/ledger"), &patch).await.expect("deployed");
        cluster
            .until("only new pods", async |client| {
                let deployment = client.get(&format!("{DEPLOYMENTS}/ledger")).await.ok()?;
                let status = &deployment["status"];
                let done = deployment["metadata"]["generation"] == status["observedGeneration"]
                    && status["updatedReplicas"] == 2
                    && status["availableReplicas"] == 2
                    && status["replicas"] == 2;
                let running = cluster.containers.0.lock().expect("no panic");
                let new = running.values().filter(|sandbox| sandbox.image == image).count();
                (done && new == 2 && running.len() == 2).then_some(())
            })
            .await;
    }
    let now = cluster.addresses(2).await;
    assert!(now.iter().all(|ip| !first.contains(ip)), "released addresses are assigned last");

    // At zero replicas the object stays with empty subsets, which a list of 1.7 shows as null.
    let scale = "/apis/extensions/v1beta1/namespaces/default/deployments/ledger/scale";
    kubectl.patch_merge(scale, &json!({ "spec": { "replicas": 0 } })).await.expect("scaled");
    cluster.addresses(0).await;
    cluster
        .until("no pod", async |client| {
            client.list(PODS).await.ok()?["items"].as_array()?.is_empty().then_some(())
        })
        .await;
    let one = kubectl.get(&format!("{ENDPOINTS}/ledger")).await.expect("an object");
    assert_eq!(one["subsets"], json!([]));
    let list = kubectl.list(ENDPOINTS).await.expect("a list");
    let item = list["items"]
        .as_array()
        .and_then(|items| items.iter().find(|item| item["metadata"]["name"] == "ledger"));
    assert_eq!(item.expect("an item")["subsets"], Value::Null);

    kubectl.delete(&format!("{SERVICES}/ledger")).await.expect("deleted");
    cluster
        .until("no Endpoints", async |client| {
            let endpoints = client.get(&format!("{ENDPOINTS}/ledger")).await;
            endpoints.is_err_and(|error| error.is_not_found()).then_some(())
        })
        .await;
}

#[tokio::test]
async fn daemon_set_replaces_a_deleted_pod_with_its_configuration() {
    let cluster = Cluster::start("daemon-set", Version::V1_7).await;
    let kubectl = &cluster.kubectl;
    let map = json!({"metadata": {"name": "l5d"}, "data": {"l5d.yaml": "routers: []"}});
    kubectl.create(CONFIG_MAPS, &map).await.expect("created");
    let set = json!({
        "metadata": {"name": "l5d"},
        "spec": {"template": {
            "metadata": {"labels": {"app": "l5d"}},
            "spec": {
                "hostNetwork": true,
                "volumes": [{"name": "config", "configMap": {"name": "l5d"}}],
                "containers": [{"name": "l5d", "image": "linkerd:0.9.1", "volumeMounts": [
                    {"name": "config", "mountPath": "/config"},
                ]}],
            },
        }},
    });
    kubectl.create(DAEMON_SETS, &set).await.expect("created");
    let running =
        async |_: &Client| cluster.containers.0.lock().expect("no panic").values().next().cloned();
    let first = cluster.until("a sandbox", running).await;
    assert_eq!(first.files["/config/l5d.yaml"], "routers: []");
    assert_eq!(first.ip, cluster.env.ip(), "the node's own network");
    kubectl.delete(&format!("{PODS}/{}", first.name)).await.expect("deleted");
    cluster
        .until("another sandbox", async |client| {
            running(client).await.filter(|sandbox| sandbox.uid != first.uid)
        })
        .await;
    cluster
        .until("a ready set", async |client| {
            let set = client.get(&format!("{DAEMON_SETS}/l5d")).await.ok()?;
            (set["status"]["numberReady"] == 1).then_some(())
        })
        .await;
}

#[tokio::test]
async fn new_kubelet_adopts_running_pods_and_restarts_exited_ones() {
    let mut cluster = Cluster::start("new-kubelet", Version::V1_7).await;
    cluster.deploy(2).await;
    cluster.addresses(2).await;
    let sandboxes = cluster.containers.sandboxes();
    let [victim, survivor] = &sandboxes[..] else { panic!("two pods must run") };
    cluster.containers.0.lock().expect("no panic").remove(&victim.uid);
    assert_eq!(cluster.addresses(1).await, [survivor.ip.to_string()]);
    cluster.restart_kubelet();
    cluster
        .until("two sandboxes", async |_| (cluster.containers.sandboxes().len() == 2).then_some(()))
        .await;
    assert!(cluster.containers.sandboxes().contains(survivor), "the running pod was restarted");
    cluster.addresses(2).await;
}

#[tokio::test]
async fn pod_starts_only_after_its_config_map_exists() {
    let cluster = Cluster::start("missing-config-map", Version::V1_7).await;
    let pod = json!({
        "metadata": {"name": "l5d"},
        "spec": {
            "volumes": [{"name": "config", "configMap": {"name": "l5d"}}],
            "containers": [{"name": "main", "image": "linkerd:0.9.1", "volumeMounts": [
                {"name": "config", "mountPath": "/config"},
            ]}],
        },
    });
    cluster.kubectl.create(PODS, &pod).await.expect("created");
    cluster
        .until("a waiting container", async |client| {
            let pod = client.get(&format!("{PODS}/l5d")).await.ok()?;
            let reason = pod.pointer("/status/containerStatuses/0/state/waiting/reason")?;
            (reason == "ContainerCreating" && pod["status"]["phase"] == "Pending").then_some(())
        })
        .await;
    assert_eq!(cluster.containers.sandboxes(), []);
    let map = json!({"metadata": {"name": "l5d"}, "data": {"l5d.yaml": "routers: []"}});
    cluster.kubectl.create(CONFIG_MAPS, &map).await.expect("created");
    let sandbox = cluster.until("a sandbox", async |_| cluster.containers.sandboxes().pop()).await;
    assert_eq!(sandbox.files["/config/l5d.yaml"], "routers: []");
}
