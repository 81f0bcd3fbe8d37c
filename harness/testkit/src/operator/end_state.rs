//! The objects of a cluster, in a form that is equal for runs with the same result.
//!
//! A fault changes when things happen, and therefore times, versions and [`names`](super::names). Events,
//! leases and heartbeats are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anatomy_proto::etcdserverpb::RangeRequest;
use mini_etcd::client::Client;
use serde_json::Value;

use super::names::{Names, PREFIX, PREFIX_END, normalise, stable_key};
use super::random_names::RandomNames;

/// Resources that report what happened, not what should exist.
const IGNORED: [&str; 3] = ["events/", "leases/", "events.k8s.io/"];

/// The key of an object, the revision of its last change, and its content.
type StoredObject = (String, i64, Value);

/// The objects of a cluster.
#[derive(Clone, Debug, Default)]
pub struct EndState {
    /// The virtual time at which the state was read.
    pub(crate) at: Duration,
    /// The comparable objects, by resource, namespace and name.
    pub(crate) objects: BTreeMap<String, Value>,
    /// The revision of the last change of each object, by its key in etcd.
    revisions: BTreeMap<String, i64>,
    /// Random values, by group of objects and JSON pointer.
    random: Vec<(String, String)>,
    random_names: RandomNames,
    /// The objects as they are in etcd. Only runs without faults keep them.
    stored: Vec<StoredObject>,
    /// How often the program deleted an object whose owner lived. See [`super::deletions`].
    pub(crate) deletions: BTreeMap<String, usize>,
}

impl EndState {
    /// Reads the state from etcd, without the names and values that are random in `expected`.
    pub async fn read(
        etcd: &Client,
        now: Duration,
        expected: Option<&EndState>,
    ) -> Result<Self, String> {
        let request =
            RangeRequest { key: PREFIX.into(), range_end: PREFIX_END.into(), ..Default::default() };
        let response = etcd.range(request).await.map_err(|error| format!("etcd: {error}"))?;
        let objects = response.kvs.into_iter().filter_map(|kv| {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            let key = key.strip_prefix(PREFIX)?;
            if IGNORED.iter().any(|ignored| key.starts_with(ignored)) {
                return None;
            }
            let value = serde_json::from_slice(&kv.value).ok()?;
            Some((key.to_owned(), kv.mod_revision, value))
        });
        let state = match expected {
            Some(expected) => expected.comparable(objects.collect()),
            None => Self::new(objects.collect()),
        };
        Ok(EndState { at: now, ..state })
    }

    fn new(stored: Vec<StoredObject>) -> Self {
        let state = EndState::default().comparable(stored.clone());
        EndState { stored, ..state }
    }

    /// Converts objects to a state that can be compared with this one.
    fn comparable(&self, objects: Vec<StoredObject>) -> Self {
        let stable_key = |key: &str, value: &Value| self.random_names.hide(stable_key(key, value));
        let revisions = objects.iter().map(|(key, revision, _)| (key.clone(), *revision)).collect();
        // Strings that differ between runs, and their replacements.
        let mut names = Names::default();
        for (key, _, value) in &objects {
            let (meta, key) = (&value["metadata"], stable_key(key, value));
            if let Some(uid) = meta["uid"].as_str() {
                names.uids.insert(uid.to_owned(), format!("<uid of {key}>"));
            }
            if let (Some(name), Some((_, stable))) = (meta["name"].as_str(), key.rsplit_once('/'))
                && stable.contains('*')
            {
                names.generated.insert(name.to_owned(), stable.to_owned());
            }
        }
        // The name of a volume contains the uid of its claim.
        let mut uids = names.uids.clone();
        uids.values_mut().for_each(|key| *key = names.replace(key));
        names.uids = uids;
        // Objects with generated names have the same key. Their order is that of their content.
        let mut groups: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for (key, _, mut value) in objects {
            let key = names.replace(&stable_key(&key, &value));
            let generation = value["metadata"]["generation"].take();
            if let Some(meta) = value["metadata"].as_object_mut() {
                for field in ["uid", "resourceVersion", "generation", "managedFields", "selfLink"] {
                    meta.remove(field);
                }
            }
            normalise(&mut value, &names, &generation);
            for (_, place) in self.random.iter().filter(|(group, _)| *group == key) {
                if let Some(value @ Value::String(_)) = value.pointer_mut(place) {
                    *value = "<random>".into();
                }
            }
            groups.entry(key).or_default().push(value);
        }
        let mut objects = BTreeMap::new();
        for (key, mut values) in groups {
            values.sort_by_cached_key(Value::to_string);
            for (index, value) in values.into_iter().enumerate() {
                let number = if index == 0 { String::new() } else { format!(" ({})", index + 1) };
                objects.insert(format!("{key}{number}"), value);
            }
        }
        EndState { objects, revisions, ..EndState::default() }
    }

