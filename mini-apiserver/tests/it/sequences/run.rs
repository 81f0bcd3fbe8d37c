//! Takes the steps of a sequence.
//!
//! | step | effect |
//! |---|---|
//! | `create PLURAL/NAME [YAML]` | creates the object that [`base`] returns, merged with the YAML |
//! | `patch`, `status PLURAL/NAME YAML` | merges the YAML into the object, or into its status |
//! | `image PLURAL/NAME TEXT` | changes the image of the template |
//! | `delete PLURAL/NAME [YAML]` | deletes the object with these options |
//! | `ready`, `unready`, `exit=CODE`, `restarts=N`, `disrupt PODS [N]` | writes the status of pods |
//! | `stop`, `reap PODS [N]` | deletes pods, and removes deleted ones |
//! | `run PODS` | goes on with `ready` and `reap` until the objects are at rest |
//!
//! `PODS` is the start of their names as the results show them, or `*`. `$` stands for the namespace.

use std::collections::BTreeMap;
use std::time::Duration;

use apimachinery::{Resource, patch, yaml};
use mini_apiserver::rest_client::{Client, accessors};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::script::{Sequence, State, changes};
use super::snapshot::{Names, wanted_node};
use crate::upstream;

const POLL: Duration = Duration::from_millis(500);
/// How long a step may take before its objects count as different.
const PATIENCE: Duration = Duration::from_mins(3);
/// How long the objects have to stay the same before they are recorded.
const REST: Duration = Duration::from_secs(8);
/// The time of all changes of pods, so that no back-off of a Job is left.
const LONG_AGO: &str = "2001-01-01T00:00:00Z";

/// The server of a run.
pub enum Api {
    Ours(Box<Client>),
    Upstream(Box<upstream::Client>),
}

impl Api {
    /// Returns the answer, or the status code and the message of a refusal.
    async fn send(
        &mut self,
        method: &str,
        path: &str,
        body: Value,
    ) -> Result<Value, (u16, String)> {
        let client = match self {
            Api::Ours(client) => client,
            Api::Upstream(client) => {
                let answer = client.send(method, path, &body);
                return match answer.status {
                    ..300 => Ok(answer.body),
                    code => Err((code, answer.body["message"].to_string())),
                };
            }
        };
        let result = match method {
            "GET" => client.get(path).await,
            "POST" => client.create(path, &body).await,
            "PATCH" => client.patch_merge(path, &body).await,
            _ => client.delete_with(path, &body).await,
        };
        result.map_err(|error| (error.code().unwrap_or(0), error.message()))
    }
}

/// Creates the nodes `a`, `b` and `c`; the last one has no zone.
pub async fn add_nodes(api: &mut Api) {
    for (name, zone) in [("a", Some("east")), ("b", Some("west")), ("c", None)] {
        let labels = json!({ "name": name, accessors::ZONE_LABEL: zone });
        let node = json!({ "metadata": { "name": name, "labels": patch::without_nulls(&labels) } });
        api.send("POST", "/api/v1/nodes", node).await.expect("a new node");
        let (path, patch) =
            (format!("/api/v1/nodes/{name}"), json!({ "spec": { "taints": null } }));
        api.send("PATCH", &path, patch).await.expect("the node exists");
    }
}

fn parse(text: &str) -> Value {
    let text = if text.is_empty() { "{}" } else { text };
    yaml::parse(text.as_bytes(), &mut Vec::new()).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn resource(plural: &str) -> &'static Resource {
    let found = Resource::builtin().iter().find(|resource| resource.plural == plural);
    found.unwrap_or_else(|| panic!("{plural} is not a resource"))
}

/// Returns the fields that an object needs and that a step does not have to repeat.
fn base(plural: &str) -> String {
    let pod = |more: &str| {
        format!(
            "metadata: {{labels: {{app: x}}}}, spec: {{automountServiceAccountToken: false, \
             containers: [{{name: main, image: v1}}], {more}}}"
        )
    };
    let set = |more| format!("selector: {{matchLabels: {{app: x}}}}, template: {{{}}}", pod(more));
    let job = format!("template: {{{}}}", pod("nodeName: a, restartPolicy: Never"));
    let storage = "accessModes: [ReadWriteOnce], storageClassName: $-class";
    let spec = match plural {
        "pods" => return format!("{{{}}}", pod("nodeName: a")),
        "storageclasses" => return "{provisioner: kubernetes.io/no-provisioner}".to_string(),
        "deployments" | "replicasets" | "statefulsets" => set("nodeName: a"),
        "daemonsets" => set("restartPolicy: Always"),
        "replicationcontrollers" => format!("template: {{{}}}", pod("nodeName: a")),
        "jobs" => job,
        "cronjobs" => format!("schedule: '0 0 1 1 *', jobTemplate: {{spec: {{{job}}}}}"),
        "services" => "selector: {app: x}, ports: [{port: 80}]".to_string(),
        "persistentvolumeclaims" => format!("{storage}, resources: {{requests: {{storage: 1Gi}}}}"),
        "persistentvolumes" => {
            format!("{storage}, capacity: {{storage: 1Gi}}, nfs: {{server: nas.invalid, path: /a}}")
        }
        _ => return String::new(),
    };
    format!("{{spec: {{{spec}}}}}")
}

