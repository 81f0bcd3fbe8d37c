//! Tests of the namer against a fake apiserver.

use std::time::Duration;

use crate::support::Lab;
use crate::support::apiserver::subsets;
use mini_mesh::Version::{V0_9_1, V1_0_0};
use tokio::time::Instant;

/// Starts three services with one pod each, and the service `new` with the subsets `empty`.
async fn lab(
    version: mini_mesh::Version,
    empty: &str,
) -> (Lab, Vec<crate::support::backend::Backend>) {
    let lab = Lab::new(version).await;
    let mut pods = Vec::new();
    for (name, n) in [("account", 1), ("ledger", 2), ("feed", 3)] {
        lab.api.put(name, subsets(&[n]));
        pods.push(lab.pod(n).await);
    }
    lab.api.put("new", empty);
    (lab, pods)
}

const ALL: [&str; 4] = ["account", "ledger", "feed", "new"];

#[tokio::test(start_paused = true)]
async fn null_subsets_make_all_services_unavailable_in_0_9_1() {
    let (lab, _pods) = lab(V0_9_1, "null").await;
    assert_eq!(lab.statuses(&ALL).await, [502; 4]);
    let started = Instant::now();
    let response = lab.get("ledger").await;
    assert_eq!(started.elapsed().as_secs(), 10, "the binding timeout");
    assert!(response.body.contains("exceeded 10.seconds"), "{}", response.body);
    assert!(response.head.contains("l5d-err: "), "{}", response.head);
}

#[tokio::test(start_paused = true)]
async fn null_subsets_make_only_their_own_service_unavailable_in_1_0_0() {
    let (lab, _pods) = lab(V1_0_0, "null").await;
    assert_eq!(lab.statuses(&ALL).await, [200, 200, 200, 502]);
    let response = lab.get("new").await;
    assert!(response.body.starts_with("No hosts are available for /svc/new"), "{}", response.body);
}

#[tokio::test(start_paused = true)]
async fn absent_subsets_have_the_effect_of_null() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    lab.api.put_absent("new");
    assert_eq!(lab.statuses(&["ledger"]).await, [502]);
    let (lab, _pods) = self::lab(V1_0_0, "[]").await;
    lab.api.put_absent("new");
    assert_eq!(lab.statuses(&["ledger"]).await, [200]);
}

#[tokio::test(start_paused = true)]
async fn empty_subsets_do_not_affect_other_services() {
    for version in [V0_9_1, V1_0_0] {
        let (lab, _pods) = lab(version, "[]").await;
        assert_eq!(lab.statuses(&ALL).await, [200, 200, 200, 502]);
    }
}

#[tokio::test(start_paused = true)]
async fn all_services_recover_within_ten_seconds_of_removing_null_subsets() {
    let (lab, _pods) = lab(V0_9_1, "null").await;
    // Afterwards the backoff between lists has reached its maximum.
    for _ in 0..30 {
        assert_eq!(lab.get("ledger").await.status, 502);
    }
    lab.api.remove("new");
    let removed = Instant::now();
    assert_eq!(lab.get("ledger").await.status, 200);
    assert!(removed.elapsed() <= Duration::from_secs(10), "{:?}", removed.elapsed());
    assert_eq!(lab.statuses(&ALL).await, [200, 200, 200, 502]);
    let routes = lab.admin("/admin/routes.json").await.body;
    let routes: serde_json::Value = serde_json::from_str(&routes).unwrap();
    assert!(routes["default"]["list_failures"].as_u64().unwrap() > 30);
    assert_eq!(routes["default"]["last_failure"], serde_json::Value::Null);
}

#[tokio::test(start_paused = true)]
async fn administration_port_shows_the_exception() {
    let (lab, _pods) = lab(V0_9_1, "null").await;
    lab.get("ledger").await;
    let routes = lab.admin("/admin/routes.json").await.body;
    let routes: serde_json::Value = serde_json::from_str(&routes).unwrap();
    assert_eq!(routes["default"]["state"], "pending");
    assert_eq!(
        routes["default"]["last_failure"],
        "java.lang.NullPointerException: subsets of endpoints new"
    );
    assert_eq!(lab.admin("/admin/ping").await.body, "pong", "the process is healthy");
}

#[tokio::test(start_paused = true)]
async fn watch_events_change_where_requests_go() {
    let (lab, pods) = lab(V0_9_1, "[]").await;
    let four = lab.pod(4).await;
    assert_eq!(lab.get("ledger").await.body, "2");
    lab.api.event("MODIFIED", "ledger", &subsets(&[4]));
    lab.settle().await;
    assert_eq!(lab.get("ledger").await.body, "4");
    assert_eq!((pods[1].requests(), four.requests()), (1, 1));
    lab.api.event("ADDED", "new", &subsets(&[1]));
    lab.api.event("DELETED", "feed", "null");
    lab.settle().await;
    assert_eq!(lab.statuses(&ALL).await, [200, 200, 502, 200]);
}

#[tokio::test(start_paused = true)]
async fn null_subsets_in_an_event_freeze_the_cache_in_0_9_1_only() {
    for (version, after) in [(V0_9_1, "2"), (V1_0_0, "4")] {
        let (lab, _pods) = lab(version, "[]").await;
        let _four = lab.pod(4).await;
        assert_eq!(lab.get("ledger").await.body, "2");
        lab.api.event("MODIFIED", "new", "null");
        lab.api.event("MODIFIED", "ledger", &subsets(&[4]));
        lab.settle().await;
        assert_eq!(lab.get("ledger").await.body, after);
        // The frozen proxy still reads the stream.
        assert_eq!(lab.api.watch_count(), 1);
        tokio::time::sleep(Duration::from_hours(1)).await;
        assert_eq!(lab.get("ledger").await.body, after, "it never recovers");
        let frozen = lab.admin("/admin/routes.json").await.body.contains("NullPointerException");
        assert_eq!(frozen, version == V0_9_1);
    }
}

