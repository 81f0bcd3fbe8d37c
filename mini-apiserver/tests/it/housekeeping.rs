//! Tests of the housekeeping controllers in the simulator. `reference` compares the garbage collector
//! and the deletion of namespaces with recordings.

use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;
use harness_sim::{Config, Exit, MachineSpec, Process, World};
use mini_apiserver::cluster::Description;
use mini_apiserver::current::selection::Controllers;
use mini_apiserver::election::{Elector, LeaderLock};
use mini_apiserver::rest_client::{Client, Error, Identity, accessors};
use mini_apiserver::{Version, housekeeping, workloads};
use serde_json::{Value, json};

use crate::launch::{Rig, bare, start, start_member};

const SPACE: &str = "/api/v1/namespaces/default";

fn start_control_plane(world: &World) {
    let cluster = bare(world, "master");
    start_member(world, "master", &cluster);
    start(world, "master", cluster.apiserver_program());
}

/// Starts the housekeeping controllers alone, so that the tests own their pods.
fn start_controllers(world: &World) -> Process {
    let mut cluster = Description::new(bare(world, "master").address);
    cluster.root_certificate = Some("a certificate".into());
    world.start("master", "controllers", move |env| async move {
        match housekeeping::run(env, cluster.housekeeping()).await {}
    })
}

/// Runs a client until it returns.
async fn act<F>(world: &World, act: impl FnOnce(Env, Client) -> F + Send + 'static)
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let server = SocketAddr::new(world.ip("master"), 8080);
    let client = world.start("client", "client", move |env| async move {
        let client = Client::new(&env, "test", server, Identity::User("admin".into()));
        until(&client, SPACE, exists).await;
        act(env, client).await.map_err(|error| error.to_string())
    });
    assert_eq!(client.exited().await, Exit::Returned(Ok(())));
}

/// Runs a test in a cluster with all controllers.
fn run<F>(test: impl FnOnce(Env, Client) -> F + Send + 'static)
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    harness_sim::run(config(), |world| async move {
        start_control_plane(&world);
        start_controllers(&world);
        act(&world, test).await;
    });
}

fn config() -> Config {
    Config::new(1).machine(MachineSpec::new("master")).machine(MachineSpec::new("client"))
}

