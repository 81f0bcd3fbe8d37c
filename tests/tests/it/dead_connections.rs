//! Kubernetes 1.35 clients leave a dead API connection after 45 s.

use harness_scenario::outcome::StepResult::Effect;

use crate::small_scenarios::{self, Run, Step};

const ROLLOUT: Step = (65, "deploy", "service = 'api', version = '2'");
const DROP: &str = "from = 'all', to = 'load-balancer'";

/// A Deployment and its Service. The hook lets a rollout finish without failed requests.
fn manifests(name: &str) -> String {
    let template = "
{apiVersion: apps/v1, kind: Deployment, metadata: {name: NAME}, spec: {
  replicas: 3, selector: {matchLabels: {app: NAME}}, template: {metadata: {labels: {app: NAME}}, spec: {
    containers: [{name: NAME, image: 'example/NAME:1', lifecycle: {preStop: {sleep: {seconds: 5}}},
      readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 5}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: NAME}, spec: {
  selector: {app: NAME}, ports: [{port: 80, targetPort: 8080}]}}
";
    template.replace("NAME", name)
}

/// Runs two masters and two services behind kube-proxy.
fn run(tables: &str, steps: &[Step]) -> Run {
    let manifests = ["web", "api"].map(manifests).join("---");
    let system = format!(
        "manifests = {manifests:?}
        {tables}
        cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 2 }}
        number = [{{ name = 'workers', default = 3, min = 3, max = 3 }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'visits', entry = 'app', path = ['web', 'api'], rate = 1, objective = 0.99 }}]"
    );
    small_scenarios::run(&system, 2, steps)
}

#[test]
#[ignore = "slow"]
fn rollout_a_minute_after_losing_api_connections_fails_no_request() {
    for fault in [
        (5, "power-off", "on = 'master-1'"),
        (5, "power-off", "on = 'master-2'"),
        (5, "partition", "from = 'master-1', to = 'load-balancer'"),
        (5, "drop-connections", DROP),
    ] {
        let run = run("", &[fault, ROLLOUT]);
        assert_eq!(run.results(), [Effect; 2], "{}", run.page());
        assert_eq!(run.failures_since(0), 0, "{}", run.page());
        assert!(run.times("node.lost").is_empty(), "{}", run.page());
    }
}

#[test]
fn rule_sees_a_change_after_its_connection_was_dropped() {
    let rule = "rule = [{ action = 'power-off', on = 'node-1', times = 1, \
                when = 'objects.deployments.exists(it, it.spec.replicas == 4)' }]";
    let scale = (65, "scale", "service = 'api', replicas = 4");
    let run = run(rule, &[(5, "drop-connections", DROP), scale]);
    assert_eq!(run.results(), [Effect; 3], "{}", run.page());
}
