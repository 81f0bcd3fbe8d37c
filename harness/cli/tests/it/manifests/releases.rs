//! The action `release`: hooks, the deletion of old objects, and the ports of new pods.

use std::process::Command;

use harness_env::real::Machine;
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
    outcome_of(&shop)
}

fn outcome_of(shop: &Shop) -> Outcome {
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

const WEB: &str = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 3, selector: {matchLabels: {app: web}},
 template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: 'web:1', env: [{name: MODE, value: a}]}]}}}}
";

/// Starts a control plane for the rest of the test, and returns its URL.
#[expect(clippy::disallowed_methods, reason = "its clients are real processes")]
fn start_apiserver() -> String {
    let (sender, address) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let machine = Machine::new("test", std::env::temp_dir()).with_ip([127, 0, 0, 1].into());
            let listener = machine.env().listen_port(0).await.expect("a free port");
            sender.send(listener.local_addr()).expect("the test waits");
            mini_apiserver::cluster::Local::new()
                .run(listener, std::future::pending())
                .await
                .expect("it serves");
        });
    });
    format!("http://{}", address.recv().expect("it listens"))
}

#[test]
#[ignore = "slow"]
fn release_has_the_result_of_the_real_kubectl_and_helm() {
    if !test_support::requires("kubectl") || !test_support::requires("helm") {
        return;
    }
    let url = start_apiserver();
    let changes = [
        ("replicas: 3,", "", 6, [Some(1), Some(6)]),
        ("web:1", "web:2", 6, [Some(3), None]),
        ("replicas: 3,", "replicas: 3, strategy: {type: Recreate},", 3, [Some(3), None]),
        ("value: a}", "value: a}, {name: MODE, value: b}", 3, [Some(3), None]),
    ];
    for (number, (old, new, scaled, expected)) in changes.into_iter().enumerate() {
        for (tool, expected) in ["kubectl", "helm"].into_iter().zip(expected) {
            let scale = |at, replicas| {
                step(at, &format!("action = 'scale'\nservice = 'web'\nreplicas = {replicas}"))
            };
            let release = step("+10s", "action = 'release'\nmanifest = 'new.yaml'");
            let shop = Shop::with(
                "real-tools",
                &(scale("+1s", scaled) + &release + &scale("+30s", expected.unwrap_or(scaled))),
            );
            let scenario =
                std::fs::read_to_string(&shop.file).expect("a file").replace("+90s", "+40s");
            shop.write(
                "shop.toml",
                &scenario.replace("zones =", &format!("deploy-tool = '{tool}', zones =")),
            );
            shop.write("shop.yaml", WEB);
            shop.write("new.yaml", &WEB.replace(old, new));

            let space = format!("{tool}-{number}");
            let script = format!(
                "set -e; k() {{ kubectl -s {url} -n {space} \"$@\"; }}
                 helm() {{ cp $1 chart/templates/all.yaml; command helm upgrade --install --kube-apiserver {url} -n {space} web chart; }}
                 kubectl_apply() {{ k apply -f $1; }}; helm_apply() {{ helm $1; }}
                 mkdir -p chart/templates; echo '{{apiVersion: v2, name: web, version: 1.0.0}}' >chart/Chart.yaml
                 k create namespace {space}; {tool}_apply shop.yaml; k scale deployment web --replicas {scaled}
                 if {tool}_apply new.yaml; then k get deployment web -o 'jsonpath=replicas {{.spec.replicas}}'; fi"
            );
            let mut shell = Command::new("sh");
            let real = shell
                .args(["-c", &script])
                .current_dir(&shop.folder)
                .env("HOME", &shop.folder)
                .env_remove("KUBECONFIG");
            let real = real.output().expect("a shell");
            let printed = String::from_utf8_lossy(&real.stdout);
            let replicas =
                printed.rsplit_once("replicas ").and_then(|(_, count)| count.parse().ok());
            assert!(real.status.success() && replicas == expected, "{tool}, {new}: {real:?}");

            let steps = outcome_of(&shop).steps;
            assert_eq!(
                steps[1].result == StepResult::Failed,
                expected.is_none(),
                "{tool}, {new}: {}",
                steps[1].why
            );
            assert_eq!(steps[2].result, StepResult::NoEffect, "{tool}, {new}: the replicas differ");
        }
    }
}
