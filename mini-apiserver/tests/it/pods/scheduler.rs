//! Gives our scheduler and that of Kubernetes the sequences of `scheduler.yaml`. No other program runs.

use std::time::Duration;

use apimachinery::patch::merge;
use mini_apiserver::rest_client::accessors;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::{DEFAULT, pause, simulate, yaml};
use crate::launch::Rig;
use crate::upstream::{self, Upstream};

/// How long a step may take. The longest back-off is 10 s.
const PATIENCE: Duration = Duration::from_secs(60);
/// The parts of a message that the file abbreviates.
const ABBREVIATIONS: [(&str, &str); 4] = [
    ("0/3 nodes are available: ", ""),
    ("no new claims to deallocate, preemption: ", "| "),
    ("Preemption is not helpful for scheduling", "unhelpful"),
    ("No preemption victims found for incoming pod", "no victims"),
];

enum Server {
    Ours(Box<Rig>),
    Upstream(Box<upstream::Client>),
}

struct Player {
    server: Server,
    namespace: String,
}

impl Player {
    /// Sends a request that must succeed. `NS` stands for the namespace of the sequence.
    async fn send(&mut self, method: &str, path: &str, body: &Value) -> Value {
        let path = path.replace('~', "/api/v1/namespaces/NS").replace("NS", &self.namespace);
        let body: Value = body.to_string().replace("NS", &self.namespace).parse().expect("JSON");
        let (status, answer) = match &mut self.server {
            Server::Upstream(client) => {
                let answer = client.send(method, &path, &body);
                (answer.status, answer.body)
            }
            Server::Ours(rig) => {
                let form = if method == "PATCH" { "merge-patch+json" } else { "json" };
                let form = format!("application/{form}");
                let body = (!body.is_null()).then_some((&*form, &body));
                let answer = rig.send(method, &path, body).await;
                (answer.status().as_u16(), answer.body().parse().expect("JSON"))
            }
        };
        assert!(status < 300, "{method} {path}: {answer}");
        answer
    }

    /// Waits until an object looks as `expected` says.
    async fn expect(
        &mut self,
        path: &str,
        expected: &str,
        look: impl Fn(&Value) -> String,
    ) -> Result<(), String> {
        let begun = Instant::now();
        loop {
            let found = look(&self.send("GET", path, &Value::Null).await);
            if expected
                .split(" or ")
                .any(|expected| expected.replace("NS", &self.namespace) == found)
            {
                return Ok(());
            }
            if begun.elapsed() > PATIENCE {
                return Err(format!("{path} is {found:?} and not {expected:?}"));
            }
            // 1.34 can miss a change of a claim or volume, if its queue learns of it before its cache.
            if let Server::Upstream(client) = &mut self.server
                && begun.elapsed() > Duration::from_millis(500)
            {
                let path =
                    format!("/api/v1/namespaces/{}/persistentvolumeclaims/data", self.namespace);
                let annotations = json!({ "waited": format!("{:?}", begun.elapsed()) });
                client.send("PATCH", &path, &json!({ "metadata": { "annotations": annotations } }));
            }
            sleep(Duration::from_millis(10) + begun.elapsed() / 4).await;
        }
    }

    async fn step(&mut self, step: &Value) -> Result<(), String> {
        let text = |field| accessors::text(step, field);
        if let Some(name) = step["pod"].as_str() {
            let container = json!({ "name": "c", "image": "i" });
            let mut pod = json!({
                "metadata": { "name": name, "labels": step["labels"] },
                "spec": { "containers": [container] },
            });
            if step["cpu"].is_string() {
                pod["spec"]["containers"][0]["resources"] =
                    json!({ "requests": { "cpu": step["cpu"] } });
            }
            pod["spec"]["nodeName"] = step["at"].clone();
            merge(&mut pod["spec"], step.get("spec").unwrap_or(&json!({})));
            self.send("POST", "~/pods", &pod).await;
        }
        if let Some(name) = step["remove"].as_str() {
            self.send("DELETE", &format!("~/pods/{name}"), &json!({ "gracePeriodSeconds": 0 }))
                .await;
        }
        for method in ["POST", "PATCH"].into_iter().filter(|method| step[*method].is_string()) {
            self.send(method, accessors::text(&step[method], ""), &step["body"]).await;
        }
        let Some(expected) = step["is"].as_str() else { return Ok(()) };
        if let Some(path) = step["GET"].as_str() {
            let field = |object: &Value| accessors::text(object, text("/field")).to_string();
            return self.expect(path, expected, field).await;
        }
        let name = step["pod"].as_str().unwrap_or(text("/then"));
        self.expect(&format!("~/pods/{name}"), expected, describe).await
    }