/// Waits until the object at `path` fulfils a condition; `None` stands for no object.
async fn until(client: &Client, path: &str, is_done: impl Fn(Option<&Value>) -> bool) {
    let mut last = None;
    for _ in 0..300 {
        match client.get(path).await {
            Ok(object) => last = Some(object),
            Err(error) if error.is_not_found() => last = None,
            Err(_) => {
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
        }
        if is_done(last.as_ref()) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("5 minutes are over: {path}: {last:?}");
}

fn exists(object: Option<&Value>) -> bool {
    object.is_some()
}

fn is_gone(object: Option<&Value>) -> bool {
    object.is_none()
}

fn has(pointer: &str, text: &str) -> impl Fn(Option<&Value>) -> bool {
    move |object| object.is_some_and(|object| accessors::text(object, pointer) == text)
}

fn named(name: &str, mut object: Value) -> Value {
    object["metadata"]["name"] = name.into();
    object
}

#[test]
fn every_namespace_gets_an_account_and_the_root_certificate() {
    run(|_, client| async move {
        client.create("/api/v1/namespaces", &named("new", json!({}))).await?;
        for space in [SPACE, "/api/v1/namespaces/new"] {
            let account = format!("{space}/serviceaccounts/default");
            let certificate = format!("{space}/configmaps/kube-root-ca.crt");
            until(&client, &account, exists).await;
            until(&client, &certificate, exists).await;
            client.delete(&certificate).await?;
            until(&client, &certificate, exists).await;
        }
        Ok(())
    });
}

#[test]
fn claim_is_bound_at_once_and_kept_while_a_pod_uses_it() {
    run(|_, client| async move {
        let claim = json!({
            "metadata": { "finalizers": ["kubernetes.io/pvc-protection"] },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": { "requests": { "storage": "1Gi" } },
                "storageClassName": "standard",
            },
        });
        client.create(&format!("{SPACE}/persistentvolumeclaims"), &named("data", claim)).await?;
        let path = format!("{SPACE}/persistentvolumeclaims/data");
        until(&client, &path, |claim| {
            claim.is_some_and(|claim| claim["status"]["phase"] == "Bound")
        })
        .await;
        let claim = client.get(&path).await?;
        let volume = accessors::text(&claim, "/spec/volumeName");
        let volume = format!("/api/v1/persistentvolumes/{volume}");
        assert_eq!(client.get(&volume).await?["spec"]["claimRef"]["name"], "data");
        let pod = json!({ "spec": {
            "nodeName": "a",
            "containers": [{ "name": "c", "image": "c" }],
            "volumes": [{ "name": "v", "persistentVolumeClaim": { "claimName": "data" } }],
        } });
        client.create(&format!("{SPACE}/pods"), &named("user", pod)).await?;
        client.delete(&path).await?;
        tokio::time::sleep(Duration::from_secs(60)).await;
        client.get(&path).await?;
        let now = json!({ "gracePeriodSeconds": 0 });
        client.delete_with(&format!("{SPACE}/pods/user"), &now).await?;
        until(&client, &path, is_gone).await;
        until(&client, &volume, is_gone).await;
        Ok(())
    });
}

#[test]
fn delayed_claim_gets_a_volume_for_its_node_and_both_grow() {
    run(|_, client| async move {
        let zone = json!({ "key": accessors::ZONE_LABEL, "values": ["east"] });
        let class = json!({
            "provisioner": "mini-apiserver/simulated",
            "volumeBindingMode": "WaitForFirstConsumer",
            "reclaimPolicy": "Retain",
            "allowVolumeExpansion": true,
            "allowedTopologies": [{ "matchLabelExpressions": [zone] }],
        });
        client.create("/apis/storage.k8s.io/v1/storageclasses", &named("late", class)).await?;
        let size = |size: &str| json!({ "resources": { "requests": { "storage": size } } });
        let mut claim = json!({ "spec": size("1Gi") });
        claim["spec"]["accessModes"] = json!(["ReadWriteOnce"]);
        claim["spec"]["storageClassName"] = "late".into();
        client.create(&format!("{SPACE}/persistentvolumeclaims"), &named("data", claim)).await?;
        let path = format!("{SPACE}/persistentvolumeclaims/data");
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(client.get(&path).await?["status"]["phase"], "Pending");
        let selected = json!({ "annotations": { "volume.kubernetes.io/selected-node": "a" } });
        client.patch_merge(&path, &json!({ "metadata": selected })).await?;
        until(&client, &path, has("/status/capacity/storage", "1Gi")).await;
        client.patch_merge(&path, &json!({ "spec": size("3Gi") })).await?;
        until(&client, &path, has("/status/capacity/storage", "3Gi")).await;
        let claim = client.delete(&path).await?;
        assert!(claim["status"]["allocatedResourceStatuses"].is_null(), "{claim}");
        let volume = accessors::text(&claim, "/spec/volumeName");
        let volume = format!("/api/v1/persistentvolumes/{volume}");
        until(&client, &volume, has("/status/phase", "Released")).await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        let spec = &client.get(&volume).await?["spec"];
        assert_eq!(spec["capacity"]["storage"], "3Gi");
        let term = &spec["nodeAffinity"]["required"]["nodeSelectorTerms"][0];
        assert_eq!(term["matchExpressions"][0]["values"], json!(["east"]));
        Ok(())
    });
}

#[test]
fn event_expires_an_hour_after_its_last_write() {
    run(|_, client| async move {
        let minutes = |count: u64| tokio::time::sleep(Duration::from_secs(count * 60));
        let events = format!("{SPACE}/events");
        for name in ["once", "again"] {
            let event = json!({ "involvedObject": { "namespace": "default" }, "count": 1 });
            client.create(&events, &named(name, event)).await?;
        }
        let count =
            async || Ok::<_, Error>(accessors::items(&client.list(&events).await?, "/items").len());
        minutes(10).await;
        client.patch_merge(&format!("{events}/again"), &json!({ "count": 2 })).await?;
        minutes(49).await;
        assert_eq!(count().await?, 2);
        minutes(3).await;
        assert_eq!(count().await?, 1);
        minutes(10).await;
        assert_eq!(count().await?, 0);
        Ok(())
    });
}

fn template(more: Value) -> Value {
    let mut template = json!({ "metadata": { "labels": { "app": "a" } }, "spec": more });
    template["spec"]["containers"] = json!([{ "name": "c", "image": "c" }]);
    template
}

/// As [`run`], with the selected controllers of both kinds.
fn run_selected<F>(selected: Controllers, test: impl FnOnce(Env, Client) -> F + Send + 'static)
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    harness_sim::run(config(), move |world| async move {
        start_control_plane(&world);
        let server = bare(&world, "master").address;
        world.start("master", "controllers", move |env| async move {
            let client = |name: &str| housekeeping::limited_client(&env, server, name);
            let config = housekeeping::Config::new(server);
            tokio::join!(
                workloads::run_selected(env.clone(), client("workloads"), selected),
                housekeeping::run_selected(env.clone(), config, selected, client),
            );
            Ok(())
        });
        act(&world, test).await;
    });
}

#[test]
fn controllers_for_envtest_collect_garbage_and_leave_workloads_alone() {
    run_selected(Controllers::ENVTEST, |_, client| async move {
        client.create("/api/v1/namespaces", &named("new", json!({}))).await?;
        let spec = json!({ "selector": { "matchLabels": { "app": "a" } }, "template": template(json!({})) });
        let sets = "/apis/apps/v1/namespaces/new/replicasets";
        let set = client.create(sets, &named("a", json!({ "spec": spec }))).await?;
        let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "a", "uid": accessors::uid(&set) });
        let map = named("a", json!({ "metadata": { "ownerReferences": [owner] } }));
        client.create("/api/v1/namespaces/new/configmaps", &map).await?;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(client.get(&format!("{sets}/a")).await?, set);
        for plural in ["pods", "serviceaccounts"] {
            let list = client.list(&format!("/api/v1/namespaces/new/{plural}")).await?;
            assert!(accessors::items(&list, "/items").is_empty(), "{list}");
        }
        client.delete(&format!("{sets}/a")).await?;
        until(&client, "/api/v1/namespaces/new/configmaps/a", is_gone).await;
        client.delete("/api/v1/namespaces/new").await?;
        until(&client, "/api/v1/namespaces/new", is_gone).await;
        Ok(())
    });
}

