//! Checks an assumption of the analyses: a factor changes no event before its first effect, and no
//! event at all if it has no effect.

use harness_explore::runs::{RunSummary, equivalence};
use harness_explore::sweep::RunKey;
use harness_explore::sweep::pool;
use harness_scenario::outcome::{Severity, digest_trace};
use harness_scenario::{Outcome, Request};

use crate::shared_runs::{default_run, run_without_mesh_restart, shared_run};
use crate::short_incident::{MESH_RESTART, request, short_incident};

/// The factors of operator steps.
const HUMAN_FACTORS: [&str; 4] =
    ["ledger-rollback", "mesh-restart", "apiserver-restart", "delete-empty-service"];

fn execute(request: &Request) -> Outcome {
    pool::execute(harness_world::run, request.clone()).expect("the cluster can be built")
}

fn short_request(set: &[&str]) -> Request {
    request(short_incident(), set, short_incident().seed)
}

/// The etcd client that never loses its quota. With it, no operator step runs.
const FIXED_CLIENT: &str = "etcd-client=grpc-1.0.5";

/// Returns a run without an outage.
fn quiet_run(set: &[&str]) -> &'static Outcome {
    shared_run(short_incident(), set, short_incident().seed)
}

/// Returns the settings that set every factor of an operator step to `level`.
fn human_factors(level: &str) -> Vec<String> {
    HUMAN_FACTORS.iter().map(|factor| format!("{factor}={level}")).collect()
}

fn row(request: &Request, outcome: &Outcome) -> RunSummary {
    RunSummary::of(&request.scenario, RunKey::of(request, "this one"), outcome, None)
}

#[test]
#[ignore = "slow"]
fn disabling_operator_steps_that_never_run_keeps_every_event() {
    let off = human_factors("off");
    let mut set: Vec<&str> = off.iter().map(String::as_str).collect();
    set.push(FIXED_CLIENT);
    let [reactive, off] = [&[FIXED_CLIENT], &set[..]].map(short_request);
    let (other, quiet) = (execute(&off), quiet_run(&[FIXED_CLIENT]));
    assert_eq!(quiet.severity, Severity::Ok);
    assert!(quiet.digest_trace == other.digest_trace, "the digest traces differ");
    assert_eq!(quiet.digest, other.digest);
    let row = row(&reactive, quiet);
    assert!(equivalence::is_equivalent(&reactive.scenario, &row, &off.settings));
    // Other factors, such as the stand-in, can be irrelevant too.
    let idle = equivalence::irrelevant_factors(&reactive.scenario, &row);
    assert!(HUMAN_FACTORS.iter().all(|factor| idle.iter().any(|one| one == factor)), "{idle:?}");
}

#[test]
#[ignore = "slow"]
fn etcd_client_version_is_irrelevant_without_a_stream_limit() {
    let is_irrelevant = |set: &[&str], outcome: &Outcome| {
        let request = short_request(set);
        let row = row(&request, outcome);
        equivalence::irrelevant_factors(&request.scenario, &row).contains(&"etcd-client")
    };
    let old = quiet_run(&["etcd-upgrade=off"]);
    let fixed = quiet_run(&["etcd-upgrade=off", FIXED_CLIENT]);
    assert_eq!(old.digest, fixed.digest, "the client changes an event");
    assert!(is_irrelevant(&["etcd-upgrade=off"], old));
    assert!(is_irrelevant(&["etcd-upgrade=off", FIXED_CLIENT], fixed));
    assert!(!is_irrelevant(&[], default_run()), "with a limit, the old client loses its quota");
}

#[test]
#[ignore = "slow"]
fn forcing_steps_that_run_anyway_keeps_the_digest() {
    let forced = human_factors("forced");
    let forced = short_request(&forced.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(execute(&forced).digest, default_run().digest);
    let reactive = short_request(&[]);
    let row = row(&reactive, default_run());
    assert!(equivalence::is_equivalent(&reactive.scenario, &row, &forced.settings));
}

#[test]
#[ignore = "slow"]
fn disabled_step_changes_no_event_before_it_is_due() {
    let (all, outcome) = (default_run(), run_without_mesh_restart());
    let diverged = outcome.diverged.as_ref().expect("the runs differ");
    let first = digest_trace::first_difference(&all.digest_trace, &outcome.digest_trace);
    assert_eq!(Some(diverged.index), first);
    assert!(!diverged.machine.is_empty() && !diverged.kind.is_empty(), "{diverged:?}");
    assert_eq!(all.digest_trace[..diverged.index], outcome.digest_trace[..diverged.index]);
    // In both runs, the operator first checks the page of every proxy.
    let after = diverged.at - MESH_RESTART as f64;
    assert!((0.0..30.0).contains(&after), "{after} s after the step was due: {}", diverged.text);
    assert!(outcome.timeline.iter().any(|entry| entry.kind == "step.withheld"));
    let (reactive, without) = (short_request(&[]), short_request(&["mesh-restart=off"]));
    let row = row(&reactive, all);
    assert!(!equivalence::is_equivalent(&reactive.scenario, &row, &without.settings));
}

#[test]
#[ignore = "slow"]
fn run_with_a_stop_condition_is_a_prefix_of_the_full_run() {
    for goal in [Severity::Partial, Severity::Total] {
        let mut request = short_request(&[]);
        request.goal = Some(goal);
        let (outcome, all) = (execute(&request), default_run());
        assert_eq!(outcome.stopped_at, Some(goal));
        assert!(outcome.severity >= goal);
        assert!(outcome.digest_trace.len() < all.digest_trace.len());
        assert!(all.digest_trace.starts_with(&outcome.digest_trace), "{goal:?}");
        let since = |outcome: &Outcome| {
            outcome.reached.iter().find(|reached| reached.severity == goal).and_then(|r| r.at)
        };
        assert_eq!(since(&outcome), since(all), "{goal:?}");
    }
}

#[test]
#[ignore = "slow"]
fn unreached_stop_condition_keeps_the_digest_of_the_bank() {
    let mut request = short_request(&[FIXED_CLIENT]);
    request.goal = Some(Severity::Partial);
    let outcome = execute(&request);
    assert_eq!((outcome.stopped_at, &outcome.digest), (None, &quiet_run(&[FIXED_CLIENT]).digest));
}

#[test]
#[ignore = "slow"]
fn unreached_stop_condition_keeps_the_digest_of_etcd_alone() {
    let scenario = harness_scenario::find("member-replace").expect("a built-in scenario");
    let seed = scenario.seed;
    let mut request = request(scenario, &[], seed);
    let digest = execute(&request).digest;
    request.goal = Some(Severity::Total);
    let outcome = execute(&request);
    assert_eq!((outcome.stopped_at, outcome.digest), (None, digest));
}
