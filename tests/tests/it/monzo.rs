//! The outage of Monzo on 27 October 2017 (`docs/incidents/monzo-2017.md`), and counterfactuals
//! with one or a few factors changed.
//!
//! The full incident runs once, and its printed result is a snapshot. The counterfactuals run a
//! shorter version with the same acts before the outage, and with a directed race, so that no change
//! shifts it by chance. Those here cover each of the two bugs; `.ci/release slow` adds the other factors.

#[cfg(feature = "slow")]
mod factors;

use harness_report::terminal;
use harness_scenario as scenario;
use harness_scenario::Outcome;
use harness_scenario::outcome::Severity;
use test_support::manual;

use crate::shared_runs::{default_run, run_without_mesh_restart, shared_run};
use crate::short_incident::{APISERVER_RESTART, DELETION, request, run, short_incident};

const MINUTE: i64 = 60;

/// A seed with which the directed race gives the recorded phases.
const DIRECTED_SEED: u64 = 0;

/// Runs the short incident with a directed race and the settings in `set`. Checks that no payment is lost or
/// duplicated.
fn counterfactual(set: &[&str]) -> &'static Outcome {
    let outcome = shared_run(short_incident(), &[&["race=directed"], set].concat(), DIRECTED_SEED);
    assert!(outcome.assumptions.contains(&"race=directed".to_owned()));
    assert_eq!(outcome.violations, [], "{set:?}");
    outcome
}

/// Returns the phases of the main act with their start, in seconds from 14:10.
fn phases(outcome: &Outcome) -> Vec<(&str, i64)> {
    let since = outcome.acts.last().expect("an act").start as i64;
    let phases = outcome.phases.iter().filter(|phase| phase.end > since);
    phases.map(|phase| (phase.name.as_str(), phase.start)).collect()
}

/// Returns the first start of the phase `name`.
fn start_of(outcome: &Outcome, name: &str) -> Option<i64> {
    phases(outcome).iter().find(|(phase, _)| *phase == name).map(|(_, start)| *start)
}

/// Returns the end of the outage, or `None` if it lasts until the end of the run.
fn recovered_at(outcome: &Outcome) -> Option<i64> {
    phases(outcome).last().filter(|(phase, _)| *phase == "recovered").map(|(_, start)| *start)
}

/// Returns whether the step at `at` ended the outage. The recovery can start ten seconds earlier,
/// because requests that were already waiting succeed too, or ten seconds later.
fn is_ended_by(at: i64, outcome: &Outcome) -> bool {
    recovered_at(outcome).is_some_and(|end| (at - 10..=at + 10).contains(&end))
}

/// Returns the share of successful requests of a journey.
fn success_ratio(outcome: &Outcome, journey: &str) -> f64 {
    let journey = outcome.journeys.iter().find(|j| j.name == journey).expect("a journey");
    journey.success_ratio
}

/// Returns the resources whose etcd clients have lost their quota at the end of the morning.
fn lost_quotas(outcome: &Outcome) -> Vec<&str> {
    let pools = outcome.stuck_pools().filter(|pool| pool.act == "morning");
    pools.map(|pool| pool.resource.as_str()).collect()
}

fn has_event(outcome: &Outcome, kind: &str) -> bool {
    outcome.timeline.iter().any(|entry| entry.kind == kind)
}

