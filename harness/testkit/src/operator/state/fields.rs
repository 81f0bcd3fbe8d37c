//! An object as a flat list of fields, without what depends only on the time and the order of a run.
//!
//! The place of a field is a JSON pointer. An item of a list has its `name` or `type` as its step, and other items
//! have none, so the order of lists does not count and one place can have several values.

use std::collections::{BTreeMap, BTreeSet};

use apimachinery::quantity;
use serde_json::Value;

use super::names::{ADDRESS, Names, is_machine};
use super::times;

/// The values of an object by their places. The values of a place are sorted.
pub(crate) type Fields = BTreeMap<String, Vec<Value>>;

/// The places whose values are overwritten or removed, each with the group of its object.
pub(crate) type Rewritten = BTreeSet<(String, String)>;

/// The annotation that lets the containers of a pod fail.
pub(crate) const CONTAINERS: &str = "anatomy.dev/containers";
/// The annotation that makes a ConfigMap or Endpoints the lock of a leader.
pub(crate) const LEADER: &str = "control-plane.alpha.kubernetes.io/leader";

/// The beginning of the name of the volume that the apiserver adds to a pod. Random characters follow.
const TOKEN_VOLUME: &str = "kube-api-access-";
/// Fields that the cluster fills by the history of an object.
const METADATA: [&str; 5] = ["uid", "resourceVersion", "generation", "managedFields", "selfLink"];
const HISTORY: [&str; 8] = [
    LEADER,
    CONTAINERS,
    "containerID",
    "lastState",
    "collisionCount",
    "deployment.kubernetes.io/revision",
    "deployment.kubernetes.io/revision-history",
    "endpoints.kubernetes.io/last-change-trigger-time",
];
/// Fields that follow from the choice of the scheduler, which depends on the time.
const PLACEMENT: [&str; 4] =
    ["nodeName", "zone", "volume.kubernetes.io/selected-node", "topology.kubernetes.io/zone"];
/// The fields in which a pod has its own addresses.
const POD_ADDRESSES: [&str; 3] = ["podIP", "hostIP", "ip"];
/// Words in the names of numbers that count how much work a result took.
const EFFORTS: [&str; 9] = [
    "attempt",
    "retry",
    "retries",
    "restart",
    "failure",
    "error",
    "reconcile",
    "reconciliation",
    "transition",
];
/// Words in the names of numbers that grow with each leader or each write.
const TERMS: [&str; 5] = ["term", "epoch", "fencing", "token", "generation"];
/// Words that turn such a name into that of a setting.
const SETTINGS: [&str; 4] = ["max", "min", "limit", "threshold"];

/// Returns the fields of the object with this key.
pub(crate) fn flatten(key: &str, object: &Value, names: &Names) -> Fields {
    let generation = &object["metadata"]["generation"];
    let mut walk = Walk { names, generation, key, fields: Fields::new() };
    walk.visit("", "", object);
    for values in walk.fields.values_mut().filter(|values| values.len() > 1) {
        values.sort_by_cached_key(Value::to_string);
    }
    walk.fields
}

struct Walk<'a> {
    names: &'a Names,
    generation: &'a Value,
    key: &'a str,
    fields: Fields,
}

