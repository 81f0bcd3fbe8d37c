//! Charts on which Helm fails or loses an object. The ConfigMap cases have the results of Helm 4.2.

use serde_json::{Value, json};

use super::{FARMS, OPERATOR};
use crate::real_programs::can_run_python;
use crate::small::Folder;
use crate::test_command::{Ended, shell};

fn config(name: &str, annotations: Value) -> Value {
    let metadata = json!({ "name": name, "annotations": annotations });
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "ca": "" } })
}

fn hook(name: &str, phases: &str) -> Value {
    config(name, json!({ "helm.sh/hook": phases }))
}

/// Returns a hook that fails unless its request succeeds.
fn job(name: &str, phases: &str, request: &[&str]) -> Value {
    let container = json!({ "name": "main", "image": "hook", "args": request });
    let pod = json!({ "restartPolicy": "Never", "containers": [container] });
    let spec = json!({ "backoffLimit": 0, "template": { "spec": pod } });
    let metadata = json!({ "name": name, "annotations": { "helm.sh/hook": phases } });
    json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec })
}

/// Runs a test in which `$OLD` and `$NEW` are the files of two charts.
fn test(old: &[Value], new: &[Value], options: &str) -> Ended {
    let folder = Folder::new("charts");
    for (name, objects) in [("old.json", old), ("new.json", new)] {
        folder.write(
            name,
            &json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
        );
    }
    let files = format!("OLD={} NEW={}", folder.path("old.json"), folder.path("new.json"));
    shell(&format!("{files}; {FARMS} --install $NEW --verbose --jobs 1 {options}"))
}

#[test]
#[ignore = "slow"]
fn upgrade_warns_where_helm_fails_or_deletes_an_object() {
    if !can_run_python() {
        return;
    }
    let plain = |name| config(name, json!({}));
    let mut old = ["bundle", "pre", "install", "post", "kept"].map(plain).to_vec();
    let passing =
        json!({ "helm.sh/hook": "pre-install", "helm.sh/hook-delete-policy": "hook-succeeded" });
    old.extend([hook("was-hook", "pre-install"), config("gone", passing)]);
    let mut new = ["bundle", "was-hook", "gone", "foreign", "marked", "added"].map(plain).to_vec();
    new.extend([
        hook("pre", "pre-install,pre-upgrade"),
        hook("install", "pre-install"),
        hook("post", "post-install,post-upgrade"),
        config("kept", json!({ "helm.sh/hook": "pre-upgrade", "helm.sh/resource-policy": "keep" })),
    ]);
    let operator = "python3 -B python/shares_chart.py";
    let ended = test(
        &old,
        &new,
        &format!(
            "--schedules 1 --old-install manifests/farms.yaml --old-install $OLD --old-command '{operator}' \
         --check \"!objects.configmaps.exists(map, map.metadata.name in ['pre', 'install'])\" \
         --check \"objects.configmaps.filter(map, map.metadata.name in ['post', 'kept']).size() == 2\" -- {operator}"
        ),
    );
    ended.assert(
        0,
        &[
            "fails on ConfigMap bundle without --force-conflicts",
            ".data.ca",
            "fails on ConfigMap foreign without --take-ownership",
            "fails on ConfigMap was-hook without --take-ownership",
            "deletes ConfigMap pre, because it has become a hook",
            "deletes ConfigMap install, because it has become a hook; annotate the existing object",
            "deletes and recreates ConfigMap post, because it has become a hook",
            "deletes and recreates ConfigMap kept, because it has become a hook",
            "apart from the objects in the manifests, the upgraded cluster equals",
        ],
    );
    assert_eq!(ended.output.matches("warning: ").count(), 7, "{}", ended.output);
}

/// The options for an operator that runs in a pod, and hooks that send one request.
fn deployed() -> String {
    format!(
        "--nodes 1 --install pods/administrator.yaml --image 'operator={OPERATOR} a' \
         --image 'hook=python3 -B python/hook.py'"
    )
}

#[test]
#[ignore = "slow"]
fn failed_install_hook_fails_the_test() {
    if !can_run_python() {
        return;
    }
    let failing = |phase| job("migrate", phase, &["GET", "/missing"]);
    let mut unnamed = failing("post-install");
    unnamed["metadata"] =
        json!({ "generateName": "migrate", "annotations": unnamed["metadata"]["annotations"] });
    for (hook, phase) in [(failing("pre-install"), "pre"), (unnamed, "post")] {
        let title = format!("the {phase}-install hook Job migrate");
        test(&[], &[hook], &format!("{} --replay ''", deployed()))
            .assert(1, &[&title, "BackoffLimitExceeded"]);
    }
}

