//! The changes to a rule's variables between two evaluations.
//!
//! To find the change that made its condition true, a rule undoes them one by one on a copy of its
//! variables, and evaluates the condition again.

use std::sync::Arc;

use mini_apiserver::rest_client::accessors;
use serde_json::Value;

use crate::record::telemetry::Input;

/// The machine fields that faults change.
const MACHINE_STATE: [&str; 2] = ["power", "running"];

pub(super) enum InputChange {
    /// A watch event. For a deletion, `new` is the object's final state.
    Object { resource: String, old: Option<Arc<Value>>, new: Arc<Value> },
    /// A machine's previous value.
    Machine(Value),
}

impl InputChange {
    /// Compares two values of the `machines` variable.
    pub fn of_machines(old: &Value, new: &Value) -> Vec<InputChange> {
        let has_changed = |old: &&Value| {
            new.as_array().into_iter().flatten().any(|new| {
                new["name"] == old["name"] && MACHINE_STATE.iter().any(|it| new[*it] != old[*it])
            })
        };
        let changed = old.as_array().into_iter().flatten().filter(has_changed);
        changed.cloned().map(InputChange::Machine).collect()
    }

    /// Undoes the change in the `objects` or `machines` variable, and returns its record.
    pub fn undo(&self, objects: &mut Value, machines: &mut Value) -> Input {
        match self {
            InputChange::Object { resource, old, new } => {
                let key = accessors::key(new);
                if let Some(list) = objects[resource].as_array_mut() {
                    list.retain(|it| accessors::key(it) != key);
                    if let Some(old) = old.as_deref() {
                        let n = list.partition_point(|it| accessors::key(it) < key);
                        list.insert(n, old.clone());
                    }
                }
                let (from, to) = (old.as_deref().and_then(revision), revision(new));
                Input::Object { resource: resource.clone(), key, from, to }
            }
            InputChange::Machine(old) => {
                let mut all = machines.as_array_mut().into_iter().flatten();
                if let Some(machine) = all.find(|it| it["name"] == old["name"]) {
                    for field in MACHINE_STATE {
                        machine[field] = old[field].clone();
                    }
                }
                Input::Machine(accessors::text(old, "/name").to_owned())
            }
        }
    }
}

fn revision(object: &Value) -> Option<i64> {
    accessors::resource_version(object).parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deletion_update_and_creation_are_undone() {
        let node =
            |n: i64| json!({ "metadata": { "name": "a", "resourceVersion": n.to_string() } });
        let mut objects = json!({ "nodes": [] });
        for (from, to) in [(Some(2), 3), (Some(1), 2), (None, 1)] {
            let (old, new) = (from.map(node).map(Arc::new), Arc::new(node(to)));
            let change = InputChange::Object { resource: "nodes".to_owned(), old, new };
            let [resource, key] = ["nodes", "a"].map(str::to_owned);
            let expected = Input::Object { resource, key, from, to: Some(to) };
            assert_eq!(change.undo(&mut objects, &mut Value::Null), expected);
            assert_eq!(objects["nodes"], Value::Array(Vec::from_iter(from.map(node))));
        }
    }

    #[test]
    fn power_loss_is_undone_and_load_is_kept() {
        let machines = |is_on: bool, rate: u32| {
            json!([
                { "name": "a", "power": true, "running": true, "rate": rate },
                { "name": "b", "power": is_on, "running": is_on, "rate": rate },
            ])
        };
        let mut now = machines(false, 2);
        let changes = InputChange::of_machines(&machines(true, 1), &now);
        assert_eq!(changes.len(), 1);
        assert_eq!(changes[0].undo(&mut Value::Null, &mut now), Input::Machine("b".to_owned()));
        assert_eq!(now, machines(true, 2));
    }
}
