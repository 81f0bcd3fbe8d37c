//! Damage that the end state does not show, and the operator's own manifests.

use anatomy::OperatorTest;
use anatomy::http::Response;
use example_operators::credentials::{self, OnError};
use serde_json::from_slice;

use crate::{assert_fails, assert_passes, create_database, with_database};

pub fn test(on_error: OnError) -> OperatorTest {
    with_database(anatomy::operator(move |client| credentials::run(client, on_error)))
}

#[test]
fn password_that_is_generated_again_is_found() {
    let parts = [
        "secrets/default/users: .data.password changes from",
        "responds to GET secrets/default/users#2 with",
    ];
    assert_eq!(assert_fails(test(OnError::Generate), &parts).check(), "written-once");
}

#[test]
fn output_that_is_empty_for_a_while_is_found() {
    assert_fails(
        test(OnError::Empty),
        &[r#"configmaps/default/users: .data.size changes from "10Gi" to """#],
    );
}

#[test]
#[ignore = "slow"]
fn permission_that_only_an_error_needs_is_found() {
    let failure = assert_fails(
        test(OnError::Report).install("deploy/operator.yaml"),
        &["lacks permission for POST events/default/*", r#"cannot create resource "events""#],
    );
    assert_eq!(failure.faults(), ["server-error"]);
    let summary = test(OnError::Report)
        .faults(["server-error"])
        .schedules(10)
        .run()
        .expect("it may do everything");
    assert_eq!(
        summary.requests.keys().filter(|request| request.contains("events")).count(),
        1,
        "{summary:?}"
    );
}

#[test]
fn summary_lists_unused_permissions_and_left_out_webhooks() {
    let test = || test(OnError::Retry).install("deploy").schedules(5);
    let failure = test().coverage().expect_err("it is inconclusive").to_string();
    assert!(failure.contains("the webhook databases.example.com has not judged"), "{failure}");
    let coverage = test().skip_check("missing-code").coverage().expect("no violation");
    assert_eq!(
        Vec::from_iter(&coverage.unused_permissions),
        ["delete secrets (Role default/credentials)"]
    );
    assert!(
        coverage.to_string().contains("warning: the manifests' webhooks are skipped"),
        "{coverage}"
    );
}

#[test]
#[ignore = "slow"]
fn webhook_is_called_and_can_be_down() {
    let test = || {
        let test = test(OnError::Retry).install("deploy").webhooks(|_, request| async move {
            assert_eq!(request.uri().path(), "/validate");
            Response::new(
                credentials::review(&from_slice(request.body()).expect("a review")).to_string(),
            )
        });
        test.workload(|client| async move {
            let refusal =
                create_database(client.clone(), 0).await.expect_err("the webhook refuses it");
            assert!(refusal.to_string().contains("no replicas"), "{refusal}");
            create_database(client, 1).await
        })
    };
    let timeline =
        test().try_replay("webhook-outage@POST secrets/default/users").expect("a schedule");
    let timeline = timeline.expect("the operator tries again");
    assert!(
        timeline.contains("users/status → 500") && !timeline.contains("no effect"),
        "{timeline}"
    );
    assert_passes(test(), 60);
}