impl Walk<'_> {
    fn visit(&mut self, place: &str, name: &str, value: &Value) {
        match value {
            Value::Null => {}
            Value::Object(fields) => {
                for (name, field) in fields {
                    if !self.is_left_out(place, name, field) {
                        self.visit(&self.step(place, name), name, field);
                    }
                }
            }
            Value::Array(items) => {
                for item in items {
                    match item["name"].as_str().or(item["type"].as_str()) {
                        Some(step) => self.visit(&self.step(place, step), name, item),
                        None => self.visit(place, name, item),
                    }
                }
            }
            _ => {
                let value = self.scalar(name, value);
                self.fields.entry(place.to_owned()).or_default().push(value);
            }
        }
    }

    fn step(&self, place: &str, name: &str) -> String {
        format!("{place}/{}", self.text(name).replace('~', "~0").replace('/', "~1"))
    }

    fn is_left_out(&self, place: &str, name: &str, value: &Value) -> bool {
        if HISTORY.contains(&name)
            || (place == "/metadata" && METADATA.contains(&name))
            // The kubelet reports the status of its node every few minutes.
            || (place.is_empty() && name == "status" && self.key.starts_with("nodes/"))
            // Only a claim that has grown has this field, which repeats its request.
            || (name == "allocatedResources" && self.key.starts_with("persistentvolumeclaims/"))
        {
            return true;
        }
        let is_record = name.contains("ast") && !place.starts_with("/spec");
        if !is_record && integer(value).is_none() {
            return false;
        }
        let words = words(name);
        (has(&words, &["last"]) && has(&words, &["error", "failure"]) && is_record)
            || (integer(value).is_some() && is_counter(place, &words, &EFFORTS))
    }

    fn scalar(&self, name: &str, value: &Value) -> Value {
        match value {
            _ if name == "observedGeneration" && !self.generation.is_null() => {
                if value == self.generation { "<current>" } else { "<outdated>" }.into()
            }
            _ if PLACEMENT.contains(&name) && self.is_placed() => "<node>".into(),
            // The address of a pod that has ended can be that of another one.
            _ if self.key.starts_with("pods/") && POD_ADDRESSES.contains(&name) => ADDRESS.into(),
            Value::String(text) => self.text(text).into(),
            Value::Number(number) if times::is_unix_time(&number.to_string(), self.names.date) => {
                times::TIME.into()
            }
            _ => value.clone(),
        }
    }

    /// Whether the cluster writes the fields of [`PLACEMENT`] into this object.
    fn is_placed(&self) -> bool {
        !self.key.starts_with("configmaps/") && !self.key.starts_with("nodes/")
    }

    fn text(&self, text: &str) -> String {
        match text.starts_with(TOKEN_VOLUME) {
            true => format!("{TOKEN_VOLUME}*"),
            false => times::replace(self.names.replace(text), self.names.date),
        }
    }
}

