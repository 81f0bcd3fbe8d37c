//! A report begins with the signs that an operator does not do its work even without faults.

use anatomy::{Manifests, OperatorTest};
use kube::Client;

use crate::findings::{TIMEOUT, create, named};
use crate::pause;

/// Returns the test of an operator that fails for ever, and the custom resource of its workload.
fn never_ready() -> (OperatorTest, Manifests) {
    let definition = "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: ts.a.io},
        spec: {group: a.io, scope: Cluster, names: {plural: ts, kind: T}, versions: [{name: v1, served: true,
        storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}";
    let unready = "{apiVersion: a.io/v1, kind: T, metadata: {name: t},
        status: {conditions: [{type: Ready, status: 'False', reason: NoQuorum}]}}";
    let [definition, unready] =
        [definition, unready].map(|it| Manifests::parse("t", it.as_bytes()).expect("valid"));
    let run = async |client: Client| {
        while create(&client, named("No_Name")).await.is_err() {
            pause(10).await;
        }
    };
    let test = anatomy::operator(run).install_manifests(definition).apply(unready.clone());
    (test.timeout(TIMEOUT).schedules(0), unready)
}

#[test]
fn run_without_faults_that_ends_unready_and_in_errors_is_the_first_warning() {
    let text = never_ready().0.findings().to_string();
    let lines = Vec::from_iter(text.lines().take(3));
    assert!(
        lines[0].starts_with("warning: the baseline ends with a repeated error")
            && lines[0].ends_with("→ 422"),
        "{text}"
    );
    assert_eq!(lines[1], "warning: in the baseline, ts/t ends with Ready=False: NoQuorum");
    assert!(lines[2].ends_with("writes nothing after workload step 1"), "{text}");
}

#[test]
fn warning_about_a_deleted_object_says_so_and_an_error_warns_once() {
    let (test, unready) = never_ready();
    let warnings = test.delete(unready).findings().warnings;
    assert_eq!(warnings.iter().filter(|it| it.contains("→ 422")).count(), 1, "{warnings:?}");
    let expected = "before the deletion in step 2, ts/t has Ready=False in the baseline: NoQuorum";
    assert_eq!(warnings.last().map(String::as_str), Some(expected));
}

#[test]
fn network_policy_gets_a_warning_even_if_it_is_deleted_later() {
    let [installed, applied] = ["installed", "applied"].map(|name| {
        let policy = format!(
            "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: {name}}},
            spec: {{podSelector: {{}}, policyTypes: [Egress]}}}}"
        );
        Manifests::parse(name, policy.as_bytes()).expect("valid")
    });
    let test = never_ready()
        .0
        .skip_check("rejected-writes")
        .skip_check("egress")
        .install_manifests(installed);
    let findings = test.apply(applied.clone()).delete(applied).findings();
    let warnings = findings.coverage.expect("a search").warnings;
    for name in ["installed", "applied"] {
        let expected = format!("the NetworkPolicy default/{name} is not enforced");
        assert!(warnings.contains(&expected), "{warnings:?}");
    }
}

#[test]
fn state_has_the_kind_of_a_custom_resource() {
    let state = never_ready()
        .0
        .skip_check("rejected-writes")
        .show_state()
        .findings()
        .state
        .expect("the objects");
    assert_eq!(state["a.io/ts/t"]["kind"], "T");
}

#[test]
fn write_that_is_rejected_for_ever_fails_with_the_apiservers_message() {
    let failure = never_ready().0.run().expect_err("the name is invalid");
    assert_eq!(failure.check(), "rejected-writes");
    assert!(failure.details()[0].contains("metadata.name: Invalid value"), "{failure}");
    never_ready().0.skip_check("rejected-writes").test();
}
