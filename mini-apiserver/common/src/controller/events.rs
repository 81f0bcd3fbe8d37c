//! Writes Events, which `kubectl describe` shows.
//!
//! Follows client-go `tools/record`: one task writes them in order, a repetition raises the `count`
//! of the first one, and an object with too many gets only one in five minutes. A lost Event is not
//! sent again.

use std::collections::BTreeMap;

use harness_env::{Env, Tasks, WallTime};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::election::format_time;
use crate::rest_client::{Client, Error, accessors};

/// `maxQueuedEvents`: further Events are dropped.
const QUEUE_MAX: usize = 1000;
/// An object gets this many Events of a type at once, and then one in each period
/// (`EventSourceObjectSpamFilter`).
const BURST: i64 = 25;
const PERIOD_SECONDS: i64 = 300;
/// `maxLruCacheEntries`.
const MEMORY_MAX: usize = 4096;
/// How many names an Event tries. In virtual time, two programs can report in the same nanosecond.
const NAMES_MAX: usize = 8;

/// The object that an Event is about.
pub struct Subject<'a> {
    /// Its group and version, for example `apps/v1`.
    pub api_version: &'a str,
    /// Its kind, which the items of a list omit.
    pub kind: &'a str,
    /// The object itself.
    pub object: &'a Value,
    /// The part of the object, for example `spec.containers{web}`; empty for all of it.
    pub field_path: &'a str,
}

impl<'a> Subject<'a> {
    /// Returns a whole pod.
    pub fn pod(object: &'a Value) -> Self {
        Subject { api_version: "v1", kind: "Pod", object, field_path: "" }
    }
}

/// Writes the Events of one component in the background.
#[derive(Clone)]
pub struct Recorder {
    env: Env,
    component: String,
    host: String,
    queue: mpsc::Sender<(WallTime, Value)>,
}

impl Recorder {
    /// Starts the writer on `tasks`. `host` is the node of the component; empty for none.
    pub fn start(env: &Env, tasks: &Tasks, client: Client, component: &str, host: &str) -> Self {
        let (queue, mut events) = mpsc::channel(QUEUE_MAX);
        tasks.spawn(async move {
            let mut writer =
                Writer { client, last_name: 0, known: BTreeMap::new(), full_at: BTreeMap::new() };
            while let Some((time, event)) = events.recv().await {
                if let Err(error) = writer.write(time, event).await {
                    tracing::debug!(kind = "event.lost", %error, "cannot write an Event: {error}");
                }
            }
        });
        Recorder { env: env.clone(), component: component.into(), host: host.into(), queue }
    }

    /// Writes an Event of the type `Normal`.
    pub fn record(&self, subject: &Subject<'_>, reason: &str, message: &str) {
        self.send("Normal", subject, reason, message);
    }

    /// Writes an Event of the type `Warning`.
    pub fn warn(&self, subject: &Subject<'_>, reason: &str, message: &str) {
        self.send("Warning", subject, reason, message);
    }

    fn send(&self, kind: &str, subject: &Subject<'_>, reason: &str, message: &str) {
        let Ok(place) = self.queue.try_reserve() else { return };
        let object = subject.object;
        let event = json!({
            "involvedObject": {
                "apiVersion": subject.api_version,
                "kind": subject.kind,
                "namespace": accessors::namespace(object),
                "name": accessors::name(object),
                "uid": accessors::uid(object),
                "resourceVersion": accessors::resource_version(object),
                "fieldPath": subject.field_path,
            },
            "reason": reason,
            "message": message,
            "type": kind,
            "source": { "component": self.component, "host": self.host },
            "reportingComponent": self.component,
            "reportingInstance": self.host,
        });
        place.send((self.env.wall(), event));
    }
}

struct Writer {
    client: Client,
    /// The time in the name of the last Event, in nanoseconds.
    last_name: i64,
    /// The earlier Events by uid, field path, reason and message.
    known: BTreeMap<[String; 4], Series>,
    /// The Unix time at which each uid and type has its whole burst again.
    full_at: BTreeMap<[String; 2], i64>,
}

/// The repetitions of an Event.
struct Series {
    /// The name of its object, once that exists.
    name: Option<String>,
    count: i32,
    first: WallTime,
}

impl Writer {
    async fn write(&mut self, now: WallTime, mut event: Value) -> Result<(), Error> {
        if self.known.len() >= MEMORY_MAX {
            self.known.clear();
            self.full_at.clear();
        }
        let text = |field| accessors::text(&event, field).to_string();
        let key = ["/involvedObject/uid", "/involvedObject/fieldPath", "/reason", "/message"];
        let first = Series { name: None, count: 0, first: now };
        let series = self.known.entry(key.map(text)).or_insert(first);
        series.count = series.count.saturating_add(1);
        let full_at = self.full_at.entry(["/involvedObject/uid", "/type"].map(text)).or_default();
        let next = now.unix().max(*full_at) + PERIOD_SECONDS;
        if next > now.unix() + BURST * PERIOD_SECONDS {
            return Ok(());
        }
        *full_at = next;
        let object = text("/involvedObject/name");
        let namespace = match accessors::text(&event, "/involvedObject/namespace") {
            "" => "default",
            namespace => namespace,
        };
        let path = format!("/api/v1/namespaces/{namespace}/events");
        if let Some(name) = &series.name {
            let patch = json!({ "count": series.count, "lastTimestamp": format_time(now) });
            match self.client.patch_merge(&format!("{path}/{name}"), &patch).await {
                // It has expired.
                Err(error) if error.is_not_found() => {}
                result => return result.map(drop),
            }
        }
        event["count"] = series.count.into();
        event["firstTimestamp"] = format_time(series.first).into();
        event["lastTimestamp"] = format_time(now).into();
        let mut names = 0;
        loop {
            self.last_name = now.0.max(self.last_name + 1);
            let name = format!("{object}.{:x}", self.last_name);
            event["metadata"] = json!({ "name": name });
            names += 1;
            match self.client.create(&path, &event).await {
                Err(error) if error.is_already_exists() && names < NAMES_MAX => {}
                result => return result.map(|_| series.name = Some(name)),
            }
        }
    }
}
