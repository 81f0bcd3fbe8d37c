//! Tests of the cache and of run equivalence, with a synthetic world that computes runs from the
//! settings.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use proptest::prelude::*;

use super::*;
use harness_scenario::outcome::{Severity, StepOutcome, fixtures};
use harness_scenario::{self as scenario, End, Setting, Step, StepTrigger};
use harness_scenario::{Outcome, Request, Scenario, Settings};

fn monzo() -> Arc<Scenario> {
    Arc::new(scenario::find("monzo-2017").expect("the built-in scenario"))
}

fn folder() -> PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    std::env::temp_dir().join(format!("anatomy-runs-{}-{number}", std::process::id()))
}

fn with(given: &[&str]) -> Settings {
    let scenario = monzo();
    let mut settings = scenario.defaults();
    given.iter().for_each(|given| settings.set(&scenario, given).expect("a setting"));
    settings
}

/// Whether the operator sees the symptom of a step. Depends only on the seed.
fn sees(seed: u64, index: usize) -> bool {
    seed >> index & 1 == 1
}

/// Returns the delay of a step's decision in seconds, and whether the operator sees the symptom by
/// then. The operator may check again after `recheck-interval` seconds.
fn decision(step: &Step, settings: &Settings, seed: u64, index: usize) -> (f64, bool) {
    let seen = step.symptom.is_some() && sees(seed, index);
    if step.symptom.is_none() || step.trigger(settings) == StepTrigger::Always {
        return (0.0, seen);
    }
    let again = settings.number("recheck-interval");
    match !seen && again > 0.0 && sees(seed, index + 1) {
        true => (settings.number("reaction") + again, true),
        false => (settings.number("reaction"), seen),
    }
}

/// Returns the actions until `end` with their times, in the order of time.
fn actions(scenario: &Scenario, settings: &Settings, seed: u64, end: f64) -> Vec<(f64, String)> {
    let mut actions = Vec::new();
    for act in &scenario.acts {
        for (index, step) in act.steps.iter().enumerate() {
            let due = scenario
                .calendar
                .offset_of(act.starts.plus(scenario.step_time(act, step, settings)));
            let (waited, seen) = decision(step, settings, seed, index);
            let executes = match step.trigger(settings) {
                StepTrigger::Always => true,
                StepTrigger::OnSymptom => seen,
                StepTrigger::Never => false,
            };
            if due <= end {
                let due = due + waited;
                let mode = step.rollout_mode(settings);
                let action =
                    if executes { format!("execute, {mode:?}") } else { "nothing".to_owned() };
                actions.push((due, format!("{}/{index} sees {seen}: {action}", act.name)));
            }
        }
    }
    actions.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
    actions
}

fn synthetic_run(request: &Request) -> Result<Outcome, String> {
    let (scenario, settings, seed) = (&request.scenario, &request.settings, request.seed);
    let mut outcome = fixtures::outcome(request);
    let last = scenario.acts.last().expect("acts");
    let End::At(ends) = last.end else { panic!("the last act has an end") };
    let goal = request.goal.filter(|goal| *goal <= outcome.severity);
    let mut end = scenario.calendar.offset_of(ends);
    if goal.is_some() {
        (end, outcome.stopped_at) = (end - 3600.0, goal);
    }
    outcome.acts.clear();
    for act in &scenario.acts {
        let start = scenario.calendar.offset_of(act.starts);
        let over = if act.name == last.name { end } else { start + 1000.0 };
        outcome.acts.push(harness_scenario::outcome::ActSpan {
            name: act.name.clone(),
            start,
            end: over,
        });
        for (index, step) in act.steps.iter().enumerate() {
            let due = scenario
                .calendar
                .offset_of(act.starts.plus(scenario.step_time(act, step, settings)));
            if due > end {
                continue;
            }
            let (waited, seen) = decision(step, settings, seed, index);
            outcome.steps.push(StepOutcome {
                act: act.name.clone(),
                index,
                due,
                waited,
                factor: step.factor.clone(),
                seen: if seen { vec!["a symptom".to_owned()] } else { Vec::new() },
                ..StepOutcome::default()
            });
        }
        if request.until.as_ref() == Some(&act.name) {
            end = over;
            break;
        }
    }
    let is_relevant =
        |(name, _): &(&str, &Setting)| ["linkerd", "reaction", "recheck-interval"].contains(name);
    let versions = format!("{:?}", settings.iter().filter(is_relevant).collect::<Vec<_>>());
    let text = format!("{versions}{:?}", actions(scenario, settings, seed, end));
    outcome.digest = format!("{:032x}", xxhash_rust::xxh3::xxh3_128(text.as_bytes()));
    outcome.pools.retain(|_| seed % 7 == 6);
    Ok(outcome)
}

fn runs(folder: &std::path::Path) -> Runs<'static> {
    let cache = RunCache::open(folder, &monzo(), "build").expect("a cache");
    Runs::new(cache, synthetic_run, 1, &NoProgress)
}

