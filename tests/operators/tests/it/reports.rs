//! A report shows the cause of its finding.

use std::future::pending;
use std::hash::{BuildHasher, RandomState};

use anatomy::{Failure, Manifests, OperatorTest};
use kube::Client;
use serde_json::json;

use crate::findings::{TIMEOUT, create, named, with_wishes};
use crate::verdicts::set;
use crate::{maps, pause};

fn failure(test: OperatorTest, schedule: &str) -> Failure {
    test.timeout(TIMEOUT).try_replay(schedule).expect("a schedule").expect_err("a bug")
}

async fn level(client: &Client) -> u32 {
    loop {
        match maps(client.clone()).get("wish").await {
            Ok(wish) => return wish.data.expect("data")["level"].parse().expect("a number"),
            Err(_) => pause(5).await,
        }
    }
}

#[test]
fn computed_value_beside_a_random_line_is_stale_in_the_baseline() {
    let run = async |client: Client| {
        let file = format!(
            "token = t{}\nheap = {}m\n",
            RandomState::new().hash_one(1),
            512 * level(&client).await
        );
        set(&client, "config", json!({ "file": file })).await?;
        pending::<kube::Result<()>>().await
    };
    let failure =
        failure(with_wishes(anatomy::operator(run)), "downtime@USER-PATCH configmaps/default/wish");
    for part in [r#"the lines "heap = 1024m", expected "heap = 512m""#, "the baseline is stale"] {
        assert!(failure.to_string().contains(part), "{failure}");
    }
}

#[test]
fn write_that_is_rejected_only_after_a_fault_fails_unless_the_operator_gives_up() {
    let test = |attempts: u32| {
        let run = move |client: Client| async move {
            let has_failed = create(&client, named("a")).await.is_err();
            for _ in (0..attempts).filter(|_| has_failed) {
                let _ = create(&client, named("No_Name")).await;
                pause(10).await;
            }
            pending::<()>().await;
        };
        anatomy::operator(run).timeout(TIMEOUT)
    };
    let schedule = "error-after-write@POST configmaps/default/a";
    assert_eq!(failure(test(1000), schedule).check(), "rejected-writes");
    test(5).replay(schedule);
}

#[test]
fn failed_step_shows_what_the_operator_has_not_done() {
    let run = async |client: Client| {
        let _ = create(&client, named("owners")).await;
        pending::<()>().await;
    };
    let first = Manifests::parse("a", b"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}");
    let test = anatomy::operator(run).apply(first.expect("a manifest"));
    let test = test.workload(|client| async { maps(client).get("owners").await.map(drop) });
    let failure = failure(test, "server-error@POST configmaps/default/owners");
    assert!(failure.title().starts_with("step 2 fails, and the operator"), "{failure}");
    assert_eq!(failure.details()[0], "configmaps/default/owners is missing");
    assert_eq!(failure.differences(), ["the check `workload` fails"]);
}

#[test]
fn overwritten_note_names_the_other_fields_of_its_write() {
    let run = async |client: Client| {
        set(&client, "a", json!({ "note": "mine", "selector": "old" })).await?;
        if create(&client, named("b")).await.is_err() {
            set(&client, "a", json!({})).await?;
        }
        set(&client, "a", json!({ "note": "mine", "selector": "new" })).await?;
        pending::<kube::Result<()>>().await
    };
    let failure = failure(anatomy::operator(run), "error-after-write@POST configmaps/default/b");
    assert!(failure.details()[1].ends_with(r#".data.selector from "old" to nothing"#), "{failure}");
    assert_eq!(failure.remedies(), []);
}

#[test]
fn replay_lists_all_differences() {
    let run = async |client: Client| {
        for number in 0..10 {
            if create(&client, named(&format!("m{number}"))).await.is_err() {
                break;
            }
        }
        pending::<()>().await;
    };
    let failure = failure(anatomy::operator(run), "server-error@POST configmaps/default/m0");
    assert_eq!(failure.details().concat().matches("is missing").count(), 10, "{failure}");
}
