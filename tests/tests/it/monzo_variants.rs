//! The scenarios derived from `monzo-2017`: each bug on its own, and both in a short afternoon.

use anatomy::{Severity, scenario};
use harness_explore::response::policy;

#[test]
fn lost_grpc_quota_breaks_the_next_deploy() {
    let outcome = scenario("grpc-quota").run();
    assert_eq!(outcome.severity(), Severity::Partial);
    assert!(outcome.has_recovered());
    insta::assert_snapshot!(outcome);
}

#[test]
#[ignore = "slow"]
fn deploy_is_harmless_with_grpc_1_0_5_or_without_a_stream_limit() {
    for fix in ["etcd-client=grpc-1.0.5", "etcd=3.1.8"] {
        let outcome = scenario("grpc-quota").set(fix).run();
        assert_eq!(outcome.severity(), Severity::Ok, "{outcome}");
    }
}

#[test]
fn null_endpoints_break_every_restarted_proxy() {
    let outcome = scenario("endpoints-null").run();
    assert_eq!(outcome.severity(), Severity::Total);
    assert!(outcome.has_recovered());
    insta::assert_snapshot!(outcome);
}

#[test]
#[ignore = "slow"]
fn mesh_restart_causes_no_outage_with_linkerd_1_0_0_or_without_the_null() {
    for fix in ["linkerd=1.0.0", "kubernetes=1.5", "empty-service=off"] {
        let outcome = scenario("endpoints-null").set(fix).run();
        assert!(outcome.severity() < Severity::Partial, "{outcome}");
    }
}

/// `monzo.rs` tests the fixes.
#[test]
#[ignore = "slow"]
fn response_to_the_lost_quota_triggers_the_null() {
    let outcome = scenario("monzo-2017-short").run();
    assert_eq!(outcome.severity(), Severity::Total);
    insta::assert_snapshot!(outcome);
}

#[test]
fn built_in_policies_fit_their_scenarios() {
    for (name, _) in harness_scenario::POLICIES {
        let scenario = harness_scenario::find(name).expect("a built-in scenario");
        for policy in policy::built_in(&scenario) {
            policy.settings(&scenario, &scenario.defaults()).expect(name);
        }
    }
}

#[test]
fn other_client_failures_are_triggered_before_the_deploy() {
    let variant = harness_scenario::find("../docs/incidents/monzo-2017-clients.toml");
    let variant = variant.unwrap_or_else(|error| panic!("{error}"));
    let first = variant.main_act().steps.iter().take_while(|step| step.actor == "chance");
    assert_eq!(first.count(), 8);
}
