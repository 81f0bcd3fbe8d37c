//! Tests of the alerts.

use std::time::Duration;

use harness_sim::run;
use tokio::time::sleep;

use super::support::*;
use crate::base::http::Client;
use crate::services::monitor::Alert;

async fn firing(bank: &Bank) -> Vec<String> {
    let monitor = bank.web("monitor");
    on(bank.world, "customers", move |env| async move {
        let response = Client::new(&env).get(monitor, "/alarms", Duration::from_secs(5)).await;
        let alerts: Vec<Alert> = response.expect("the monitor responds").read().expect("a list");
        alerts.into_iter().map(|alert| alert.journey).collect()
    })
    .await
}

#[test]
fn alert_fires_for_a_failing_journey_and_resolves_after_recovery() {
    let report = run(machines(1), |world| async move {
        let bank = Bank::start(world, true);
        let _doors = bank.start_clients();
        sleep(Duration::from_mins(2)).await;
        assert_eq!(firing(&bank).await, [""; 0]);
        bank.kill("ledger");
        sleep(Duration::from_secs(60)).await;
        let alerts = firing(&bank).await;
        assert!(alerts.contains(&"current-payment".to_owned()), "{alerts:?}");
        assert!(!alerts.contains(&"prepaid-payment".to_owned()), "{alerts:?}");
        bank.start_service("ledger");
        sleep(Duration::from_secs(90)).await;
        assert_eq!(firing(&bank).await, [""; 0]);
    });
    let pager = report.events.iter().filter(|event| event.machine == "monitor");
    let current = pager.filter(|event| event.fields["journey"] == "current-payment");
    let changes: Vec<_> = current.map(|e| (e.kind.as_str(), e.at.as_secs() / 60)).collect();
    assert_eq!(changes, [("alarm.raised", 2), ("alarm.cleared", 4)]);
}

#[test]
fn health_check_alert_fires_alone_if_the_edge_service_is_down() {
    run(machines(2), |world| async move {
        let bank = Bank::start(world, true);
        let _doors = bank.start_clients();
        sleep(Duration::from_mins(2)).await;
        bank.kill("edge");
        sleep(Duration::from_secs(90)).await;
        assert_eq!(firing(&bank).await, ["health-check"]);
        bank.start_service("edge");
        sleep(Duration::from_secs(90)).await;
        assert_eq!(firing(&bank).await, [""; 0]);
    });
}
