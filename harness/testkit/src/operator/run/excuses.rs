//! Differences that a correct operator has after a fault. Each needs evidence, so that it hides no bug with the same
//! differences. The runs for that evidence have no faults, and are executed only when a run needs them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use mini_apiserver::rest_client::accessors::{controller, text};
use serde_json::Value;

use super::controls::{self, Outcome};
use super::expected::Expected;
use super::single_run;
use crate::operator::checks::evidence::{Evidence, Purpose, Timing};
use crate::operator::checks::{end_state, written_once};
use crate::operator::compare::end_state::{Difference, EndState, Kind, is_remark};
use crate::operator::setup::case::{Operator, Step};
use crate::operator::setup::manifests::Manifests;
use crate::operator::state::fields::{self, Rewritten};
use crate::operator::state::objects::without_group;
use crate::search::{Entry, Fault, Kind as EntryKind, RunResult, Schedule, Settings};

/// The reason why an interrupted step is not tolerated.
const INTERRUPTED: &str = "lost work looks the same: this is correct only if what it had done until then needs no further action";

/// Executes a run without faults and without the checks of the test. `None` if it fails.
pub(crate) fn witness(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    timing: Timing,
) -> Option<(RunResult, Evidence)> {
    let case = Operator { checks: Vec::new(), ..case.clone() };
    let purpose = Purpose::Variation(timing);
    let (run, evidence) = single_run::run(&case, settings, &Schedule::default(), expected, purpose);
    run.violation.is_none().then_some((run, evidence))
}

/// Returns the places that every new process writes even without a workload, as the lock of a leader or the fingerprint
/// of a key in memory. A child is none of them, and neither is a Secret: its readers keep the old value.
pub(crate) fn values_of_process(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
) -> Rewritten {
    let restart = || {
        let mut idle = Operator { workload: Vec::new(), always: Vec::new(), ..case.clone() };
        // It cannot reach the expected state, so it ends when it is at rest.
        idle.skipped.push(end_state::NAME);
        let Some((_, evidence)) = witness(&idle, settings, expected, Timing::Restarted) else {
            return Rewritten::new();
        };
        let own = evidence.changes.iter().filter(|it| controller(it.object().value()).is_none());
        let mut places = written_once::collect(own, &evidence.last, &expected.tolerance);
        places.retain(|(group, place)| {
            let is_secret = group.starts_with("secrets/") && place.starts_with("/data");
            !is_secret && expected.tolerance.mask(group, place).is_some()
        });
        places
    };
    settings.deadline.once(&expected.witnesses.restarted, restart).cloned().unwrap_or_default()
}

/// Removes the violation of a run whose end state differs for a good reason, or adds that reason to it.
pub(crate) fn apply(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    run: &mut RunResult,
    evidence: &Evidence,
) {
    let (Some(violation), Some(end)) = (&mut run.violation, &evidence.end) else { return };
    let (nearest, differences) = expected.nearest(end);
    if differences.is_empty() {
        return;
    }
    let symptoms = end_state::symptoms(&differences);
    let is_alone = violation.symptoms == symptoms;
    if symptoms.is_subset(&violation.symptoms) {
        end_state::explain_end(violation, &differences, [end, nearest], &expected.tolerance);
    }
    // The further runs of a certain finding belong to its confirmation.
    let can_pass = is_alone
        && (differences.iter().all(is_remark)
            || controls::can_excuse(expected, &expected.tolerance, end));
    let settings = &if can_pass { settings.clone() } else { settings.within(None) };
    let mut excuse = find_successor(&run.history, nearest, &differences).filter(|_| is_alone);
    if excuse.is_none()
        && let Some((steps, is_unseen)) = find_merged_steps(case, settings, expected, run, evidence)
    {
        let named = match steps.len() {
            1 => format!("step {}", steps.end),
            _ => format!("steps {} to {}", steps.start + 1, steps.end),
        };
        let class = match is_unseen {
            true => format!("the program never saw {named}"),
            false => format!("the program was interrupted in {named}"),
        };
        let explanation = format!(
            "{class}, and ends as it does without faults if it gets step {} at once",
            steps.end + 1
        );
        if is_unseen && is_alone && differences.iter().all(is_remark) {
            excuse = Some(format!("{explanation}; only annotations or a status differ"));
        } else if let Some(violation) = &mut run.violation {
            violation.details.push(explanation);
            violation.details.extend((!is_unseen).then(|| INTERRUPTED.to_owned()));
            violation.symptoms.insert(class);
        }
    }
    if excuse.is_none() && is_alone {
        match (controls::judge(case, settings, expected, run, evidence), &mut run.violation) {
            (Outcome::Excused(why), _) => excuse = Some(why),
            (Outcome::Upheld(count), Some(violation)) => violation.controls = count,
            (Outcome::Upheld(_), None) => {}
        }
    }
    if excuse.is_some() {
        (run.violation, run.tolerated) = (None, excuse);
    }
}

