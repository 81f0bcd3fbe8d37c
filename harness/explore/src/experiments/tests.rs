//! Explains constructed runs, whose states and failed requests are a function of their steps.

use std::ops::Range;

use crate::counterfactual::Explanation;
use crate::fixtures::Runner;
use crate::fixtures::{self, counterfactual::explained_by};
use crate::story::{Line, LineKind};
use crate::wording::Basis;
use harness_scenario::outcome::StateKind::{self, *};
use harness_scenario::outcome::{ActSpan, RunRecord, Sample, State, StepOutcome, TimelineEntry};
use harness_scenario::{Action, ChangeAction, Outcome, Request, Scenario};

const SCENARIO: &str = r#"
title = "A timeout, a surge and a repair"
time-zero = 2024-05-14T12:00:00Z
cluster = { zones = ["a"], namespace = "shop", etcd-members = 1, apiservers = 1 }
act = [{ name = "day", starts = "12:00", ends = "12:05" }]
service = [{ name = "web", replicas = 1, retries = 3 }, { name = "db", cpu-per-request = "70ms" }, { name = "idle", replicas = 1 }]
factor = [{ name = "limit", kind = "environment", levels = ["300ms", "1s"] }]
manifests = """
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
 template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: db, livenessProbe: {tcpSocket: {port: 80}}}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 80}]}}
"""
step = [
  { act = "day", at = "+10s", actor = "ci", action = "configure", service = "web", set = { timeout = "{limit}" } },
  { act = "day", at = "+30s", actor = "users", action = "surge", journey = "visits", rate = 6, duration = "90s" },
  { act = "day", at = "+200s", actor = "ops", action = "scale", service = "db", replicas = 3 },
]
[workload]
patience = "1s"
journey = [{ name = "visits", entry = "app", path = ["web", "db"], rate = 1, objective = 0.99, critical = true }]
"#;

fn explained(runner: Runner) -> Explanation {
    let scenario = Scenario::parse("shop", "shop.toml", SCENARIO).expect("a valid scenario");
    explained_by(scenario.into(), runner, |_| {})
}

/// Returns whether the timeout is short, the surge runs, and the repair runs.
fn conditions(request: &Request) -> [bool; 3] {
    let is_on = |step| request.settings.level(step) == "on";
    let is_short = is_on("step.1") && request.settings.level("limit") == "300ms";
    [is_short, is_on("step.2"), is_on("step.3")]
}

fn surge_end(request: &Request) -> u32 {
    let action = &request.scenario.acts[0].steps[1].action;
    let Action::Change(ChangeAction::Surge { duration, .. }) = action else { panic!("{action:?}") };
    30 + duration.as_secs() as u32
}

/// Returns a run that fails during `failing`. Each state lasts from second 31 to the given one.
fn run(
    request: &Request,
    failing: Range<u32>,
    states: &[(StateKind, &str, u32)],
) -> Result<Outcome, String> {
    let steps = fixtures::steps(request, false);
    let entry = |(n, step): (usize, &StepOutcome)| TimelineEntry {
        at: step.due,
        actor: step.actor.clone(),
        kind: format!("step.{}", step.action),
        text: "acts".to_owned(),
        step: Some(n),
        ..TimelineEntry::default()
    };
    let sample =
        |at: u32| Sample { journey: "visits".into(), at: at.into(), ok: !failing.contains(&at) };
    let record = RunRecord {
        samples: (0..300).map(sample).collect(),
        acts: vec![ActSpan { name: "day".to_owned(), start: 0.0, end: 300.0 }],
        digest: xxhash_rust::xxh3::xxh3_128(format!("{:?}", request.settings).as_bytes()),
        timeline: steps.iter().enumerate().filter(|it| it.1.taken).map(entry).collect(),
        steps,
        ..RunRecord::default()
    };
    let states = states.iter().filter(|it| it.2 > 31);
    let states = states.map(|&(kind, name, end)| State::new(kind, name, 31.0, Some(end.into())));
    Ok(Outcome { states: Some(states.collect()), ..Outcome::of(request, record) })
}

