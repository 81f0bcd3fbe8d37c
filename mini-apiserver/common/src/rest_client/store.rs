//! The local copy of a collection.
//!
//! Besides their keys, the store finds objects by label, by selector and by controller, like the indexes of
//! client-go. Controllers would otherwise compare every pod with every Service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use harness_env::Lock;
use serde_json::Value;

use super::accessors;
use super::reflector::Delta;

/// The last known objects of a collection, by key. Clones share the objects.
#[derive(Clone, Default)]
pub struct Store {
    objects: Arc<Lock<Objects>>,
}

#[derive(Default)]
struct Objects {
    by_key: BTreeMap<String, Arc<Value>>,
    /// The keys of the objects in a namespace that have a property.
    by_property: BTreeMap<(String, Property), BTreeSet<String>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Property {
    Label(String, String),
    /// The first label of `spec.selector`, if that is a map of labels.
    Selector(String, String),
    /// Kind and name of the owner that controls the object.
    Controller(String, String),
}

/// A change of one object in the store.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The object is new to the store.
    Added(Arc<Value>),
    /// The object before and after the change. At a resync both are the same.
    Updated(Arc<Value>, Arc<Value>),
    /// The last known state of a deleted object.
    Deleted(Arc<Value>),
}

impl Change {
    /// Returns the latest state of the object.
    pub fn object(&self) -> &Arc<Value> {
        match self {
            Change::Added(object) | Change::Updated(_, object) | Change::Deleted(object) => object,
        }
    }
}

impl Store {
    /// Returns the object with this key.
    pub fn get(&self, key: &str) -> Option<Arc<Value>> {
        self.objects.lock().by_key.get(key).cloned()
    }

    /// Returns the number of objects.
    pub fn count(&self) -> usize {
        self.objects.lock().by_key.len()
    }

    /// Returns all objects, ordered by key.
    pub fn all(&self) -> Vec<Arc<Value>> {
        self.objects.lock().by_key.values().cloned().collect()
    }

    /// Returns the objects of one namespace, ordered by key.
    pub fn namespace(&self, namespace: &str) -> Vec<Arc<Value>> {
        let from = format!("{namespace}/");
        let objects = self.objects.lock();
        let rest = objects.by_key.range(from.clone()..);
        rest.take_while(|(key, _)| key.starts_with(&from))
            .map(|(_, object)| object.clone())
            .collect()
    }

    /// Returns the objects of a namespace that have all labels of `selector`, ordered by key.
    pub fn with_labels(
        &self,
        namespace: &str,
        selector: &BTreeMap<String, String>,
    ) -> Vec<Arc<Value>> {
        let Some((label, value)) = selector.first_key_value() else {
            return self.namespace(namespace);
        };
        let mut found = self.find(namespace, Property::Label(label.clone(), value.clone()));
        found.retain(|object| accessors::has_labels(object, selector));
        found
    }

    /// Returns the objects of a namespace that an owner of this kind and name controls, ordered by key.
    pub fn controlled_by(&self, namespace: &str, kind: &str, name: &str) -> Vec<Arc<Value>> {
        self.find(namespace, Property::Controller(kind.to_owned(), name.to_owned()))
    }

    /// Returns the Services that select a pod, in no defined order. One without a selector selects none.
    pub fn selecting(&self, pod: &Value) -> impl Iterator<Item = Arc<Value>> {
        let find =
            |(label, value)| self.find(accessors::namespace(pod), Property::Selector(label, value));
        let candidates = accessors::labels(pod).into_iter().flat_map(find);
        candidates.filter(|service| accessors::has_labels(pod, &selector(service)))
    }

    fn find(&self, namespace: &str, property: Property) -> Vec<Arc<Value>> {
        let objects = self.objects.lock();
        let keys = objects.by_property.get(&(namespace.to_owned(), property));
        keys.into_iter().flatten().filter_map(|key| objects.by_key.get(key).cloned()).collect()
    }

    /// Applies a change of the reflector and returns the resulting changes of single objects.
    pub fn apply(&self, delta: Delta) -> Vec<Change> {
        self.apply_with(delta, Arc::new)
    }

    /// As [`Store::apply`]; `keep` returns the object to keep for each new one.
    pub(super) fn apply_with(&self, delta: Delta, keep: fn(Value) -> Arc<Value>) -> Vec<Change> {
        let mut objects = self.objects.lock();
        match delta {
            Delta::Upsert(new) => vec![objects.upsert(keep(new))],
            Delta::Delete(last) => {
                let old = objects.remove(&accessors::key(&last));
                old.map(|_| Change::Deleted(Arc::new(last))).into_iter().collect()
            }
            Delta::Replace(all) => {
                let mut gone: BTreeSet<String> = objects.by_key.keys().cloned().collect();
                let mut changes = Vec::with_capacity(all.len());
                for new in all {
                    gone.remove(&accessors::key(&new));
                    changes.push(objects.upsert(keep(new)));
                }
                let deleted = gone.iter().filter_map(|key| objects.remove(key));
                changes.extend(deleted.map(Change::Deleted));
                changes
            }
        }
    }
}

impl Objects {
    fn upsert(&mut self, new: Arc<Value>) -> Change {
        let key = accessors::key(&new);
        let old = self.by_key.insert(key.clone(), new.clone());
        // Most changes are of the status.
        let is_indexed = |old: &Arc<Value>| {
            ["labels", "ownerReferences"]
                .iter()
                .all(|field| old["metadata"][field] == new["metadata"][field])
                && old["spec"]["selector"] == new["spec"]["selector"]
        };
        if !old.as_ref().is_some_and(is_indexed) {
            if let Some(old) = &old {
                self.forget(&key, old);
            }
            for property in properties(&new) {
                self.by_property.entry(property).or_default().insert(key.clone());
            }
        }
        match old {
            Some(old) => Change::Updated(old, new),
            None => Change::Added(new),
        }
    }