#[tokio::test(start_paused = true)]
async fn new_watch_continues_at_the_version_of_the_last_event() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    lab.get("ledger").await;
    let listed = lab.api.version();
    lab.api.event("MODIFIED", "ledger", &subsets(&[1]));
    lab.settle().await;
    lab.api.end_watches();
    lab.settle().await;
    let path = "/api/v1/namespaces/default/endpoints";
    let watch = |version| format!("{path}?watch=true&resourceVersion={version}");
    assert_eq!(lab.api.targets(), [path.to_owned(), watch(listed), watch(listed + 1)]);
    lab.api.event("MODIFIED", "ledger", &subsets(&[3]));
    lab.settle().await;
    assert_eq!(lab.get("ledger").await.body, "3");
}

/// Moves `ledger`, adds `late` and removes `feed` without events.
async fn change_without_events(lab: &Lab) {
    lab.get("ledger").await;
    lab.api.requests();
    lab.api.put("ledger", subsets(&[1]));
    lab.api.put("late", subsets(&[1]));
    lab.api.remove("feed");
}

#[tokio::test(start_paused = true)]
async fn new_list_after_an_error_event_adds_and_removes_no_service() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    change_without_events(&lab).await;
    lab.api.raw("{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"code\":410}}\n");
    lab.api.end_watches();
    lab.settle().await;
    assert_eq!(lab.api.targets().len(), 2, "a list and a watch");
    assert_eq!(lab.get("ledger").await.body, "1");
    assert_eq!(lab.statuses(&["late", "feed"]).await, [502, 200]);
}

#[tokio::test(start_paused = true)]
async fn status_410_causes_a_new_list() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    change_without_events(&lab).await;
    lab.api.event("MODIFIED", "account", &subsets(&[1]));
    lab.settle().await;
    lab.api.gone_once();
    lab.api.end_watches();
    lab.settle().await;
    assert_eq!(lab.get("ledger").await.body, "1");
}

#[tokio::test(start_paused = true)]
async fn null_subsets_in_a_later_list_end_the_watch_in_0_9_1_only() {
    for (version, watches) in [(V0_9_1, 0), (V1_0_0, 1)] {
        let (lab, _pods) = lab(version, "[]").await;
        assert_eq!(lab.get("ledger").await.body, "2");
        lab.api.put("new", "null");
        lab.api.put("ledger", subsets(&[1]));
        // Without an event there is no version to continue from, so a new list follows.
        lab.api.end_watches();
        lab.settle().await;
        assert_eq!(lab.api.watch_count(), watches);
        // `ledger` precedes `new` in the list, so its change is applied.
        assert_eq!(lab.get("ledger").await.body, "1");
        lab.api.event("MODIFIED", "ledger", &subsets(&[3]));
        lab.settle().await;
        assert_eq!(lab.get("ledger").await.body, if version == V0_9_1 { "1" } else { "3" });
    }
}

#[tokio::test(start_paused = true)]
async fn lists_and_watches_are_retried_while_the_apiserver_responds_5xx() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    lab.api.list_status(Some(500));
    assert_eq!(lab.get("ledger").await.status, 502);
    lab.api.list_status(None);
    assert_eq!(lab.get("ledger").await.status, 200);
    lab.api.event("MODIFIED", "feed", &subsets(&[1]));
    lab.settle().await;
    lab.api.watch_status(Some(503));
    lab.api.end_watches();
    tokio::time::sleep(Duration::from_mins(5)).await;
    lab.api.watch_status(None);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(lab.api.watch_count(), 1);
    lab.api.event("MODIFIED", "ledger", &subsets(&[1]));
    lab.settle().await;
    assert_eq!(lab.get("ledger").await.body, "1");
}

#[tokio::test(start_paused = true)]
async fn forbidden_or_invalid_watch_is_never_retried() {
    for how in ["refused", "unreadable"] {
        let (lab, _pods) = lab(V1_0_0, "[]").await;
        assert_eq!(lab.get("ledger").await.body, "2");
        match how {
            "refused" => {
                lab.api.watch_status(Some(403));
                lab.api.end_watches();
            }
            _ => lab.api.raw("not json\n"),
        }
        lab.settle().await;
        lab.api.watch_status(None);
        lab.api.requests();
        tokio::time::sleep(Duration::from_hours(1)).await;
        assert_eq!(lab.api.requests(), [""; 0], "{how}");
        assert_eq!(lab.get("ledger").await.body, "2", "{how}: the frozen cache is still in use");
    }
}

#[tokio::test(start_paused = true)]
async fn list_has_no_timeout_if_the_apiserver_never_responds() {
    let (lab, _pods) = lab(V0_9_1, "[]").await;
    lab.api.silence();
    assert_eq!(lab.get("ledger").await.status, 502);
    tokio::time::sleep(Duration::from_hours(2)).await;
    let requests = lab.api.requests();
    assert_eq!(requests.len(), 1);
    assert!(requests[0].contains("authorization: Bearer secret\r\n"), "{}", requests[0]);
}
