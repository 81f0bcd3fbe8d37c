//! Names the fields that differ between the two versions of a workload, and their files.
//!
//! The changes explain a verdict, and tell which workloads deserve more seeds. They never fail a check.

use std::path::{Path, PathBuf};

use apimachinery::items;
use apimachinery::manifest::{self, Listing};
use apimachinery::selector::Selector;
use harness_scenario::manifests::Manifests;
use harness_scenario::{Source, describe_object, read_text};
use serde::Serialize;
use serde_json::{Value, json};

use crate::interactions::fixes::Workload;
use crate::interactions::objects::{Entries, identity, text};

/// Fields that only name or label something.
const NAMES: [&str; 12] = [
    "claimName",
    "image",
    "labelSelector",
    "metadata",
    "name",
    "podSelector",
    "scaleTargetRef",
    "secretName",
    "selector",
    "serviceAccount",
    "serviceAccountName",
    "serviceName",
];
/// The fields of a container that no simulated program reads. They can hold secrets.
const PROGRAM_INPUTS: [&str; 4] = ["args", "command", "env", "envFrom"];
/// The kinds that concern every workload in their namespace.
const SHARED_KINDS: [&str; 3] = ["ResourceQuota", "LimitRange", "NetworkPolicy"];

/// A difference between the two versions of an object.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The object, such as `deployment/web`.
    pub object: String,
    /// The path of the field. Empty for the whole object.
    pub field: String,
    /// The difference, such as `3 → 1` or `removed`.
    pub text: String,
    /// The file with the current object, if it is known.
    pub file: Option<PathBuf>,
    /// The line of the field in that file, or of the nearest one around it.
    pub line: Option<usize>,
}

/// The manifest files of the current scenario.
pub(super) struct Files(Vec<File>);

struct File {
    path: PathBuf,
    text: String,
    /// Its objects, each with the first line of its document.
    objects: Vec<(usize, Value)>,
}

impl Files {
    /// Leaves out a file that is YAML only once its factors are filled in. Its changes then have no location.
    pub fn of(written: &Source) -> Self {
        let entries = Entries::of(written);
        let directory = Path::new(&written.file).parent().unwrap_or(Path::new(""));
        let listings =
            entries.paths.iter().flat_map(|path| Listing::of(&directory.join(path), true));
        let files = listings.flat_map(|listing| listing.files).filter_map(|path| {
            let text = read_text(&path).ok()?;
            Some(File { objects: manifest::objects(&text).ok()?, path, text })
        });
        Files(files.collect())
    }

    fn change(&self, object: &Value, field: String, text: String) -> Change {
        let mut change =
            Change { object: describe_object(object), field, text, file: None, line: None };
        for file in &self.0 {
            if let Some((first, _)) =
                file.objects.iter().rfind(|(_, own)| is_written_as(object, own))
            {
                change.file = Some(file.path.clone());
                change.line = Some(manifest::line_of(&file.text, *first, &change.field));
            }
        }
        change
    }
}

fn is_written_as(object: &Value, written: &Value) -> bool {
    let namespace = text(&written["metadata"]["namespace"]);
    written["kind"] == object["kind"]
        && written["metadata"]["name"] == object["metadata"]["name"]
        && (namespace.is_empty() || object["metadata"]["namespace"] == namespace)
}

/// Returns the changes to a workload and to the objects that apply to it.
pub(super) fn between(
    earlier: &Manifests,
    earlier_service: &str,
    current: &Manifests,
    service: &str,
    files: &Files,
) -> Vec<Change> {
    let before = Workload::of(earlier, earlier_service).expect("a matched workload");
    let after = Workload::of(current, service).expect("a matched workload");
    let mut changes = compare(before.object, after.object, files);
    if before.object["kind"] != after.object["kind"] {
        let text = describe(&before.object["kind"], &after.object["kind"]);
        changes.insert(0, files.change(after.object, "kind".to_owned(), text));
    }
    let mut old = related(&before);
    let mut new = related(&after);
    // Equal objects pair first, so that a renamed one is not compared with another of its kind.
    new.retain(|object| {
        let is_equal = |known: &&Value| {
            known["kind"] == object["kind"] && compare(known, object, files).is_empty()
        };
        old.iter().position(is_equal).map(|n| old.remove(n)).is_none()
    });
    for object in new {
        let namesake = old.iter().position(|known| identity(known) == identity(object));
        match namesake.or(old.iter().position(|known| known["kind"] == object["kind"])) {
            Some(n) => changes.extend(compare(old.remove(n), object, files)),
            None => {
                let text = if has(earlier, object) { "now applies" } else { "added" };
                changes.push(files.change(object, String::new(), text.to_owned()));
            }
        }
    }
    for object in old {
        let text = if has(current, object) { "no longer applies" } else { "removed" };
        changes.push(files.change(object, String::new(), text.to_owned()));
    }
    changes
}