/// Returns the places that the program has overwritten for a later step. What it overwrites during the first one, such
/// as a default, shows only that it has begun that step.
pub(crate) fn revised_later(
    run: &RunResult,
    evidence: &Evidence,
    expected: &Expected,
) -> Rewritten {
    revised(run, evidence, expected, evidence.steps.get(1).copied().unwrap_or(Duration::MAX))
}

/// Returns the places outside of annotations and status that the program has overwritten since `start`.
fn revised(
    run: &RunResult,
    evidence: &Evidence,
    expected: &Expected,
    start: Duration,
) -> Rewritten {
    let changes = evidence.changes.iter().filter(|it| it.at >= start && it.before.is_some());
    let own = changes.filter(|it| it.is_by_program(&run.history));
    let mut places = written_once::collect(own, &evidence.last, &expected.tolerance);
    places.retain(|(_, it)| !it.starts_with("/status/") && !it.contains("/metadata/annotations/"));
    places
}

/// Returns the indices of steps without which the program reaches the same end state, and whether it has not acted on
/// them. If it has, a fault lasts until the next step.
///
/// An equal end state is not enough: an operator that is killed between a change and its note of that change also ends
/// as one that never saw the old value. But it has made the change.
fn find_merged_steps(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    run: &RunResult,
    evidence: &Evidence,
) -> Option<(Range<usize>, bool)> {
    let mut fitting = merged_ends(case, settings, expected, run, evidence).filter_map(|it| {
        let is_equal = evidence.last.differences(&it.end, &expected.tolerance).is_empty();
        is_equal.then_some((it.steps, it.is_unseen))
    });
    let first = fitting.next()?;
    Some(if first.1 { first } else { fitting.find(|it| it.1).unwrap_or(first) })
}

/// The end of a run without faults in which some steps are one with the next.
pub(crate) struct MergedEnd {
    steps: Range<usize>,
    /// Whether the run with faults has not acted on these steps.
    is_unseen: bool,
    pub end: EndState,
}

/// Returns such ends for the steps that the program has not seen in a run, or in which a fault has interrupted it.
pub(crate) fn merged_ends(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    run: &RunResult,
    evidence: &Evidence,
) -> impl Iterator<Item = MergedEnd> {
    let steps = &evidence.steps;
    let fault = run.history.iter().find(|it| it.fault.is_some()).map_or(Duration::MAX, |it| it.at);
    let own = revised(run, evidence, expected, Duration::ZERO);
    let lasts = (1..steps.len()).filter(move |last| fault < steps[*last]);
    let ranges = lasts.flat_map(|last| (0..last).rev().map(move |first| first..last));
    ranges.filter_map(move |range| {
        let merged = merge(case, &range)?;
        let cell =
            expected.witnesses.merged.lock().entry((range.start, range.end)).or_default().clone();
        let witness = settings.deadline.once(&cell, || {
            let (run, evidence) = witness(&merged, settings, expected, Timing::Usual)?;
            let revised = revised(&run, &evidence, expected, Duration::ZERO);
            Some((evidence.last, revised))
        });
        let (state, revised) = witness?.as_ref()?;
        let mut traces = expected.revised.difference(revised).peekable();
        let is_unseen = match traces.peek() {
            Some(_) => traces.all(|place| !own.contains(place)),
            None => !has_read(&run.history, steps[range.start]..steps[range.end]),
        };
        let is_interrupted = evidence.end_of_faults > steps[range.end];
        (is_unseen || is_interrupted).then(|| MergedEnd {
            steps: range,
            is_unseen,
            end: state.clone(),
        })
    })
}

