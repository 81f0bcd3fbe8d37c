//! The objects of a cluster at one instant.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use apimachinery::{Resource, json_text};
use bytes::Bytes;
use serde_json::Value;

use super::fields::{Fields, flatten};
use super::names::Names;

/// The beginning of the keys of outside systems.
pub(crate) const OUTSIDE: &str = "outside/";

/// A version of an object. Most are never looked at, so it is decoded on demand.
#[derive(Debug)]
pub(crate) struct Stored {
    text: Bytes,
    /// The revision of etcd; `None` for the state of an outside system.
    pub revision: Option<i64>,
    value: OnceLock<Value>,
    fields: OnceLock<Fields>,
}

impl Stored {
    pub fn new(text: Bytes, revision: i64) -> Arc<Self> {
        Arc::new(Stored {
            text,
            revision: Some(revision),
            value: OnceLock::new(),
            fields: OnceLock::new(),
        })
    }

    pub fn of_value(value: Value, revision: Option<i64>) -> Arc<Self> {
        Arc::new(Stored {
            text: Bytes::new(),
            revision,
            value: value.into(),
            fields: OnceLock::new(),
        })
    }

    /// Returns the object. A text that is no JSON stays a text, so that it is compared all the same.
    pub fn value(&self) -> &Value {
        self.value.get_or_init(|| {
            let text = |_| String::from_utf8_lossy(&self.text).into();
            let mut value = json_text::decode(&self.text).unwrap_or_else(text);
            if let Some(meta) = value.get_mut("metadata").and_then(Value::as_object_mut) {
                meta.extend(
                    self.revision.map(|it| ("resourceVersion".into(), it.to_string().into())),
                );
            }
            value
        })
    }

    /// Returns its fields with the names of its run, for a comparison with another version. `key` is its own.
    pub fn fields(&self, key: &str) -> &Fields {
        self.fields.get_or_init(|| flatten(key, self.value(), &Names::default()))
    }

    pub fn uid(&self) -> Option<&str> {
        self.value()["metadata"]["uid"].as_str()
    }

    /// Returns whether its deletion has not begun.
    pub fn is_alive(&self) -> bool {
        self.value()["metadata"]["deletionTimestamp"].is_null()
    }
}

/// A snapshot of the cluster's objects and the external systems' state, passed to checks.
///
/// An object's key is `RESOURCE/NAMESPACE/NAME`, or `RESOURCE/NAME` if it is cluster-scoped. `RESOURCE` is the
/// plural name. Custom resources are prefixed with their group, as in `example.com/pages/default/news`.
#[derive(Clone, Debug, Default)]
pub struct Objects {
    pub(crate) stored: BTreeMap<String, Arc<Stored>>,
}

impl Objects {
    /// Iterates over all cluster objects and their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        let objects = self.stored.iter().filter(|(key, _)| !key.starts_with(OUTSIDE));
        objects.map(|(key, stored)| (key.as_str(), stored.value()))
    }

    /// Iterates over a resource's objects in all namespaces (`pods`) or in one (`pods/default`). A custom
    /// resource's group is optional.
    pub fn list<'a>(&'a self, collection: &'a str) -> impl Iterator<Item = &'a Value> {
        let collection = collection.trim_end_matches('/');
        let is_in =
            move |key: &str| key.strip_prefix(collection).is_some_and(|it| it.starts_with('/'));
        let objects =
            self.stored.iter().filter(move |(key, _)| is_in(key) || is_in(without_group(key)));
        objects.map(|(_, stored)| stored.value())
    }

    /// Returns the object with this key. A custom resource's group is optional.
    pub fn get(&self, key: &str) -> Option<&Value> {
        let custom =
            || self.stored.iter().find(|(other, _)| without_group(other) == key).map(|it| it.1);
        self.stored.get(key).or_else(custom).map(|stored| stored.value())
    }

    /// Returns an external system's state.
    pub fn outside(&self, name: &str) -> Option<&Value> {
        self.get(&format!("{OUTSIDE}{name}"))
    }

    /// Iterates over the name and state of each external system.
    pub fn outside_systems(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.stored.iter().filter_map(|(key, it)| Some((key.strip_prefix(OUTSIDE)?, it.value())))
    }
}

/// Returns the key of an object from its key in etcd, without the common prefix.
pub(crate) fn key_of(stored: &str) -> String {
    let renamed =
        Resource::builtin().iter().filter(|it| it.directory != it.plural).find_map(|resource| {
            let rest =
                stored.strip_prefix(&resource.directory).filter(|rest| rest.starts_with('/'))?;
            Some(format!("{}{rest}", resource.plural))
        });
    renamed.unwrap_or_else(|| stored.to_owned())
}

/// Returns a key as moments name its object. The group of a custom resource has a dot, and a resource has none.
pub(crate) fn without_group(key: &str) -> &str {
    key.split_once('/').filter(|(first, _)| first.contains('.')).map_or(key, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_are_found_by_the_names_of_their_resources() {
        let keys = ["minions/n", "services/specs/d/s", "example.com/pages/d/p", "outside/cloud"];
        let stored = keys.map(|key| (key_of(key), Stored::of_value(json!(key), None)));
        let objects = Objects { stored: stored.into() };
        assert_eq!(objects.get("nodes/n"), Some(&json!("minions/n")));
        assert_eq!(objects.get("pages/d/p"), objects.get("example.com/pages/d/p"));
        for (collection, count) in [("services", 1), ("pages/d", 1), ("pages/e", 0), ("page", 0)] {
            assert_eq!(objects.list(collection).count(), count, "{collection}");
        }
        assert_eq!((objects.iter().count(), objects.outside_systems().count()), (3, 1));
    }
}