fn lines(found: &Explanation) -> &[Line] {
    &found.attribution().expect("an attribution").lines
}

fn tested(found: &Explanation, kind: LineKind) -> Vec<&str> {
    let all = lines(found).iter().filter(|it| it.kind == kind && it.basis == Basis::Tested);
    all.map(|it| it.text.as_str()).collect()
}

/// Both causes overload `db` for as long as the surge lasts. `web` crashes in every run.
fn pair(request: &Request) -> Result<Outcome, String> {
    let end = if matches!(conditions(request), [true, true, _]) { surge_end(request) } else { 0 };
    run(request, 30..end, &[(Overloaded, "db", end), (Crashing, "web", 300)])
}

#[test]
fn state_belongs_to_the_steps_without_which_it_vanishes() {
    let found = explained(pair);
    assert_eq!(tested(&found, LineKind::State), [Overloaded.describe("db")]);
    let all = lines(&found);
    let state = all.iter().find(|it| it.state == Some(0)).expect("a line");
    assert_eq!(Vec::from_iter(state.causes.iter().map(|n| all[*n].step)), [Some(1), Some(0)]);
    assert_eq!(state.depth, 1);
    assert!(all.iter().all(|it| it.step != Some(2) && it.kind != LineKind::InForce), "{all:?}");
    let [note] = tested(&found, LineKind::Note)[..] else { panic!("{all:?}") };
    assert!(note.ends_with(&format!("only with both: {}", state.text)), "{note}");
}

#[test]
fn attribution_is_stored_with_the_explanation() {
    let found = explained(pair);
    let json = serde_json::to_string(&found).expect("JSON");
    assert_eq!(lines(&serde_json::from_str(&json).expect("an explanation")), lines(&found));
}

#[test]
fn step_and_its_own_factor_are_one_cause() {
    let found = explained(pair);
    let rows = &found.attribution().expect("an attribution").changes;
    assert_eq!(Vec::from_iter(rows.iter().map(|it| it.set.concat())), ["limit=1s", "step.2=off"]);
    let last = &found.story.last().expect("a story").text;
    assert!(last.contains("limit=1s") && !last.contains("step.1"), "{last}");
}

#[test]
fn expiry_ends_an_outage_only_if_extending_the_step_prolongs_it() {
    let expected = "the surge step at 12:00:30 is over, which ends the outage (if extended, this \
                    run recovers at 12:03:30)";
    assert_eq!(tested(&explained(pair), LineKind::End), [expected]);
    let by_chance = explained(|it| run(it, 30..if conditions(it)[1] { 120 } else { 0 }, &[]));
    assert_eq!(tested(&by_chance, LineKind::End), [""; 0]);
}

#[test]
fn repair_ends_an_outage_only_if_it_lasts_longer_without_it() {
    let found = explained(|it| run(it, 30..if conditions(it)[2] { 200 } else { 300 }, &[]));
    let [end] = tested(&found, LineKind::End)[..] else { panic!("{:?}", lines(&found)) };
    let expected = "ends the outage (without it, this run still fails when it ends at 12:05:00)";
    assert!(end.ends_with(expected), "{end}");
    assert_eq!(tested(&explained(|it| run(it, 30..200, &[])), LineKind::End), [""; 0]);
}

/// The surge overloads `db`, which causes retries and kills. The overload persists if `is_fed`.
fn storm(request: &Request, is_fed: fn(bool, bool) -> bool) -> Result<Outcome, String> {
    let profile = |service| request.scenario.platform.profile(service);
    let retries = profile("web").retries > 0;
    let kills = request.scenario.source.contains("livenessProbe");
    let end = match conditions(request)[1] && !profile("db").cpu_per_request.is_zero() {
        true if is_fed(retries, kills) => 300,
        true => 120,
        false => 0,
    };
    let [retries, kills] = [retries, kills].map(|is_on| end * u32::from(is_on));
    let states = [(Overloaded, "db", end), (Retrying, "web", retries), (ProbeKills, "db", kills)];
    run(request, 30..end, &states)
}

