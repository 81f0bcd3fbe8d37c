//! The objects of one resource and their last changes, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::objects::Object;
use crate::status::Status;
pub use mini_apiserver_common::storage::EventType;

/// An encoded event with its group and version. The first watcher encodes it for all.
pub type SharedLine = Arc<OnceLock<(String, Bytes)>>;

/// One change of one object.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The type.
    pub event_type: EventType,
    /// The object's key.
    pub key: String,
    /// The object after the change, or the last state of a deleted object.
    pub object: Arc<Object>,
    /// The cached object before the change.
    pub previous: Option<Arc<Object>>,
    /// The etcd revision.
    pub revision: i64,
    /// Its line in a watch.
    pub line: SharedLine,
}

/// All objects and a limited number of recent changes.
#[derive(Debug)]
pub struct Window {
    objects: BTreeMap<String, Arc<Object>>,
    changes: VecDeque<Arc<Change>>,
    capacity: usize,
    revision: i64,
}

impl Window {
    /// Creates an empty window that keeps `capacity` changes.
    pub fn new(capacity: usize) -> Self {
        Window { objects: BTreeMap::new(), changes: VecDeque::new(), capacity, revision: 0 }
    }

    /// Returns the revision of the last change, or of the initial list.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Replaces all objects by a list as of `revision` and discards the changes.
    pub fn replace(&mut self, objects: Vec<Arc<Object>>, revision: i64) {
        self.objects = objects.into_iter().map(|object| (object.key(), object)).collect();
        self.changes.clear();
        self.revision = revision;
    }

    /// Applies a change.
    pub fn apply(&mut self, event_type: EventType, object: Object, revision: i64) -> Arc<Change> {
        let (key, object) = (object.key(), Arc::new(object));
        let previous = match event_type {
            EventType::Added | EventType::Modified => {
                self.objects.insert(key.clone(), object.clone())
            }
            EventType::Deleted => self.objects.remove(&key),
        };
        let line = SharedLine::default();
        let change = Arc::new(Change { event_type, key, object, previous, revision, line });
        if self.changes.len() == self.capacity {
            self.changes.pop_front();
        }
        self.changes.push_back(change.clone());
        self.revision = revision;
        change
    }

    /// Returns one object.
    pub fn get(&self, key: &str) -> Option<Arc<Object>> {
        self.objects.get(key).cloned()
    }

    /// Returns the objects under `prefix`, ordered by key.
    pub fn list(&self, prefix: &str) -> Vec<Arc<Object>> {
        let from = self.objects.range(prefix.to_string()..);
        from.take_while(|(key, _)| key.starts_with(prefix))
            .map(|(_, object)| object.clone())
            .collect()
    }

    /// Returns all objects as changes of type `Added`.
    pub fn initial_events(&self) -> Vec<Arc<Change>> {
        let added = |(key, object): (&String, &Arc<Object>)| {
            Arc::new(Change {
                event_type: EventType::Added,
                key: key.clone(),
                object: object.clone(),
                previous: None,
                revision: object.revision(),
                line: SharedLine::default(),
            })
        };
        self.objects.iter().map(added).collect()
    }

    /// Returns the changes after `revision`.
    ///
    /// Once the window has changes, it no longer knows the revision of its initial list. A client
    /// whose version is older than the first change is therefore rejected even if it has missed
    /// nothing. After a restart of the server this concerns most clients.
    ///
    /// # Errors
    /// 410 if the window may not contain all of these changes.
    pub fn since(&self, revision: i64) -> Result<Vec<Arc<Change>>, Status> {
        let oldest = self.changes.front().map_or(self.revision, |change| change.revision);
        if revision < oldest - 1 {
            return Err(Status::too_old(revision, oldest - 1));
        }
        let newer = self.changes.iter().filter(|change| change.revision > revision);
        Ok(newer.cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::objects::Kind;

    fn object(name: &str, revision: i64) -> Object {
        let document = json!({"metadata": {"name": name, "namespace": "default"}});
        Object::read(Kind::Endpoints, document).unwrap().at_revision(revision)
    }

    #[test]
    fn version_older_than_the_window_is_rejected() {
        let mut window = Window::new(2);
        window.replace(vec![Arc::new(object("a", 5))], 10);
        assert!(window.since(8).is_err());
        assert!(window.since(9).unwrap().is_empty());
        for revision in 11..14 {
            window.apply(EventType::Modified, object("a", revision), revision);
        }
        assert_eq!(window.since(10).unwrap_err().message, "too old resource version: 10 (11)");
        let revisions = |since| -> Vec<i64> {
            window.since(since).unwrap().iter().map(|change| change.revision).collect()
        };
        assert_eq!(revisions(11), [12, 13]);
        assert_eq!(revisions(13), Vec::<i64>::new());
    }

    proptest! {
        /// A client that has the state of some revision and applies the changes since then has the
        /// current state.
        #[test]
        fn changes_since_a_revision_lead_to_the_current_state(
            steps in prop::collection::vec((0..4u8, any::<bool>()), 1..40), begin in 0..40usize
        ) {
            let mut window = Window::new(1000);
            window.replace(vec![], 1);
            let mut states = vec![(1, window.objects.clone())];
            for (revision, (name, put)) in (2..).zip(steps) {
                let object = object(&format!("n{name}"), revision);
                let known = window.get(&object.key()).is_some();
                match (put, known) {
                    (true, true) => window.apply(EventType::Modified, object, revision),
                    (true, false) => window.apply(EventType::Added, object, revision),
                    (false, true) => window.apply(EventType::Deleted, object, revision),
                    (false, false) => continue,
                };
                states.push((revision, window.objects.clone()));
            }
            let (revision, mut state) = states.swap_remove(begin % states.len());
            let Ok(changes) = window.since(revision) else {
                prop_assert!(revision < window.changes[0].revision - 1);
                return Ok(());
            };
            for change in changes {
                match change.event_type {
                    EventType::Deleted => state.remove(&change.key),
                    _ => state.insert(change.key.clone(), change.object.clone()),
                };
            }
            prop_assert_eq!(state, window.objects);
        }
    }
}