/// One sequence on one server.
pub struct Run<'a> {
    api: Api,
    sequence: &'a mut Sequence,
    names: Names,
}

impl<'a> Run<'a> {
    pub fn new(api: Api, sequence: &'a mut Sequence) -> Self {
        let names = Names { namespace: format!("in-{}", sequence.name), hashes: BTreeMap::new() };
        Run { api, sequence, names }
    }

    /// Takes each step, waits for its recorded objects, and checks that they are the same after `rest`.
    pub async fn compare(mut self, rest: Duration) -> Result<(), String> {
        self.begin().await?;
        for (step, wanted) in self.sequence.steps.clone() {
            self.take(&step).await?;
            let (end, mut state) = (Instant::now() + PATIENCE, self.observe(&step).await?);
            // Virtual time does not move the wall clock, by which a Job has its deadline.
            let wall = || jiff::Timestamp::now().as_second();
            let wall_end = wall() + 3;
            while state != wanted && (Instant::now() < end || wall() < wall_end) {
                sleep(POLL).await;
                state = self.observe(&step).await?;
            }
            if state == wanted && !rest.is_zero() {
                sleep(rest).await;
                state = self.observe(&step).await?;
            }
            if state != wanted {
                let (recorded, found) = (changes(&state, &wanted), changes(&wanted, &state));
                let name = &self.sequence.name;
                return Err(format!("{name}: {step}\n  recorded:\n{recorded}  found:\n{found}"));
            }
        }
        Ok(())
    }

    /// Takes each step, and stores the objects in the sequence when they no longer change.
    pub async fn record(mut self) -> Result<(), String> {
        self.begin().await?;
        for at in 0..self.sequence.steps.len() {
            let step = self.sequence.steps[at].0.clone();
            self.take(&step).await?;
            let (mut state, mut since) = (self.observe(&step).await?, Instant::now());
            while since.elapsed() < REST {
                sleep(4 * POLL).await;
                let next = self.observe(&step).await?;
                if next != state {
                    (state, since) = (next, Instant::now());
                }
            }
            self.sequence.steps[at].1 = state;
        }
        Ok(())
    }

    async fn send(&mut self, method: &str, path: &str, body: Value) -> Result<Value, String> {
        let answer = self.api.send(method, path, body).await;
        answer.map_err(|(code, why)| {
            format!("{}: {method} {path}: {code} {why}\n", self.sequence.name)
        })
    }

    async fn begin(&mut self) -> Result<(), String> {
        let namespace = self.names.namespace.clone();
        self.send("POST", "/api/v1/namespaces", json!({ "metadata": { "name": namespace } }))
            .await?;
        let account = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default");
        let end = Instant::now() + PATIENCE;
        loop {
            match self.send("GET", &account, Value::Null).await {
                Err(_) if Instant::now() < end => sleep(POLL).await,
                result => return result.map(drop),
            }
        }
    }

    fn path(&self, plural: &str, name: &str) -> String {
        let resource = resource(plural);
        let namespace = if resource.is_namespaced { &self.names.namespace } else { "" };
        resource.path(namespace, name).trim_end_matches('/').to_string()
    }

    async fn list(&mut self, plural: &str) -> Result<Vec<Value>, String> {
        let list = self.send("GET", &self.path(plural, ""), Value::Null).await?;
        let prefix = format!("{}-", self.names.namespace);
        let is_own = |it: &&Value| {
            resource(plural).is_namespaced || accessors::name(it).starts_with(&prefix)
        };
        Ok(accessors::items(&list, "/items").iter().filter(is_own).cloned().collect())
    }

    async fn observe(&mut self, step: &str) -> Result<State, String> {
        if let Some(pods) = step.strip_prefix("run ") {
            self.change_pods("reap", pods, usize::MAX).await?;
            self.change_pods("ready", pods, usize::MAX).await?;
        }
        let (resources, mut objects) = (self.sequence.resources.clone(), Vec::new());
        for plural in &resources {
            objects.extend(self.list(plural).await?.into_iter().map(|it| (plural.as_str(), it)));
        }
        Ok(self.names.state(&objects))
    }

