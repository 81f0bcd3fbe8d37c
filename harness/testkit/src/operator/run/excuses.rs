//! Decides whether an end state that differs from the baseline's is still correct.
//!
//! Each difference needs one of three explanations:
//! * a [`failover`] after a fault that removed a member;
//! * a trace of [`history`](crate::operator::compare::history), where a control that skips the same steps agrees;
//! * a free choice, which one of the [`controls`] makes differently too.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::controls::{self, MergedEnd};
use super::expected::Expected;
use crate::operator::checks::evidence::Evidence;
use crate::operator::checks::{end_state, relations};
use crate::operator::compare::end_state::{Difference, EndState, is_remark};
use crate::operator::compare::failover::{self, Failover, Loss};
use crate::operator::compare::history::Traces;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::compare::{inputs, variation};
use crate::operator::setup::case::Operator;
use crate::search::{Entry, Fault, RunResult, Settings, Violation};

/// The reason why an interrupted step is not tolerated.
const INTERRUPTED: &str = "lost work would look the same: this is correct only if the operator's earlier work \
    needs no follow-up";
/// The number of differences that a report lists beside an explanation.
const LISTED_MAX: usize = 3;

/// Returns why the end state of a failed run is correct. Otherwise adds what the controls have shown to `violation`.
pub(crate) fn find(
    case: &Operator,
    settings: &Settings,
    expected: &Arc<Expected>,
    (run, evidence): (&RunResult, &Evidence),
    violation: &mut Violation,
) -> Option<String> {
    let end = evidence.end.as_ref()?;
    let (baseline, differences) = expected.nearest(end);
    differences.first()?;
    let symptoms = end_state::symptoms(&differences);
    let is_alone = &violation.symptoms - &violation.newest == symptoms;
    if symptoms.is_subset(&violation.symptoms) {
        end_state::explain_end(violation, &differences, [end, baseline], &expected.tolerance);
    }
    let (tolerance, loss) = (expected.tolerance.clone(), loss(&run.history));
    let (traces, reasons) = Default::default();
    let mut review =
        Review { case, expected, run, evidence, baseline, tolerance, loss, traces, reasons };
    if is_alone && let Some(why) = review.excuse(settings, &mut violation.controls) {
        return Some(why);
    }
    // The finding is certain now, so its further runs belong to its confirmation and have no deadline.
    if !settings.deadline.has_refused() {
        review.explain(&settings.within(None), violation);
    }
    None
}

fn loss(history: &[Entry]) -> Loss<'_> {
    let mut loss = Loss { children: Vec::new(), count: 0, is_fault: true };
    for entry in history {
        let members = match entry.fault {
            Some(Fault::DeletedChild | Fault::ReplacedChild) => {
                loss.children.push(&entry.moment.object);
                1
            }
            Some(Fault::EvictedPod | Fault::CrashedPod) => 1,
            Some(Fault::LostNode) => usize::MAX,
            _ => 0,
        };
        loss.count = loss.count.saturating_add(members);
    }
    loss
}

/// An end state, and what has been explained of it so far.
struct Review<'a> {
    case: &'a Operator,
    expected: &'a Arc<Expected>,
    run: &'a RunResult,
    evidence: &'a Evidence,
    baseline: &'a EndState,
    tolerance: Tolerance,
    loss: Loss<'a>,
    /// The sites of the differences that are traces of history.
    traces: BTreeSet<String>,
    reasons: Vec<String>,
}