    /// Plays a sequence on new nodes in a new namespace.
    async fn play(&mut self, sequence: &Value, nodes: &Value) -> Result<(), String> {
        let labels = json!({ "sequence": "NS" });
        let namespace = json!({ "metadata": { "name": "NS", "labels": labels } });
        self.send("POST", "/api/v1/namespaces", &namespace).await;
        self.send("POST", "~/serviceaccounts", &json!({ "metadata": { "name": "default" } })).await;
        for step in accessors::items(sequence, "/before") {
            self.step(step).await?;
        }
        for (name, node) in nodes.as_object().expect("nodes by name") {
            let mut node = node.clone();
            merge(&mut node, sequence["nodes"].get(name).unwrap_or(&json!({})));
            self.send("POST", "/api/v1/nodes", &node).await;
            // Admission taints a new node.
            let taints = json!({ "spec": { "taints": node["spec"]["taints"] } });
            self.send("PATCH", &format!("/api/v1/nodes/{name}"), &taints).await;
        }
        // The scheduler knows all changes of nodes when it knows the last one.
        self.send("PATCH", "/api/v1/nodes/c", &json!({ "metadata": { "labels": labels } })).await;
        let spec = json!({ "nodeSelector": labels, "tolerations": [{ "operator": "Exists" }] });
        self.step(&json!({ "pod": "scout", "spec": spec, "is": "c" })).await?;
        self.step(&json!({ "remove": "scout" })).await?;
        for step in accessors::items(sequence, "/steps") {
            self.step(step).await?;
        }
        Ok(())
    }
}

/// Returns the node of a pod, or why it has none.
fn describe(pod: &Value) -> String {
    let mut conditions = accessors::items(pod, "/status/conditions").iter();
    if accessors::is_terminating(pod) {
        let disruption = conditions.find(|condition| condition["type"] == "DisruptionTarget");
        return disruption.map_or("", |it| accessors::text(it, "/reason")).to_string();
    }
    if let Some(node) = pod["spec"]["nodeName"].as_str() {
        return node.to_string();
    }
    if let Some(node) = pod["status"]["nominatedNodeName"].as_str() {
        return format!("nominated {node}");
    }
    let Some(condition) = conditions.next() else { return "untouched".to_string() };
    if condition["reason"] != "Unschedulable" {
        return accessors::text(condition, "/reason").to_string();
    }
    // 1.34 appends the text of an internal error if a claim is not ready.
    let message = accessors::text(condition, "/message").replace(". not found", ".");
    ABBREVIATIONS.iter().fold(message, |message, (long, short)| message.replace(long, short))
}