fn states_in_loop(found: &Explanation) -> Vec<usize> {
    lines(found).iter().filter(|it| it.in_loop).filter_map(|it| it.state).collect()
}

#[test]
fn loop_has_only_the_states_that_feed_each_other() {
    let found = explained(|it| storm(it, |retries, _| retries));
    assert_eq!(states_in_loop(&found), [0, 1]);
    let expected = "in this run, the outage outlasts the surge step at 12:00:30 by at least 3 min: \
                    a feedback loop sustains it";
    assert_eq!(tested(&found, LineKind::Note)[0], expected);
    assert_eq!(states_in_loop(&explained(|it| storm(it, |_, kills| kills))), [0, 2]);
}

#[test]
fn backlog_outlasts_its_trigger_without_a_loop() {
    let found = explained(|it| storm(it, |_, _| true));
    assert!(states_in_loop(&found).is_empty());
    let [note] = tested(&found, LineKind::Note)[..] else { panic!("{:?}", lines(&found)) };
    assert!(note.contains(&format!("3 min, while {}", Overloaded.describe("db"))), "{note}");
}

#[test]
fn claim_that_fails_for_some_seeds_says_so_in_the_same_sentence() {
    let found = explained(|it| {
        run(it, 30..if conditions(it)[1] || it.seed % 4 == 1 { 120 } else { 0 }, &[])
    });
    let exceptions = "4 of 16 other seeds fail without it too";
    assert!(tested(&found, LineKind::Step)[0].contains(exceptions), "{:?}", lines(&found));
    let last = &found.story.last().expect("a story").text;
    assert!(last.contains("(but 4 of 16 other seeds still fail)"), "{last}");
    let row = &found.attribution().expect("an attribution").changes[0];
    assert_eq!(row.result(), "prevents it, but with only 12 of 16 other seeds");
}

#[test]
fn later_failures_that_need_no_trigger_are_marked() {
    let found = explained(|it| run(it, if conditions(it)[1] { 30..300 } else { 150..300 }, &[]));
    let [note] = tested(&found, LineKind::Note)[..] else { panic!("{:?}", lines(&found)) };
    assert!(note.ends_with("(requests fail in that time without that step too)"), "{note}");
}

#[test]
fn service_that_no_failing_journey_calls_does_not_sustain_the_outage() {
    let found = explained(|it| {
        let end = if matches!(conditions(it), [true, true, _]) { 300 } else { 0 };
        run(it, 30..end, &[(Crashing, "idle", end), (Overloaded, "db", end)])
    });
    let [pair, tail] = tested(&found, LineKind::Note)[..] else { panic!("{:?}", lines(&found)) };
    let overload = Overloaded.describe("db");
    assert!(pair.contains(&format!("only with both: {overload}")), "{pair}");
    assert!(tail.ends_with(&format!("while {overload}")), "{tail}");
}

const AUTOSCALER: &str = "---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: db},
 spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: db}, maxReplicas: 9}}
";

/// Explains a run in a cluster that can add and recreate nodes, and has an autoscaler for `db`.
fn explained_with_reactions(runner: Runner) -> Explanation {
    let text = SCENARIO.replace("\"\"\"\nstep", &format!("{AUTOSCALER}\"\"\"\nstep"));
    let text = text + "[nodes]\nspare = 2\nrepair-after = '1m'\n";
    let scenario = Scenario::parse("shop", "shop.toml", &text).expect("a valid scenario");
    explained_by(scenario.into(), runner, |_| {})
}

