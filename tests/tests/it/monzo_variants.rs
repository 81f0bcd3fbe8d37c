//! The scenarios derived from `monzo-2017`: each bug on its own, and both in a short afternoon.

use anatomy::{Severity, scenario};
use harness_explore::response::policy;
use toml::{Table, Value};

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

/// Returns the keys of a scenario that affect a run.
fn inputs(name: &str) -> Table {
    let scenario = harness_scenario::find(name).unwrap_or_else(|error| panic!("{error}"));
    let mut file: Table = scenario.source.parse().expect("valid TOML");
    file.retain(|key, _| !["title", "summary", "phase", "reference"].contains(&key));
    for key in ["number", "factor", "act", "step"] {
        list(&mut file, key).iter_mut().for_each(|table| remove(table, &["doc"]));
    }
    remove(&mut file["rare-event"], &["doc"]);
    file
}

fn list<'t>(file: &'t mut Table, key: &str) -> &'t mut Vec<Value> {
    file[key].as_array_mut().expect("a list")
}

fn remove(table: &mut Value, keys: &[&str]) {
    table.as_table_mut().expect("a table").retain(|key, _| !keys.contains(&key));
}

#[test]
fn short_incident_differs_only_in_the_times_of_the_afternoon() {
    let [full, short] = ["monzo-2017", "monzo-2017-short"].map(|name| {
        let mut file = inputs(name);
        remove(list(&mut file, "act").last_mut().expect("an act"), &["starts", "ends"]);
        for step in list(&mut file, "step") {
            if step["act"].as_str() == Some("outage") {
                remove(step, &["at", "within"]);
            }
        }
        file
    });
    assert_eq!(short, full);
}

#[test]
fn variant_with_other_stuck_clients_only_adds_their_triggers() {
    let mut full = inputs("monzo-2017");
    full["factor"][0]["levels"].as_array_mut().expect("a list").push("grpc-1.0.0".into());
    let mut variant = inputs("../docs/incidents/monzo-2017-clients.toml");
    list(&mut variant, "step").retain(|step| step["actor"].as_str() != Some("chance"));
    let added = list(&mut variant, "factor").split_off(list(&mut full, "factor").len());
    assert!(added.iter().any(|factor| factor["name"].as_str() == Some("slow-restarts")));
    assert_eq!(variant, full);
}
