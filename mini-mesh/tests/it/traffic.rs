//! Tests of requests to pods that fail, respond with errors or do not respond.

use std::time::Duration;

use crate::support::apiserver::subsets;
use crate::support::{Lab, MESH};
use mini_mesh::Version::{V0_9_1, V1_0_0};
use tokio::time::Instant;

/// Returns a lab with the service `ledger` on these pods, which do not run yet.
async fn lab(pods: &[u8]) -> Lab {
    let lab = Lab::new(V1_0_0).await;
    lab.api.put("ledger", subsets(pods));
    lab
}

#[tokio::test(start_paused = true)]
async fn requests_are_balanced_over_pods_with_one_connection_each() {
    let lab = lab(&[1, 2]).await;
    let (one, two) = (lab.pod(1).await, lab.pod(2).await);
    for _ in 0..100 {
        assert_eq!(lab.get("ledger").await.status, 200);
    }
    assert!(one.requests() > 30 && two.requests() > 30, "{} {}", one.requests(), two.requests());
    assert_eq!((one.connections(), two.connections()), (1, 1), "connections are reused");
}

#[tokio::test(start_paused = true)]
async fn proxy_forwards_bodies_and_rejects_one_above_the_limit() {
    let lab = lab(&[1]).await;
    let _one = lab.pod(1).await;
    let post = |body: &str| {
        let length = body.len();
        let head = "POST http://ledger/transfer HTTP/1.1\r\nhost: x\r\nconnection: close";
        format!("{head}\r\ncontent-length: {length}\r\n\r\n{body}")
    };
    let response = lab.send(MESH, &post("hello")).await;
    assert_eq!((response.status, &*response.body), (200, "1hello"));
    assert!(response.head.contains("via: 1.1 linkerd"), "{}", response.head);
    // The pod's response is one byte longer than the request.
    let largest = lab.send(MESH, &post(&"x".repeat((5 << 20) - 1))).await;
    assert_eq!((largest.status, largest.body.len()), (200, 5 << 20));
    assert_eq!(lab.send(MESH, &post(&"x".repeat(5 << 20))).await.status, 502);
    let huge =
        "POST / HTTP/1.1\r\nhost: ledger\r\nconnection: close\r\ncontent-length: 5242881\r\n\r\n";
    assert_eq!(lab.send(MESH, huge).await.status, 413);
    let without_host = "GET / HTTP/1.0\r\n\r\n";
    assert_eq!(lab.send(MESH, without_host).await.status, 400);
}

#[tokio::test(start_paused = true)]
async fn request_to_a_stopped_pod_is_requeued_to_another() {
    let lab = lab(&[1, 2]).await;
    let (one, two) = (lab.pod(1).await, lab.pod(2).await);
    lab.get("ledger").await;
    drop(one);
    lab.settle().await;
    for _ in 0..50 {
        assert_eq!(lab.get("ledger").await.body, "2");
    }
    assert!(two.requests() >= 50);
    assert!(lab.admin("/admin/clients.json").await.body.contains("\"dead\""));
}

#[tokio::test(start_paused = true)]
async fn request_to_an_unreachable_address_fails_when_it_is_marked_dead_in_1_0_0() {
    let lab = lab(&[9]).await;
    // Five failures mark the endpoint. The second request gets one attempt.
    for seconds in [5, 1] {
        let started = Instant::now();
        let response = lab.get("ledger").await;
        assert_eq!((response.status, started.elapsed().as_secs()), (502, seconds));
        assert!(response.body.contains("connection timed out"), "{}", response.body);
    }
}

#[tokio::test(start_paused = true)]
async fn connecting_to_many_unreachable_addresses_ends_with_the_binding_timeout() {
    for version in [V0_9_1, V1_0_0] {
        let lab = Lab::new(version).await;
        lab.api.put("ledger", subsets(&[7, 8, 9]));
        let started = Instant::now();
        let response = lab.get("ledger").await;
        assert_eq!((response.status, started.elapsed().as_secs()), (502, 10));
        assert!(response.body.contains("exceeded 10.seconds"), "{}", response.body);
    }
}

#[tokio::test(start_paused = true)]
async fn all_services_share_one_retry_budget_in_0_9_1() {
    let lab = Lab::new(V0_9_1).await;
    lab.api.put("refusing", subsets(&[1]));
    lab.api.put("ledger", subsets(&[9]));
    drop(lab.pod(1).await);
    lab.settle().await;
    // Each refusal is retried at once, which empties the budget for ten seconds.
    assert_eq!(lab.get("refusing").await.status, 502);
    let started = Instant::now();
    assert_eq!((lab.get("ledger").await.status, started.elapsed().as_secs()), (502, 5));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let retried = tokio::time::timeout(Duration::from_secs(60), lab.get("ledger")).await;
    assert!(retried.is_err(), "the reserve pays for one retry a second");
}

#[tokio::test(start_paused = true)]
async fn dead_pod_is_probed_and_used_again_after_recovery() {
    let lab = lab(&[1]).await;
    let one = lab.pod(1).await;
    one.set_status(500);
    for _ in 0..5 {
        assert_eq!(lab.get("ledger").await.status, 500);
    }
    assert!(lab.admin("/admin/clients.json").await.body.contains("\"dead\""));
    one.set_status(200);
    assert_eq!(lab.get("ledger").await.status, 200, "a dead pod is used if all are dead");
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(lab.get("ledger").await.status, 200);
    assert!(lab.admin("/admin/clients.json").await.body.contains("\"alive\""));
}

#[tokio::test(start_paused = true)]
async fn request_has_no_timeout_if_the_pod_never_responds() {
    let lab = lab(&[1]).await;
    let one = lab.pod(1).await;
    one.set_status(0);
    let hour = Duration::from_hours(1);
    assert!(tokio::time::timeout(hour, lab.get("ledger")).await.is_err());
    assert_eq!(one.requests(), 1);
}

#[tokio::test(start_paused = true)]
async fn request_that_may_have_reached_the_service_is_not_requeued() {
    let lab = lab(&[1, 2]).await;
    let (one, two) = (lab.pod(1).await, lab.pod(2).await);
    one.set_status(0);
    two.set_status(0);
    let kill = async {
        lab.settle().await;
        let seen = (one.requests(), two.requests());
        drop((one, two));
        seen
    };
    let (response, seen) = tokio::join!(biased; lab.get("ledger"), kill);
    assert_eq!(response.status, 502);
    assert_eq!(seen.0 + seen.1, 1);
}

#[tokio::test(start_paused = true)]
async fn empty_body_keeps_its_length() {
    let lab = lab(&[1]).await;
    let pod = lab.pod(1).await;
    for (method, framing) in [
        ("POST", "content-length: 0\r\n"),
        ("DELETE", "content-length: 0\r\n"),
        ("PUT", "transfer-encoding: chunked\r\n\r\n0\r\n"),
        ("GET", ""),
    ] {
        let request =
            format!("{method} / HTTP/1.1\r\nhost: ledger\r\nconnection: close\r\n{framing}\r\n");
        assert_eq!(lab.send(MESH, &request).await.status, 200);
        assert_eq!(pod.last_head().contains("content-length: 0"), !framing.is_empty(), "{method}");
    }
}
