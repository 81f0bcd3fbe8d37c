//! Spec changes and upgrades, with an operator that renders each Site into a ConfigMap.

use std::time::Duration;

use anatomy::{ChangeCoverage, FieldResult, Findings, Manifests, OperatorTest};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::{maps, pause};

#[derive(Clone, Copy, PartialEq)]
enum Habit {
    Correct,
    /// Never removes an entry.
    Merges,
    /// Stops for good after a title that it cannot use.
    GivesUp,
    /// Reports a status, but does nothing while the spec has a title.
    Ignores,
    /// Sends one invalid write if the spec has a title, and stops.
    WritesInvalid,
    /// Names its ConfigMap differently.
    Legacy,
    /// Deletes the ConfigMap of `Legacy`.
    Migrates,
    /// Tries that only once.
    MigratesOnce,
    /// Writes this title into a spec that has none.
    Defaults(&'static str),
}

async fn run(client: Client, habit: Habit) {
    if habit == Habit::MigratesOnce {
        let _ = maps(client.clone()).delete("legacy", &Default::default()).await;
    }
    while !matches!(reconcile(&client, habit).await, Ok(false)) {
        pause(10).await;
    }
    std::future::pending().await
}

/// Returns whether the operator continues.
async fn reconcile(client: &Client, habit: Habit) -> kube::Result<bool> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("example.com", "v1", "Site"));
    let sites = Api::<DynamicObject>::default_namespaced_with(client.clone(), &kind);
    let (maps, params) = (maps(client.clone()), PatchParams::apply("sites"));
    let patch =
        async |patch: Value| sites.patch("home", &params, &Patch::Merge(patch)).await.map(|_| true);
    let spec = sites.get("home").await?.data["spec"].take();
    let name = if habit == Habit::Legacy { "legacy" } else { "home" };
    let old = json!(maps.get_opt(name).await?.and_then(|it| it.data));
    match habit {
        Habit::GivesUp if spec["title"] == "" => return Ok(false),
        Habit::Defaults(title) if spec["title"].is_null() => {
            return patch(json!({ "spec": { "title": title } })).await;
        }
        Habit::Ignores if !spec["title"].is_null() => return Ok(true),
        Habit::Ignores => _ = patch(json!({ "status": { "phase": "Ready" } })).await?,
        Habit::WritesInvalid if !spec["title"].is_null() => {
            let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": { "?": "" } });
            return Ok(maps.patch(name, &params, &Patch::Apply(map)).await.is_ok());
        }
        Habit::Migrates => _ = maps.delete("legacy", &Default::default()).await,
        _ => {}
    }
    if !old.is_null() && old["disk"] != spec["disk"] {
        return patch(json!({ "spec": { "disk": old["disk"] } })).await;
    }
    if !old.is_null() && old["engine"] != spec["engine"] {
        let condition =
            json!({ "type": "Valid", "status": "False", "message": "the engine is fixed" });
        return patch(json!({ "status": { "conditions": [condition] } })).await;
    }
    let mut data = if habit == Habit::Merges { old } else { json!({}) };
    for name in ["title", "disk", "engine", "region"].into_iter().filter(|it| !spec[it].is_null()) {
        data[name] = spec[name].clone();
    }
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": data });
    maps.patch(name, &params, &Patch::Apply(map)).await.map(|_| true)
}

fn version(habit: Habit) -> OperatorTest {
    anatomy::operator(move |client| run(client, habit))
}

fn sites(habit: Habit) -> OperatorTest {
    let text = json!({ "type": "string" });
    let fixed =
        json!({ "type": "string", "x-kubernetes-validations": [{ "rule": "self == oldSelf" }] });
    let spec = json!({
        "type": "object", "required": ["disk", "engine", "region"],
        "properties": { "title": text, "disk": text, "engine": text, "region": fixed, "comment": text },
    });
    let status = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": { "spec": spec, "status": status } } });
    let crd = json!({ "metadata": { "name": "sites.example.com" }, "spec": {
        "group": "example.com", "scope": "Namespaced", "names": { "plural": "sites", "kind": "Site" },
        "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
    }});
    version(habit).crd(crd).apply(sample()).timeout(Duration::from_secs(10))
}

fn sample() -> Manifests {
    let text = "apiVersion: example.com/v1\nkind: Site\nmetadata: {name: home}\nspec: {disk: 1Gi, engine: a, region: b}";
    Manifests::parse("sample", text.as_bytes()).unwrap()
}

fn titles(habit: Habit) -> OperatorTest {
    let others = [".spec.disk", ".spec.engine", ".spec.region", ".spec.comment"];
    others.into_iter().fold(sites(habit).mutate(), OperatorTest::exclude_field)
}

fn passed(findings: Findings) -> ChangeCoverage {
    assert!(findings.new.is_empty(), "{findings}");
    findings.coverage.unwrap().changes
}