    fn remove(&mut self, key: &str) -> Option<Arc<Value>> {
        let old = self.by_key.remove(key)?;
        self.forget(key, &old);
        Some(old)
    }

    /// Removes an object from the index.
    fn forget(&mut self, key: &str, old: &Value) {
        for property in properties(old) {
            if let Some(keys) = self.by_property.get_mut(&property) {
                keys.remove(key);
                if keys.is_empty() {
                    self.by_property.remove(&property);
                }
            }
        }
    }
}

fn selector(object: &Value) -> BTreeMap<String, String> {
    accessors::map(object, "/spec/selector")
}

fn properties(object: &Value) -> impl Iterator<Item = (String, Property)> {
    let labels = accessors::labels(object).into_iter();
    let labels = labels.map(|(label, value)| Property::Label(label, value));
    let controller = accessors::controller(object).map(|owner| {
        let text = |field| accessors::text(owner, field).to_owned();
        Property::Controller(text("/kind"), text("/name"))
    });
    let namespace = accessors::namespace(object).to_owned();
    let selector =
        selector(object).pop_first().map(|(label, value)| Property::Selector(label, value));
    labels.chain(selector).chain(controller).map(move |property| (namespace.clone(), property))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn object(name: &str, version: u64) -> Value {
        let parity = if version.is_multiple_of(2) { "even" } else { "odd" };
        json!({"metadata": {
            "namespace": "n", "name": name, "resourceVersion": version.to_string(),
            "labels": {"app": name, "version": parity},
            "ownerReferences": [{"kind": "Set", "name": parity, "controller": true}],
        }})
    }

    #[test]
    fn list_reports_changes_since_the_previous_list() {
        let store = Store::default();
        store.apply(Delta::Replace(vec![object("a", 1), object("b", 2)]));
        let changes = store.apply(Delta::Replace(vec![object("b", 3), object("c", 4)]));
        let [updated, added, deleted] = &changes[..] else { panic!("{changes:?}") };
        assert_eq!(updated, &Change::Updated(object("b", 2).into(), object("b", 3).into()));
        assert_eq!(added, &Change::Added(object("c", 4).into()));
        assert_eq!(deleted, &Change::Deleted(object("a", 1).into()));
    }

    #[test]
    fn namespace_contains_only_its_own_objects() {
        let store = Store::default();
        let of = |namespace: &str| json!({"metadata": {"namespace": namespace, "name": "x"}});
        for namespace in ["a", "a-b", "b"] {
            store.apply(Delta::Upsert(of(namespace)));
        }
        assert_eq!(store.namespace("a"), [Arc::new(of("a"))]);
    }

    #[test]
    fn service_selects_pods_with_all_labels_of_its_latest_selector() {
        let (store, pod) = (Store::default(), object("a", 1));
        for (namespace, selector, count) in [
            ("other", json!({"app": "a"}), 0),
            ("n", json!({"app": "b"}), 0),
            ("n", json!({"app": "a", "version": "odd"}), 1),
            ("n", json!({"app": "a", "version": "even"}), 0),
            ("n", json!({"version": "odd"}), 1),
            ("n", json!({}), 0),
        ] {
            let metadata = json!({"namespace": namespace, "name": "service"});
            store.apply(Delta::Upsert(
                json!({"metadata": metadata, "spec": {"selector": selector}}),
            ));
            assert_eq!(store.selecting(&pod).count(), count, "{selector} in {namespace}");
        }
    }

    proptest! {
        #[test]
        fn applying_all_changes_reproduces_the_store(
            steps in prop::collection::vec(
                prop_oneof![
                    (0..4u8, any::<bool>()).prop_map(|(name, gone)| (vec![name], Some(gone))),
                    prop::collection::btree_set(0..4u8, 0..4)
                        .prop_map(|names| (names.into_iter().collect(), None)),
                ],
                0..30,
            ),
        ) {
            let (store, mut followed) = (Store::default(), BTreeMap::new());
            for (at, (names, single)) in steps.into_iter().enumerate() {
                let mut objects = names.iter().map(|name| object(&name.to_string(), at as u64));
                let delta = match single {
                    Some(true) => Delta::Delete(objects.next().expect("one")),
                    Some(false) => Delta::Upsert(objects.next().expect("one")),
                    None => Delta::Replace(objects.collect()),
                };
                for change in store.apply(delta) {
                    let key = accessors::key(change.object());
                    match change {
                        Change::Added(new) => prop_assert!(followed.insert(key, new).is_none()),
                        Change::Updated(old, new) => {
                            prop_assert_eq!(followed.insert(key, new), Some(old));
                        }
                        Change::Deleted(_) => prop_assert!(followed.remove(&key).is_some()),
                    }
                }
                let known: Vec<_> = followed.values().cloned().collect();
                prop_assert_eq!(&known, &store.all());
                for parity in ["even", "odd"] {
                    let selector = BTreeMap::from([("version".to_owned(), parity.to_owned())]);
                    let mut selected = known.clone();
                    selected.retain(|object| accessors::has_labels(object, &selector));
                    prop_assert_eq!(&selected, &store.with_labels("n", &selector));
                    prop_assert_eq!(selected, store.controlled_by("n", "Set", parity));
                }
            }
        }
    }
}
