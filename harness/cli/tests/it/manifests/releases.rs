//! The action `release`: hooks, the deletion of old objects, and the ports of new pods.

use harness_scenario::Outcome;
use harness_scenario::outcome::{Severity, StepResult};

use crate::shop::{Shop, step};

/// web calls api at the address in a ConfigMap.
fn application(port: u16, version: u32) -> String {
    let workloads = ["web", "api"].map(|name| {
        format!(
            "---\n{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {name}}}, ports: [{{port: 80}}]}}}}
---\n{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{selector: {{matchLabels: {{app: {name}}}}},
  template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{containers: [{{name: {name}, image: '{name}:{version}',
  lifecycle: {{preStop: {{sleep: {{seconds: 3}}}}}}, envFrom: [{{configMapRef: {{name: addresses}}}}]}}]}}}}}}}}\n"
        )
    });
    let data = format!("{{API_URL: 'http://api:{port}'}}");
    format!(
        "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: addresses}}, data: {data}}}\n{}",
        workloads.concat()
    )
}

fn job(version: u32, annotations: &str, pod: &str) -> String {
    format!(
        "---\n{{apiVersion: batch/v1, kind: Job, metadata: {{name: migrate, annotations: {{{annotations}}}}},
  spec: {{template: {{spec: {{{pod} restartPolicy: Never, containers: [{{name: a, image: 'migrate:{version}'}}]}}}}}}}}\n"
    )
}

fn release(name: &str, old: &str, new: &str, later: &str) -> Outcome {
    let steps = step("+5s", "action = 'release'\nmanifest = 'new.yaml'") + later;
    let shop =
        Shop::with(name, &format!("service = [{{ name = 'web', calls = ['api'] }}]\n{steps}"));
    shop.write("shop.yaml", old);
    shop.write("new.yaml", new);
    let json = shop.folder.join("outcome.json");
    shop.prints("run", &["--json", &json.to_string_lossy()], &[]);
    Outcome::from_json(&std::fs::read_to_string(json).expect("a file")).expect("an outcome")
}

#[test]
#[ignore = "slow"]
fn hook_is_created_again_but_a_plain_job_is_immutable() {
    let hook = "helm.sh/hook: 'pre-install,Pre-Upgrade'";
    for (annotations, pod, expected) in [
        (hook.to_owned(), "", ""),
        (format!("{hook}, helm.sh/hook-delete-policy: hook-succeeded"), "", ""),
        (format!("{hook}, helm.sh/hook-delete-policy: hook-failed"), "", "already exists"),
        (hook.to_owned(), "serviceAccountName: missing,", "unfinished"),
        (String::new(), "", "field is immutable"),
    ] {
        let old = application(80, 1) + &job(1, &annotations, "");
        let new = application(80, 2) + &job(2, &annotations, pod);
        let step = &release("release-hooks", &old, &new, "").steps[0];
        match expected {
            "" => assert_eq!(step.result, StepResult::Effect, "{annotations}: {}", step.why),
            "unfinished" => assert_eq!(step.result, StepResult::Unfinished, "{}", step.why),
            _ => assert!(
                step.result == StepResult::Failed && step.why.contains(expected),
                "{}",
                step.why
            ),
        }
    }
}

#[test]
#[ignore = "slow"]
fn removed_object_is_deleted_unless_helm_would_keep_it() {
    let delete = step("+30s", "action = 'delete'\nobject = 'secret/old'");
    for (annotations, later_deletion) in [
        ("", StepResult::NoEffect),
        ("helm.sh/resource-policy: keep", StepResult::Effect),
        ("helm.sh/hook: pre-install", StepResult::Effect),
    ] {
        let secret = format!(
            "---\n{{apiVersion: v1, kind: Secret, metadata: {{name: old, annotations: {{{annotations}}}}}}}"
        );
        let outcome = release(
            "release-prunes",
            &(application(80, 1) + &secret),
            &application(80, 1),
            &delete,
        );
        assert_eq!(outcome.steps[1].result, later_deletion, "{annotations}");
    }
}

#[test]
#[ignore = "slow"]
fn wrong_port_in_a_config_map_reaches_only_new_pods() {
    let severity = |version| {
        release("release-ports", &application(80, 1), &application(81, version), "").severity
    };
    assert_eq!(severity(1), Severity::Ok);
    assert!(severity(2) > Severity::Ok);
}
