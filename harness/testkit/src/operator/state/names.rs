//! Replaces the uids, generated names and addresses that differ between runs with the same result.

use std::borrow::Cow;
use std::collections::BTreeMap;

use apimachinery::{items, template_hash};
use harness_env::WallTime;
use serde_json::Value;

use super::objects::Stored;

/// The replacement of an address whose holder does not count.
pub(crate) const ADDRESS: &str = "<address>";
/// The beginning of the replacement that names the holder.
const ADDRESS_OF: &str = "<address of ";
/// The length of a uid, and the places of its hyphens.
const UID_LENGTH: usize = 36;
const UID_HYPHENS: [usize; 4] = [8, 13, 18, 23];
/// The number of random characters of a generated name (apiserver `names.SimpleNameGenerator`).
const SUFFIX_LENGTH: usize = 5;
/// More collisions of one Deployment than the faults of a run cause.
const COLLISIONS_MAX: i32 = 4;

/// Returns the machine of a replica. Replicas count from 0.
pub(crate) fn machine(replica: usize) -> String {
    match replica {
        0 => "operator".to_owned(),
        _ => format!("operator-{}", replica + 1),
    }
}

/// Returns whether a text is the name of a replica's machine.
pub(crate) fn is_machine(text: &str) -> bool {
    text == "operator" || text.strip_prefix("operator-").is_some_and(|it| it.parse::<u8>().is_ok())
}

/// Returns the beginning of a name that the apiserver generated. The pods of a StatefulSet have a
/// `generateName` too, but they are numbered.
fn generated_prefix(object: &Value) -> Option<&str> {
    let meta = &object["metadata"];
    let prefix = meta["generateName"].as_str().filter(|prefix| !prefix.is_empty())?;
    let suffix = meta["name"].as_str()?.strip_prefix(prefix)?;
    (suffix.len() == SUFFIX_LENGTH).then_some(prefix)
}

/// Returns the key of an object without the random part of its name.
pub(crate) fn stable_key(key: &str, object: &Value) -> String {
    match (key.rsplit_once('/'), generated_prefix(object)) {
        (Some((parent, _)), Some(prefix)) => format!("{parent}/{prefix}*"),
        _ => key.to_owned(),
    }
}

/// Returns the hash of a ReplicaSet and a replacement, if they differ. The replacement ignores collisions, which a
/// Deployment that is created again can have with its predecessor. It also ignores the annotations of the template:
/// they often hold times and versions, and are compared as fields.
fn stable_hash(set: &Value) -> Option<(String, String)> {
    let mut template = set["spec"]["template"].clone();
    let hash =
        template.pointer_mut("/metadata/labels")?.as_object_mut()?.remove("pod-template-hash")?;
    let mut collisions = [None].into_iter().chain((1..=COLLISIONS_MAX).map(Some));
    let is_computed = collisions.any(|count| hash == template_hash::of_template(&template, count));
    template["metadata"].as_object_mut()?.remove("annotations");
    let stable = template_hash::of_template(&template, None);
    let hash = hash.as_str().filter(|hash| is_computed && *hash != stable)?;
    Some((hash.to_owned(), stable))
}

/// Returns the addresses that the cluster has given to a pod, a Service or a node.
pub(crate) fn addresses_of<'a>(key: &str, stored: &'a Stored) -> Vec<&'a str> {
    let values = match key.split('/').next() {
        Some("pods") => vec![&stored.value()["status"]["podIP"]],
        Some("services") => vec![&stored.value()["spec"]["clusterIP"]],
        Some("nodes") => {
            items(&stored.value()["status"]["addresses"]).map(|it| &it["address"]).collect()
        }
        _ => Vec::new(),
    };
    let texts = values.into_iter().filter_map(Value::as_str);
    texts.filter(|it| it.parse::<std::net::IpAddr>().is_ok()).collect()
}

/// Returns whether a value begins with the replacement of an address, and ends with a replacement.
pub(crate) fn is_address_placeholder(value: &str) -> bool {
    [ADDRESS, ADDRESS_OF].iter().any(|it| value.starts_with(it)) && value.ends_with('>')
}

/// Strings that differ between runs, and their replacements.
#[derive(Debug, Default)]
pub(crate) struct Names {
    uids: BTreeMap<String, String>,
    generated: BTreeMap<String, String>,
    hashes: BTreeMap<String, String>,
    addresses: BTreeMap<String, String>,
    /// The beginning of the run, by which a number is recognised as a time.
    pub date: Option<WallTime>,
}

impl Names {
    /// Collects the names of objects, each with its key without random parts, and whether it still exists. A
    /// reference to a deleted object differs from one to its successor.
    pub fn new<'a>(objects: impl Iterator<Item = (String, &'a Value, bool)>) -> Self {
        let mut names = Names::default();
        for (key, object, exists) in objects {
            let (meta, state) = (&object["metadata"], if exists { "" } else { "deleted " });
            if exists && key.starts_with("replicasets/") {
                names.hashes.extend(stable_hash(object));
            }
            if let Some(uid) = meta["uid"].as_str() {
                names.uids.insert(uid.to_owned(), format!("<uid of {state}{key}>"));
            }
            if let (Some(name), Some((_, stable))) = (meta["name"].as_str(), key.rsplit_once('/'))
                && stable.contains('*')
            {
                names.generated.insert(name.to_owned(), format!("{state}{stable}"));
            }
        }
        // The name of a volume contains the uid of its claim.
        let mut uids = names.uids.clone();
        uids.values_mut().for_each(|key| *key = names.replace(key));
        Names { uids, ..names }
    }

    /// Lets an address stand for its holder, which replaces an earlier one. `None` is a holder that does not count.
    pub fn add_address(&mut self, address: &str, holder: Option<&str>) {
        let name = holder.map_or(ADDRESS.to_owned(), |it| format!("{ADDRESS_OF}{it}>"));
        self.addresses.insert(address.to_owned(), name);
    }

    fn replace_addresses<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.addresses.is_empty() || text.bytes().filter(|it| *it == b'.').count() < 3 {
            return text.into();
        }
        let is_other = |c: char| !c.is_ascii_digit() && c != '.';
        let parts = text.split_inclusive(is_other).flat_map(|part| {
            let word = part.trim_end_matches(is_other).trim_end_matches('.');
            [self.addresses.get(word).map_or(word, String::as_str), &part[word.len()..]]
        });
        parts.collect::<String>().into()
    }

    /// Replaces names, also inside a longer text such as `pvc-UID`.
    pub fn replace(&self, text: &str) -> String {
        let mut replaced = self.replace_uids(&self.replace_addresses(text));
        // A name can be the beginning of another one, which has to be replaced first.
        for (name, stable) in self.generated.iter().rev().chain(&self.hashes) {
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
