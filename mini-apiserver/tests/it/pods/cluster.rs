//! A cluster in the simulator, and what `kubectl` shows of its pods.

use std::time::Duration;

use apimachinery::patch::merge;
use bytes::Bytes;
use harness_http::Pool;
use harness_sim::{Config, Exit, MachineSpec, Process, Report, World};
use http::Request;
use http_body_util::{BodyExt, Full};
use mini_apiserver::cluster::{Description, Program};
use mini_apiserver::rest_client::{Client, Identity, accessors};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::launch::start;

pub const DEFAULT: &str = "/api/v1/namespaces/default";

pub struct Cluster {
    pub world: World,
    pub description: Description,
    pub client: Client,
    pool: Pool,
    /// The last program that has started.
    last: Process,
}

/// Runs a test on a cluster with up to three nodes, and with rules for their containers.
pub fn simulate<F>(nodes: u8, rules: &'static [&str], test: fn(Cluster) -> F) -> Report<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let machines = ["master", "desk", "node-1", "node-2", "node-3"].map(MachineSpec::new);
    let config = machines.into_iter().fold(Config::new(1), Config::machine);
    harness_sim::run(config, move |world| async move {
        let description = Description::new((world.ip("master"), 8080).into()).nodes(nodes);
        let rules = rules.iter().map(|rule| rule.parse().expect("a rule"));
        let description = rules.fold(description, Description::container_rule);
        let started: Vec<Process> =
            description.programs().into_iter().map(|it| launch(&world, it)).collect();
        pause(15).await;
        let last = started.last().expect("a program").clone();
        let user = world.start("desk", "test", move |env| async move {
            let client =
                Client::new(&env, "test", description.address, Identity::User("admin".into()));
            let pool = Pool::new(&env, 0, Duration::ZERO);
            test(Cluster { world, description, client, pool, last }).await;
            Ok::<(), String>(())
        });
        assert_eq!(user.exited().await, Exit::Returned(Ok(())));
    })
}

fn launch(world: &World, program: Program) -> Process {
    let machine = program.node.map_or("master".to_string(), |number| format!("node-{number}"));
    start(world, &machine, program)
}

/// Parses YAML.
pub fn yaml(text: &str) -> Value {
    apimachinery::yaml::parse(text.as_bytes(), &mut Vec::new()).expect("it is YAML")
}

pub async fn pause(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

impl Cluster {
    /// Starts a kubelet, instead of the last one if `replaces`. A new `program` has no containers yet.
    pub async fn start_kubelet(&mut self, program: Program, replaces: bool) {
        if replaces {
            self.world.kill(&self.last);
        }
        pause(1).await;
        self.last = launch(&self.world, program);
        pause(1).await;
    }

    /// Gives the container of a pod another image.
    pub async fn set_image(&self, name: &str, image: &str) {
        let mut containers = self.get(name).await["spec"]["containers"].take();
        containers[0]["image"] = image.into();
        self.patch(name, &json!({ "spec": { "containers": containers } })).await;
    }

    /// Creates an object in the namespace `default`.
    pub async fn create(&self, resource: &str, name: &str, body: &str) {
        let mut object = json!({ "metadata": { "name": name } });
        merge(&mut object, &yaml(body));
        let created = self.client.create(&format!("{DEFAULT}/{resource}"), &object).await;
        created.unwrap_or_else(|error| panic!("{name}: {error}"));
    }

    /// Creates a pod with an annotation. Unless `spec` has others, it has the container `app`.
    pub async fn pod(&self, name: &str, rules: &str, spec: &str) {
        let mut pod = yaml("spec: {containers: [{name: app, image: 'app:1'}]}");
        merge(
            &mut pod,
            &json!({ "metadata": annotated(rules), "spec": yaml(&format!("{{{spec}}}")) }),
        );
        self.create("pods", name, &pod.to_string()).await;
    }

    pub async fn patch(&self, name: &str, patch: &Value) {
        let path = format!("{DEFAULT}/pods/{name}");
        self.client.patch_merge(&path, patch).await.expect("the change is allowed");
    }

    pub async fn annotate(&self, name: &str, rules: &str) {
        self.patch(name, &json!({ "metadata": annotated(rules) })).await;
    }

    pub async fn delete(&self, name: &str) {
        self.client.delete(&format!("{DEFAULT}/pods/{name}")).await.expect("the pod exists");
    }

    /// Returns a pod; null if it does not exist.
    pub async fn get(&self, name: &str) -> Value {
        self.client.get(&format!("{DEFAULT}/pods/{name}")).await.unwrap_or_default()
    }

    /// Returns the status of the first container of a pod.
    pub async fn container(&self, name: &str) -> Value {
        self.get(name).await["status"]["containerStatuses"][0].take()
    }

    /// Returns reason and message of a condition of a pod.
    pub async fn condition(&self, name: &str, kind: &str) -> String {
        let pod = self.get(name).await;
        let mut conditions = accessors::items(&pod, "/status/conditions").iter();
        let found = conditions.find(|it| it["type"] == kind).expect("the pod has the condition");
        format!("{}: {}", accessors::text(found, "/reason"), accessors::text(found, "/message"))
    }

    /// Returns the columns READY, STATUS and RESTARTS of a pod, or `gone`.
    pub async fn row(&self, name: &str) -> String {
        let request = Request::get(format!("{DEFAULT}/pods/{name}"))
            .header("accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
        let request = request.body(Full::<Bytes>::default()).expect("a request");
        let mut connection = self.pool.connect(self.description.address).await.expect("it listens");
        let response = connection.sender.send_request(request).await.expect("a response");
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        let table: Value = serde_json::from_slice(&body).expect("it is JSON");
        let Some(cells) = table["rows"][0]["cells"].as_array() else { return "gone".to_string() };
        let words = cells[1..4].iter().filter_map(|cell| cell.as_str()?.split(' ').next());
        words.collect::<Vec<_>>().join(" ")
    }

    /// Returns each row that a pod shows in the next seconds, with the second in which it appears.
    pub async fn rows(&self, name: &str, seconds: u64) -> Vec<String> {
        let (begun, mut rows, mut last) = (Instant::now(), Vec::new(), String::new());
        for second in 0..seconds {
            tokio::time::sleep_until(begun + Duration::from_millis(1000 * second + 500)).await;
            let row = self.row(name).await;
            if row != last {
                rows.push(format!("{second}: {row}"));
            }
            last = row;
        }
        rows
    }

    /// Returns the Events of a pod as `REASON xCOUNT: MESSAGE`.
    pub async fn events(&self, name: &str) -> Vec<String> {
        let path = format!("{DEFAULT}/events?fieldSelector=involvedObject.name%3D{name}");
        let list = self.client.list(&path).await.expect("Events are served");
        let line = |event: &Value| {
            let text = |field| accessors::text(event, field);
            format!("{} x{}: {}", text("/reason"), event["count"], text("/message"))
        };
        accessors::items(&list, "/items").iter().map(line).collect()
    }

    /// Asserts that a pod has an Event that begins with each text.
    pub async fn expect_events(&self, name: &str, expected: &[&str]) {
        let events = self.events(name).await;
        for start in expected {
            assert!(events.iter().any(|it| it.starts_with(start)), "no {start:?} in {events:#?}");
        }
    }
}

fn annotated(rules: &str) -> Value {
    json!({ "annotations": { mini_apiserver::kubelet::RULES_ANNOTATION: rules } })
}
