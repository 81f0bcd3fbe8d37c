//! A test is inconclusive if a real cluster would do something with the manifests that it leaves out.

use super::{Ended, shell};
use crate::real_programs::can_run_python;

/// Tests a correct operator in a pod, with more manifests.
fn test(manifests: &str, options: &str) -> Ended {
    shell(&format!(
        "cat >$OUT/more.yaml <<'END'\n{manifests}\nEND\n\
         anatomy test --install pods/administrator.yaml --install $OUT/more.yaml --timeout 1m --schedules 0 \
         --apply manifests/wish-1.yaml --image 'operator=python3 -B python/steps_merged.py' {options}"
    ))
}

#[test]
#[ignore = "slow"]
fn policy_that_restricts_the_egress_of_the_operator_is_inconclusive() {
    if !can_run_python() {
        return;
    }
    let policy = |spec: &str| {
        format!(
            "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: p}}, spec: {spec}}}"
        )
    };
    let denial = policy("{podSelector: {}, policyTypes: [Egress]}");
    test(&denial, "").assert(2, &["the NetworkPolicy default/p restricts", "--skip-check egress"]);
    test(&denial, "--skip-check egress").assert(0, &[]);
    for (spec, status) in [
        ("{podSelector: {matchLabels: {app: operator}}, egress: [{ports: [{port: 53}]}]}", 2),
        ("{podSelector: {matchLabels: {app: other}}, policyTypes: [Egress]}", 0),
        ("{podSelector: {}, egress: [{}]}", 0),
        ("{podSelector: {}, policyTypes: [Ingress]}", 0),
    ] {
        test(&policy(spec), "").assert(status, &[]);
    }
}

#[test]
#[ignore = "slow"]
fn hook_or_matching_webhook_without_code_is_inconclusive() {
    if !can_run_python() {
        return;
    }
    let hook = |phase: &str| {
        format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: migrate, annotations: {{helm.sh/hook: {phase}}}}}, \
             spec: {{template: {{spec: {{restartPolicy: Never, containers: [{{name: main, image: busybox}}]}}}}}}}}"
        )
    };
    test(&hook("pre-install"), "")
        .assert(2, &["migrate has not run: its image `busybox` has no binary"]);
    test(&hook("post-install"), "--skip-check missing-code").assert(0, &[]);
    test(&hook("test"), "").assert(0, &[]);
    let webhook = |resource: &str, selector: &str| {
        format!(
            "{{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {{name: a}}, \
             webhooks: [{{name: a.example.com, admissionReviewVersions: [v1], sideEffects: None, failurePolicy: Ignore, \
             clientConfig: {{service: {{name: a, namespace: default}}}}, objectSelector: {{matchLabels: {{{selector}}}}}, \
             rules: [{{apiGroups: [''], apiVersions: [v1], resources: [{resource}], operations: [CREATE]}}]}}]}}"
        )
    };
    test(&webhook("configmaps", ""), "")
        .assert(2, &["the webhook a.example.com has not judged configmaps/"]);
    test(&webhook("configmaps", "a: b"), "").assert(0, &[]);
    test(&webhook("services", ""), "").assert(0, &[]);
}
