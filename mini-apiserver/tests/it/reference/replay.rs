//! Sends recorded requests to an apiserver in the simulator.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::CompactionRequest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use harness_env::{Env, Lock, Tasks};
use harness_http::Pool;
use harness_sim::{Config, MachineSpec, Process, World};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use mini_etcd::client::Generation;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::cut;
use super::matching::Bindings;
use super::open_api;
use crate::launch::{bare, start, start_member};

/// The time between two steps, in which controllers react.
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// How long a story waits for the end of a watch that the server closes.
const WATCH_MAX: Duration = Duration::from_mins(2);

/// A step whose answer differs from the recorded one.
#[derive(Debug)]
pub struct Difference {
    /// The names of story and step.
    pub step: String,
    /// The fields that differ.
    pub texts: Vec<String>,
    /// The fields of `response` with which the recording would agree.
    pub response: Value,
}

/// Replays all stories, each after its requests in `setup`, and returns the steps that differ in
/// stories whose name contains `only`.
pub fn replay(file: &Value, setup: &Value, only: &str) -> Vec<Difference> {
    let differences = Arc::new(Lock::new(Vec::new()));
    let config =
        Config::new(1).machine(MachineSpec::new("master")).machine(MachineSpec::new("client"));
    let (found, file, setup, only) =
        (differences.clone(), file.clone(), setup.clone(), only.to_string());
    harness_sim::run(config, |world| async move {
        let cluster = bare(&world, "master");
        start_member(&world, "master", &cluster);
        let mut apiserver = start_apiserver(&world, false);
        if setup["controllers"] == true {
            start(&world, "master", cluster.controller_program());
        }
        let server = SocketAddr::new(world.ip("master"), 8080);
        let etcd = SocketAddr::new(world.ip("master"), 2379);
        let (restarts, mut restarted) = mpsc::unbounded_channel();
        let client = world.start("client", "client", move |env| async move {
            let (endpoints, generation) = (vec![etcd], Generation::Grpc105);
            let config = mini_etcd::client::Config { endpoints, generation };
            let etcd = mini_etcd::client::Client::new(&env, "client", config);
            let client = Client::new(env, server, Some(Control { etcd, restarts }));
            client.wait_until_ready().await;
            let stories = file["stories"].as_array().expect("a list of stories");
            let lacks_managers = !file.to_string().contains("managedFields");
            for story in stories {
                let name = story["story"].as_str().unwrap_or_default();
                let differences =
                    client.replay(name, &story["steps"], &setup, lacks_managers).await?;
                if name.contains(&only) {
                    found.lock().extend(differences);
                }
            }
            Ok::<(), String>(())
        });
        loop {
            tokio::select! {
                exit = client.exited() => {
                    assert_eq!(exit, harness_sim::Exit::Returned(Ok(())));
                    break;
                }
                Some(admits_service_accounts) = restarted.recv() => {
                    world.kill(&apiserver);
                    apiserver = start_apiserver(&world, admits_service_accounts);
                }
            }
        }
    });
    std::mem::take(&mut *differences.lock())
}

/// The recording has one story with the admission plugin ServiceAccount, at the end of a file.
fn start_apiserver(world: &World, admits_service_accounts: bool) -> Process {
    let mut cluster = bare(world, "master");
    cluster.apiserver.admits_service_accounts = admits_service_accounts;
    cluster.apiserver.issuer = "https://issuer.example".to_string();
    // The recorded server ran in this mode.
    cluster.settings.authorization = mini_apiserver::cluster::apiserver::Authorization::AlwaysAllow;
    start(world, "master", cluster.apiserver_program())
}

/// Sends the requests of the recording and of `setup.json`.
pub(super) struct Client {
    pub(super) env: Env,
    /// The number of pod addresses that were assigned.
    pub(super) addresses: Lock<u8>,
    pool: Pool,
    server: SocketAddr,
    /// `None` for a server that the test has not started.
    control: Option<Control>,
    tasks: Tasks,
}

/// What some stories need besides requests.
pub(super) struct Control {
    etcd: mini_etcd::client::Client,
    /// Asks for a restart of the apiserver, with or without service accounts for all pods.
    restarts: mpsc::UnboundedSender<bool>,
}

