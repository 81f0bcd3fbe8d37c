//! Changes each further factor of the incident. Every test plays the whole short incident.

use super::*;
use crate::short_incident::MESH_RESTART;

/// The settings are those of `docs/incidents/monzo-2017.md`, with the luck that its command finds.
#[test]
fn bank_of_500_services_loses_both_quotas_with_the_documented_luck() {
    let set = [
        "services=500",
        "workers=50",
        "controller-qps=300",
        "controller-burst=600",
        "etcd-restart=on@09:01:08",
        "branch.recipe=09:01:08=luck:6",
    ];
    assert_eq!(lost_quotas(&run_until("morning", &set)), ["secrets", "endpoints", "nodes"]);
}

#[test]
fn dead_watch_of_endpoints_has_no_symptom_before_the_deploy() {
    let outcome = shared_run(short_incident(), &[], 123);
    let losses = outcome.timeline.iter().filter(|entry| entry.kind == "etcd-client.quota.lost");
    let losses: Vec<_> = losses.map(|it| (it.field("client"), it.field("holder"))).collect();
    assert_eq!(losses, [(Some("endpoints"), Some("lease"))]);
    assert!(start_of(outcome, "partial").is_some_and(|at| (0..=10).contains(&at)));
    assert!(start_of(outcome, "total").is_some_and(|at| at > MESH_RESTART));
}

#[test]
fn no_quota_is_lost_without_a_restart_of_etcd_members() {
    let outcome = counterfactual(&["etcd-restart=off"]);
    assert_eq!(lost_quotas(outcome), [""; 0]);
    assert_eq!(outcome.severity, Severity::Ok);
}

#[test]
fn endpoints_client_keeps_quota_with_three_members_or_endpoints_lock() {
    for set in ["etcd-resize=off", "leader-lock=endpoints"] {
        // This is a question about chance.
        let outcome = shared_run(short_incident(), &[set], short_incident().seed);
        let resources = lost_quotas(outcome);
        assert!(resources.contains(&"secrets"), "the race occurs with {set}: {resources:?}");
        assert!(!resources.contains(&"endpoints"), "{set}");
        assert_eq!(outcome.severity, Severity::Ok, "{set}");
    }
}

#[test]
fn rollback_does_not_change_the_severity() {
    let outcome = counterfactual(&["ledger-rollback=off"]);
    assert!(!has_event(outcome, "step.rollback"));
    assert_eq!(outcome.severity, Severity::Total);
    assert_eq!(start_of(outcome, "partial"), Some(0));
    assert!(is_ended_by(DELETION, outcome));
}

#[test]
fn proxies_do_not_start_and_outage_stays_partial_without_apiserver_restart() {
    let outcome = counterfactual(&["apiserver-restart=off"]);
    assert!(has_event(outcome, "step.restart-mesh") && !has_event(outcome, "mesh.restarted"));
    assert_eq!((outcome.severity, recovered_at(outcome)), (Severity::Partial, None));
}

#[test]
fn lost_quota_has_no_effect_without_the_deploy() {
    let outcome = counterfactual(&["ledger-deploy=off"]);
    assert!(lost_quotas(outcome).contains(&"endpoints"), "the latent condition exists");
    assert_eq!(outcome.severity, Severity::Ok);
    assert!(!has_event(outcome, "step.restart-mesh"));
}

#[test]
fn outage_stays_partial_without_the_empty_service() {
    let outcome = counterfactual(&["empty-service=off"]);
    assert!(lost_quotas(outcome).contains(&"endpoints"));
    assert_eq!(outcome.severity, Severity::Partial);
    assert_eq!(start_of(outcome, "partial"), Some(0));
    assert!(has_event(outcome, "mesh.restarted"), "new proxies can parse every list");
    assert!(is_ended_by(APISERVER_RESTART, outcome), "{:?}", phases(outcome));
}

#[test]
fn outage_is_partial_with_an_apiserver_that_never_writes_null() {
    let outcome = counterfactual(&["kubernetes=1.5"]);
    let resources = lost_quotas(outcome);
    assert!(resources.contains(&"endpoints") && resources.contains(&"secrets"), "{resources:?}");
    assert_eq!(outcome.severity, Severity::Partial);
    assert_eq!(start_of(outcome, "partial"), Some(0));
    assert!(is_ended_by(APISERVER_RESTART, outcome), "{:?}", phases(outcome));
}

#[test]
fn null_in_watch_events_breaks_the_mesh_without_a_lost_quota() {
    let outcome = counterfactual(&["kubernetes=1.8", "etcd-client=grpc-1.0.5"]);
    assert_eq!(lost_quotas(outcome), [""; 0]);
    let morning = outcome.acts.iter().find(|act| act.name == "morning").expect("an act");
    let frozen = outcome.timeline.iter().filter(|entry| entry.kind == "mesh.namer.frozen");
    assert_eq!(frozen.filter(|entry| entry.at < morning.start).count(), 6, "every proxy");
    assert!(
        success_ratio(outcome, "app-feed") < 0.9,
        "the mesh does not find the pods that started in the morning"
    );
}

#[test]
fn kubernetes_1_10_freezes_the_mesh_early_and_the_outage_is_total() {
    let outcome = counterfactual(&["kubernetes=1.10"]);
    let morning = outcome.acts.iter().find(|act| act.name == "morning").expect("an act");
    let frozen = outcome.timeline.iter().filter(|entry| entry.kind == "mesh.namer.frozen");
    assert_eq!(frozen.filter(|entry| entry.at < morning.start).count(), 6, "every proxy");
    assert_eq!(outcome.severity, Severity::Total);
    assert!(start_of(outcome, "total").is_some_and(|at| at > MESH_RESTART));
    assert!(is_ended_by(DELETION, outcome));
}

#[test]
fn outage_stays_total_if_the_empty_service_is_not_deleted() {
    let outcome = counterfactual(&["delete-empty-service=off"]);
    assert_eq!(outcome.severity, Severity::Total);
    assert_eq!(recovered_at(outcome), None);
}

#[test]
fn failed_canary_prevents_the_restart_of_the_other_proxies() {
    let outcome = counterfactual(&["mesh-restart=canary"]);
    assert!(has_event(outcome, "step.restart-mesh") && has_event(outcome, "mesh.canary.failed"));
    assert!(!has_event(outcome, "mesh.restarted"));
    assert_eq!(outcome.severity, Severity::Partial);
}

#[test]
fn restart_of_a_healthy_mesh_causes_a_total_outage() {
    let outcome =
        counterfactual(&["mesh-restart=forced", "etcd-client=grpc-1.0.5", "ledger-deploy=off"]);
    assert_eq!(outcome.severity, Severity::Total);
    let (partial, total) = (start_of(outcome, "partial"), start_of(outcome, "total"));
    assert!(partial.or(total).is_some_and(|at| at >= MESH_RESTART), "{partial:?}");
    assert!(is_ended_by(DELETION, outcome));
}

#[test]
fn card_payments_fail_with_the_ledger_without_stand_in() {
    let outcome = counterfactual(&["standin=off"]);
    // The ratio includes the acts before the deploy. With the stand-in, it is 1.
    assert!(success_ratio(outcome, "card-payment") < 0.7);
}
