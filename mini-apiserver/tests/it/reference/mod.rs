//! Compares the apiserver with recorded answers of a Kubernetes 1.35 apiserver.
//!
//! `tests/reference/*.json` has requests and answers, in stories of several steps. Each story is sent
//! to a server in the simulator. `setup.json` has the requests that create what a story finds (under its
//! name, or under `*` for all other stories of the file; `STORY, after N` comes after a step, `STORY, N,
//! cut` selects the recorded fields), and `differences.json` the steps whose answer differs on purpose,
//! with the reason, or with a reason for each field that differs. `open.json` lists the steps that differ
//! because the server lacks something. A step that differs and is in neither file fails the test, and so
//! does a listed step that does not differ. `tests/reference/README.md` says how to [record] answers.

mod cut;
pub mod matching;
mod node;
mod open_api;
mod record;
mod replay;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use replay::{Difference, replay};

fn path(file: &str) -> String {
    format!("{}/tests/reference/{file}.json", env!("CARGO_MANIFEST_DIR"))
}

fn read(file: &str) -> Value {
    let path = path(file);
    let text = std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    serde_json::from_slice(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Replays a file and compares the differences with the known ones. `REFERENCE_STORY` selects the
/// stories whose name contains it, and shows the differences of open steps too.
fn check(file: &str) {
    if let Ok(server) = std::env::var("ANATOMY_UPDATE_REFERENCE") {
        let server = server.parse().expect("ANATOMY_UPDATE_REFERENCE is IP:PORT");
        if let Some(fresh) = record::record(read(file), &read("setup")[file], server) {
            std::fs::write(path(file), format!("{fresh:#}\n")).expect("the file can be written");
        }
    }
    let only = std::env::var("REFERENCE_STORY").unwrap_or_default();
    let mut found = replay(&read(file), &read("setup")[file], &only);
    let reasons: BTreeMap<String, Value> =
        serde_json::from_value(read("differences")[file].clone()).unwrap_or_default();
    let mut known = BTreeSet::new();
    for (step, reason) in reasons {
        let Some(fields) = reason.as_object() else {
            known.insert(step);
            continue;
        };
        let mut texts = found.iter_mut().find(|difference| difference.step == step);
        for field in fields.keys() {
            let expected = |text: &String| text.starts_with(&format!("{field}:"));
            match &mut texts {
                Some(found) if found.texts.iter().any(expected) => {
                    found.texts.retain(|text| !expected(text));
                }
                _ => _ = known.insert(format!("{step}: {field}")),
            }
        }
    }
    found.retain(|difference| !difference.texts.is_empty());
    if only.is_empty() {
        let open: Vec<String> =
            serde_json::from_value(read("open")[file].clone()).unwrap_or_default();
        known.extend(open);
    }
    let is_known = |difference: &Difference| known.contains(&difference.step);
    let new: Vec<&Difference> = found.iter().filter(|difference| !is_known(difference)).collect();
    let stale = |step: &&String| !found.iter().any(|difference| difference.step == **step);
    let stale: Vec<&String> = known.iter().filter(|_| only.is_empty()).filter(stale).collect();
    let mut report = String::new();
    for Difference { step, texts, .. } in &new {
        report += &format!("\n{step}\n    {}\n", texts.join("\n    "));
    }
    for step in &stale {
        report += &format!(
            "\n{step}\n    is listed in differences.json or open.json, but does not differ\n"
        );
    }
    assert!(report.is_empty(), "{file}: {} steps differ\n{report}", new.len() + stale.len());
}

macro_rules! files {
    ($($test:ident => $file:literal;)*) => {$(
        #[test]
        fn $test() {
            check($file);
        }
    )*};
}

files! {
    apply => "apply";
    custom_resources => "custom-resources";
    deletion => "deletion";
    discovery => "discovery";
    dry_run_and_field_validation => "dry-run-and-field-validation";
    errors => "errors";
    garbage_collection => "garbage-collection";
    lists => "lists";
    objects => "objects";
    patches => "patches";
    subresources => "subresources";
    tables => "tables";
    watches => "watches";
    workloads => "workloads";
}
