//! Follows every write to etcd and to the outside systems, and executes the checks that must hold after each.
//!
//! etcd does not keep the changes: the apiserver compacts it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::WatchCreateRequest;
use bytes::Bytes;
use harness_env::Lock;
use harness_sim::World;
use mini_etcd::client::Client;
use serde_json::Value;

use super::objects::{OUTSIDE, Objects, Stored, key_of, without_group};
use crate::search::{Entry, HOST, Violation};

/// The first key of the objects in etcd, and the first one after them ('0' follows '/').
pub(crate) const PREFIX: &str = "/registry/";
pub(crate) const PREFIX_END: &str = "/registry0";

/// Resources that report what happened, not what should exist. The last two are records of a real apiserver.
const REPORTS: [&str; 5] =
    ["events/", "leases/", "controllerrevisions/", "masterleases/", "ranges/"];

/// A check of a test that looks at all objects at once.
pub(crate) type ObjectCheck = Arc<dyn Fn(&Objects) -> Result<(), CheckError> + Send + Sync>;

/// Why a check of objects has not passed.
pub(crate) struct CheckError {
    pub text: String,
    /// Whether the check itself is wrong.
    pub is_mistake: bool,
}

impl From<String> for CheckError {
    fn from(text: String) -> Self {
        CheckError { text, is_mistake: false }
    }
}

/// Returns whether an object only reports what happened.
pub(crate) fn is_report(key: &str) -> bool {
    REPORTS.iter().any(|resource| key.starts_with(resource))
}

/// A change of an object that is no report.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub at: Duration,
    pub key: String,
    pub before: Option<Arc<Stored>>,
    pub after: Option<Arc<Stored>>,
}

impl Change {
    /// Returns the object after the change, or before it if it was removed.
    pub fn object(&self) -> &Arc<Stored> {
        self.after.as_ref().or(self.before.as_ref()).expect("a change has an object")
    }

    /// Returns whether a request of the program made this change.
    pub fn is_by_program(&self, history: &[Entry]) -> bool {
        let is_cause = |entry: &Entry| {
            entry.api().is_some_and(|api| match &self.after {
                Some(after) => api.revision == after.revision,
                None => api.deleted.iter().any(|uid| self.object().uid() == Some(uid)),
            })
        };
        // A later write without effect has the same revision in its answer.
        let earlier = &history[..history.partition_point(|entry| entry.at <= self.at)];
        self.key.starts_with(OUTSIDE) || earlier.iter().rev().any(is_cause)
    }
}

/// The objects of a run, and their changes since the start of the program.
pub(crate) struct Mirror {
    world: World,
    /// The checks that have held so far.
    always: Vec<(String, ObjectCheck)>,
    pub objects: Objects,
    /// The key in etcd of each object so far.
    keys: BTreeMap<String, Bytes>,
    pub changes: Vec<Change>,
    /// The last revision before the start of the program; `None` until then.
    pub start: Option<i64>,
    revision: i64,
    /// The first violation of each check.
    pub violation: Option<Violation>,
}

impl Mirror {
    pub fn new(world: World, always: Vec<(String, ObjectCheck)>) -> Self {
        let (objects, keys, changes) = Default::default();
        Mirror { world, always, objects, keys, changes, start: None, revision: 0, violation: None }
    }

    /// Begins to keep changes and to check.
    pub fn begin(&mut self) {
        self.start = Some(self.revision);
    }

    /// Returns the key in etcd of an object of this API group, as a moment names it.
    pub fn stored_key(&self, group: &str, object: &str) -> Option<Bytes> {
        let is_same = |key: &&String| crate::search::one_word(without_group(key)) == object;
        let any = || self.keys.get(self.keys.keys().find(is_same)?);
        self.keys.get(&format!("{group}/{object}")).or_else(any).cloned()
    }

    /// Returns the keys of all objects that have existed, including deleted ones.
    pub fn seen_keys(&self) -> impl Iterator<Item = &String> {
        self.keys.keys()
    }

    /// Records the state of an outside system.
    pub fn set_outside(&mut self, name: &str, state: Value) {
        if self.objects.outside(name) != Some(&state) {
            self.set(format!("{OUTSIDE}{name}"), Some(Stored::of_value(state, None)));
        }
    }

    fn set(&mut self, key: String, after: Option<Arc<Stored>>) {
        let before = match &after {
            Some(after) => self.objects.stored.insert(key.clone(), after.clone()),
            None => self.objects.stored.remove(&key),
        };
        if self.start.is_none() || (before.is_none() && after.is_none()) {
            return;
        }
        let at = self.world.now();
        self.always.retain(|(name, check)| {
            let Err(CheckError { text, is_mistake }) = evaluate(check, &self.objects) else {
                return true;
            };
            let when = format!("after {key} changed at {:.3} s", at.as_secs_f64());
            let title = format!("the check {name:?} does not always hold");
            let subjects = vec![without_group(&key).trim_start_matches(OUTSIDE).to_owned()];
            let details = text.lines().map(str::to_owned).chain([when]).collect();
            let new = Violation { subjects, is_mistake, ..Violation::new(name, title, details) };
            self.violation = self.violation.take().into_iter().chain([new]).reduce(Violation::and);
            false
        });
        if !is_report(&key) {
            self.changes.push(Change { at, key, before, after });
        }
    }
}

/// Executes a check. A panic is its error.
fn evaluate(check: &ObjectCheck, objects: &Objects) -> Result<(), CheckError> {
    catch_unwind(AssertUnwindSafe(|| check(objects))).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Err(CheckError::from(text.unwrap_or_else(|| "panicked".into())))
    })
}

/// Follows a cluster that has not been compacted yet.
pub(crate) async fn follow(etcd: Client, mirror: Arc<Lock<Mirror>>) -> Result<(), String> {
    let Err(error) = watch(&etcd, &mirror).await;
    mirror.lock().violation = Some(Violation::new(HOST, format!("etcd: {error}"), Vec::new()));
    Err(error)
}

async fn watch(etcd: &Client, mirror: &Lock<Mirror>) -> Result<Infallible, String> {
    let request = WatchCreateRequest {
        key: PREFIX.into(),
        range_end: PREFIX_END.into(),
        start_revision: 1,
        ..Default::default()
    };
    let mut events = etcd.watch(request).await.map_err(|error| error.to_string())?;
    loop {
        let response = events.next().await.ok_or("the watch has ended")?;
        let response = response.map_err(|error| error.to_string())?;
        let mut mirror = mirror.lock();
        for kv in response.events.into_iter().filter_map(|event| event.kv) {
            mirror.revision = kv.mod_revision;
            let key = key_of(&String::from_utf8_lossy(&kv.key[PREFIX.len()..]));
            mirror.keys.entry(key.clone()).or_insert(kv.key);
            // The value of a removed key is empty.
            mirror.set(key, (!kv.value.is_empty()).then(|| Stored::new(kv.value, kv.mod_revision)));
        }
    }
}
