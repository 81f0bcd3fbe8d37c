//! Decides by further runs whether the program chooses a value freely.
//!
//! A *control* is a run without faults: with another seed, with a mere delay in place of the faults, or with two steps
//! as one. It excuses only values, as [`variation`] does. A passing run needs none, and neither does a run with a
//! difference that none could excuse.

use std::sync::Arc;
use std::time::Duration;

use super::excuses::{self, witness};
use super::expected::Expected;
use crate::operator::checks::evidence::{Evidence, Timing};
use crate::operator::compare::end_state::{Difference, EndState};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::compare::variation;
use crate::operator::setup::case::Operator;
use crate::search::{Entry, Fault, Kind, Moment, RunResult, Settings};

/// The seeds of controls, as distances from that of the test. The smaller ones are those of the runs without faults.
const SEEDS: std::ops::Range<u64> = 4..8;
/// The bounds of a delay. A longer one would cost a leader its lease, or end a request by its time limit.
const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(8);

/// The result of the controls of a run.
pub(crate) enum Outcome {
    /// The reason why all differences are choices of the program.
    Excused(String),
    /// This many controls do not show that.
    Upheld(usize),
}

/// Returns whether a fault is a delay, or mostly one. A delay would then repeat the bug that the fault shows.
fn is_delay(fault: Fault) -> bool {
    matches!(fault, Fault::Pause | Fault::Partition | Fault::Downtime) || fault.delays_events()
}

/// Returns whether the cluster may choose another leader after a fault.
fn removes_member(fault: Fault) -> bool {
    fault.changes_objects() && fault != Fault::ChangedChild
}

/// Returns the moment of each fault, with the time until the program's next write or attempt.
fn delays(history: &[Entry]) -> Option<Vec<(Moment, Duration)>> {
    let faults = history.iter().enumerate().filter_map(|(index, it)| Some((index, it, it.fault?)));
    let delay = |(index, entry, fault): (usize, &Entry, Fault)| {
        let is_next = |it: &&Entry| {
            it.request().is_some_and(|it| it.status.is_some_and(|status| status < 400))
                && !it.is_report()
                && (it.is_accepted_write() || it.name() == entry.name())
        };
        let next = history[index + 1..].iter().find(is_next).map_or(entry.at, |it| it.at);
        (!is_delay(fault) && entry.kind != Kind::User)
            .then(|| (entry.moment.clone(), (next - entry.at).clamp(DELAY_MIN, DELAY_MAX)))
    };
    faults.map(delay).collect()
}

/// Returns the end of the run with delays in place of the faults, unless a delay has had the effect of a fault.
fn delayed(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    history: &[Entry],
) -> Option<EndState> {
    let delays = delays(history).filter(|_| settings.deadline.allows_run())?;
    let case = Operator { delays, ..case.clone() };
    let (run, evidence) = witness(&case, settings, expected, Timing::Delayed)?;
    let is_given_up = |entry: &Entry| {
        case.delays.iter().any(|(moment, _)| entry.is_at(moment))
            && entry.request().is_some_and(|it| it.status.is_none())
    };
    evidence.end.filter(|_| run.exits.is_empty() && !run.history.iter().any(is_given_up))
}

/// Returns whether any control could excuse an end state. If the run itself could not serve as one, no other can.
pub(crate) fn can_excuse(expected: &Expected, tolerance: &Tolerance, end: &EndState) -> bool {
    let mut widest = tolerance.clone();
    variation::learn_choices(&mut widest, expected.nearest(end).0, end);
    expected.nearest_with(end, &widest).1.is_empty()
}

/// Judges a run whose only violation is its end state.
pub(crate) fn judge(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    run: &RunResult,
    evidence: &Evidence,
) -> Outcome {
    let end = &evidence.last;
    let mut tolerance = expected.tolerance.clone();
    let open = |tolerance: &Tolerance| expected.nearest_with(end, tolerance).1;
    let first = open(&tolerance);
    if run.history.iter().filter_map(|it| it.fault).any(removes_member) {
        variation::learn_members(&mut tolerance, expected.nearest(end).0, end);
        if open(&tolerance).is_empty() {
            return Outcome::Excused("two members have exchanged their roles".to_owned());
        }
    }
    if !can_excuse(expected, &tolerance, end) {
        return Outcome::Upheld(0);
    }
    let delay = std::iter::once_with(|| delayed(case, settings, expected, &run.history));
    let merged = excuses::merged_ends(case, settings, expected, run, evidence);
    let seeds = SEEDS.filter_map(|number| {
        let settings = Settings { seed: settings.seed.wrapping_add(number), ..settings.clone() };
        let cell = expected.witnesses.seeds.lock().entry(number).or_default().clone();
        let control = || witness(case, &settings, expected, Timing::Usual)?.1.end;
        settings.deadline.once(&cell, control)?.clone()
    });
    let controls = (delay.flatten().map(|it| (it, "after a mere delay")))
        .chain(merged.map(|it| (it.end, "if it gets several steps at once")))
        .chain(seeds.map(|it| (it, "with another seed")));
    let mut count = 0;
    for (control, how) in controls {
        count += 1;
        let nearest = expected.nearest_with(&control, &tolerance).0;
        variation::learn_choices(&mut tolerance, nearest, &control);
        if open(&tolerance).is_empty() {
            let what = first.first().map(Difference::site).unwrap_or_default();
            return Outcome::Excused(format!("the program chooses {what} differently {how} too"));
        }
    }
    Outcome::Upheld(count)
}