/// Returns the words of a name such as `lastSyncTime` or `example.com/retry-count`, in lower case.
pub(crate) fn words(name: &str) -> Vec<String> {
    let name = name.rsplit(['/', '~']).next().unwrap_or(name);
    let mut words = vec![String::new()];
    let mut previous = ' ';
    for letter in name.chars() {
        if !letter.is_alphabetic() || (letter.is_uppercase() && previous.is_lowercase()) {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut().filter(|_| letter.is_alphabetic()) {
            word.push(letter.to_ascii_lowercase());
        }
        previous = letter;
    }
    words
}

/// Returns whether one of the words, or its singular, is one of `wanted`.
fn has(words: &[String], wanted: &[&str]) -> bool {
    words
        .iter()
        .any(|word| wanted.contains(&word.as_str()) || wanted.contains(&word.trim_end_matches('s')))
}

/// Returns whether a name, or the last step of a place, has one of these words.
pub(crate) fn mentions(name: &str, wanted: &[&str]) -> bool {
    has(&words(name), wanted)
}

fn is_counter(place: &str, words: &[String], kinds: &[&str]) -> bool {
    !place.starts_with("/spec") && has(words, kinds) && !has(words, &SETTINGS)
}

/// Returns a value without the quotes of a string.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns a whole number, also from a text.
pub(crate) fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

/// Returns whether the values of a place mean the same, although they may differ.
pub(crate) fn are_equivalent(place: &str, actual: &[Value], expected: &[Value]) -> bool {
    actual.len() == expected.len()
        && actual.iter().zip(expected).all(|(one, two)| is_equivalent(place, one, two))
}

fn is_equivalent(place: &str, actual: &Value, expected: &Value) -> bool {
    if actual == expected {
        return true;
    }
    // A value that is out of date is smaller.
    if let (Some(actual), Some(expected)) = (integer(actual), integer(expected)) {
        return actual > expected && is_counter(place, &words(place), &TERMS);
    }
    let (Some(actual), Some(expected)) = (actual.as_str(), expected.as_str()) else { return false };
    (is_machine(actual) && is_machine(expected))
        || is_same_quantity(actual, expected)
        || has_same_entries(actual, expected)
}

/// Returns whether two texts are one amount in other units. A client in Go rewrites a quantity with each update.
/// Without a unit, they can be versions such as 1.1 and 1.10.
fn is_same_quantity(one: &str, two: &str) -> bool {
    let amount = |text: &str| {
        quantity::nanos(text).ok().filter(|_| text.starts_with(|c: char| c.is_ascii_digit()))
    };
    [one, two].iter().any(|it| it.ends_with(char::is_alphabetic))
        && amount(one).is_some_and(|it| amount(two) == Some(it))
}

/// Returns whether two texts are the same list, or the same JSON, in another order.
fn has_same_entries(one: &str, two: &str) -> bool {
    let json = |text: &str| {
        let value = serde_json::from_str::<Value>(text)
            .ok()
            .filter(|it| it.is_object() || it.is_array())?;
        Some(flatten("", &value, &Names::default()))
    };
    if let (Some(one), Some(two)) = (json(one), json(two)) {
        return one == two;
    }
    let Some(separator) = ['\n', ';', ',', ' '].into_iter().find(|it| one.trim().contains(*it))
    else {
        return false;
    };
    let [one, two] = [one, two].map(|text| {
        let mut entries: Vec<_> =
            text.split(separator).map(str::trim).filter(|it| !it.is_empty()).collect();
        entries.sort_unstable();
        entries
    });
    one == two
}

/// Returns a place as reports and patterns write it, for example `.data.size`.
pub(crate) fn dotted(place: &str) -> String {
    place.replace('/', ".").replace("~1", "/").replace("~0", "~")
}

/// Returns the places whose values differ.
pub(crate) fn changed<'a>(one: &'a Fields, two: &'a Fields) -> impl Iterator<Item = &'a String> {
    let different = one.iter().filter(|(place, values)| two.get(*place) != Some(values));
    different.map(|(place, _)| place).chain(two.keys().filter(|place| !one.contains_key(*place)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields(object: &Value) -> Fields {
        flatten("pages/d/p", object, &Names::default())
    }

    #[test]
    fn efforts_and_orders_of_lists_do_not_count() {
        let one = json!({ "status": {
            "attempts": 3, "lastError": "refused", "example.com/retry-count": "2",
            "members": ["a", "b"], "conditions": [{ "type": "A", "ok": true }, { "type": "B", "ok": false }],
        }});
        let two = json!({ "status": {
            "members": ["b", "a"], "conditions": [{ "type": "B", "ok": false }, { "type": "A", "ok": true }],
        }});
        assert_eq!(fields(&one), fields(&two));
        assert_eq!(fields(&one)["/status/conditions/B/ok"], [false]);
    }

    #[test]
    fn claim_that_has_grown_equals_one_that_began_with_its_size() {
        let size = json!({ "storage": "15Gi" });
        let claim = |status| {
            flatten("persistentvolumeclaims/d/c", &json!({ "status": status }), &Names::default())
        };
        let grown = claim(json!({ "capacity": size, "allocatedResources": size }));
        assert_eq!(grown, claim(json!({ "capacity": size })));
        assert_eq!(grown["/status/capacity/storage"], ["15Gi"]);
    }

    #[test]
    fn settings_and_totals_count() {
        for object in [
            json!({ "spec": { "retries": 3 } }),
            json!({ "data": { "max-retries": "3" } }),
            json!({ "status": { "count": 3 } }),
            json!({ "status": { "error": "no quota" } }),
        ] {
            assert_eq!(fields(&object).len(), 1, "{object}");
        }
    }

    #[test]
    fn later_terms_and_other_orders_of_texts_are_equivalent() {
        for (place, actual, expected, is_same) in [
            ("/data/fencing-token", "2", "1", true),
            ("/metadata/annotations/a.com~1term", "2", "1", true),
            ("/data/epoch", "1", "2", false),
            ("/status/revision", "3", "2", false),
            ("/data/total", "2", "1", false),
            ("/data/hosts", "b 2\na 1\n", "a 1\nb 2\n", true),
            ("/data/hosts", "a 2\nb 1\n", "a 1\nb 2\n", false),
            ("/data/hosts", "b, a", "a, b", true),
            ("/data/hosts", "a,a,b", "a,b", false),
            ("/data/json", r#"{"b":[2,1],"a":1}"#, r#"{"a":1,"b":[1,2]}"#, true),
            ("/data/json", r#"{"a":2,"b":1}"#, r#"{"a":1,"b":2}"#, false),
            ("/spec/cpu", "2", "2000m", true),
            ("/spec/memory", "1Gi", "1024Mi", true),
            ("/spec/memory", "1Gi", "1G", false),
            ("/spec/version", "1.10", "1.1", false),
            ("/spec/class", "m", "k", false),
            ("/data/leader", "operator-2", "operator", true),
        ] {
            assert_eq!(is_equivalent(place, &json!(actual), &json!(expected)), is_same, "{actual}");
        }
    }
}
