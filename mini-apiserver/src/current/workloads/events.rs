//! Writes Events, which `kubectl describe` shows.

use std::collections::BTreeMap;

use harness_env::{Env, Lock, Tasks};
use serde_json::{Value, json};

use crate::common::election::format_time;
use crate::common::rest_client::{Client, accessors};

/// An object gets this many Events of a type at once, and then one in each period of seconds
/// (`EventSourceObjectSpamFilter` in client-go `tools/record`, with its number of objects).
const BURST: i64 = 25;
const PERIOD: i64 = 300;
const OBJECTS_MAX: usize = 4096;

/// Writes Events in the background. A lost one is not repeated.
pub(super) struct Recorder {
    env: Env,
    client: Client,
    tasks: Tasks,
    /// The time in the name of the last Event, in nanoseconds.
    last: Lock<i64>,
    /// The Unix time at which each uid and type has its whole burst again.
    full_at: Lock<BTreeMap<(String, String), i64>>,
}

/// The object that an Event is about.
pub(super) struct Subject<'a> {
    pub(super) api_version: &'a str,
    pub(super) kind: &'a str,
    pub(super) object: &'a Value,
}

impl Recorder {
    /// Creates a recorder whose requests end with it.
    pub(super) fn new(env: &Env, client: &Client) -> Self {
        let (last, full_at) = (Lock::default(), Lock::default());
        Recorder { env: env.clone(), client: client.clone(), tasks: env.tasks(), last, full_at }
    }

    /// Writes an Event. `source` is the component that reports it.
    pub(super) fn record(
        &self,
        source: &str,
        subject: &Subject<'_>,
        reason: &str,
        message: String,
    ) {
        self.write("Normal", source, subject, reason, message);
    }

    /// Writes an Event about a problem.
    pub(super) fn warn(&self, source: &str, subject: &Subject<'_>, reason: &str, message: String) {
        self.write("Warning", source, subject, reason, message);
    }

    /// Counts an Event, and returns whether it is written.
    fn admit(&self, object: &Value, kind: &str, now: i64) -> bool {
        let mut all = self.full_at.lock();
        if all.len() > OBJECTS_MAX {
            all.clear();
        }
        let full_at =
            all.entry((accessors::uid(object).to_string(), kind.to_string())).or_default();
        let next = now.max(*full_at) + PERIOD;
        let is_admitted = next <= now + BURST * PERIOD;
        if is_admitted {
            *full_at = next;
        }
        is_admitted
    }

    fn write(
        &self,
        kind: &str,
        source: &str,
        subject: &Subject<'_>,
        reason: &str,
        message: String,
    ) {
        let now = self.env.wall();
        if !self.admit(subject.object, kind, now.unix()) {
            return;
        }
        let time = format_time(now);
        let Subject { api_version, kind: subject_kind, object } = subject;
        let (namespace, name) = (accessors::namespace(object), accessors::name(object));
        // As client-go names them: the object and the time in nanoseconds, which no two share.
        let unique = {
            let mut last = self.last.lock();
            *last = now.0.max(*last + 1);
            *last
        };
        let event = json!({
            "metadata": { "namespace": namespace, "name": format!("{name}.{unique:x}") },
            "involvedObject": {
                "apiVersion": api_version,
                "kind": subject_kind,
                "namespace": namespace,
                "name": name,
                "uid": accessors::uid(object),
                "resourceVersion": accessors::resource_version(object),
            },
            "reason": reason,
            "message": message,
            "type": kind,
            "count": 1,
            "source": { "component": source },
            "firstTimestamp": time,
            "lastTimestamp": time,
        });
        let client = self.client.clone();
        let path = format!("/api/v1/namespaces/{namespace}/events");
        self.tasks.spawn(async move {
            if let Err(error) = client.create(&path, &event).await {
                tracing::debug!(kind = "workload.event-lost", %error, "cannot write an Event: {error}");
            }
        });
    }
}
