//! The scenarios that simulate only etcd. The timeline of each is a snapshot; runs with other
//! settings are compared with it.

use std::fmt::Write as _;
use std::sync::Arc;

use harness_env::Lock;
use harness_explore::sweep::pool;
use harness_scenario as scenario;
use harness_scenario::outcome::{Event, Severity, StepResult};
use harness_scenario::{Outcome, Request};

use crate::shared_runs::shared_run;
use crate::{env_settings, short_incident};

/// Runs a built-in scenario, once for all tests. Every fault must have an effect.
pub(crate) fn run(name: &str, set: &[&str], seed: Option<u64>) -> Outcome {
    let scenario = scenario::find(name).expect("a built-in scenario");
    let outcome = shared_run(scenario.clone(), set, seed.unwrap_or(scenario.seed)).clone();
    let replay = outcome.replay(&scenario);
    assert_eq!(outcome.violations, [], "{replay}");
    let inert: Vec<_> = outcome.faults.iter().filter(|fault| fault.effects == 0).collect();
    assert!(inert.is_empty(), "{inert:?}: {replay}");
    outcome
}

/// Renders the timeline, the success rate of each journey and the severity.
pub(crate) fn render(outcome: &Outcome) -> String {
    let mut page = String::new();
    for entry in &outcome.timeline {
        let _ = writeln!(page, "{:6.1} {}: {}", entry.at, entry.actor, entry.text);
    }
    for journey in &outcome.journeys {
        let (name, ratio) = (&journey.name, journey.success_ratio * 100.0);
        let _ = writeln!(page, "{name}: {ratio:.0} %, worst {:.0} %", journey.worst_bucket * 100.0);
    }
    page + outcome.severity.name()
}

/// Returns the texts of the `etcdctl` steps, which contain their results.
fn etcdctl_steps(outcome: &Outcome) -> Vec<&str> {
    let is_etcdctl = |kind: &str| ["step.put", "step.get", "step.audit"].contains(&kind);
    let steps = outcome.timeline.iter().filter(|entry| is_etcdctl(&entry.kind));
    steps.map(|entry| entry.text.as_str()).collect()
}

/// Counts the `etcdctl` steps that the cluster refused because it had no quorum.
fn refused_steps(outcome: &Outcome) -> usize {
    let steps = etcdctl_steps(outcome);
    steps.iter().filter(|text| text.contains("etcdserver: request timed out")).count()
}

#[test]
#[ignore = "slow"]
fn nine_members_serve_writes_with_five_left_but_not_with_three() {
    let outcome = run("zone-loss-9", &[], None);
    assert_eq!(outcome.severity, Severity::Total);
    let expected = [
        "done",
        "done",
        "done",
        // etcd answers after 5 s and two election timeouts.
        "etcdserver: request timed out (Unavailable) after 7 s",
        // The client retries a linearizable read; the member answers a serializable one.
        "no answer for 10 s",
        "answered",
        "done",
        "all exist",
    ];
    let steps = etcdctl_steps(&outcome);
    assert_eq!(steps.len(), expected.len(), "{steps:?}");
    for (step, expected) in steps.iter().zip(expected) {
        let result = step.split_once(": ").map(|(_, result)| result);
        assert!(result.is_some_and(|result| result.starts_with(expected)), "{step}");
    }
    insta::assert_snapshot!(render(&outcome));
}

#[test]
#[ignore = "slow"]
fn nine_members_are_at_most_degraded_with_five_left() {
    let outcome = run("zone-loss-9", &["two-more=off"], None);
    assert_eq!((refused_steps(&outcome), outcome.severity <= Severity::Degraded), (0, true));
}

#[test]
#[ignore = "slow"]
fn five_members_lose_quorum_after_a_zone_and_a_machine() {
    let outcome = run("zone-loss-9", &["members=5", "two-more=off"], None);
    assert!(refused_steps(&outcome) > 0, "{:?}", etcdctl_steps(&outcome));
    assert_eq!(outcome.severity, Severity::Total);
}

#[test]
#[ignore = "slow"]
fn serializable_reads_succeed_without_a_quorum() {
    let outcome = run("zone-loss-9", &["reads=serializable"], None);
    assert_eq!(outcome.severity, Severity::Partial, "writes fail, reads do not");
}