async fn play_all(server: Server) {
    let file = yaml(include_str!("scheduler.yaml"));
    // On a busy machine, Kubernetes can decide before its caches have the previous step. Ours runs in
    // virtual time, and has one attempt.
    let attempts = if matches!(server, Server::Upstream(_)) { 3 } else { 1 };
    let mut player = Player { server, namespace: String::new() };
    for step in accessors::items(&file, "/before") {
        player.step(step).await.expect("it expects nothing");
    }
    let mut failures = Vec::new();
    for (name, sequence) in file["sequences"].as_object().expect("sequences by name") {
        let mut result = Ok(());
        for attempt in 1..=attempts {
            player.namespace = format!("{name}-{attempt}");
            result = player.play(sequence, &file["nodes"]).await;
            // The waiting pods go first, so that none takes the place of another.
            let now = json!({ "gracePeriodSeconds": 0 });
            for path in ["~/pods?fieldSelector=spec.nodeName%3D", "~/pods", "/api/v1/nodes"] {
                player.send("DELETE", path, &now).await;
            }
            if result.is_ok() {
                break;
            }
        }
        failures.extend(result.err().map(|why| format!("{name}: {why}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn scheduler_places_and_refuses_pods_as_the_sequences_say() {
    let rig = Rig::new().await;
    let _programs = [
        rig.start(rig.cluster.apiserver_program()).await,
        rig.start(rig.cluster.scheduler_program()).await,
    ];
    play_all(Server::Ours(Box::new(rig))).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn scheduler_of_kubernetes_does_what_the_sequences_say() {
    // A pod whose wake-up is missed gets its next attempt within 30 s, and not after 5 minutes.
    let flags = ["--pod-max-in-unschedulable-pods-duration=1s", "--kube-api-qps=500"];
    let options = upstream::Options { scheduler: Some(&flags), ..Default::default() };
    let Some(upstream) = Upstream::start(options) else { return };
    play_all(Server::Upstream(Box::new(upstream.client()))).await;
}

#[test]
fn unschedulable_and_preempted_pods_have_events() {
    simulate(1, &[], |cluster| async move {
        let asks = |cores| {
            format!(
                "containers: [{{name: c, image: i, resources: {{requests: {{cpu: '{cores}'}}}}}}]"
            )
        };
        cluster.pod("huge", "", &asks(5000)).await;
        cluster.pod("low", "", &asks(20)).await;
        pause(600).await;
        cluster
            .expect_events(
                "huge",
                &["FailedScheduling x1: 0/1 nodes are available: 1 Insufficient cpu."],
            )
            .await;
        cluster
            .pod("high", "", &format!("{}, priorityClassName: system-node-critical", asks(20)))
            .await;
        pause(3).await;
        assert_eq!(
            [cluster.row("low").await, cluster.row("high").await],
            ["gone", "1/1 Running 0"]
        );
        cluster.expect_events("low", &["Preempted x1: Preempted by pod ", "Killing x1"]).await;
    });
}

#[test]
fn replicas_without_constraints_spread_over_the_nodes() {
    simulate(3, &[], |cluster| async move {
        for index in 0..4 {
            cluster.pod(&format!("other{index}"), "", "nodeName: node-1").await;
        }
        let set = yaml(
            "{metadata: {name: web}, spec: {replicas: 6, selector: {matchLabels: {app: web}}, template: \
             {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: i}]}}}}",
        );
        let client = &cluster.client;
        client
            .create("/apis/apps/v1/namespaces/default/replicasets", &set)
            .await
            .expect("it is valid");
        pause(5).await;
        let pods = client.list(&format!("{DEFAULT}/pods?labelSelector=app")).await.expect("a list");
        let pods = accessors::items(&pods, "/items").iter();
        let mut nodes: Vec<&str> = pods.map(|pod| accessors::text(pod, "/spec/nodeName")).collect();
        nodes.sort_unstable();
        assert_eq!(nodes, ["node-1", "node-1", "node-2", "node-2", "node-3", "node-3"]);
        // The pods of the scheduler have the zone of their node, and so do those that name it.
        let path = format!("{DEFAULT}/pods?labelSelector={}%3Dzone-a", accessors::ZONE_LABEL);
        let pods = client.list(&path).await.expect("a list");
        let nodes = accessors::items(&pods, "/items").iter().map(|pod| &pod["spec"]["nodeName"]);
        assert_eq!(Vec::from_iter(nodes), ["node-1"; 6]);
    });
}

#[test]
fn pod_with_thousands_of_tolerations_is_placed_on_a_node_with_as_many_taints() {
    simulate(1, &[], |cluster| async move {
        let list = |field: &str, value: &str| -> Vec<Value> {
            (0..10_000).map(|index| json!({ "key": format!("k{index}"), field: value })).collect()
        };
        let taints = json!({ "spec": { "taints": list("effect", "NoExecute") } });
        cluster.client.patch_merge("/api/v1/nodes/node-1", &taints).await.expect("it is valid");
        let tolerations = json!(list("operator", "Exists"));
        cluster.pod("p", "", &format!("tolerations: {tolerations}")).await;
        pause(6).await;
        assert_eq!(cluster.row("p").await, "1/1 Running 0");
    });
}
