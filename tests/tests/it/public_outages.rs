//! The outages from capacity, DNS, load and webhooks. The timeline of each is a snapshot, and the fix that
//! its authors name prevents it.

use harness_scenario::outcome::Severity;

use crate::etcd_scenarios::{render, run};

fn check(name: &str, fix: &str) {
    let outcome = run(name, &[], None);
    insta::assert_snapshot!(name, render(&outcome));
    assert!(outcome.severity >= Severity::Partial);
    let fixed = run(name, &[fix], None);
    assert!(fixed.severity < Severity::Partial, "{}", render(&fixed));
}

#[test]
#[ignore = "slow"]
fn agents_overload_the_apiservers_and_dns_fails_later() {
    check("openai-2024", "dns-without-api=none");
}

#[test]
#[ignore = "slow"]
fn retries_make_dns_run_out_of_memory_again_and_again() {
    check("zalando-2019", "dns-cache=30s");
}

#[test]
#[ignore = "slow"]
fn each_replacement_preempts_the_next_pod() {
    check("grafana-2019", "ingester-priority=2000");
}

#[test]
#[ignore = "slow"]
fn wide_webhook_stops_an_upgrade_and_repair_destroys_the_nodes() {
    check("jetstack-2019", "webhook-resources=services");
}

#[test]
#[ignore = "slow"]
fn retry_storm_outlasts_its_trigger_unless_retries_have_a_budget() {
    let storm = run("retry-storm", &[], None);
    insta::assert_snapshot!("retry-storm", render(&storm));
    assert!(storm.severity >= Severity::Partial);
    // The backlog of the default pause is a one-minute outage by itself.
    assert!(run("retry-storm", &["fault-length=10"], None).severity >= Severity::Partial);
    let fixed = run("retry-storm", &["fault-length=10", "retry-budget=10%"], None);
    assert!(fixed.severity < Severity::Partial, "{}", render(&fixed));
}