    /// Removes the names and strings that differ from `other`, the state of a run with another seed. Returns
    /// their places. They contain random characters, and a program that restarts can write others.
    pub fn remove_random_values(&mut self, other: &EndState) -> Vec<String> {
        self.random_names = RandomNames::find(&self.keys(), &other.keys());
        let [one, two] = [&*self, other].map(|state| {
            let mut strings = Strings::new();
            for (key, value) in self.comparable(state.stored.clone()).objects {
                collect_strings(group_of(&key), String::new(), value, &mut strings);
            }
            strings
        });
        let differs =
            |place: &&(String, String)| two.get(place).is_some_and(|two| *two != one[*place]);
        self.random = one.keys().filter(differs).cloned().collect();
        self.objects = self.comparable(self.stored.clone()).objects;
        let values = self.random.iter().map(|(key, place)| format!("{key}{place}"));
        self.random_names.patterns().chain(values).collect()
    }

    /// Returns the keys of existing and of deleted objects.
    fn keys(&self) -> BTreeSet<&str> {
        self.objects.keys().chain(self.deletions.keys()).map(|key| group_of(key)).collect()
    }

    /// Describes an object that the program deleted more often than in `expected` while its owner lived.
    pub fn extra_deletion(&self, expected: &EndState) -> Option<String> {
        let mut counts: BTreeMap<String, [usize; 2]> = BTreeMap::new();
        for (side, state) in [self, expected].into_iter().enumerate() {
            for (key, count) in &state.deletions {
                counts.entry(expected.random_names.hide(key.clone())).or_default()[side] += count;
            }
        }
        let (key, [count, allowed]) =
            counts.iter().find(|(_, [count, allowed])| count > allowed)?;
        Some(format!("{key}: deletions: {count}, expected: {allowed}"))
    }

    /// Describes how this state differs from `expected`, with at most `limit` lines.
    pub fn differences(&self, expected: &EndState, limit: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for (key, value) in &expected.objects {
            match self.objects.get(key) {
                None => lines.push(format!("{key} is missing")),
                Some(actual) => compare(&mut lines, key, "", actual, value),
            }
        }
        let extra = self.objects.keys().filter(|key| !expected.objects.contains_key(*key));
        lines.extend(extra.map(|key| format!("{key} should not exist")));
        if lines.len() > limit {
            let more = lines.len() - limit + 1;
            lines.truncate(limit - 1);
            lines.push(format!("… and {more} more"));
        }
        lines
    }

    /// Returns the objects that changed after `earlier`.
    pub fn changed_since<'a>(&'a self, earlier: &'a EndState) -> Vec<&'a str> {
        let changed =
            |(key, revision): &(&String, &i64)| earlier.revisions.get(*key) != Some(revision);
        let deleted = earlier.revisions.keys().filter(|key| !self.revisions.contains_key(*key));
        let changed = self.revisions.iter().filter(changed).map(|(key, _)| key);
        // The kubelet reports the status of its node every few minutes.
        changed
            .chain(deleted)
            .map(String::as_str)
            .filter(|key| !key.starts_with("minions/"))
            .collect()
    }
}

/// Returns a key without the number that distinguishes objects with generated or random names.
fn group_of(key: &str) -> &str {
    key.rsplit_once(" (").map_or(key, |(group, _)| group)
}

/// The strings of all objects, by group and JSON pointer.
type Strings = BTreeMap<(String, String), BTreeSet<String>>;

fn collect_strings(group: &str, place: String, value: Value, found: &mut Strings) {
    match value {
        Value::String(text) => {
            found.entry((group.to_owned(), place)).or_default().insert(text);
        }
        Value::Array(items) => {
            for (index, item) in items.into_iter().enumerate() {
                collect_strings(group, format!("{place}/{index}"), item, found);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                let place = format!("{place}/{}", name.replace('~', "~0").replace('/', "~1"));
                collect_strings(group, place, field, found);
            }
        }
        _ => {}
    }
}

