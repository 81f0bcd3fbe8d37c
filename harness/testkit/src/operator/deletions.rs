//! Finds objects that the tested program deletes while their owner lives.
//!
//! Such a deletion can be intended, for example when an operator has fewer replicas to run. It is an error if
//! a fault causes it, even if the program creates the object again: its data can be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use anatomy_proto::etcdserverpb::WatchCreateRequest;
use anatomy_proto::mvccpb::KeyValue;
use harness_env::{Env, Lock, Tasks};
use mini_etcd::client::Client;
use serde_json::Value;

use super::names::{PREFIX, PREFIX_END, stable_key};
use crate::search::{Entry, Kind};

/// A change of an object in etcd.
struct Change {
    key: String,
    /// The object after the change, unless it was removed.
    object: Option<Value>,
}

/// All changes of objects since the start of the cluster. etcd does not keep them: the apiserver compacts it.
pub(crate) struct Changes {
    /// The changes so far, or the reason why they are not complete.
    seen: Arc<Lock<Result<Vec<KeyValue>, String>>>,
    _watch: Tasks,
}

impl Changes {
    /// Starts to follow a cluster that has not been compacted yet.
    pub fn follow(env: &Env, etcd: Client) -> Self {
        let (seen, tasks) = (Arc::new(Lock::new(Ok(Vec::new()))), env.tasks());
        let shared = seen.clone();
        tasks.spawn(async move {
            let Err(error) = watch(&etcd, &shared).await;
            *shared.lock() = Err(format!("etcd: {error}"));
        });
        Changes { seen, _watch: tasks }
    }

    /// Returns how often the program deleted each object whose owner lived. The cluster must be at rest.
    pub fn count(&self, history: &[Entry]) -> Result<BTreeMap<String, usize>, String> {
        let requests = history.iter().filter_map(|entry| match &entry.kind {
            Kind::Request(request) => Some(&request.deleted),
            Kind::Event => None,
        });
        let deleted: BTreeSet<&str> = requests.flatten().map(String::as_str).collect();
        if deleted.is_empty() {
            return Ok(BTreeMap::new());
        }
        let change = |kv: &KeyValue| Change {
            key: String::from_utf8_lossy(&kv.key).into_owned(),
            // The value of a removed key is empty.
            object: serde_json::from_slice(&kv.value).ok(),
        };
        let changes: Vec<_> = self.seen.lock().as_ref()?.iter().map(change).collect();
        Ok(count_in(&changes, &deleted))
    }
}

async fn watch(
    etcd: &Client,
    seen: &Lock<Result<Vec<KeyValue>, String>>,
) -> Result<Infallible, String> {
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
        if let Ok(seen) = &mut *seen.lock() {
            seen.extend(response.events.into_iter().filter_map(|event| event.kv));
        }
    }
}

/// Counts the objects in `deleted` that are removed or marked for deletion while an owner lives.
fn count_in(changes: &[Change], deleted: &BTreeSet<&str>) -> BTreeMap<String, usize> {
    let mut objects: BTreeMap<&str, &Value> = BTreeMap::new();
    // The uids of objects that are not marked for deletion.
    let mut living: BTreeSet<&str> = BTreeSet::new();
    let mut counts = BTreeMap::new();
    for Change { key, object } in changes {
        let previous = match object {
            Some(object) => objects.insert(key, object),
            None => objects.remove(key.as_str()),
        };
        let current = object.as_ref().filter(|it| it["metadata"]["deletionTimestamp"].is_null());
        if let Some(current) = current {
            living.extend(current["metadata"]["uid"].as_str());
            continue;
        }
        let Some(previous) = previous else { continue };
        let meta = &previous["metadata"];
        let uid = meta["uid"].as_str().unwrap_or_default();
        if !living.remove(uid) || !deleted.contains(uid) {
            continue;
        }
        let mut owners = meta["ownerReferences"].as_array().into_iter().flatten();
        if owners.any(|owner| owner["uid"].as_str().is_some_and(|uid| living.contains(uid))) {
            *counts.entry(stable_key(key, previous)).or_default() += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn put(key: &str, uid: &str, owner: &str, is_marked: bool) -> Change {
        let mut meta = json!({ "uid": uid, "ownerReferences": [{ "uid": owner }] });
        if is_marked {
            meta["deletionTimestamp"] = "2017-10-27T14:10:00Z".into();
        }
        Change { key: format!("{PREFIX}{key}"), object: Some(json!({ "metadata": meta })) }
    }

    fn remove(key: &str) -> Change {
        Change { key: format!("{PREFIX}{key}"), object: None }
    }

    /// Returns the deletions of a child by the program.
    fn deletions(end: impl IntoIterator<Item = Change>) -> BTreeMap<String, usize> {
        let mut changes = vec![put("owner", "1", "", false), put("child", "2", "1", false)];
        changes.extend(end);
        count_in(&changes, &BTreeSet::from(["2", "4"]))
    }

    #[test]
    fn deletions_after_the_end_of_the_owner_are_accepted() {
        assert!(deletions([remove("owner"), remove("child")]).is_empty());
        assert!(deletions([put("owner", "1", "", true), remove("child")]).is_empty());
        // The object has another owner now.
        let released = [put("child", "2", "", false), remove("child")];
        assert!(deletions(released).is_empty());
        // The garbage collector deletes a successor of the child.
        let successor = [remove("owner"), remove("child"), put("child", "3", "1", false)];
        assert!(deletions(successor.into_iter().chain([remove("child")])).is_empty());
    }

    #[test]
    fn deletions_while_the_owner_lives_are_counted_once() {
        let expected = BTreeMap::from([("child".to_owned(), 1)]);
        assert_eq!(deletions([remove("child")]), expected);
        assert_eq!(deletions([put("child", "2", "1", true), remove("child")]), expected);
        // The owner and the child have successors with the same names.
        let successors = [put("owner", "3", "", false), put("child", "4", "3", false)];
        let changes = [remove("owner"), remove("child")].into_iter().chain(successors);
        assert_eq!(deletions(changes.chain([remove("child")])), expected);
    }
}