/// The surge provokes four reactions. Without the one with the index `needed`, `failing` replaces the outage.
fn reacting(request: &Request, needed: usize, failing: Range<u32>) -> Result<Outcome, String> {
    let scenario = &request.scenario;
    let nodes = scenario.platform.nodes.as_ref().expect("a table");
    let reactions = [
        (NodeAdded, "node-4", nodes.spare > 0),
        (Autoscaled, "db", scenario.source.contains("HorizontalPodAutoscaler")),
        (NodeRecreated, "node-1", nodes.repair_after.is_some()),
        (Retrying, "idle", !scenario.source.contains("retries = \"0\"")),
    ];
    let failing = match conditions(request)[1] {
        true if reactions[needed].2 => 60..300,
        true => failing,
        false => return run(request, 0..0, &[]),
    };
    let mut outcome = run(request, failing.clone(), &[])?;
    let states = outcome.states.insert(Vec::new());
    for (kind, subject, _) in reactions.into_iter().filter(|reaction| reaction.2) {
        states.push(State::new(kind, subject, 45.0, Some(45.0)));
    }
    if !failing.is_empty() {
        states.push(State::new(Overloaded, "db", failing.start.into(), Some(failing.end.into())));
    }
    Ok(outcome)
}

#[test]
fn reaction_is_a_link_of_the_story_only_if_the_outage_needs_it() {
    let cases: [(Runner, &str); 4] = [
        (|it| reacting(it, 0, 0..0), "adds node-4, without which the outage does not happen in"),
        (|it| reacting(it, 1, 0..0), "scales db, without which the outage does not happen in"),
        (|it| reacting(it, 1, 60..140), "scales db, without which less than half as many"),
        (|it| reacting(it, 3, 0..0), "idle retries its calls, without which the outage does not"),
    ];
    for (runner, expected) in cases {
        let found = explained_with_reactions(runner);
        let all = lines(&found);
        let told =
            Vec::from_iter((0..all.len()).filter(|n| all[*n].text.contains("without which")));
        let [reaction] = told[..] else { panic!("{all:#?}") };
        assert!(all[reaction].text.contains(expected), "{all:#?}");
        assert_eq!(Vec::from_iter(all[reaction].causes.iter().map(|n| all[*n].step)), [Some(1)]);
        let overload = all.iter().find(|line| line.text == Overloaded.describe("db"));
        assert_eq!(overload.expect("an overload").causes, [reaction]);
    }
    let postponed = explained_with_reactions(|it| reacting(it, 0, 100..300));
    assert!(lines(&postponed).iter().all(|line| !line.text.contains("autoscaler")));
}

/// The fixed client never loses the race, and two other changes avoid it unless it is directed.
fn racing(request: &Request) -> Result<Outcome, String> {
    let is = |factor, level| request.settings.level(factor) == level;
    let is_shifted = is("empty-service", "off") || is("etcd-resize", "off");
    let mut outcome = fixtures::counterfactual::stand_in(request)?;
    if is("etcd-client", "grpc-1.0.5") || (is_shifted && !is("race", "directed")) {
        outcome.pools.clear();
        outcome.severity = harness_scenario::outcome::Severity::Ok;
    }
    Ok(outcome)
}

#[test]
#[ignore = "slow"]
fn directed_race_separates_a_fix_from_chance() {
    let found = explained_by(fixtures::monzo(), racing, |_| {});
    let all = found.attribution().expect("an attribution");
    let directed = all.changes.iter().filter(|it| it.directed);
    assert_eq!(
        Vec::from_iter(directed.map(|it| format!("{} {}", it.set[0], it.effect))),
        ["etcd-client=grpc-1.0.5 prevents it", "empty-service=off prevents a total outage"]
    );
    assert!(all.undecided.is_empty(), "{:?}", all.undecided);
    assert!(found.steps.iter().all(|it| it.factor != "step.4"), "it is part of empty-service");
    let resize = found.changes().find(|it| it.factor == "etcd-resize").expect("a change");
    assert!(!found.is_cause(resize));
}

#[test]
#[ignore = "slow"]
fn changes_stay_undecided_if_the_directed_race_does_not_occur() {
    fn undirectable(request: &Request) -> Result<Outcome, String> {
        let mut outcome = racing(request)?;
        outcome.pools.retain(|_| request.settings.level("race") != "directed");
        Ok(outcome)
    }
    let found = explained_by(fixtures::monzo(), undirectable, |_| {});
    assert_eq!(
        found.attribution().expect("an attribution").undecided,
        ["etcd-client=grpc-1.0.5", "etcd-resize=off", "empty-service=off"]
    );
}