fn compare(lines: &mut Vec<String>, key: &str, path: &str, actual: &Value, expected: &Value) {
    match (actual, expected) {
        (Value::Object(a), Value::Object(b)) => {
            for (name, expected) in b {
                let path = format!("{path}.{name}");
                match a.get(name) {
                    Some(actual) => compare(lines, key, &path, actual, expected),
                    None => lines.push(format!("{key}: {path} is missing, expected {expected}")),
                }
            }
            for (name, actual) in a.iter().filter(|(name, _)| !b.contains_key(*name)) {
                lines.push(format!("{key}: {path}.{name} is {actual}, expected nothing"));
            }
        }
        _ if actual == expected => {}
        _ => lines.push(format!("{key}: {path} is {actual}, expected {expected}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn uid(number: u8) -> String {
        format!("00000000-0000-0000-0000-0000000000{number:02}")
    }

    /// A pod of the owner with the uid `owner`. The random part of its name has five characters.
    fn pod(suffix: &str, owner: u8, phase: &str) -> (String, i64, Value) {
        let name = format!("web-{suffix}");
        let volume = format!("kube-api-access-{suffix}");
        let number = suffix.as_bytes()[0] % 10 + 10;
        let value = json!({
            "metadata": {
                "name": name, "generateName": "web-", "uid": uid(number),
                "creationTimestamp": "2017-10-27T14:10:00Z",
                "ownerReferences": [{ "uid": uid(owner) }],
            },
            "spec": {
                "nodeName": format!("node-{number}"),
                "volumes": [{ "name": volume }],
                "containers": [{ "volumeMounts": [{ "name": volume }] }],
            },
            "status": { "phase": phase, "podIP": format!("10.0.0.{number}") },
        });
        (format!("pods/default/{name}"), 7, value)
    }

    fn owner(number: u8) -> (String, i64, Value) {
        let meta = json!({ "name": "web", "uid": uid(number), "generation": number });
        let conditions = json!([{ "type": "Ready", "observedGeneration": number }]);
        let value = json!({ "metadata": meta, "status": { "conditions": conditions } });
        ("replicasets/default/web".to_owned(), 3, value)
    }

    /// The endpoints of two pods, in the order of their names.
    fn endpoints(mut suffixes: [&str; 2]) -> (String, i64, Value) {
        suffixes.sort_unstable();
        let targets = suffixes.map(|suffix| json!({ "name": format!("web-{suffix}") }));
        let value = json!({ "metadata": { "name": "web", "uid": uid(9) }, "endpoints": targets });
        ("endpoints/default/web".to_owned(), 3, value)
    }

    /// The volume of a claim.
    fn volume(claim: u8) -> [(String, i64, Value); 2] {
        let name = format!("pvc-{}", uid(claim));
        let claimed = json!({
            "metadata": { "name": "data", "uid": uid(claim) }, "spec": { "volumeName": name },
        });
        let value = json!({ "metadata": { "name": name, "uid": uid(claim + 1) } });
        [
            ("persistentvolumeclaims/default/data".to_owned(), 3, claimed),
            (format!("persistentvolumes/{name}"), 3, value),
        ]
    }

    #[test]
    fn states_are_equal_despite_other_names_uids_addresses_and_nodes() {
        let state = |number, running, pending| {
            let pods = [pod(running, number, "Running"), pod(pending, number, "Pending")];
            let others = [owner(number), endpoints([running, pending])];
            EndState::new(pods.into_iter().chain(others).chain(volume(number + 1)).collect())
        };
        // The names of the pods have another order.
        let (one, two) = (state(1, "abcde", "bcdef"), state(4, "zzzzz", "yyyyy"));
        assert_eq!(two.differences(&one, 9), [""; 0]);
        assert_eq!(one.objects, two.objects);
        assert_eq!(one.objects.len(), 6);
        let three = state(1, "abcde", "bcdef").objects;
        assert!(three.contains_key("pods/default/web-* (2)"), "{:?}", three.keys());
    }

    #[test]
    fn strings_that_differ_between_seeds_are_not_compared() {
        let secret = |password: &str, user: &str| {
            let data = json!({ "pass/word": password, "user": user });
            EndState::new(vec![("secrets/default/s".to_owned(), 1, json!({ "data": data }))])
        };
        let mut expected = secret("x1", "root");
        let places = expected.remove_random_values(&secret("y2", "root"));
        assert_eq!(places, ["secrets/default/s/data/pass~1word"]);
        for (state, is_equal) in [(secret("z3", "root"), true), (secret("z3", "guest"), false)] {
            let state = expected.comparable(state.stored);
            assert_eq!(state.objects == expected.objects, is_equal);
        }
    }

    #[test]
    fn random_values_do_not_decide_the_order_of_objects_with_random_names() {
        let state = |secrets: [(&str, &str); 2]| {
            let secret = |(password, user)| {
                let value = json!({ "data": { "password": password, "user": user } });
                (format!("secrets/default/db-{password}"), 1, value)
            };
            EndState::new(secrets.map(secret).into())
        };
        let mut expected = state([("a", "admin"), ("b", "reader")]);
        expected.remove_random_values(&state([("d", "admin"), ("c", "reader")]));
        for (user, is_equal) in [("reader", true), ("admin", false)] {
            let actual = expected.comparable(state([("f", "admin"), ("e", user)]).stored);
            assert_eq!(actual.objects == expected.objects, is_equal);
        }
    }

    #[test]
    fn numbered_pods_keep_their_names() {
        let meta = json!({ "name": "db-0", "generateName": "db-" });
        let key = "pods/default/db-0".to_owned();
        let state = EndState::new(vec![(key.clone(), 1, json!({ "metadata": meta }))]);
        assert!(state.objects.contains_key(&key));
    }

    #[test]
    fn differences_name_object_and_field() {
        let expected = EndState::new(vec![owner(1), pod("abcde", 1, "Running")]);
        let actual = EndState::new(vec![pod("abcde", 1, "Pending")]);
        let lines = actual.differences(&expected, 10);
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(lines[0].contains(r#".ownerReferences is"#), "{lines:?}");
        assert!(
            lines[1].contains(r#".status.phase is "Pending", expected "Running""#),
            "{lines:?}"
        );
        assert_eq!(lines[2], "replicasets/default/web is missing");
        assert_eq!(actual.differences(&expected, 2)[1], "… and 2 more");
    }
}