fn query(given: &[&str], seed: u64, extent: Extent) -> RunQuery {
    RunQuery::new(with(given), seed, extent)
}

#[test]
fn run_is_executed_once_and_then_read_from_the_cache() {
    let folder = folder();
    let first = runs(&folder);
    let queries = [query(&[], 3, Extent::FullRun), query(&["linkerd=1.0.0"], 3, Extent::FullRun)];
    let rows = first.execute("", &queries).expect("rows");
    assert_eq!(first.stats().executed, 2);
    let again = first.execute("", &queries).expect("rows");
    assert_eq!((rows.clone(), first.stats().executed), (again, 2));
    drop(first);
    let later = runs(&folder);
    let cached = later.execute("", &queries).expect("rows");
    assert_eq!(later.stats().executed, 0, "all results are in the file");
    assert_eq!(
        cached.iter().map(|row| &row.digest).collect::<Vec<_>>(),
        [&rows[0].digest, &rows[1].digest]
    );
    assert!(cached[1].replay.contains("--seed 3") && cached[1].replay.contains("linkerd=1.0.0"));
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn cache_with_an_incomplete_last_line_drops_that_line() {
    let folder = folder();
    let queries: Vec<RunQuery> = (0..3).map(|seed| query(&[], seed, Extent::FullRun)).collect();
    runs(&folder).execute("", &queries).expect("rows");
    let file = std::fs::read_dir(&folder).expect("a folder").next().expect("a file");
    let path = file.expect("a file").path();
    let text = std::fs::read_to_string(&path).expect("text");
    std::fs::write(&path, &text[..text.len() - 100]).expect("the file is writable");
    let later = runs(&folder);
    later.execute("", &queries).expect("rows");
    assert_eq!(later.stats().executed, 1);
    assert_eq!(std::fs::read_to_string(&path).expect("text").lines().count(), 3);
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn cache_in_use_cannot_be_opened_again() {
    let folder = folder();
    let first = runs(&folder);
    let error = RunCache::open(&folder, &monzo(), "build").err().expect("it is in use");
    assert!(error.to_string().contains("another analysis is writing there"), "{error}");
    drop(first);
    assert!(RunCache::open(&folder, &monzo(), "build").is_ok());
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn another_program_uses_another_file() {
    let folder = folder();
    let query = query(&[], 1, Extent::FullRun);
    runs(&folder).execute("", std::slice::from_ref(&query)).expect("a row");
    let other = RunCache::open(&folder, &monzo(), "another build").expect("a cache");
    assert!(other.find(&query).is_none());
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn complete_run_answers_queries_for_a_part_but_not_vice_versa() {
    let folder = folder();
    let runs = runs(&folder);
    let answer = |extent: Extent| {
        let before = runs.stats().executed;
        let row = runs.execute("", &[query(&[], 5, extent)]).expect("a row").remove(0);
        (row.stopped_at, runs.stats().executed - before)
    };
    assert_eq!(answer(Extent::UntilSeverity(Severity::Partial)), (Some(Severity::Partial), 1));
    assert_eq!(answer(Extent::UntilSeverity(Severity::Total)), (Some(Severity::Total), 1));
    assert_eq!(answer(Extent::UntilSeverity(Severity::Partial)).1, 0);
    assert_eq!(answer(Extent::UntilAct("morning".to_owned())).1, 0, "the run contains this act");
    assert_eq!(
        answer(Extent::UntilAct("outage".to_owned())),
        (None, 1),
        "the run stopped within this act"
    );
    assert_eq!(answer(Extent::FullRun), (None, 1));
    assert_eq!(answer(Extent::UntilSeverity(Severity::DataLoss)), (None, 0));
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn run_answers_queries_with_equivalent_settings() {
    let folder = folder();
    let runs = runs(&folder);
    // Operators see no symptom with seed 0 and every symptom with seed 255.
    let no_repairs = ["mesh-restart=off", "apiserver-restart=off", "ledger-rollback=off"];
    let queries = [query(&[], 0, Extent::FullRun), query(&no_repairs, 0, Extent::FullRun)];
    let rows = runs.execute("", &queries).expect("rows");
    assert_eq!((runs.stats().executed, &rows[0].digest), (1, &rows[1].digest));
    let forced = ["mesh-restart=forced", "apiserver-restart=forced"];
    let queries = [query(&[], 255, Extent::FullRun), query(&forced, 255, Extent::FullRun)];
    runs.execute("", &queries).expect("rows");
    assert_eq!(runs.stats().executed, 2, "the operators executed the forced steps anyway");
    runs.execute("", &[query(&no_repairs, 255, Extent::FullRun)]).expect("a row");
    assert_eq!(runs.stats().executed, 3, "skipping a step despite its symptom changes the run");
    runs.execute("", &[query(&["mesh-restart=canary"], 255, Extent::FullRun)]).expect("a row");
    assert_eq!(runs.stats().executed, 4, "so does a restart with a canary");
    let row = runs.execute("", &[query(&[], 0, Extent::FullRun)]).expect("a row").remove(0);
    let idle = equivalence::irrelevant_factors(runs.scenario(), &row);
    assert_eq!(
        idle,
        ["ledger-rollback", "mesh-restart", "apiserver-restart", "delete-empty-service"]
    );
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn run_until_an_act_answers_queries_with_other_later_steps() {
    let folder = folder();
    let runs = runs(&folder);
    let after = || Extent::UntilAct("morning".to_owned());
    let later = ["ledger-deploy=off", "mesh-restart=forced@14:30"];
    let queries = [
        query(&[], 4, after()),
        query(&later, 4, after()),
        query(&["etcd-restart=off"], 4, after()),
    ];
    runs.execute("", &queries).expect("rows");
    assert_eq!(runs.stats().executed, 2);
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn selected_seeds_are_those_with_the_rare_event() {
    let folder = folder();
    let runs = runs(&folder);
    let found = conditioned_seeds::select(&runs, &with(&[]), 3, &[]).expect("seeds");
    assert_eq!((found.seeds, found.conditioned), (vec![6, 13, 20], true));
    let before = runs.stats().executed;
    let likely = [13, 27, 5];
    let linkerd = with(&["linkerd=1.0.0"]);
    let same = conditioned_seeds::select(&runs, &linkerd, 2, &likely).expect("seeds");
    assert_eq!((same.seeds, runs.stats().executed - before), (vec![13, 27], 3));
    let more = conditioned_seeds::select(&runs, &linkerd, 4, &likely).expect("seeds");
    assert_eq!(more.seeds, [13, 27, 6, 20], "likely seeds without the event are skipped");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn first_seeds_are_used_if_the_rare_event_never_occurs() {
    let folder = folder();
    let cache = RunCache::open(&folder, &monzo(), "build").expect("a cache");
    let never = |request: &Request| {
        let mut outcome = synthetic_run(request)?;
        outcome.pools.clear();
        Ok(outcome)
    };
    let runs = Runs::new(cache, never, 2, &NoProgress);
    let found = conditioned_seeds::select(&runs, &with(&[]), 3, &[]).expect("seeds");
    assert_eq!(
        found,
        Seeds { seeds: vec![0, 1, 2], conditioned: false, tried: conditioned_seeds::GIVE_UP_AFTER }
    );
    let directed = conditioned_seeds::select(&runs, &with(&["race=directed"]), 2, &[]);
    assert_eq!(directed, Ok(Seeds { seeds: vec![0, 1], conditioned: false, tried: 3 }));
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn failed_run_is_reported_with_its_seed() {
    let folder = folder();
    let cache = RunCache::open(&folder, &monzo(), "build").expect("a cache");
    let runs = Runs::new(cache, |_| Err("no space".into()), 1, &NoProgress);
    let error = runs.execute("", &[query(&[], 9, Extent::FullRun)]).expect_err("no space");
    assert_eq!(error, "seed 9: no space");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

/// Generates levels of the factors that control steps, some with another time.
fn levels() -> impl Strategy<Value = Vec<String>> {
    let human = |name: &'static str| {
        let times = prop_oneof![Just(""), Just("@14:20"), Just("@15:20")];
        (prop_oneof![Just("reactive"), Just("off"), Just("forced")], times)
            .prop_map(move |(level, time)| format!("{name}={level}{time}"))
    };
    let deploy = prop_oneof![Just("on"), Just("off")].prop_map(|l| format!("ledger-deploy={l}"));
    let mesh = prop_oneof![Just("canary"), Just("reactive"), Just("off"), Just("forced")]
        .prop_map(|level| format!("mesh-restart={level}"));
    let linkerd =
        prop_oneof![4 => Just("0.9.1"), 1 => Just("1.0.0")].prop_map(|l| format!("linkerd={l}"));
    let rarely = |name: &'static str| {
        prop_oneof![4 => Just(0), 1 => Just(60)].prop_map(move |n| format!("{name}={n}"))
    };
    let delays = (rarely("reaction"), rarely("recheck-interval"));
    (deploy, human("ledger-rollback"), mesh, human("apiserver-restart"), linkerd, delays)
        .prop_map(|(a, b, c, d, e, (f, g))| vec![a, b, c, d, e, f, g])
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn settings_are_equivalent_if_and_only_if_their_runs_are_equal(
        one in levels(),
        other in levels(),
        seed in 0u64..256,
        goal in any::<bool>(),
    ) {
        let scenario = monzo();
        let given = |levels: &[String]| with(&levels.iter().map(String::as_str).collect::<Vec<_>>());
        let run = |settings: &Settings| {
            let mut request = Request::new(scenario.clone(), settings.clone(), seed);
            request.goal = goal.then_some(Severity::Total);
            let outcome = synthetic_run(&request).expect("an outcome");
            RunSummary::of(&scenario, crate::sweep::RunKey::of(&request, "build"), &outcome, None)
        };
        let (one, other) = (given(&one), given(&other));
        let (row, twin) = (run(&one), run(&other));
        prop_assert_eq!(equivalence::is_equivalent(&scenario, &row, &other), row.digest == twin.digest);
    }
}