#[test]
fn job_replaces_a_pod_that_was_deleted_before_it_had_a_node() {
    run_selected(Controllers::ALL, |_, client| async move {
        let template = template(json!({ "restartPolicy": "Never" }));
        let job = json!({ "spec": { "podReplacementPolicy": "Failed", "template": template } });
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        client.create(jobs, &named("a", job)).await?;
        let pods = format!("{SPACE}/pods");
        until(&client, &pods, has("/items/0/status/phase", "Pending")).await;
        let name =
            accessors::text(&client.list(&pods).await?, "/items/0/metadata/name").to_string();
        client.delete(&format!("{pods}/{name}")).await?;
        let is_replaced =
            |job: &Value| job["status"]["failed"] == 1 && job["status"]["active"] == 1;
        until(&client, &format!("{jobs}/a"), |job| job.is_some_and(is_replaced)).await;
        until(&client, &format!("{pods}/{name}"), is_gone).await;
        Ok(())
    });
}

#[tokio::test(start_paused = true)]
async fn answer_warns_about_a_field_without_behaviour() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    let warnings = async |method: &str, path: &str, form: &str, body: Value| {
        let answer = rig.send(method, path, Some((form, &body))).await;
        assert!(answer.status().is_success(), "{}", answer.body());
        let headers = answer.headers().get_all("warning").iter();
        Vec::from_iter(headers.map(|text| text.to_str().expect("text").to_string()))
    };
    let (services, path) = (format!("{SPACE}/services"), format!("{SPACE}/services/a"));
    let service = json!({ "spec": { "type": "LoadBalancer", "ports": [{ "port": 80 }] } });
    let wanted =
        ["299 - \"mini-apiserver ignores Service spec.type: no load balancer gets an address\""];
    assert_eq!(warnings("POST", &services, "application/json", named("a", service)).await, wanted);
    let form = "application/merge-patch+json";
    let patch = |kind: &str| json!({ "spec": { "type": kind } });
    assert_eq!(warnings("PATCH", &path, form, patch("NodePort")).await, [""; 0]);
    assert_eq!(warnings("PATCH", &path, form, patch("LoadBalancer")).await, wanted);
}