impl Review<'_> {
    /// Returns the unexplained differences, and the failover that explains others.
    fn open(&self, tolerance: &Tolerance) -> (Vec<Difference>, Option<String>) {
        let end = &self.evidence.last;
        let (baseline, all) = self.expected.nearest_with(end, tolerance);
        let failover = (self.loss.count > 0 && !all.is_empty())
            .then(|| failover::find(end, baseline, tolerance, &self.loss));
        let (mut open, failover) = match failover.flatten() {
            Some(Failover { description, differences }) if differences.len() < all.len() => {
                (differences, Some(description))
            }
            _ => (all, None),
        };
        open.retain(|it| !self.traces.contains(&it.site()));
        if open.is_empty() {
            open = end.broken_relations(baseline, tolerance);
        }
        (relations::without_skipped(open, tolerance), failover)
    }

    /// Returns all explanations if no difference is left.
    fn verdict(&self) -> Option<String> {
        let (open, failover) = self.open(&self.tolerance);
        open.is_empty()
            .then(|| Vec::from_iter(failover.into_iter().chain(self.reasons.clone())).join("; "))
    }

    fn add_traces(&mut self, sites: Vec<String>, reason: String) {
        let count = self.traces.len();
        self.traces.extend(sites);
        self.reasons.extend((self.traces.len() > count).then_some(reason));
    }

    /// Tries the explanations, the cheapest first. `count` is the number of controls for free choices.
    fn excuse(&mut self, settings: &Settings, count: &mut usize) -> Option<String> {
        let Review { expected, evidence, baseline, .. } = *self;
        let end = &evidence.last;
        let traces = Traces::new([end, baseline], &expected.tolerance);
        let mut cleared = end.differences(baseline, &expected.tolerance);
        cleared.retain(|it| {
            traces.is_cleared(it, evidence.changes.iter().map(|it| it.object().value()))
        });
        self.add_traces(
            cleared.iter().map(Difference::site).collect(),
            "a condition was raised and cleared".into(),
        );
        if self.loss.count > 0 {
            let has_swapped =
                !variation::learn_members(&mut self.tolerance, baseline, end).is_empty();
            let (open, failover) = self.open(&self.tolerance);
            if has_swapped && failover.is_none() {
                self.reasons.push("two members have swapped roles".into());
            }
            // A second loss can undo the first failover, so that no role seems to have moved.
            let losses = self.run.history.chunks(1).filter(|it| loss(it).count > 0).count();
            if has_swapped || failover.is_some() || losses > 1 {
                // A message that still has the baseline's text is stale, so it must differ without the renaming too.
                let mut reworded = end.differences(baseline, &expected.tolerance);
                reworded.retain(|it| {
                    traces.is_reworded(it) && open.iter().any(|own| own.site() == it.site())
                });
                self.add_traces(
                    reworded.iter().map(Difference::site).collect(),
                    "a healthy condition has a new reason or message".into(),
                );
            }
        }
        self.verdict()
            .or_else(|| self.excuse_history(settings))
            .or_else(|| self.excuse_choices(settings, count))
    }

    fn excuse_history(&mut self, settings: &Settings) -> Option<String> {
        let Review { case, expected, run, evidence, baseline, .. } = *self;
        let (end, tolerance) = (&evidence.last, &expected.tolerance);
        let (traces, all) =
            (Traces::new([baseline, end], tolerance), baseline.differences(end, tolerance));
        let can_pass = all.iter().any(|it| traces.has(it) || is_remark(it))
            && all.iter().all(|it| traces.has(it) || it.place().is_some());
        can_pass.then_some(())?;
        for merged in controls::merged_ends(case, settings, expected, run, evidence) {
            let own = BTreeSet::from_iter(
                end.differences(&merged.end, tolerance).iter().map(Difference::site),
            );
            // An operator that has begun a step may have lost its note of that step.
            let shared = all.iter().filter(|it| !own.contains(&it.site()));
            let mut found = Vec::from_iter(
                shared.filter(|it| traces.has(it) || (merged.is_unseen && is_remark(it))),
            );
            if found.iter().any(|it| !traces.has(it)) {
                self.tolerance.inputs = controls::inputs(case, settings, expected);
                found.retain(|it| {
                    traces.has(it) || !inputs::stale_sides(it, &self.tolerance).contains(&true)
                });
            }
            let what = if found.iter().all(|it| is_remark(it)) {
                "annotations or a status"
            } else {
                "traces of history"
            };
            self.add_traces(
                found.into_iter().map(Difference::site).collect(),
                format!("{}; only {what} differ", merged.describe()),
            );
            if let Some(why) = self.verdict() {
                return Some(why);
            }
        }
        None
    }

    /// Returns whether any control could excuse the rest. If the run itself could not serve as one, no other can.
    fn can_be_choices(&self) -> bool {
        let mut widest = self.tolerance.clone();
        widest.inputs.get_or_insert_default();
        variation::learn_choices(&mut widest, self.baseline, &self.evidence.last);
        let (open, failover) = self.open(&widest);
        // Nothing is learned from a state with other objects, even if they are explained.
        let is_partly_explained = failover.is_some() || !self.traces.is_empty();
        open.iter().all(|it| is_partly_explained && it.place().is_some() && !it.is_unhealthy())
    }

    fn excuse_choices(&mut self, settings: &Settings, count: &mut usize) -> Option<String> {
        let Review { case, expected, run, evidence, .. } = *self;
        self.can_be_choices().then_some(())?;
        self.tolerance.inputs = controls::inputs(case, settings, expected);
        self.can_be_choices().then_some(())?;
        let what = self.open(&self.tolerance).0.first().map(Difference::site)?;
        let delay =
            std::iter::once_with(|| controls::delayed(case, settings, expected, &run.history));
        let merged = controls::merged_ends(case, settings, expected, run, evidence);
        let all = (delay.flatten().map(|it| (it, "after a harmless delay")))
            .chain(merged.map(|it| (it.end, "if it gets several steps at once")))
            .chain(
                controls::reseeded(case, settings, expected).map(|it| (it, "with another seed")),
            );
        for (control, how) in all {
            *count += 1;
            let nearest = expected.nearest_with(&control, &self.tolerance).0;
            variation::learn_choices(&mut self.tolerance, nearest, &control);
            if self.verdict().is_some() {
                self.reasons.push(format!("the operator also chooses {what} differently {how}"));
                return self.verdict();
            }
        }
        None
    }

    /// Adds the partial explanations to a finding.
    fn explain(&self, settings: &Settings, violation: &mut Violation) {
        let Review { case, expected, run, evidence, .. } = *self;
        let (open, failover) = self.open(&self.tolerance);
        if let Some(failover) = failover.filter(|_| !open.is_empty()) {
            violation.details.push(format!("{failover}, which does not explain:"));
            let first = end_state::by_importance(&open).into_iter().take(LISTED_MAX);
            violation.details.extend(first.map(|it| format!("  {it}")));
        }
        let stale =
            open.iter().filter(|it| inputs::stale_sides(it, &self.tolerance)[0]).take(LISTED_MAX);
        violation.details.extend(stale.map(|it| {
            format!("the baseline is stale: {} keeps its value from an earlier step", it.site())
        }));
        let is_equal =
            |it: &MergedEnd| evidence.last.differences(&it.end, &expected.tolerance).is_empty();
        let mut equal =
            controls::merged_ends(case, settings, expected, run, evidence).filter(is_equal);
        let Some(first) = equal.next() else { return };
        let merged =
            if first.is_unseen { first } else { equal.find(|it| it.is_unseen).unwrap_or(first) };
        violation.details.push(merged.describe());
        violation.details.extend((!merged.is_unseen).then(|| INTERRUPTED.to_owned()));
        violation.symptoms.insert(merged.symptom());
    }
}
