//! Replaces the strings of objects that differ between runs with the same result.
//!
//! These are times, uids, addresses, generated names and the nodes of pods.

use std::collections::BTreeMap;

use serde_json::Value;

use super::protocol::ANNOTATION;

/// The length of a uid, and the places of its hyphens.
const UID_LENGTH: usize = 36;
const UID_HYPHENS: [usize; 4] = [8, 13, 18, 23];
/// The number of random characters of a generated name (apiserver `names.SimpleNameGenerator`).
const SUFFIX_LENGTH: usize = 5;
/// The beginning of the name of the volume that the apiserver adds to a pod. Random characters follow.
const TOKEN_VOLUME: &str = "kube-api-access-";

/// The first key of the objects in etcd, and the first one after them ('0' follows '/').
pub(crate) const PREFIX: &str = "/registry/";

pub(crate) const PREFIX_END: &str = "/registry0";

/// Returns the machine of a replica. Replicas count from 0.
pub(crate) fn machine(replica: usize) -> String {
    match replica {
        0 => "operator".to_owned(),
        _ => format!("operator-{}", replica + 1),
    }
}

/// Returns the beginning of a name that the apiserver generated. The pods of a StatefulSet have a
/// `generateName` too, but they are numbered.
fn generated_prefix(object: &Value) -> Option<&str> {
    let meta = &object["metadata"];
    let prefix = meta["generateName"].as_str().filter(|prefix| !prefix.is_empty())?;
    let suffix = meta["name"].as_str()?.strip_prefix(prefix)?;
    (suffix.len() == SUFFIX_LENGTH).then_some(prefix)
}

/// Returns the key of an object without the random part of its name. `key` is that in etcd.
pub(crate) fn stable_key(key: &str, object: &Value) -> String {
    let key = key.strip_prefix(PREFIX).unwrap_or(key);
    match (key.rsplit_once('/'), generated_prefix(object)) {
        (Some((parent, _)), Some(prefix)) => format!("{parent}/{prefix}*"),
        _ => key.to_owned(),
    }
}

/// Strings that differ between runs, and their replacements.
#[derive(Default)]
pub(crate) struct Names {
    pub uids: BTreeMap<String, String>,
    pub generated: BTreeMap<String, String>,
}

impl Names {
    /// Replaces names, also inside a longer text such as `pvc-UID`.
    pub fn replace(&self, text: &str) -> String {
        let mut replaced = self.replace_uids(text);
        // A name can be the beginning of another one, which has to be replaced first.
        for (name, stable) in self.generated.iter().rev() {
            if replaced.contains(name.as_str()) {
                replaced = replaced.replace(name.as_str(), stable);
            }
        }
        replaced
    }

    fn replace_uids(&self, text: &str) -> String {
        let bytes = text.as_bytes();
        let last = bytes.len().checked_sub(UID_LENGTH);
        let mut starts = last.into_iter().flat_map(|last| 0..=last);
        let found = starts.find_map(|start| {
            let has_hyphens = UID_HYPHENS.iter().all(|place| bytes[start + place] == b'-');
            let uid = text.get(start..start + UID_LENGTH).filter(|_| has_hyphens)?;
            Some((start, self.uids.get(uid)?))
        });
        let Some((start, key)) = found else { return text.to_owned() };
        format!("{}{key}{}", &text[..start], self.replace_uids(&text[start + UID_LENGTH..]))
    }
}

/// Replaces strings that differ between runs. `generation` is that of the object. Returns whether there
/// were any.
pub(crate) fn normalise(value: &mut Value, names: &Names, generation: &Value) -> bool {
    match value {
        Value::String(text) => {
            let replaced = if is_time(text) {
                "<time>".to_owned()
            } else if text.starts_with(TOKEN_VOLUME) {
                format!("{TOKEN_VOLUME}*")
            } else if text.parse::<std::net::IpAddr>().is_ok() {
                "<address>".to_owned()
            } else {
                names.replace(text)
            };
            let has_changed = replaced != *text;
            *text = replaced;
            has_changed
        }
        Value::Array(items) => {
            let mut has_changed = false;
            for item in &mut *items {
                has_changed |= normalise(item, names, generation);
            }
            // The order may be that of the original strings.
            if has_changed {
                items.sort_by_cached_key(Value::to_string);
            }
            has_changed
        }
        Value::Object(fields) => {
            if let Some(owners) = fields.get_mut("ownerReferences").and_then(Value::as_array_mut) {
                for owner in owners {
                    let uid = owner["uid"].as_str().unwrap_or_default();
                    if !names.uids.contains_key(uid) {
                        owner["uid"] = "<uid of no object>".into();
                    }
                }
            }
            for field in [ANNOTATION, "nodePort", "healthCheckNodePort"] {
                fields.remove(field);
            }
            // The choice of the scheduler depends on the time.
            if let Some(node) = fields.get_mut("nodeName") {
                *node = "<node>".into();
            }
            if let Some(observed) = fields.get_mut("observedGeneration") {
                let is_current = observed == generation;
                *observed = if is_current { "<current>" } else { "<outdated>" }.into();
            }
            let mut has_changed = false;
            for field in fields.values_mut() {
                has_changed |= normalise(field, names, generation);
            }
            fields.retain(|name, field| {
                name != "annotations" || field != &Value::Object(Default::default())
            });
            has_changed
        }
        _ => false,
    }
}

/// Returns whether a text is a time as Kubernetes writes it, for example `2017-10-27T14:10:00Z`.
fn is_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    text.len() >= 20
        && text.ends_with('Z')
        && (bytes[4], bytes[7], bytes[10], bytes[13]) == (b'-', b'-', b'T', b':')
}