#[test]
#[ignore = "slow"]
fn full_incident_matches_the_recorded_times() {
    let scenario = scenario::find("monzo-2017").expect("a built-in scenario");
    let outcome = run(scenario.clone(), &[], scenario.seed);
    assert_eq!(outcome.severity, Severity::Total);
    assert_eq!(outcome.violations, [], "no payment is lost or duplicated");
    let names: Vec<&str> = phases(&outcome).into_iter().map(|(name, _)| name).collect();
    assert_eq!(names, ["healthy", "partial", "total", "recovered"], "the rollback has no effect");
    assert_eq!(start_of(&outcome, "partial"), Some(0), "14:10");
    let total = start_of(&outcome, "total").expect("the outage becomes total");
    assert!((63 * MINUTE..64 * MINUTE).contains(&total), "15:13");
    assert!(is_ended_by(81 * MINUTE, &outcome), "15:31");
    let at = |kind: &str, text: &str| -> Vec<i64> {
        let found = outcome.timeline.iter().filter(|e| e.kind == kind && e.text.contains(text));
        found.map(|entry| entry.at as i64).collect()
    };
    let failed_mounts = at("pod.mount-failed", "linkerd-");
    assert!(
        failed_mounts.iter().any(|at| (16 * MINUTE..27 * MINUTE).contains(at)),
        "{failed_mounts:?}"
    );
    assert_eq!(at("step.restart-apiservers", ""), [27 * MINUTE], "14:37");
    let new_proxies = at("mesh.restart.first", "");
    assert!(new_proxies.iter().all(|at| *at > 27 * MINUTE), "{new_proxies:?}");
    assert!(success_ratio(&outcome, "card-payment") > 0.95);
    // The digest depends on the code, and the speed on the machine.
    let page = anstream::adapter::strip_str(&terminal::render_run(&scenario, &outcome)).to_string();
    let varies = ["digest ", "speed ", "replay "];
    let stays = |line: &&str| !varies.iter().any(|name| line.trim_start().starts_with(name));
    let page: Vec<&str> = page.lines().filter(stays).collect();
    insta::assert_snapshot!(page.join("\n"));

    let readme = manual::blocks(include_str!("../../../README.md"));
    let shown = readme.iter().find(|block| block.prose.contains("<!-- output: "));
    let screen = terminal::run_screen(&scenario, &outcome);
    let screen = anstream::adapter::strip_str(&screen).to_string();
    assert!(manual::shows(shown.expect("a block").text, &screen), "the README lacks:\n{screen}");
    assert!(screen.lines().count() <= 50, "{screen}");
}

#[test]
#[ignore = "slow"]
fn short_incident_has_the_same_phases_as_the_full_one() {
    let outcome = default_run();
    assert_eq!(outcome.violations, []);
    let resources = lost_quotas(outcome);
    assert!(resources.contains(&"endpoints") && resources.contains(&"secrets"), "{resources:?}");
    assert_eq!(outcome.severity, Severity::Total);
    assert_eq!(start_of(outcome, "partial"), Some(0));
    assert!(start_of(outcome, "total").is_some_and(|at| at > APISERVER_RESTART));
    assert!(is_ended_by(DELETION, outcome));
}

fn run_until(act: &str, set: &[&str]) -> Outcome {
    let scenario = scenario::find("monzo-2017").expect("a built-in scenario");
    let mut request = request(scenario.clone(), set, scenario.seed);
    request.until = Some(act.to_owned());
    harness_world::run(&request).expect("the cluster can be built")
}

#[test]
#[ignore = "slow"]
fn higher_rate_or_burst_of_the_controllers_starts_the_bank_sooner() {
    let seconds_outside_the_act = |qps: u32, burst: u32| {
        let set = [format!("controller-qps={qps}"), format!("controller-burst={burst}")];
        let outcome =
            run_until("reconfiguration", &[&set[0], &set[1], "services=60", "workers=12"]);
        outcome.sim_seconds - (outcome.acts[0].end - outcome.acts[0].start)
    };
    let slow = seconds_outside_the_act(5, 1);
    for fast in [seconds_outside_the_act(300, 1), seconds_outside_the_act(5, 600)] {
        assert!(fast + 4.0 < slow, "{fast} s and {slow} s");
    }
}

#[test]
#[ignore = "slow"]
fn fixed_etcd_client_keeps_its_quota_and_prevents_the_outage() {
    let outcome = counterfactual(&["etcd-client=grpc-1.0.5"]);
    assert_eq!(lost_quotas(outcome), [""; 0]);
    assert_eq!(outcome.severity, Severity::Ok);
    assert!(!has_event(outcome, "step.rollback") && !has_event(outcome, "step.restart-mesh"));
}

#[test]
#[ignore = "slow"]
fn no_quota_is_lost_without_the_etcd_upgrade() {
    let outcome = counterfactual(&["etcd-upgrade=off"]);
    assert_eq!(lost_quotas(outcome), [""; 0]);
    assert_eq!(outcome.severity, Severity::Ok);
}

#[test]
#[ignore = "slow"]
fn outage_is_partial_with_a_mesh_that_parses_null() {
    let outcome = counterfactual(&["linkerd=1.0.0"]);
    assert!(lost_quotas(outcome).contains(&"endpoints"));
    assert_eq!(outcome.severity, Severity::Partial);
    assert_eq!(start_of(outcome, "partial"), Some(0));
    assert!(is_ended_by(APISERVER_RESTART, outcome), "{:?}", phases(outcome));
}

#[test]
#[ignore = "slow"]
fn outage_stays_partial_without_a_restart_of_the_mesh() {
    let outcome = run_without_mesh_restart();
    assert_eq!((&outcome.violations[..], outcome.severity), (&[][..], Severity::Partial));
}
