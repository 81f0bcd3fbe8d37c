//! Tests of the control plane of one process, with its network in memory and virtual time.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use harness_env::local::LocalNet;
use harness_http::Pool;
use http::Request;
use http_body_util::Full;
use mini_apiserver::cluster::Local;
use mini_apiserver::rest_client::{Client, Identity};
use serde_json::{Value, json};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const PODS: &str = "/api/v1/namespaces/default/pods";

/// Runs a control plane with two nodes until `user` returns.
async fn run<F: Future<Output = ()> + Send>(user: impl FnOnce(Client) -> F) {
    let env = LocalNet::default().env("client", IpAddr::from([127, 0, 0, 1]), None);
    let listener = env.listen_port(8080).await.expect("a free port");
    let client = Client::new(&env, "client", listener.local_addr(), Identity::User("admin".into()));
    let mut local = Local::new();
    local.cluster = local.cluster.nodes(2);
    let user = user(client.clone());
    let user = async {
        while client.get("/api/v1/namespaces/default").await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        user.await;
    };
    local.run(listener, user).await.expect("no component fails");
}

/// Waits until the objects at `path` meet a condition.
async fn wait_until(client: &Client, path: &str, is_met: impl Fn(&[Value]) -> bool) {
    for _ in 0..600 {
        let list = client.list(path).await.expect("it is served");
        if is_met(list["items"].as_array().expect("a list")) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("the objects at {path} do not meet the condition after a minute");
}

fn template() -> Value {
    json!({
        "metadata": { "labels": { "app": "web" } },
        "spec": { "restartPolicy": "Always", "containers": [{ "name": "web", "image": "web" }] },
    })
}

async fn deploy(client: &Client) {
    let selector = json!({ "matchLabels": { "app": "web" } });
    let spec = json!({ "replicas": 3, "selector": selector, "template": template() });
    let deployment = json!({ "metadata": { "name": "web" }, "spec": spec });
    client.create(DEPLOYMENTS, &deployment).await.expect("it is valid");
}

#[tokio::test(start_paused = true)]
async fn pods_of_a_deployment_become_available() {
    run(|client| async move {
        deploy(&client).await;
        let is_available = |items: &[Value]| items[0]["status"]["availableReplicas"] == 3;
        wait_until(&client, DEPLOYMENTS, is_available).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn deployment_reports_that_a_quota_forbids_its_pods() {
    run(|client| async move {
        let quotas = "/api/v1/namespaces/default/resourcequotas";
        let quota =
            json!({ "metadata": { "name": "q" }, "spec": { "hard": { "count/pods": "0" } } });
        client.create(quotas, &quota).await.expect("it is valid");
        deploy(&client).await;
        let has_failed = |items: &[Value]| {
            let mut conditions = items[0]["status"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|condition| {
                condition["type"] == "ReplicaFailure" && condition["reason"] == "FailedCreate"
            })
        };
        wait_until(&client, DEPLOYMENTS, has_failed).await;
        client.delete(&format!("{quotas}/q")).await.expect("it exists");
        wait_until(&client, DEPLOYMENTS, |items| !has_failed(items)).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn status_of_a_quota_counts_the_requests_of_pods() {
    run(|client| async move {
        let quotas = "/api/v1/namespaces/default/resourcequotas";
        let hard = json!({ "cpu": "1", "count/deployments.apps": "2", "pods": "9" });
        let quota = json!({ "metadata": { "name": "q" }, "spec": { "hard": hard } });
        client.create(quotas, &quota).await.expect("it is valid");
        let limit = json!({ "type": "Container", "defaultRequest": { "cpu": "400m" } });
        let range = json!({ "metadata": { "name": "r" }, "spec": { "limits": [limit] } });
        let ranges = "/api/v1/namespaces/default/limitranges";
        client.create(ranges, &range).await.expect("it is valid");
        deploy(&client).await;
        let used = json!({ "cpu": "800m", "count/deployments.apps": "1", "pods": "2" });
        wait_until(&client, quotas, |items| items[0]["status"]["used"] == used).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn pod_is_ready_with_all_its_containers() {
    run(|client| async move {
        wait_until(&client, "/api/v1/namespaces/default/serviceaccounts", |all| !all.is_empty())
            .await;
        let container = |name: &str| json!({ "name": name, "image": "i" });
        let spec = json!({
            "initContainers": [container("first")],
            "containers": [container("a"), container("b")],
        });
        let pod = json!({ "metadata": { "name": "p" }, "spec": spec });
        client.create(PODS, &pod).await.expect("it is valid");
        let has = |pod: &Value, name: &str| {
            let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|condition| condition["type"] == name && condition["status"] == "True")
        };
        wait_until(&client, PODS, |pods| has(&pods[0], "ContainersReady")).await;
        let pod = client.get(&format!("{PODS}/p")).await.expect("it exists");
        let status = &pod["status"];
        let is_ready = |index: usize| status["containerStatuses"][index]["ready"] == true;
        assert!(has(&pod, "Ready") && is_ready(0) && is_ready(1), "{status}");
        let first = &status["initContainerStatuses"][0]["state"]["terminated"];
        assert_eq!(first["reason"], "Completed", "{status}");
        assert_eq!(pod["spec"]["serviceAccountName"], "default");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn claim_without_a_class_is_bound_to_a_volume_of_the_default_one() {
    run(|client| async move {
        wait_until(&client, "/apis/storage.k8s.io/v1/storageclasses", |all| !all.is_empty()).await;
        let resources = json!({ "requests": { "storage": "1Gi" } });
        let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": resources });
        let claim = json!({ "metadata": { "name": "c" }, "spec": spec });
        let claims = "/api/v1/namespaces/default/persistentvolumeclaims";
        client.create(claims, &claim).await.expect("it is valid");
        wait_until(&client, claims, |claims| claims[0]["status"]["phase"] == "Bound").await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn job_completes() {
    run(|client| async move {
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        let mut template = template();
        template["spec"]["restartPolicy"] = "OnFailure".into();
        let spec = json!({ "completions": 2, "template": template });
        let job = json!({ "metadata": { "name": "j" }, "spec": spec });
        client.create(jobs, &job).await.expect("it is valid");
        wait_until(&client, jobs, |jobs| jobs[0]["status"]["succeeded"] == 2).await;
        let is_finished =
            |pods: &[Value]| pods.iter().all(|pod| pod["status"]["phase"] == "Succeeded");
        wait_until(&client, PODS, is_finished).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_a_suspended_or_deleted_job_disappear() {
    run(|client| async move {
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        let mut template = template();
        template["spec"]["restartPolicy"] = "Never".into();
        let spec = json!({ "backoffLimit": 0, "template": template });
        let job = json!({ "metadata": { "name": "j" }, "spec": spec });
        client.create(jobs, &job).await.expect("it is valid");
        let path = format!("{jobs}/j");
        let is_running =
            |pods: &[Value]| pods.len() == 1 && pods[0]["status"]["phase"] == "Running";
        wait_until(&client, PODS, is_running).await;
        for suspend in [true, false] {
            let patch = json!({ "spec": { "suspend": suspend } });
            client.patch_merge(&path, &patch).await.expect("the Job exists");
            let is_done = |pods: &[Value]| if suspend { pods.is_empty() } else { is_running(pods) };
            wait_until(&client, PODS, is_done).await;
        }
        let job = client.get(&path).await.expect("the Job exists");
        assert!(job["status"]["failed"].is_null(), "{job}");
        let options = json!({ "propagationPolicy": "Background" });
        client.delete_with(&path, &options).await.expect("the Job exists");
        wait_until(&client, PODS, <[Value]>::is_empty).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn pod_of_an_earlier_job_with_the_same_name_can_be_deleted() {
    run(|client| async move {
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        let mut template = template();
        template["spec"]["restartPolicy"] = "Never".into();
        let job = json!({ "metadata": { "name": "j" }, "spec": { "template": template } });
        client.create(jobs, &job).await.expect("it is valid");
        let is_running =
            |pods: &[Value]| pods.len() == 1 && pods[0]["status"]["phase"] == "Running";
        wait_until(&client, PODS, is_running).await;
        // Without the garbage collector's help, the pod stays when its Job is replaced.
        let pods = client.list(PODS).await.expect("it is served");
        let old = pods["items"][0]["metadata"]["name"].as_str().expect("a name");
        let options = json!({ "propagationPolicy": "Orphan" });
        client.delete_with(&format!("{jobs}/j"), &options).await.expect("the Job exists");
        wait_until(&client, jobs, <[Value]>::is_empty).await;
        client.create(jobs, &job).await.expect("the name is free");
        wait_until(&client, PODS, |pods| pods.len() == 2).await;
        client.delete(&format!("{PODS}/{old}")).await.expect("the pod exists");
        wait_until(&client, PODS, |pods| pods.iter().all(|pod| pod["metadata"]["name"] != old))
            .await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn request_of_a_foreign_web_page_is_refused() {
    let env = LocalNet::default().env("client", IpAddr::from([127, 0, 0, 1]), None);
    let listener = env.listen_port(8080).await.expect("a free port");
    let server = listener.local_addr();
    let user = async {
        let pool = Pool::new(&env, 1, Duration::from_secs(60));
        for (host, origin, status) in [
            ("127.0.0.1:8080", "http://127.0.0.1:8080", 200),
            ("pages.example:8080", "http://pages.example:8080", 403),
            ("127.0.0.1:8080", "http://pages.example", 403),
        ] {
            let request = Request::get("/version").header("host", host).header("origin", origin);
            let request = request.body(Full::<Bytes>::default()).expect("a request");
            let mut connection = pool.connect(server).await.expect("a connection");
            let response = connection.sender.send_request(request).await.expect("a response");
            assert_eq!(response.status(), status, "{host} {origin}");
        }
    };
    Local::new().run(listener, user).await.expect("no component fails");
}