#[test]
#[ignore = "slow"]
fn install_hook_that_needs_an_ordinary_object_gets_a_warning() {
    if !can_run_python() {
        return;
    }
    let mut hook = job("migrate", "pre-install", &["GET", "/version"]);
    hook["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
        json!([{ "configMapRef": { "name": "settings" } }]);
    test(&[], &[config("settings", json!({})), hook], &format!("{} --replay ''", deployed()))
        .assert(
            0,
            &["Helm fails on the pre-install hook Job migrate: it needs ConfigMap settings"],
        );
}

#[test]
#[ignore = "slow"]
fn hook_that_races_with_the_rollout_is_named_and_runs_again() {
    if !can_run_python() {
        return;
    }
    // Only the new version creates this object, and it needs longer than the hook.
    let verify =
        job("verify", "post-upgrade", &["GET", "/api/v1/namespaces/default/configmaps/foreign"]);
    // This earlier hook would fail if it ran twice.
    let unlock =
        job("unlock", "post-upgrade", &["DELETE", "/api/v1/namespaces/default/configmaps/lock"]);
    let new = [config("lock", json!({})), unlock, verify];
    let slow = "sh -c 'sleep 30; exec python3 -B python/shares_chart.py'";
    let options = format!(
        "--nodes 1 --install pods/administrator.yaml --image \"operator={slow}\" \
         --image 'hook=python3 -B python/hook.py' --schedules 1 --old-image 'operator={OPERATOR} a' \
         --old-install manifests/farms.yaml --old-install pods/administrator.yaml --ignore 'configmaps/*' \
         --ignore 'farms/*'"
    );
    test(&[], &new, &options).assert(
        0,
        &["without --wait: during the rollout, the post-upgrade hook Job verify failed"],
    );
}

#[test]
#[ignore = "slow"]
fn install_hook_may_need_an_earlier_one() {
    if !can_run_python() {
        return;
    }
    // Both start together, and the first one removes the object that makes the second one fail.
    let mut first =
        job("a", "pre-install", &["DELETE", "/api/v1/namespaces/default/configmaps/lock"]);
    first["spec"]["template"]["spec"]["initContainers"] =
        json!([{ "name": "wait", "image": "hook", "args": ["GET", "/version"] }]);
    let second = job("b", "pre-install", &["ABSENT", "/api/v1/namespaces/default/configmaps/lock"]);
    test(
        &[],
        &[config("lock", json!({})), first, second],
        &format!("{} --schedules 1 --faults kill", deployed()),
    )
    .assert(0, &["the pre-install hook Job b succeeds only after"]);
}

#[test]
#[ignore = "slow"]
fn upgrade_that_empties_a_map_of_a_custom_resource_gets_a_warning() {
    if !can_run_python() {
        return;
    }
    let [old, new] = [json!({ "roof": "red" }), json!({})].map(|colours| {
        let map = json!({ "type": "object", "additionalProperties": { "type": "string" } });
        let schema = json!({ "type": "object", "properties": { "colours": map } });
        let barn = json!({ "apiVersion": "example.com/v1", "kind": "Barn", "metadata": { "name": "a" }, "colours": colours });
        [barns(schema), barn]
    });
    test(&old, &new, &upgrade_of_commands()).assert(
        0,
        &["Helm 4 fails on Barn a without --server-side=false", "equals a fresh installation"],
    );
}

fn barns(schema: Value) -> Value {
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } });
    let names = json!({ "plural": "barns", "kind": "Barn" });
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": "barns.example.com" },
        "spec": { "group": "example.com", "scope": "Namespaced", "names": names, "versions": [version] },
    })
}

fn upgrade_of_commands() -> String {
    format!(
        "--schedules 1 --old-install manifests/farms.yaml --old-install $OLD --old-command '{OPERATOR} a' -- {OPERATOR} a"
    )
}

#[test]
#[ignore = "slow"]
fn large_definition_belongs_to_the_old_release() {
    if !can_run_python() {
        return;
    }
    // Runs copy a definition of this size into etcd instead of installing it.
    let [old, new] = ["a", "b"]
        .map(|letter| barns(json!({ "type": "object", "description": letter.repeat(60_000) })));
    let ended = test(&[old], &[new], &upgrade_of_commands());
    ended.assert(0, &["equals a fresh installation"]);
    assert!(!ended.output.contains("warning"), "{}", ended.output);
}
