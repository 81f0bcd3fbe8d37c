//! Files of earlier releases. Each folder has scenario files for a release and the
//! outcomes that its `anatomy run --json` wrote. Never edit them.

use anatomy_lab::Outcome;
use serde_json::Value;

use super::program::anatomy;
use super::small::{Folder, once_for, succeed};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases");
const RELEASES: [&str; 10] = [
    "761d643", "c2033d1", "1ebddd0d", "4fa67815", "5541c591", "d660433d", "0be81dd9", "f07761f2",
    "bcf7ca48", "2bf18f98",
];

/// Returns the scenarios of all releases, without their ending.
fn scenarios() -> impl Iterator<Item = String> {
    let all = RELEASES
        .iter()
        .flat_map(|of| ["bank", "etcd", "shop", "machines"].map(|it| format!("{of}/{it}")));
    all.filter(|name| std::fs::exists(format!("{FOLDER}/{name}.toml")).expect("a folder"))
}

fn read(file: &str) -> String {
    std::fs::read_to_string(format!("{FOLDER}/{file}")).expect(file)
}

/// Checks that `new` has every key and value of `old`.
fn assert_contains(new: &Value, old: &Value, path: &str) {
    match (new, old) {
        (Value::Object(_), Value::Object(old)) => {
            old.iter()
                .for_each(|(key, old)| assert_contains(&new[key], old, &format!("{path}.{key}")));
        }
        (Value::Array(new), Value::Array(old)) if new.len() == old.len() => {
            new.iter().zip(old).for_each(|(new, old)| assert_contains(new, old, path));
        }
        _ => assert_eq!(new, old, "{path}"),
    }
}

#[test]
fn outcomes_of_earlier_releases_get_typed_data() {
    use harness_scenario::outcome::{DowntimeReason, meta};

    let mut fields = std::collections::BTreeSet::new();
    for file in scenarios().map(|name| name + ".json") {
        let outcome = Outcome::from_json(&read(&file)).expect(&file);
        let known =
            outcome.classified_downtimes().filter(|it| it.1.reason != DowntimeReason::Unknown);
        assert_eq!(known.count(), outcome.downtimes.len(), "{file}");
        let stored = serde_json::to_string(&outcome).expect("JSON");
        assert_eq!(
            Outcome::from_json(&stored).expect(&file).classification,
            outcome.classification
        );
        fields.extend(outcome.timeline.into_iter().flat_map(|entry| entry.fields));
    }
    for (name, value) in [
        (meta::SUMMARY, "a pod of edge retries its calls to shop"),
        (meta::SERIES_COUNT, "2"),
        (meta::SERIES_END, "14:01:11"),
        (meta::FAILED, "false"),
        (meta::PROGRAM, "etcd"),
        (meta::FAULTS, "f0"),
    ] {
        assert!(fields.contains(&(name.to_owned(), value.to_owned())), "{name}: {fields:?}");
    }
}

#[test]
fn outcomes_of_earlier_releases_open_whole() {
    assert_eq!(scenarios().count(), 34);
    for file in scenarios().map(|name| name + ".json") {
        let text = read(&file);
        let outcome = Outcome::from_json(&text).expect(&file);
        let mut old: Value = serde_json::from_str(&text).expect("JSON");
        // These keys belong to the file, and not to the outcome.
        old.as_object_mut()
            .expect("an object")
            .retain(|key, _| key != "format" && key != "generated_by");
        assert_contains(&serde_json::to_value(outcome).expect("JSON"), &old, &file);
    }
    let error = Outcome::from_json("{\"format\": 2}").expect_err("a newer format");
    assert!(error.contains("this outcome has format 2, which is newer"), "{error}");
}

#[test]
fn stored_states_open_unchanged() {
    for release in &RELEASES[5..] {
        let text = read(&format!("{release}/shop.json"));
        let old: Value = serde_json::from_str(&text).expect("JSON");
        assert!(old["states"].as_array().is_some_and(|states| states.len() > 1), "{release}");
        let new = serde_json::to_value(Outcome::from_json(&text).expect(release)).expect("JSON");
        assert_contains(&new["states"], &old["states"], release);
    }
}

#[test]
#[ignore = "slow"]
fn scenario_files_of_earlier_releases_have_the_same_result() {
    for name in
        scenarios().filter(|it| !it.ends_with("machines") || super::real_programs::can_run())
    {
        let text = once_for(vec![read(&format!("{name}.toml"))], || {
            let output = anatomy(&["run", &format!("{FOLDER}/{name}.toml"), "--json", "-"]);
            assert!(output.stdout.starts_with(b"{\n  \"format\": 1,"), "{output:?}");
            String::from_utf8(output.stdout).expect("text")
        });
        let [new, old] = [&*text, &read(&format!("{name}.json"))]
            .map(|text| Outcome::from_json(text).expect("an outcome"));
        let steps = |outcome: &Outcome| -> Vec<_> {
            outcome.steps.iter().map(|step| (step.action.clone(), step.taken)).collect()
        };
        assert_eq!((new.severity, steps(&new)), (old.severity, steps(&old)), "{name}");
    }
}

/// External checkers read these files, so the keys and their values have to stay.
#[test]
fn exported_history_has_the_operations_of_earlier_releases() {
    if !super::real_programs::can_run() {
        return;
    }
    let folder = Folder::new("old-history");
    let history = folder.path("history.json");
    for release in &RELEASES[4..] {
        let name = format!("{release}/machines.toml");
        let exported = once_for(vec!["--history".to_owned(), read(&name)], || {
            succeed(&["run", &format!("{FOLDER}/{name}"), "--history", &history]);
            std::fs::read_to_string(&history).expect("a history")
        });
        let texts = [exported, read(&format!("{release}/history.json"))];
        let [new, old] = texts.map(|text| {
            let mut operations: Vec<Value> = serde_json::from_str(&text).expect("a list");
            // Like digests, exact times can differ between builds.
            operations.iter_mut().for_each(|it| assert!(it["time"].take().is_u64(), "{text}"));
            Value::from(operations)
        });
        assert_contains(&new, &old, release);
    }
}

#[test]
fn earlier_path_of_a_scenario_stays_valid() {
    let output = anatomy(&["check", "scenarios/etcd-chaos.toml"]);
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("using the built-in `etcd-chaos`"));
}
