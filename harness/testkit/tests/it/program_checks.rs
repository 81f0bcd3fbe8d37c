//! Invariants, panics and warnings of `programs()`.

use std::collections::BTreeSet;
use std::time::Duration;

use anatomy::{Env, Event, Servers, programs};
use tokio::time::sleep;

use crate::program_timeline::two_candidates;
use crate::programs::{assert_has, connect, put};

const PUT: &str = "POST etcd/etcdserverpb.KV/Put";

fn one_leader(leaders: &mut BTreeSet<String>, event: &Event) {
    match event.message.as_str() {
        "became leader" => leaders.insert(event.process.clone()),
        "process exited" => leaders.remove(&event.process),
        _ => return,
    };
    assert!(leaders.len() <= 1, "leaders: {leaders:?}");
}

#[test]
fn paused_leader_violates_an_invariant_and_killed_leader_does_not() {
    let test = || two_candidates().always("at most one leader", one_leader);
    test().faults(["kill"]).schedules(4).test();
    let failure = test().faults(["pause"]).run().expect_err("two leaders");
    assert_eq!(failure.check(), "at most one leader");
    let parts = [r#"leaders: {"one", "two"}"#, "program_checks.rs", "| INFO became leader"];
    assert_has(&failure.to_string(), &parts);
    let again = test().try_replay(&failure.schedule()).expect("a schedule").expect_err("a replay");
    assert_eq!(again.timeline(false), failure.timeline(false));
}

#[test]
fn invariant_can_log_and_sees_the_last_event_of_a_run() {
    // A passing check runs twice, and the run ends with its second call.
    let test = programs().check("logs", |_, _| async { tracing::info!("checked") });
    let test = test.always("one event", |count: &mut u32, event| {
        tracing::info!("counting");
        *count += 1;
        if *count == 1 { Ok(()) } else { Err(event.message.clone()) }
    });
    assert_eq!(test.run().expect_err("two events").details()[0], "checked");
}

#[test]
fn invariant_without_log_events_gives_a_warning() {
    let test = programs().program("writer", write).always("at most one leader", one_leader);
    assert_has(&test.schedules(0).findings().to_string(), &["warning: the invariants saw no log"]);
}

async fn write(env: Env, servers: Servers) {
    assert!(connect(&env, &servers).put(put("k", 1)).await.is_ok(), "the put failed");
}

#[expect(clippy::disallowed_methods, reason = "libraries do this")]
async fn in_task(task: impl Future<Output = ()> + Send + 'static) {
    _ = tokio::spawn(task).await;
}

#[test]
fn panic_is_counted_by_default_and_fails_the_test_on_request() {
    for is_task in [false, true] {
        let writer = move |env, to| async move {
            if is_task { in_task(write(env, to)).await } else { write(env, to).await }
        };
        let test = || programs().program("writer", writer).faults(["server-error", "lost-answer"]);
        let summary = test().coverage().expect("no violation").to_string();
        assert_has(&summary, &["2 panics in 2 runs", "`writer` panicked: the put failed", PUT]);
        assert_eq!(summary.matches("the put failed").count(), 1, "{summary}");
        let replay = test().try_replay(&format!("server-error@{PUT}")).expect("a schedule");
        assert_has(&replay.expect("no violation"), &["warning: 1 panic in 1 run"]);
        let failure = test().fail_on_panic().run().expect_err("a panic");
        assert_eq!((failure.check(), failure.faults()), ("panic", vec!["server-error"]));
        assert_has(&failure.to_string(), &["`writer` panicked", "the put failed"]);
    }
}

#[test]
fn summary_lists_only_the_first_panics() {
    let test = programs().program("noisy", |_, _| async {
        for number in 0..50 {
            in_task(async move { panic!("number {number}") }).await;
        }
    });
    let summary = test.coverage().expect("no violation").to_string();
    assert_has(&summary, &["50 panics in 1 run", "number 0", "without any fault"]);
    assert_eq!(summary.matches("panicked").count(), 3, "{summary}");
}

#[test]
fn fail_on_panic_covers_workload_tasks_and_lets_checks_retry() {
    let test = || programs().fail_on_panic().schedules(0);
    let failure = test().workload(|_, _| in_task(async { panic!("lost") })).run();
    assert_eq!(failure.expect_err("a panic").title(), "`workload` panicked");
    let late = test().program("late", |env, to| async {
        sleep(Duration::from_secs(45)).await;
        write(env, to).await;
    });
    let late = late.check("the key exists", |env, to| async move {
        assert_eq!(crate::programs::read(&mut connect(&env, &to), "k").await.expect("etcd").0, 1);
    });
    late.test();
}

#[test]
fn fault_that_outlasts_the_workload_gives_a_warning() {
    let faults = ["kill", "pause", "partition", "downtime"];
    for (seconds, expected) in [(10, &faults[1..]), (90, &faults[2..]), (310, &[])] {
        let test = programs().program("writer", write).faults(faults);
        let test = test.workload(move |_, _| sleep(Duration::from_secs(seconds)));
        let summary = test.coverage().expect("no violation").to_string();
        let warns =
            |it: &&str| summary.contains(&format!("`{it}` outlasted the workload in 1 of 1"));
        assert_eq!(Vec::from_iter(faults.into_iter().filter(warns)), expected, "{summary}");
    }
}