#[test]
fn finished_job_is_deleted_after_its_lifetime() {
    run(|env, client| async move {
        let job = json!({ "spec": {
            "ttlSecondsAfterFinished": 100,
            "template": { "spec": {
                "containers": [{ "name": "c", "image": "c" }],
                "restartPolicy": "Never",
            } },
        } });
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        let job = client.create(jobs, &named("once", job)).await?;
        let now = jiff::Timestamp::from_second(env.wall().unix()).unwrap_or_default().to_string();
        let condition = |ty: &str| json!({ "type": ty, "status": "True", "lastTransitionTime": now, "reason": "Done" });
        let status = json!({
            "startTime": now,
            "completionTime": now,
            "succeeded": 1,
            "conditions": [condition("SuccessCriteriaMet"), condition("Complete")],
        });
        let path = format!("{jobs}/{}", accessors::name(&job));
        client.patch_merge(&format!("{path}/status"), &json!({ "status": status })).await?;
        tokio::time::sleep(Duration::from_secs(90)).await;
        client.get(&path).await?;
        until(&client, &path, is_gone).await;
        Ok(())
    });
}

#[test]
fn disruption_budget_counts_ready_pods() {
    run(|_, client| async move {
        let labels = json!({ "app": "a" });
        for name in ["a", "b", "c"] {
            let pod = json!({
                "metadata": { "labels": labels },
                "spec": { "containers": [{ "name": "c", "image": "c" }] },
            });
            client.create(&format!("{SPACE}/pods"), &named(name, pod)).await?;
        }
        let budget = json!({
            "spec": { "minAvailable": 1, "selector": { "matchLabels": labels } },
        });
        let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
        client.create(budgets, &named("a", budget)).await?;
        let path = format!("{budgets}/a");
        let allows = |wanted: i64| {
            move |budget: Option<&Value>| {
                budget.is_some_and(|budget| budget["status"]["disruptionsAllowed"] == wanted)
            }
        };
        until(&client, &path, allows(0)).await;
        let ready = json!({ "status": { "conditions": [{ "type": "Ready", "status": "True" }] } });
        for name in ["a", "b", "c"] {
            client.patch_merge(&format!("{SPACE}/pods/{name}/status"), &ready).await?;
        }
        until(&client, &path, allows(2)).await;
        Ok(())
    });
}

#[test]
fn restarted_collector_finds_dependents_of_owners_that_are_gone() {
    harness_sim::run(config(), |world| async move {
        start_control_plane(&world);
        let controllers = start_controllers(&world);
        let maps = format!("{SPACE}/configmaps");
        let path = maps.clone();
        act(&world, |_, client| async move {
            let owner = client.create(&path, &named("owner", json!({}))).await?;
            let reference = json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "name": "owner",
                "uid": accessors::uid(&owner),
            });
            let dependent = json!({ "metadata": { "ownerReferences": [reference] } });
            client.create(&path, &named("dependent", dependent)).await?;
            tokio::time::sleep(Duration::from_secs(10)).await;
            client.get(&format!("{path}/dependent")).await?;
            Ok(())
        })
        .await;
        world.kill(&controllers);
        let path = maps.clone();
        act(&world, |_, client| async move {
            client.delete(&format!("{path}/owner")).await?;
            tokio::time::sleep(Duration::from_secs(10)).await;
            client.get(&format!("{path}/dependent")).await?;
            Ok(())
        })
        .await;
        start_controllers(&world);
        act(&world, |_, client| async move {
            until(&client, &format!("{maps}/dependent"), is_gone).await;
            Ok(())
        })
        .await;
    });
}

#[test]
fn second_candidate_takes_the_lease_of_a_dead_leader() {
    harness_sim::run(config(), |world| async move {
        start_control_plane(&world);
        let server = SocketAddr::new(world.ip("master"), 8080);
        let start = |identity: &'static str| {
            world.start("master", identity, move |env| async move {
                let client = Client::new(&env, identity, server, Identity::User("admin".into()));
                let elector = Elector::new(&env, client, LeaderLock::Leases, "lock", identity);
                elector.lead(std::future::pending()).await.map_err(|error| error.to_string())
            })
        };
        const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/lock";
        let wait_for = |holder: &'static str| {
            act(&world, move |_, client| async move {
                let holds = |lease: Option<&Value>| {
                    lease.is_some_and(|lease| lease["spec"]["holderIdentity"] == holder)
                };
                until(&client, LEASE, holds).await;
                tokio::time::sleep(Duration::from_secs(60)).await;
                assert!(holds(Some(&client.get(LEASE).await?)), "{holder} has lost its lease");
                Ok(())
            })
        };
        let first = start("a");
        wait_for("a").await;
        start("b");
        wait_for("a").await;
        world.kill(&first);
        wait_for("b").await;
    });
}