    async fn take(&mut self, step: &str) -> Result<(), String> {
        let namespace = self.names.namespace.clone();
        let step = step.replace('$', &namespace);
        let mut words = step.splitn(3, ' ');
        let [verb, target, rest] = [(); 3].map(|()| words.next().unwrap_or_default());
        let Some((plural, name)) = target.split_once('/') else {
            if verb != "run" {
                // The objects of a sequence can show a controller's decision before its pods exist.
                let (count, end) = (rest.parse().unwrap_or(usize::MAX), Instant::now() + PATIENCE);
                while self.change_pods(verb, target, count).await? == 0 {
                    if Instant::now() >= end {
                        return Err(format!(
                            "{}: {step}: no pod is in the state for it\n",
                            self.sequence.name
                        ));
                    }
                    sleep(POLL).await;
                }
            }
            return Ok(());
        };
        let path = self.path(plural, name);
        let (method, path, body) = match verb {
            "create" => {
                let mut object = parse(&base(plural).replace('$', &namespace));
                patch::merge(&mut object, &parse(rest));
                object["metadata"]["name"] = name.into();
                ("POST", self.path(plural, ""), object)
            }
            "patch" => ("PATCH", path, parse(rest)),
            "status" => ("PATCH", path + "/status", json!({ "status": parse(rest) })),
            "image" => {
                let spec = json!({ "containers": [{ "name": "main", "image": rest }] });
                ("PATCH", path, json!({ "spec": { "template": { "spec": spec } } }))
            }
            "delete" => ("DELETE", path, parse(rest)),
            _ => panic!("{step}: unknown verb"),
        };
        self.send(method, &path, body).await.map(drop)
    }

    /// Acts as the kubelet on the first `count` pods to which a verb applies. Returns their number.
    async fn change_pods(
        &mut self,
        verb: &str,
        start: &str,
        count: usize,
    ) -> Result<usize, String> {
        let (verb, number) = verb.split_once('=').unwrap_or((verb, "0"));
        let number: i64 = number.parse().expect("a number");
        let mut pods = self.list("pods").await?;
        pods.retain(|pod| {
            let is_running = !accessors::is_finished(pod);
            let applies = match verb {
                "reap" => pod["metadata"]["deletionGracePeriodSeconds"].as_i64() > Some(0),
                "stop" => is_running && !accessors::is_terminating(pod),
                "ready" => {
                    is_running && !accessors::is_terminating(pod) && !accessors::is_ready(pod)
                }
                _ => is_running,
            };
            applies && (start == "*" || self.names.text(accessors::name(pod)).starts_with(start))
        });
        pods.sort_by_cached_key(|pod| {
            (self.names.text(accessors::name(pod)), wanted_node(pod).map(str::to_string))
        });
        pods.truncate(count);
        for pod in &pods {
            let path = self.path("pods", accessors::name(pod));
            if let Some(node) = wanted_node(pod).filter(|_| pod["spec"]["nodeName"].is_null()) {
                let metadata = json!({ "name": accessors::name(pod) });
                let binding = json!({ "metadata": metadata, "target": { "name": node } });
                self.send("POST", &format!("{path}/binding"), binding).await?;
            }
            let (method, path, body) = match verb {
                "stop" => ("DELETE", path, json!({})),
                "reap" => ("DELETE", path, json!({ "gracePeriodSeconds": 0 })),
                _ => ("PATCH", path + "/status", json!({ "status": status(verb, number, pod) })),
            };
            match self.api.send(method, &path, body).await {
                // A controller has reacted to an earlier pod.
                Ok(_) | Err((404, _)) => {}
                Err((code, why)) => return Err(format!("{method} {path}: {code} {why}\n")),
            }
        }
        Ok(pods.len())
    }
}

/// Returns the status that a kubelet writes for a verb.
fn status(verb: &str, number: i64, pod: &Value) -> Value {
    let condition = |kind: &str, is_true: bool| {
        let status = if is_true { "True" } else { "False" };
        json!({ "type": kind, "status": status, "lastTransitionTime": LONG_AGO })
    };
    let mut conditions = vec![condition("Ready", verb == "ready")];
    let ended = |code: i64| json!({ "terminated": { "exitCode": code, "finishedAt": LONG_AGO } });
    let (phase, state, restarts) = match verb {
        "ready" | "unready" | "restarts" => ("Running", json!({ "running": {} }), number),
        "exit" => (if number == 0 { "Succeeded" } else { "Failed" }, ended(number), 0),
        "disrupt" => {
            conditions.push(condition("DisruptionTarget", true));
            ("Failed", ended(137), 0)
        }
        _ => panic!("{verb}: unknown verb"),
    };
    let ip = format!("10.8.0.{}", accessors::name(pod).bytes().last().unwrap_or(1));
    let container = json!({ "name": "main", "state": state, "restartCount": restarts });
    json!({
        "phase": phase,
        "conditions": conditions,
        "containerStatuses": [container],
        "podIP": ip,
        "podIPs": [{ "ip": ip }],
    })
}
