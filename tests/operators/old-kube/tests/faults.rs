//! The operator builds its client from the service of the test.

use anatomy::{ClientSettings, Manifests, OperatorTest};
use kube::Client;

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, labels: {publish: 'yes'}}}";

fn test(ignores_errors: bool) -> OperatorTest {
    let map = || Manifests::parse("map", MAP.as_bytes()).expect("a manifest");
    anatomy::operator_with(move |to| {
        old_kube_operator::run(Client::new(to.apiserver(), to.namespace()), ignores_errors)
    })
    .client(ClientSettings::kube(0))
    .apply(map())
    .delete(map())
}

#[test]
fn correct_operator_passes() {
    test(false).schedules(20).test();
}

#[test]
fn ignored_error_is_found_unless_the_client_repeats_the_request() {
    let failure = test(true).faults(["unavailable"]).run().expect_err("the operator is faulty");
    assert_eq!(failure.schedule(), "unavailable@DELETE configmaps/kube-public/a");
    assert_eq!(failure.details(), ["configmaps/kube-public/a should not exist"]);
    test(true).client(ClientSettings::kube(5)).replay(&failure.schedule());
}