#[test]
#[ignore = "slow"]
fn correct_operator_passes_and_each_field_has_its_result() {
    let changes = passed(sites(Habit::Correct).delete(sample()).mutate().schedules(10).findings());
    for (field, result, reason) in [
        (".spec.title", FieldResult::Covered, "None"),
        (".spec.comment", FieldResult::NoEffect, "None"),
        (".spec.region", FieldResult::Refused, "refused by validation"),
        (".spec.disk", FieldResult::Refused, "restores the previous value"),
        (".spec.engine", FieldResult::Refused, "the engine is fixed"),
    ] {
        let reasons = format!("{:?}", changes.reasons.get(field));
        assert!(
            changes.fields[field] == result && reasons.contains(reason),
            "{field}: {changes:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn value_that_outlives_its_field_is_found_replayed_and_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let test = |habit| titles(habit).accepted_file(directory.path().join("accepted.toml"));
    let failure = test(Habit::Merges).run().unwrap_err();
    assert_eq!(
        (failure.check(), &*failure.schedule()),
        ("spec-change", "remove-field@Site/home .spec.title")
    );
    let replayed = test(Habit::Merges).try_replay(&failure.schedule()).unwrap().unwrap_err();
    assert_eq!(replayed.details(), failure.details());
    assert_eq!(test(Habit::Merges).accept().findings().accepted.len(), 1);
    assert_eq!(passed(test(Habit::Merges).findings()).fields[".spec.title"], FieldResult::Failed);
    let gone = test(Habit::Correct).findings().gone;
    assert!(gone.len() == 1 && gone[0].ends_with(&failure.schedule()), "{gone:?}");
}

#[test]
#[ignore = "slow"]
fn operator_must_recover_from_a_broken_value() {
    let test = |habit| {
        titles(habit).field_values("spec.title", ["News"]).broken_values(".spec.title", [""])
    };
    assert_eq!(test(Habit::GivesUp).run().unwrap_err().faults(), ["repair-field"]);
    assert_eq!(passed(test(Habit::Correct).findings()).executed, 4);
}

#[test]
#[ignore = "slow"]
fn test_that_changes_nothing_does_not_pass() {
    let others = [".spec.disk", ".spec.engine", ".spec.region", ".spec.title"];
    let only_comment = others
        .into_iter()
        .fold(sites(Habit::Correct).mutate().schedules(2), OperatorTest::exclude_field);
    assert_eq!(only_comment.run().unwrap_err().check(), "effects");
    let failure = titles(Habit::Correct).exclude_field(".spec.title").run().unwrap_err();
    assert!(failure.title().contains("no field to mutate"), "{failure}");
}

#[test]
#[ignore = "slow"]
fn upgrade_must_remove_what_the_new_version_does_not_create() {
    let test = |habit| sites(habit).upgrade_from(version(Habit::Legacy)).schedules(1);
    let failure = test(Habit::Correct).run().unwrap_err();
    assert_eq!(failure.check(), "upgrade");
    assert_eq!(failure.differences(), ["configmaps/default/legacy should not exist"]);
    assert_eq!(passed(test(Habit::Migrates).findings()).upgrade_passed, Some(true));
}

#[test]
fn default_that_the_old_version_wrote_into_the_spec_may_stay() {
    let test = sites(Habit::Defaults("new")).upgrade_from(version(Habit::Defaults("old")));
    assert_eq!(passed(test.schedules(1).findings()).upgrade_passed, Some(true));
}

#[test]
#[ignore = "slow"]
fn fault_during_the_upgrade_finds_a_migration_without_a_retry() {
    let test = sites(Habit::MigratesOnce).upgrade_from(version(Habit::Legacy));
    let failure = test.faults(["server-error"]).schedules(10).run().unwrap_err();
    assert_eq!(failure.schedule(), "server-error@DELETE configmaps/default/legacy");
}

#[test]
fn supplied_value_that_cannot_be_tested_fails_the_test() {
    let invalid = titles(Habit::Correct).field_values(".spec.title", [3]).run();
    let broken = titles(Habit::WritesInvalid).field_values(".spec.title", ["News"]);
    let broken = broken.try_replay("set-field@Site/home .spec.title").unwrap();
    for failure in [invalid.unwrap_err(), broken.unwrap_err()] {
        assert_eq!(failure.check(), "effects");
        assert!(failure.title().starts_with("a value supplied for .spec.title"), "{failure}");
    }
}

#[test]
fn change_without_a_moment_for_the_selected_faults_says_so() {
    let upgrade = sites(Habit::Migrates).upgrade_from(version(Habit::Legacy));
    let coverage = upgrade.faults(["expired-lease"]).coverage().unwrap();
    assert!(coverage.to_string().contains("this test only runs changes"), "{coverage}");
    let coverage = titles(Habit::Correct).faults(["kill"]).schedules(1).coverage().unwrap();
    assert!(coverage.to_string().contains("this test only runs changes"), "{coverage}");
}

#[test]
fn exit_before_an_upgrade_names_the_old_version() {
    let test = sites(Habit::Correct).upgrade_from(anatomy::operator(|_| async {}));
    let failure = test.run().unwrap_err();
    assert!(failure.details().concat().contains("in the old version"), "{failure}");
}

#[test]
fn value_that_breaks_a_fresh_installation_is_skipped_and_its_replay_tests_nothing() {
    for (habit, reason) in
        [(Habit::Ignores, "never writes the status"), (Habit::WritesInvalid, "apiserver rejects")]
    {
        let failure =
            titles(habit).try_replay("set-field@Site/home .spec.title").unwrap().unwrap_err();
        assert_eq!(failure.check(), "effects");
        assert!(failure.details().concat().contains(reason), "{failure}");
    }
}
