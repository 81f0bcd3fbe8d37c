//! Tests of small requests that ask for very much.

use std::time::Duration;

use harness_env::Task;
use mini_apiserver::Version;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::launch::Rig;

const PODS: &str = "/api/v1/namespaces/default/pods";
const APPS: &str = "/apis/apps/v1/namespaces/default";
const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
const MANY: u32 = 2_000_000_000;

async fn start(release: Version) -> (Rig, Vec<Task>) {
    let (rig, mut tasks) = (Rig::new().await, Vec::new());
    for program in rig.cluster.clone().release(release).nodes(1).programs().into_iter().skip(1) {
        tasks.push(rig.start(program).await);
    }
    (rig, tasks)
}

/// Returns a template of which an owner gets about 50 pods, because it is large.
fn template(policy: &str) -> Value {
    let env: Vec<Value> = (0..2_000).map(|n| json!({ "name": format!("V{n}") })).collect();
    let containers = json!([{ "name": "main", "image": "main", "env": env }]);
    json!({ "metadata": { "labels": { "app": "many" } }, "spec": { "restartPolicy": policy, "containers": containers } })
}

async fn count_pods(rig: &Rig) -> usize {
    rig.client.list(PODS).await.expect("it is served")["items"].as_array().expect("a list").len()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn owner_of_two_billion_pods_stops_at_its_limit_and_says_so() {
    let selector = json!({ "matchLabels": { "app": "many" } });
    let set = json!({ "replicas": MANY, "selector": selector, "template": template("Always") });
    let mut parallel = set.clone();
    parallel["podManagementPolicy"] = "Parallel".into();
    let mut job =
        json!({ "parallelism": MANY, "completions": MANY, "template": template("Never") });
    job["template"]["spec"]["nodeSelector"] = json!({ "absent": "label" });
    job["activeDeadlineSeconds"] = i64::MAX.into();
    for (release, path, spec) in [
        (Version::V1_35, format!("{APPS}/deployments"), set.clone()),
        (Version::V1_35, format!("{APPS}/statefulsets"), parallel),
        (Version::V1_35, JOBS.to_string(), job),
        (Version::V1_10, format!("{APPS}/deployments"), set),
    ] {
        let (rig, _tasks) = start(release).await;
        let owner = json!({ "metadata": { "name": "many" }, "spec": spec });
        rig.client.create(&path, &owner).await.expect("it is valid");
        sleep(Duration::from_secs(5)).await;
        let pods = count_pods(&rig).await;
        assert!((10..100).contains(&pods), "{path}: {pods} pods");
        assert_eq!(rig.send("GET", "/readyz", None).await.status(), 200);
        if release == Version::V1_35 {
            let events = rig.send("GET", "/api/v1/namespaces/default/events", None).await;
            assert!(events.body().contains(&format!("at most {pods} pods")), "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn pod_with_20_000_variables_and_thousands_of_mounts_and_ports_runs() {
    let (rig, _tasks) = start(Version::V1_35).await;
    let many = |count: usize, item: fn(usize) -> Value| (1..=count).map(item).collect::<Value>();
    let container = json!({
        "name": "main",
        "image": "main",
        "env": many(20_000, |n| json!({ "name": format!("V{n}") })),
        "ports": many(1_000, |n| json!({ "containerPort": n })),
        "volumeMounts": many(1_000, |n| json!({ "name": format!("v{n}"), "mountPath": format!("/{n}") })),
    });
    let volumes = many(
        1_000,
        |n| json!({ "name": format!("v{n}"), "configMap": { "name": "kube-root-ca.crt" } }),
    );
    let pod = json!({ "metadata": { "name": "wide" }, "spec": { "containers": [container], "volumes": volumes } });
    rig.client.create(PODS, &pod).await.expect("it is valid");
    sleep(Duration::from_secs(5)).await;
    let pod = rig.client.get(&format!("{PODS}/wide")).await.expect("it exists");
    assert_eq!(pod["status"]["phase"], "Running");
}
