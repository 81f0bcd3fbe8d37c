//! Tests of the housekeeping controllers in the simulator. `reference` compares the garbage collector
//! and the deletion of namespaces with recordings.

use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;
use harness_sim::{Config, Exit, MachineSpec, Process, World};
use mini_apiserver::cluster::Description;
use mini_apiserver::election::{Elector, LeaderLock};
use mini_apiserver::housekeeping;
use mini_apiserver::rest_client::{Client, Error, Identity, accessors};
use serde_json::{Value, json};

use crate::launch::{bare, start, start_member};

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