/// A watch that a story has opened.
struct Watch {
    step: String,
    expected: Value,
    /// The step after which the client closes the watch.
    until: Option<u64>,
    /// Whether the server closes the watch.
    is_closed_by_server: bool,
    /// Whether changes of different objects can come in any order.
    is_unordered: bool,
    events: Arc<Lock<Vec<Value>>>,
    task: harness_env::Task,
}

impl Client {
    pub(super) fn new(env: Env, server: SocketAddr, control: Option<Control>) -> Self {
        let pool = Pool::new(&env, 1, Duration::from_secs(1));
        let (tasks, addresses) = (env.tasks(), Lock::default());
        Client { env, addresses, pool, server, control, tasks }
    }

    fn control(&self) -> Result<&Control, String> {
        self.control.as_ref().ok_or_else(|| "it needs a compaction or a restart".to_string())
    }

    /// Returns the current version of the store.
    async fn version(&self) -> Result<i64, String> {
        let request = json!({ "method": "GET", "path": "/api/v1/namespaces" });
        let response = self.send(&request, &Bindings::default()).await;
        let body = response.map_err(|e| e.to_string())?.into_body().collect().await;
        let body = body.map_err(|e| e.to_string())?.to_bytes();
        let list: Value = serde_json::from_slice(&body).map_err(|e| e.to_string())?;
        let version = list["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        version.parse().map_err(|_| format!("no version in {list}"))
    }

    /// Runs the steps that `setup.json` lists under a name: requests, `compact` and `restart` (of
    /// the apiserver), and `bind`, which sets placeholders relative to the current version. `uid`
    /// names the placeholder for the uid in the answer to a request, `wait` is a number of seconds,
    /// and `node` begins a [report](Self::report) of a node.
    async fn prepare(&self, setup: &Value, bindings: &mut Bindings) -> Result<(), String> {
        for entry in setup.as_array().into_iter().flatten() {
            if let Some(versions) = entry["bind"].as_object() {
                let current = self.version().await?;
                for (name, offset) in versions {
                    bindings.set(name, current + offset.as_i64().unwrap_or_default());
                }
            } else if let Some(seconds) = entry["wait"].as_u64() {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
            } else if entry["node"].is_string() {
                self.report(entry).await?;
            } else if entry["compact"] == true {
                let revision = self.version().await?;
                let request = CompactionRequest { revision, physical: true };
                self.control()?.etcd.compact(request).await.map_err(|error| error.to_string())?;
                self.restart(false).await?;
            } else if entry["restart"].is_object() {
                self.restart(entry["restart"]["admits_service_accounts"] == true).await?;
            } else {
                let response = self.send(entry, bindings).await.map_err(|e| e.to_string())?;
                let status = response.status().as_u16();
                let body = response.into_body().collect().await.map_err(|e| e.to_string())?;
                let body = String::from_utf8_lossy(&body.to_bytes()).into_owned();
                if status >= 400 && status != 409 {
                    eprintln!("setup.json: {entry}: {status} {body}");
                }
                if let Some(name) = entry["uid"].as_str() {
                    let object: Value = serde_json::from_str(&body).map_err(|e| e.to_string())?;
                    let uid = object["metadata"]["uid"].as_str().unwrap_or_default();
                    bindings.set(name, uid);
                }
            }
        }
        Ok(())
    }

    async fn restart(&self, admits_service_accounts: bool) -> Result<(), String> {
        self.control()?
            .restarts
            .send(admits_service_accounts)
            .map_err(|error| error.to_string())?;
        tokio::time::sleep(PAUSE).await;
        self.wait_until_ready().await;
        Ok(())
    }

    async fn wait_until_ready(&self) {
        let request = json!({ "method": "GET", "path": "/api/v1/namespaces/default" });
        loop {
            let response = self.send(&request, &Bindings::default()).await;
            if response.is_ok_and(|response| response.status() == 200) {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    pub(super) async fn send(
        &self,
        request: &Value,
        bindings: &Bindings,
    ) -> Result<Response<Incoming>, Box<dyn std::error::Error + Send + Sync>> {
        let path = bindings.fill(request["path"].as_str().unwrap_or_default());
        let method = request["method"].as_str().unwrap_or("POST");
        // Recorded URLs are decoded in some places.
        let encode = |c: char| match c {
            ' ' | '"' | '<' | '>' => format!("%{:02X}", u32::from(c)),
            c => c.to_string(),
        };
        let uri: String = path.chars().map(encode).collect();
        let mut builder = Request::builder().method(method).uri(uri);
        let mut headers = json!({ "Accept": "application/json" });
        if self.control.is_none() {
            // Servers in Go refuse a request without it.
            headers["Host"] = self.server.to_string().into();
        }
        if !request["body"].is_null() {
            headers["Content-Type"] = "application/json".into();
        }
        for (name, value) in request["headers"].as_object().into_iter().flatten() {
            headers[name] = value.clone();
        }
        for (name, value) in headers.as_object().into_iter().flatten() {
            match value.as_str().unwrap_or_default() {
                "(none)" => {}
                value => builder = builder.header(name, bindings.fill(value)),
            }
        }
        let body = match &request["body"] {
            Value::Null => Bytes::new(),
            Value::String(text) => match text.strip_prefix("base64:") {
                Some(text) => STANDARD.decode(text)?.into(),
                None => bindings.fill(text).into(),
            },
            body => spaced(&bindings.fill_value(body)).into(),
        };
        let mut connection = self.pool.connect(self.server).await?;
        Ok(connection.sender.send_request(builder.body(Full::new(body))?).await?)
    }

    pub(super) async fn replay(
        &self,
        story: &str,
        steps: &Value,
        setup: &Value,
        lacks_managers: bool,
    ) -> Result<Vec<Difference>, String> {
        let mut bindings = Bindings::new(lacks_managers);
        let (mut differences, mut watches) = (Vec::new(), Vec::<Watch>::new());
        let before = setup.get(story).unwrap_or(&setup["*"]);
        self.prepare(before, &mut bindings).await?;
        for step in
            steps.as_array().into_iter().flatten().filter(|step| step["request"].is_object())
        {
            if step["request"]["method"] == "GET" {
                // The recording sent only writes while such a watch was open.
                for watch in &watches {
                    watch.closed_by_server().await;
                }
            }
            let step = &open_api::without_texts(step);
            let (number, title) = (step["step"].as_u64().unwrap_or_default(), &step["title"]);
            let name = format!("{story}, {number}: {}", title.as_str().unwrap_or_default());
            let expected = &step["response"];
            let mut response = self.send(&step["request"], &bindings).await;
            if let Ok(redirect) = &response
                && redirect.status() == 301
                && expected["status"] != 301
                && let Some(location) = redirect.headers().get("location")
            {
                // The recorded hash of a document is not that of this server.
                let mut request = step["request"].clone();
                request["path"] = String::from_utf8_lossy(location.as_bytes()).into();
                response = self.send(&request, &bindings).await;
            }
            let response = response.map_err(|error| format!("{name}: {error}"))?;
            if expected["events"].is_array() {
                let is_unordered = setup[format!("{story}, unordered")] == true;
                watches.push(self.collect(name, expected, response, is_unordered));
            } else {
                let cut = &setup[format!("{story}, {number}, cut")];
                let is_unordered = setup[format!("{story}, unordered")] == true;
                let (texts, response) =
                    compare(expected, response, cut, is_unordered, &mut bindings).await;
                if !texts.is_empty() {
                    differences.push(Difference { step: name, texts, response });
                }
            }
            self.prepare(&setup[format!("{story}, after {number}")], &mut bindings).await?;
            tokio::time::sleep(PAUSE).await;
            let (ended, open) = watches.into_iter().partition(|watch| watch.until == Some(number));
            watches = open;
            differences
                .extend(ended.into_iter().filter_map(|watch: Watch| watch.end(&mut bindings)));
        }
        for watch in watches {
            watch.closed_by_server().await;
            differences.extend(watch.end(&mut bindings));
        }
        Ok(differences)
    }

    /// Collects the events of a watch in the background.
    fn collect(
        &self,
        step: String,
        expected: &Value,
        response: Response<Incoming>,
        is_unordered: bool,
    ) -> Watch {
        let events = Arc::new(Lock::new(Vec::new()));
        let collected = events.clone();
        let task = self.tasks.spawn_owned(async move {
            let (mut body, mut line) = (response.into_body(), Vec::new());
            while let Some(Ok(frame)) = body.frame().await {
                let Ok(data) = frame.into_data() else { continue };
                for byte in data {
                    line.push(byte);
                    if byte == b'\n' {
                        let text = String::from_utf8_lossy(&line).into_owned();
                        let event = serde_json::from_str(&text).unwrap_or_else(|_| text.into());
                        collected.lock().push(event);
                        line.clear();
                    }
                }
            }
        });
        let closed = expected["closed"].as_str().unwrap_or_default();
        let until = closed.rsplit(' ').next().and_then(|number| number.parse().ok());
        let is_closed_by_server = closed == "by the server";
        let expected = expected["events"].clone();
        Watch { step, expected, until, is_closed_by_server, is_unordered, events, task }
    }
}

impl Watch {
    /// Waits until the server closes the watch, if the recorded one did.
    async fn closed_by_server(&self) {
        let end = Instant::now() + WATCH_MAX;
        while self.is_closed_by_server && !self.task.is_finished() && Instant::now() < end {
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn end(self, bindings: &mut Bindings) -> Option<Difference> {
        drop(self.task);
        let mut events = std::mem::take(&mut *self.events.lock());
        let mut expected = self.expected.as_array().cloned().unwrap_or_default();
        if self.is_unordered {
            for events in [&mut events, &mut expected] {
                events.sort_by_key(|event| event["object"]["metadata"]["name"].to_string());
            }
        }
        let mut texts = Vec::new();
        for (expected, found) in expected.iter().zip(&events) {
            let mut differences = Vec::new();
            bindings.compare(&expected["type"], &found["type"], &mut differences);
            bindings.compare(&expected["object"], &found["object"], &mut differences);
            texts.extend(differences.into_iter().map(|text| format!("event: {text}")));
        }
        if expected.len() != events.len() {
            let types = |events: &[Value]| -> Vec<String> {
                let name = |event: &Value| event["object"]["metadata"]["name"].clone();
                events.iter().map(|event| format!("{} {}", event["type"], name(event))).collect()
            };
            let (expected, found) = (types(&expected), types(&events));
            texts.push(format!("expected events {expected:?}\n        found           {found:?}"));
        }
        let response = json!({ "events": bindings.refresh(&expected.into(), &events.into()) });
        (!texts.is_empty()).then_some(Difference { step: self.step, texts, response })
    }
}

/// Writes JSON with the spaces of the recorded requests, which some error messages repeat.
fn spaced(value: &Value) -> String {
    let list = |items: Vec<String>| items.join(", ");
    match value {
        Value::Array(items) => format!("[{}]", list(items.iter().map(spaced).collect())),
        Value::Object(fields) => {
            let entry = |(name, value): (&String, &Value)| {
                format!("{}: {}", Value::from(name.as_str()), spaced(value))
            };
            format!("{{{}}}", list(fields.iter().map(entry).collect()))
        }
        scalar => scalar.to_string(),
    }
}

async fn compare(
    expected: &Value,
    response: Response<Incoming>,
    cut: &Value,
    is_unordered: bool,
    bindings: &mut Bindings,
) -> (Vec<String>, Value) {
    let mut texts = Vec::new();
    let status = response.status().as_u16();
    let mut fresh = expected.clone();
    fresh["status"] = status.into();
    if expected["status"] != status {
        texts.push(format!("expected status {}, found {status}", expected["status"]));
    }
    for (name, value) in expected["headers"].as_object().into_iter().flatten() {
        let found = response.headers().get_all(name).iter();
        let found: Vec<&str> = found.filter_map(|value| value.to_str().ok()).collect();
        let expected: Vec<&str> = match value {
            Value::Array(values) => values.iter().filter_map(Value::as_str).collect(),
            value => value.as_str().into_iter().collect(),
        };
        let is_equal = expected.len() == found.len()
            && expected
                .iter()
                .zip(&found)
                .all(|(expected, found)| bindings.matches(expected, found));
        if !is_equal {
            texts.push(format!("header {name}: expected {expected:?}, found {found:?}"));
            fresh["headers"][name] = json!(found);
        }
    }
    let body = match response.into_body().collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return (vec![format!("the body ended early: {error}")], fresh),
    };
    let found = serde_json::from_slice(&body)
        .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&body).into_owned()));
    let mut found = open_api::part(&expected["body"], found);
    if !cut.is_null() {
        found = cut::fill(cut, &found);
    }
    if is_unordered {
        bindings.sort(&expected["body"], &mut found);
    }
    if !expected["body"].is_null() {
        bindings.compare(&expected["body"], &found, &mut texts);
        if !texts.is_empty() {
            fresh["body"] = bindings.refresh(&expected["body"], &found);
        }
    }
    (texts, fresh)
}
