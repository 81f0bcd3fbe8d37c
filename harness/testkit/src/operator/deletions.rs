//! Finds objects that the tested program deletes while their owner lives.
//!
//! Such a deletion can be intended, for example when an operator has fewer replicas to run. It is an error if
//! a fault causes it, even if the program creates the object again: its data can be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anatomy_proto::etcdserverpb::WatchCreateRequest;
use mini_etcd::client::Client;
use serde_json::Value;
use tokio::time::timeout;

use super::names::{PREFIX, PREFIX_END, stable_key};
use crate::search::{Entry, Kind};

/// The time without a change after which the history is complete.
const SILENCE: Duration = Duration::from_secs(1);

/// A change of an object in etcd.
struct Change {
    key: String,
    /// The object after the change, unless it was removed.
    object: Option<Value>,
}

/// Returns how often the program deleted each object whose owner lived. The cluster must be at rest.
pub(crate) async fn count(
    etcd: &Client,
    history: &[Entry],
) -> Result<BTreeMap<String, usize>, String> {
    let requests = history.iter().filter_map(|entry| match &entry.kind {
        Kind::Request(request) => Some(&request.deleted),
        Kind::Event => None,
    });
    let deleted: BTreeSet<&str> = requests.flatten().map(String::as_str).collect();
    if deleted.is_empty() {
        return Ok(BTreeMap::new());
    }
    Ok(count_in(&read_changes(etcd).await?, &deleted))
}

/// Reads all changes since the start of the cluster.
async fn read_changes(etcd: &Client) -> Result<Vec<Change>, String> {
    let request = WatchCreateRequest {
        key: PREFIX.into(),
        range_end: PREFIX_END.into(),
        start_revision: 1,
        ..Default::default()
    };
    let mut events = etcd.watch(request).await.map_err(|error| format!("etcd: {error}"))?;
    let mut changes = Vec::new();
    while let Ok(response) = timeout(SILENCE, events.next()).await {
        let response = response.ok_or("etcd: the watch has ended")?;
        let response = response.map_err(|error| format!("etcd: {error}"))?;
        changes.extend(response.events.into_iter().filter_map(|event| event.kv).map(|kv| {
            // The value of a removed key is empty.
            let object = serde_json::from_slice(&kv.value).ok();
            Change { key: String::from_utf8_lossy(&kv.key).into_owned(), object }
        }));
    }
    Ok(changes)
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