/// Returns the test in which these steps and the next one are a single step, if all of them apply manifests.
fn merge(case: &Operator, steps: &Range<usize>) -> Option<Operator> {
    let name = |object: &Value| {
        ["/kind", "/metadata/namespace", "/metadata/name"].map(|it| text(object, it).to_owned())
    };
    let mut objects: Vec<Value> = Vec::new();
    for step in &case.workload[steps.start..=steps.end] {
        let Step::Apply(manifests) = step else { return None };
        for object in &manifests.objects {
            match objects.iter_mut().find(|it| name(it) == name(object) && !name(it)[2].is_empty())
            {
                Some(earlier) => *earlier = object.clone(),
                None => objects.push(object.clone()),
            }
        }
    }
    let mut workload = case.workload.clone();
    workload.splice(
        steps.start..=steps.end,
        [Step::Apply(Manifests { objects, warnings: Vec::new() })],
    );
    Some(Operator { workload, ..case.clone() })
}

/// Returns whether the program has got objects of a resource that users have written in this time.
fn has_read(history: &[Entry], time: Range<Duration>) -> bool {
    let resource = |entry: &Entry| entry.moment.object.split('/').next().map(str::to_owned);
    let entries = || history.iter().filter(|it| time.contains(&it.at));
    let written: BTreeSet<_> =
        entries().filter(|it| it.kind == EntryKind::User).map(resource).collect();
    entries().filter(|it| written.contains(&resource(it))).any(|entry| match &entry.kind {
        EntryKind::Event { .. } => true,
        EntryKind::Request(request) => entry.moment.verb == "GET" && request.status == Some(200),
        EntryKind::User => false,
    })
}

/// Splits a name that ends with a number.
fn numbered(key: &str) -> Option<(&str, i64)> {
    let (key, is_digit) = (without_group(key), |c: char| c.is_ascii_digit());
    let series = key.trim_end_matches(is_digit);
    Some((series, key[series.len()..].parse().ok()?))
}

/// Returns the numbers in a value, which can be a sentence.
fn numbers_in(value: &Value) -> Vec<i64> {
    let text = fields::text(value);
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|it| it.parse().ok()).collect()
}

/// Explains the differences if the program has given the next running number to the successor of a removed child.
/// Replicas count from 0 and keep their numbers, so a series with that number has none.
fn find_successor(
    history: &[Entry],
    expected: &EndState,
    differences: &[Difference],
) -> Option<String> {
    let is_removal =
        |it: &&Entry| matches!(it.fault, Some(Fault::DeletedChild | Fault::ReplacedChild));
    let removed = &history.iter().find(is_removal)?.moment.object;
    let (series, old) = numbered(removed)?;
    let removals = history.iter().filter(is_removal).filter_map(|it| numbered(&it.moment.object));
    let count = removals.filter(|it| it.0 == series).count() as i64;
    let keys = expected.objects.stored.keys().chain(expected.deleted.iter().map(|(key, _)| key));
    let numbers: BTreeSet<_> =
        keys.filter_map(|it| numbered(it)).filter(|it| it.0 == series).map(|it| it.1).collect();
    let next = numbers.last().filter(|_| !numbers.contains(&0))? + 1;
    let new = next..next + count;
    let number = |it: &Difference| numbered(&it.group).filter(|it| it.0 == series).map(|it| it.1);
    let is_successor = |it: &Difference| {
        matches!(it.kind, Kind::Extra) && number(it).is_some_and(|it| new.contains(&it))
    };
    let without_numbers =
        |value: &Value| fields::text(value).replace(|c: char| c.is_ascii_digit(), "");
    let prefix = series.rsplit('/').next()?;
    let is_next = |(actual, wanted): (i64, i64)| {
        actual == wanted || ((1..=count).contains(&actual.saturating_sub(wanted)) && wanted >= old)
    };
    let follows = |actual: &Value, wanted: &Value| {
        let [one, two] = [actual, wanted].map(numbers_in);
        without_numbers(actual) == without_numbers(wanted)
            && (fields::text(actual).contains(prefix)
                || (one.len() == two.len() && one.into_iter().zip(two).all(is_next)))
    };
    let is_explained = |difference: &Difference| match &difference.kind {
        // Later members of the series have moved up.
        _ if number(difference).is_some_and(|it| (old..new.end).contains(&it)) => true,
        Kind::Field { place, actual, expected } => {
            !place.starts_with("/spec")
                && actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(actual, wanted)| follows(actual, wanted))
        }
        _ => false,
    };
    (differences.iter().any(is_successor) && differences.iter().all(is_explained))
        .then(|| format!("the successor of {removed} has the next running number"))
}
