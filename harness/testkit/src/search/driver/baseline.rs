//! The runs without faults, executed or taken from a cache, and the replay of one schedule against them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::cache::{self, Cache};
use super::plan::no_effect;
use crate::operator::{Expected, Operator};
use crate::search::record::injection::{Injection, Schedule};
use crate::search::record::result::RunResult;
use crate::search::record::violation::{HOST, Violation};
use crate::search::report::accepted::AcceptedFindings;
use crate::search::report::accepted_file::Accepted;
use crate::search::report::coverage::describe_gaps;
use crate::search::report::failure::Failure;
use crate::search::report::findings::Findings;
use crate::search::report::timeline;
use crate::search::run::settings::Settings;

/// A reason why two runs of a program differ.
pub(super) const FILES: &str = "a file that one run leaves outside TMPDIR can affect the next";

/// What a run with faults is compared with.
pub(super) struct Baseline {
    pub expected: Arc<Expected>,
    /// The run without faults, as a schedule without any executes it.
    pub good: RunResult,
    pub cache: Option<Cache>,
    /// Whether `good` is the only run that was executed.
    pub is_reused: bool,
    pub notes: Vec<String>,
}

#[derive(Deserialize, Serialize)]
struct Learned<E> {
    format: u32,
    fingerprint: String,
    expected: E,
}

/// Returns what is equal in two runs of a schedule.
pub(super) fn fingerprint(case: &Operator, run: &RunResult) -> String {
    if case.has_exact_digest() { run.digest.to_string() } else { format!("{:016x}", run.steps()) }
}

pub(super) fn to_text(case: &Operator, expected: &Expected, good: &RunResult) -> String {
    let learned = Learned { format: cache::FORMAT, fingerprint: fingerprint(case, good), expected };
    serde_json::to_string(&learned).expect("all keys are strings")
}

/// Names the likely cause of a failing run without faults after one that has passed.
fn blame_files(case: &Operator, run: &mut RunResult) {
    if let Some(violation) =
        run.violation.as_mut().filter(|it| case.keeps_files() && it.check != HOST)
    {
        violation.details.push(format!("an earlier baseline run passed; {FILES}"));
        violation.remedies.clear();
    }
}

fn learn(case: &Operator, settings: &Settings) -> Result<Arc<Expected>, Failure> {
    case.learn(settings).map(Arc::new).map_err(|run| Failure::without_faults(&run, 1))
}

pub(super) fn check_time(settings: &Settings) -> Result<(), Failure> {
    settings.check_time().map_err(|run| Failure::without_faults(&run, 0))
}

impl Baseline {
    /// `given` is the text of the process that has started this worker, whose run need not be equal to its own.
    pub fn new(case: &Operator, settings: &Settings, given: Option<&str>) -> Result<Self, Failure> {
        let cache = if given.is_some() { Ok(None) } else { Cache::open(case, settings) };
        let cache = cache.map_err(Failure::of_host)?;
        let stored =
            cache.as_ref().map(Cache::learned).transpose().map_err(Failure::of_host)?.flatten();
        let mut notes = Vec::new();
        match given.or(stored.as_deref()).map(serde_json::from_str::<Learned<Expected>>) {
            Some(Ok(learned)) if learned.format == cache::FORMAT => {
                let expected = Arc::new(learned.expected);
                let good = case.run(settings, &Schedule::default(), &expected);
                let is_equal = given.is_some() || fingerprint(case, &good) == learned.fingerprint;
                if good.violation.is_none() && is_equal {
                    return Ok(Baseline { expected, good, cache, is_reused: true, notes });
                }
                notes.push(
                    "the cache was reset: the baseline differs from the cached one".to_owned(),
                );
            }
            Some(_) => notes.push("the cache was reset: its baseline is corrupt".to_owned()),
            None => {}
        }
        let expected = learn(case, settings)?;
        check_time(settings)?;
        let mut good = case.run(settings, &Schedule::default(), &expected);
        if good.violation.is_some() {
            blame_files(case, &mut good);
            return Err(Failure::without_faults(&good, 1));
        }
        if let Some(cache) = &cache {
            cache
                .begin(&to_text(case, &expected, &good), stored.is_some())
                .map_err(Failure::of_host)?;
        }
        Ok(Baseline { expected, good, cache, is_reused: false, notes })
    }
}