/// After the removal of four members, a quorum of the other five tolerates two more failures.
#[test]
#[ignore = "slow"]
fn cluster_keeps_quorum_if_unresponsive_members_are_removed_in_time() {
    for policy in ["remove-silent=reactive", "replace-silent=reactive"] {
        let outcome = run("zone-loss-9", &[policy], None);
        let severity = outcome.severity;
        assert!(
            (refused_steps(&outcome), severity <= Severity::Degraded) == (0, true),
            "{severity:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn member_removal_fails_without_a_quorum() {
    let late = run("zone-loss-9", &["remove-silent=forced@+110s"], None);
    assert_eq!(late.severity, Severity::Total);
    let failed = late.timeline.iter().find(|entry| entry.kind == "step.failed");
    let error = failed.map_or_default(|entry| entry.text.as_str());
    assert!(error.contains("etcdserver: request timed out"), "{:?}", late.timeline);
}

#[test]
#[ignore = "slow"]
fn run_ends_although_a_removal_never_gets_an_answer() {
    let outcome = run("zone-loss-9", &["members=3", "remove-silent=forced@+65s"], Some(0));
    assert!(outcome.steps_with(StepResult::Failed).count() > 0, "{:?}", outcome.steps);
    assert!(outcome.sim_seconds < 600.0, "{}", outcome.sim_seconds);
}

#[test]
#[ignore = "slow"]
fn digest_is_equal_for_equal_seeds_and_differs_for_others() {
    for (name, set) in [("member-replace", &[][..]), ("zone-loss-9", &["two-more=off"])] {
        let [first, other] = [None, Some(4)].map(|seed| run(name, set, seed).digest);
        // `run` would return the first run again.
        let scenario = scenario::find(name).expect("a built-in scenario");
        let second = short_incident::run(scenario.clone(), set, scenario.seed).digest;
        assert_eq!(first, second, "{name}");
        assert_ne!(first, other, "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn only_a_cluster_of_four_loses_quorum_with_its_largest_zone() {
    let outcome = run("growth", &[], None);
    let (audits, puts): (Vec<_>, Vec<_>) =
        etcdctl_steps(&outcome).into_iter().partition(|text| text.starts_with("compares"));
    let refused: Vec<bool> = puts.iter().map(|text| text.contains("request timed out")).collect();
    let done: Vec<bool> = puts.iter().map(|text| text.ends_with(": done")).collect();
    // 3, 4, 5, 6, 7, 8 and 9 members.
    assert_eq!(refused, [false, true, false, false, false, false, false], "{puts:?}");
    assert_eq!(done, [true, false, true, true, true, true, true], "{puts:?}");
    assert_eq!(audits.len(), 7);
    assert!(audits.iter().all(|text| text.ends_with("all exist")));
    let candidates: Vec<_> = outcome.causal_chain.iter().map(|entry| entry.text.as_str()).collect();
    for step in ["grows etcd from 3 members to 4", "etcd-1 and etcd-4 are without power"] {
        assert!(candidates.contains(&step), "{candidates:?}");
    }
    assert!(!candidates.contains(&"grows etcd from 8 members to 9"), "{candidates:?}");
    insta::assert_snapshot!(render(&outcome));
}

#[test]
#[ignore = "slow"]
fn replacing_a_lost_member_keeps_quorum_after_a_second_loss() {
    let outcome = run("member-replace", &[], None);
    assert_eq!(refused_steps(&outcome), 0);
    insta::assert_snapshot!(render(&outcome));
    let outcome = run("member-replace", &["replace=off"], None);
    assert!(refused_steps(&outcome) > 0, "without a new member a second loss costs the quorum");
}

/// Replaces a member while two of three have no power. The act ends at the clock time `end`. Returns
/// the outcome and the kinds of all events.
fn replace_without_a_quorum(end: &str) -> (Outcome, Vec<String>) {
    let text = "
        title = 'A test'
        world = 'etcd'
        time-zero = 2018-03-01T12:00:00Z
        cluster = { zones = ['a', 'b', 'c'], etcd-members = 3 }
        workload.patience = '10s'
        workload.journey = [{ name = 'writes', entry = 'write', rate = 0.1, objective = 0.99 }]
        act = [{ name = 'day', starts = 2018-03-01T12:00:00Z, ends = 2018-03-01T<end>Z }]
        step = [
            { act = 'day', at = '+10s', actor = 'a', action = 'power-off', on = 'member 1, member 2' },
            { act = 'day', at = '+20s', actor = 'b', action = 'etcd-replace', on = 'member 2' },
        ]";
    let scenario = scenario::Scenario::parse("test", "test.toml", &text.replace("<end>", end));
    let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
    let mut request = Request::new(scenario.clone(), scenario.defaults(), 0);
    let kinds = Arc::new(Lock::new(Vec::new()));
    let sink = kinds.clone();
    request.on_event = Some(Arc::new(move |event: &Event| sink.lock().push(event.kind.clone())));
    let outcome = pool::execute(harness_world::run, request).expect("the cluster can be built");
    let kinds = kinds.lock().clone();
    (outcome, kinds)
}

#[test]
fn final_checks_wait_for_a_replacement_that_continues_after_the_last_act() {
    let (outcome, kinds) = replace_without_a_quorum("12:02:00");
    assert_eq!(outcome.violations, []);
    assert_eq!(outcome.steps[1].result, StepResult::Unfinished);
    assert!(kinds.iter().any(|kind| kind == "step.replaced"), "{}", render(&outcome));
}

#[test]
fn replacement_without_a_quorum_gives_up_after_ten_minutes() {
    let step = &replace_without_a_quorum("12:12:00").0.steps[1];
    let error = step.error.as_deref().unwrap_or_default();
    assert!(error.ends_with("(given up after 10 min)"), "{step:?}");
    assert!((620.0..640.0).contains(&step.ended.unwrap_or_default()), "{step:?}");
}

#[test]
#[ignore = "slow"]
fn rolling_upgrade_under_load_loses_no_acknowledged_write() {
    insta::assert_snapshot!(render(&run("rolling-upgrade-under-load", &[], None)));
}

#[test]
#[ignore = "slow"]
fn member_with_a_full_disk_stops_and_rejoins_later() {
    insta::assert_snapshot!(render(&run("disk-full", &[], None)));
}

#[test]
#[ignore = "slow"]
fn leader_with_a_slow_disk_is_deposed() {
    insta::assert_snapshot!(render(&run("slow-disk", &[], None)));
}

#[test]
#[ignore = "slow"]
fn partitioned_member_deposes_the_leader_only_without_pre_vote() {
    let outcome = run("partial-partition", &[], None);
    insta::assert_snapshot!(render(&outcome));
    let elections = |outcome: &Outcome| {
        outcome.timeline.iter().filter(|e| e.kind == "etcd.leader" && e.at > 0.0).count()
    };
    let pre_vote = run("partial-partition", &["etcd=3.4", "etcd-pre-vote=on"], None);
    assert!(elections(&outcome) > 0, "without pre-vote");
    assert!(elections(&run("partial-partition", &["etcd=3.4"], None)) > 0, "3.4 needs the flag");
    assert_eq!(elections(&pre_vote), 0, "with pre-vote");
}

/// The number of seeds of `etcd-chaos`.
const SEEDS: u64 = if cfg!(feature = "slow") { 12 } else { 3 };

#[test]
#[ignore = "slow"]
fn invariants_hold_for_several_seeds_of_random_faults() {
    let failures = Lock::new(Vec::new());
    harness_env::run_parallel(
        env_settings::jobs(),
        env_settings::seeds(0..SEEDS),
        |seed| {
            let scenario = Arc::new(scenario::find("etcd-chaos").expect("a built-in scenario"));
            let request = Request::new(scenario.clone(), scenario.defaults(), seed);
            match pool::execute(harness_world::run, request) {
                Ok(outcome) if outcome.violations.is_empty() => {}
                Ok(outcome) => {
                    let failure =
                        format!("{:?}: {}", outcome.violations, outcome.replay(&scenario));
                    failures.lock().push(failure);
                }
                Err(error) => {
                    let failure = format!("seed {seed}: {error}");
                    failures.lock().push(failure);
                }
            }
        },
        |()| {},
    );
    let failures = failures.into_inner();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