fn has(manifests: &Manifests, object: &Value) -> bool {
    manifests.objects.iter().any(|known| identity(known) == identity(object))
}

/// Returns the other objects that apply to a workload.
fn related<'m>(workload: &Workload<'m>) -> Vec<&'m Value> {
    let mut objects = Vec::from_iter(workload.budgets().chain(workload.autoscaler()));
    objects.extend(workload.route().filter(|service| {
        let selector = json!({ "matchLabels": service["spec"]["selector"] });
        Selector::of_labels(&selector).matches_labels(workload.labels())
    }));
    objects.extend(workload.neighbours("PersistentVolumeClaim").filter(|claim| {
        let mut volumes = items(&workload.pod()["volumes"]);
        volumes
            .any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim["metadata"]["name"])
    }));
    objects.extend(SHARED_KINDS.into_iter().flat_map(|kind| workload.neighbours(kind)));
    objects
}

fn compare(before: &Value, after: &Value, files: &Files) -> Vec<Change> {
    let mut differences = Vec::new();
    collect("spec", &before["spec"], &after["spec"], &mut differences);
    differences
        .into_iter()
        .map(|Difference { field, text }| files.change(after, field, text))
        .collect()
}

struct Difference {
    field: String,
    text: String,
}

fn collect(field: &str, before: &Value, after: &Value, all: &mut Vec<Difference>) {
    if before == after || is_unset(before) && is_unset(after) {
        return;
    }
    if let (Value::Array(old), Value::Array(new)) = (before, after) {
        let mut unmatched =
            old.iter().filter(|item| !new.iter().any(|other| is_same_item(item, other)));
        for (n, item) in new.iter().enumerate() {
            let earlier =
                old.iter().find(|other| is_same_item(item, other)).or_else(|| unmatched.next());
            collect(&format!("{field}[{n}]"), earlier.unwrap_or(&Value::Null), item, all);
        }
        unmatched.for_each(|item| collect(&format!("{field}[]"), item, &Value::Null, all));
        return;
    }
    let maps = [before, after].into_iter().filter_map(Value::as_object);
    let keys = std::collections::BTreeSet::from_iter(maps.flat_map(|map| map.keys()));
    // A block that is added or removed as a whole is one change.
    if keys.is_empty() || keys.len() > 1 && (before.is_null() || after.is_null()) {
        all.push(Difference { field: field.to_owned(), text: describe(before, after) });
        return;
    }
    for key in keys {
        let is_input = field.ends_with(']') && PROGRAM_INPUTS.contains(&key.as_str());
        if !is_input && !NAMES.contains(&key.as_str()) {
            collect(&format!("{field}.{key}"), &before[key], &after[key], all);
        }
    }
}

fn is_unset(value: &Value) -> bool {
    value.is_null() || *value == json!({}) || *value == json!([])
}

fn is_same_item(one: &Value, other: &Value) -> bool {
    one == other || one["name"].is_string() && one["name"] == other["name"]
}

fn describe(before: &Value, after: &Value) -> String {
    match [before, after].map(scalar) {
        [Some(before), Some(after)] => format!("{before} → {after}"),
        _ if after.is_null() => "removed".to_owned(),
        _ => "added".to_owned(),
    }
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some("unset".to_owned()),
        Value::String(text) => Some(text.clone()),
        Value::Array(_) | Value::Object(_) => None,
        _ => Some(value.to_string()),
    }
}