/// Runs the program with these faults, without a plan. With a cache, a run that passes takes two runs.
pub(super) fn replay(
    case: &Operator,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Findings, Failure> {
    let (expected, good, is_reused, mut notes) = match settings.cache {
        Some(_) => {
            let it = Baseline::new(case, settings, None)?;
            (it.expected, Some(it.good), it.is_reused, it.notes)
        }
        None => (learn(case, settings)?, None, false, Vec::new()),
    };
    notes
        .extend(is_reused.then(|| format!("reused the cached baseline{}", cache::limit(settings))));
    let (mut warnings, mut flaws) = (case.doubts(&expected), expected.failures());
    if let Some(mut flaw) = flaws.pop_if(|_| schedule.0.is_empty()) {
        flaw.0.doubts = warnings;
        return Ok(Findings { notes, ..flaw.into() });
    }
    warnings.extend(flaws.iter().map(|it| it.title().to_owned()));
    let mut run = case.run(settings, schedule, &expected);
    notes.extend(describe_gaps(&run.gaps, true));
    let untested = find_untested(&run, schedule);
    let mut failure = if run.violation.is_some() {
        if schedule.0.is_empty() {
            blame_files(case, &mut run);
        }
        let good = good.unwrap_or_else(|| case.run(settings, &Schedule::default(), &expected));
        let mut failure = Failure::new(&run, schedule, 2, Some(&good));
        if settings.accepts && failure.can_be_accepted() {
            let is_tested = |entry: &Accepted| entry.schedule().as_ref() == Some(schedule);
            let reviewed = AcceptedFindings::read(settings)
                .map(|file| file.review([failure], is_tested, &good, true));
            let mut findings = reviewed.map_err(Failure::of_host)?;
            findings.notes.splice(0..0, notes);
            let timeline = findings.new.is_empty().then(|| timeline::describe(&run));
            return Ok(Findings { timeline, state: run.state, warnings, ..findings });
        }
        if !schedule.0.is_empty() || !case.has_exact_digest() {
            failure = confirm(case, settings, &expected, &good, failure);
        }
        match AcceptedFindings::read(settings) {
            Ok(file) => failure.0.is_accepted_replay = file.find(&failure).is_some(),
            Err(why) => warnings.push(why),
        }
        failure
    } else if let Some(flaw) = flaws.pop() {
        // A run that ends like a failing baseline has not passed.
        warnings.retain(|warning| warning != flaw.title());
        flaw
    } else if let Some(mut violation) = untested {
        if let Some(missed) = run.missed.iter().find(|it| it.fault.is_change()) {
            let known = case.changes(&expected).map_or_default(|it| it.0);
            violation.details.push(suggest_changes(missed, &known));
        }
        // No setting makes this pass, because a regression test would then pass without testing anything.
        violation.remedies.clear();
        run.violation = Some(violation);
        let mut failure = Failure::new(&run, schedule, 2, None);
        failure.0.is_incomplete_replay = true;
        failure
    } else {
        let tolerated = run.tolerated.iter().map(|it| format!("tolerated: {it}\n"));
        let timeline = Some(
            timeline::describe(&run) + &run.changes.describe(true) + &tolerated.collect::<String>(),
        );
        // An unset variable in a script also gives an empty schedule.
        if schedule.0.is_empty() {
            notes
                .push("the schedule is empty, so only the baseline ran, without faults".to_owned());
        }
        return Ok(Findings { timeline, state: run.state, warnings, notes, ..Findings::default() });
    };
    failure.0.doubts = warnings;
    let violation = &mut failure.0.violation;
    violation
        .details
        .extend((!violation.omitted.is_empty()).then(|| "the remaining differences:".to_owned()));
    violation.details.extend(violation.omitted.drain(..).map(|it| format!("  {it}")));
    Ok(Findings { notes, ..failure.into() })
}

/// Returns the violation of a replay that has tested less than its schedule names.
fn find_untested(run: &RunResult, schedule: &Schedule) -> Option<Violation> {
    if let Some(change) = schedule.change().filter(|_| run.missed.is_empty()) {
        // A refusal is a valid way to handle a change.
        if run.changes.has_effect() || run.changes.refused > 0 {
            return None;
        }
        let mut violation = no_effect(&format!("`{change}` had no effect"));
        violation.details.extend(run.changes.describe(true).lines().map(str::to_owned));
        return Some(violation);
    }
    // One fault of a pair can hide the other's effect, as when an outage refuses the write that would conflict.
    let has_effect = run.history.iter().any(|entry| entry.has_effect);
    let idle = run.idle_faults().filter(|_| !has_effect);
    let idle = idle.map(|injection| format!("`{injection}` had no effect"));
    let reasons = Vec::from_iter(run.missed.iter().map(not_injected).chain(idle));
    let (first, others) = reasons.split_first()?;
    let mut violation = no_effect(first);
    if has_effect {
        violation.title = format!("only a part of the schedule was tested: {first}");
    }
    violation.details.extend_from_slice(others);
    if schedule.change().is_none() {
        let advice =
            "correct the schedule, or search again if the operator's requests have changed";
        violation.details.push(advice.to_owned());
    }
    Some(violation)
}

/// Executes a failing schedule again, to see whether it repeats, and whether the program repairs it late or after a
/// restart.
pub(super) fn confirm(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    good: &RunResult,
    mut failure: Failure,
) -> Failure {
    let schedule = &failure.0.schedule;
    // After a slow but correct failover, the cluster never returns to the baseline, so waiting for that is wasted.
    let violation = &failure.0.violation;
    let is_final = violation.object_symptoms.is_empty() && violation.symptoms == violation.newest;
    let settings = Settings { is_patient: !schedule.0.is_empty() && !is_final, ..settings.clone() };
    let mut again = Failure::new(
        &case.run(&settings, schedule, expected),
        schedule,
        failure.0.runs,
        Some(good),
    );
    let is_repeatable = case.has_exact_digest() || again.0.steps == failure.0.steps;
    if !schedule.0.is_empty() && again.differences() == failure.differences() {
        again.0.similar = std::mem::take(&mut failure.0.similar);
        again.0.further = std::mem::take(&mut failure.0.further);
        failure = again;
    }
    failure.0.is_repeatable = is_repeatable;
    failure
}

/// Lists the changes of the requested field, or else the fields that have changes.
fn suggest_changes(missed: &Injection, known: &[Injection]) -> String {
    let own = known.iter().filter(|it| it.moment.object == missed.moment.object);
    let own = Vec::from_iter(own.map(ToString::to_string));
    let fields =
        std::collections::BTreeSet::from_iter(known.iter().map(|it| it.moment.object.as_str()));
    if known.is_empty() {
        "enable spec changes or an upgrade to replay it".to_owned()
    } else if own.is_empty() {
        format!("there are changes for {}", Vec::from_iter(fields).join(", "))
    } else {
        format!("this field's changes are {}", own.join(", "))
    }
}

/// Describes a fault that a run has missed.
fn not_injected(injection: &Injection) -> String {
    match injection.fault.is_change() {
        true => format!("the test has no change `{injection}`"),
        false => format!("`{injection}` was not injected: no request or event matched it"),
    }
}

#[test]
fn unknown_change_gets_the_nearest_valid_ones() {
    let all: Schedule =
        "set-field@A/a .x, set-field@A/a .y, remove-field@A/a .x".parse().expect("valid");
    let known = &all.0[..1];
    assert_eq!(suggest_changes(&all.0[1], known), "there are changes for .x");
    assert_eq!(suggest_changes(&all.0[2], known), "this field's changes are set-field@A/a .x");
}
