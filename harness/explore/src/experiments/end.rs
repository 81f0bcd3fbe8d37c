//! Tests what ends an outage, and finds the part of it that outlasts its trigger.
//!
//! A step ends an outage if the outage lasts longer without that step. The expiry of a fault or a
//! surge ends it if it lasts longer in a run that extends the fault.

use std::collections::BTreeSet;
use std::ops::Range;

use super::failure::{Failure, TestedStep};
use super::findings::Findings;
use super::loops::Feedback;
use super::{Experiments, variant};
use crate::causes::amount::{Amount, has_same_kills};
use crate::causes::mechanism::describe_states;
use crate::counterfactual::Role;
use crate::counterfactual::outages::is_prolonged;
use crate::runs::RunSummary;
use crate::wording::Basis;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{Reference, State, StateClass, StateKind};
use harness_scenario::{Action, ChangeAction, describe_duration, lists};

/// An outage outlasts its trigger if it continues for this many seconds. Less is ordinary recovery.
const TAIL_MIN: f64 = 30.0;
/// The seconds by which an experiment extends a fault.
const EXTENSION: f64 = 90.0;

/// The part of an outage after its last trigger has ended.
pub(super) struct Tail<'a> {
    trigger: &'a TestedStep<'a>,
    pub window: Range<f64>,
}

/// Returns when a fault or a surge ends by itself.
fn expiry(on: &Experiments, step: &TestedStep) -> Option<f64> {
    let planned = on.planned(step.index).filter(|it| it.rule.is_none())?;
    let lasts = match &planned.action {
        Action::Fault(fault) => fault.lasts()?,
        Action::Change(ChangeAction::Surge { duration, .. }) => *duration,
        _ => return None,
    };
    let repeats = planned.repeat.map_or_default(|it| it.every * (it.times - 1));
    Some(step.at + (repeats + lasts).as_secs_f64())
}

/// Returns when the run recorded the end of a fault, which a repair or a rule may have lifted.
fn lifted(on: &Experiments, step: &TestedStep) -> Option<f64> {
    let mut in_force = on.states().iter().filter(|it| it.kind == StateKind::InForce);
    in_force.rfind(|it| it.references.contains(&Reference::Step(step.index)))?.end
}

/// Returns when a rollout was rolled back, unless another rollout came in between.
fn rolled_back(on: &Experiments, step: &TestedStep) -> Option<f64> {
    let is_rollout = |it: &Action| {
        matches!(it, Action::Deploy { .. } | Action::Change(ChangeAction::Configure(..)))
    };
    let service = on.planned(step.index).filter(|it| is_rollout(&it.action))?.action.service();
    let later = on.base.steps[step.index + 1..].iter().filter(|it| it.taken);
    let (next, action) = later
        .filter_map(|it| Some((it, it.action_in(&on.scenario)?)))
        .filter(|(_, action)| action.service() == service)
        .find(|(_, action)| is_rollout(action) || matches!(action, Action::Rollback { .. }))?;
    next.ended.filter(|_| !is_rollout(action) && next.error.is_none())
}

/// Returns the part of an outage in which none of the faults and surges that caused it is active.
pub(super) fn tail<'a>(on: &Experiments, failure: &'a Failure<'a>) -> Option<Tail<'a>> {
    let mut ends = Vec::new();
    for step in &failure.steps {
        let is_fault = matches!(on.planned(step.index)?.action, Action::Fault(_));
        let undone = match is_fault {
            true => lifted(on, step),
            // A rollback that ends the outage says nothing about a surge that ended before it.
            false => rolled_back(on, step).filter(|at| at + TAIL_MIN <= failure.window.end),
        };
        match expiry(on, step).into_iter().chain(undone).reduce(f64::min) {
            Some(end) => ends.push((step, end)),
            None if is_fault => return None,
            None => {}
        }
    }
    let (trigger, start) = ends.into_iter().max_by(|one, other| one.1.total_cmp(&other.1))?;
    let (window, length) = (start..failure.window.end, failure.window.end - start);
    let failing = failure.failed_buckets(on.base, &window).into_iter().map(|it| it.0);
    // A few stray failures are no continuation.
    let seconds = WIDTH as f64 * BTreeSet::from_iter(failing).len() as f64;
    let is_tail =
        length >= TAIL_MIN && start >= failure.window.start - TAIL_MIN && 3.0 * seconds > length;
    is_tail.then_some(Tail { trigger, window })
}

impl Tail<'_> {
    /// Whether a state is only the wait for a restart, after kills that one of the causes does not add to.
    fn is_earlier_kill(on: &Experiments, failure: &Failure, state: &State) -> bool {
        let mut others = failure.steps.iter().filter_map(|it| it.without.states.as_deref());
        others.any(|other| has_same_kills(state, on.states(), other))
    }

    /// Adds the note about the tail. Returns the states that it names.
    pub fn add(
        &self,
        on: &Experiments,
        failure: &Failure,
        feedback: Option<&Feedback>,
        findings: &mut Findings,
    ) -> Vec<usize> {
        let (states, length) = (on.states(), self.window.end - self.window.start);
        let persists = |n: &usize| {
            let state = &states[*n];
            state.kind.class() == StateClass::Harm
                && failure.depends_on(on, state)
                && !Self::is_earlier_kill(on, failure, state)
                && state.overlaps(self.window.start, self.window.end)
                && 2.0 * Amount::of(state, states, &self.window).seconds >= length
                && failure.steps.iter().any(|step| step.owns(on, state, &self.window))
        };
        let mut persisting = Vec::from_iter((0..states.len()).filter(persists));
        // These only restate that pods are down.
        persisting
            .sort_by_key(|n| matches!(states[*n].kind, StateKind::NotReady | StateKind::Starting));
        let why = match describe_states(persisting.iter().map(|n| &states[*n])) {
            _ if feedback.is_some_and(|it| it.sustains) => ": a feedback loop sustains it".into(),
            Some(states) => format!(", while {states}"),
            None => "; no recorded state shows why".to_owned(),
        };
        let bound =
            if failure.outage.is_some_and(|it| it.has_ended) { "about " } else { "at least " };
        let (name, trigger, length) = (failure.name, &self.trigger.name, describe_duration(length));
        let undoing = rolled_back(on, self.trigger)
            .map_or_default(|at| format!(", whose rollback completes at {},", on.time(at)));
        let resumed = failure.outage.and_then(|it| it.resumed);
        let has_break = resumed.is_some_and(|at| at as f64 > self.window.start);
        let pause = if has_break { ", with a break" } else { "" };
        let but = match failure.halves_in(on, &self.trigger.without, &self.window) {
            true => "",
            false => " (requests fail in that time without that step too)",
        };
        let claim = format!("outlasts {trigger}{undoing} by {bound}{length}{pause}{why}{but}");
        findings.add_tail(name, claim);
        let kinds = lists::group_by(persisting, |a, b| states[*a].kind == states[*b].kind);
        kinds.iter().take(2).map(|same| same[0]).collect()
    }
}

/// Says until when the failure lasts in `other`, if that is clearly longer.
fn prolonged(on: &Experiments, failure: &Failure, other: &RunSummary) -> Option<String> {
    let outage = failure.outage?;
    let end = match &failure.focus {
        Some(focus) => focus.period_in(other)?.end,
        None => {
            let periods = other.outages.iter().chain(&other.degradation);
            periods.filter(|it| it.start <= outage.end).map(|it| it.end).max()?
        }
    };
    let same = other.outages.iter().chain(&other.degradation).find(|period| period.end == end);
    let exact = same.map_or(end, |period| period.times().end);
    // A run shows nothing about the time after its last request.
    let text = if end as f64 >= other.ended().floor() || same.is_some_and(|it| !it.has_ended) {
        format!("this run still fails when it ends at {}", on.time(other.ended()))
    } else if other.is_at_gap(end) {
        "this run still fails when the act ends".to_owned()
    } else {
        format!("this run recovers at {}", on.time(exact as f64))
    };
    is_prolonged(outage, end, other).then_some(text)
}

fn failed_since(run: &RunSummary, at: f64) -> u64 {
    run.failed
        .values()
        .flatten()
        .filter(|(start, _)| (start + WIDTH) as f64 > at)
        .map(|it| it.1)
        .sum()
}

/// Whether a step cuts the power, and a later one restores it before `end`. That one then stands for the reboot.
fn is_undone_by_hand(on: &Experiments, step: usize, end: f64) -> bool {
    let steps = &on.base.steps;
    steps[step].keyword() == "power-off"
        && steps[step..]
            .iter()
            .any(|it| it.keyword() == "power-on" && it.taken && it.decided_at() < end + 1.0)
}

/// Adds the lines about the end of an outage.
pub(super) fn add(
    on: &Experiments,
    failure: &Failure,
    tail: Option<&Tail>,
    findings: &mut Findings,
) -> Result<(), String> {
    let expires = |step: &TestedStep| expiry(on, step).filter(|at| *at > step.at);
    if let Some(Tail { trigger, window }) = tail
        && expires(trigger).is_some_and(|at| at < window.start + 1.0)
    {
        let text = format!("{} is over, but {} is not", trigger.name, failure.name);
        findings.add_end(window.start, Some(trigger.index), text, Basis::Observed);
    }
    let Some(outage) = failure.outage.filter(|outage| outage.has_ended) else { return Ok(()) };
    let name = failure.name;
    let end = outage.times().end as f64;
    let mut is_explained = false;
    for n in 0..on.base.steps.len() {
        let removal = on.planned(n).and_then(|step| on.found.removal_of(step));
        if let Some((removal, (line, at))) = removal.zip(on.step_line(n))
            && (failure.window.start..failure.latest(on)).contains(&at)
            && !removal.rare_event_differs
            && !on.refuted.contains(&n)
            // If about half of the requests fail, chance alone moves the end of an outage.
            && removal.role != Role::Unchanged
            && !is_undone_by_hand(on, n, end)
            // A step that escalates the outage gets no credit for provoking its later repair.
            && (end - at < TAIL_MIN || removal.severity >= on.base.severity)
            && let without = on.run_with(&[removal])?
            && failed_since(&without, at) > failed_since(on.base, at)
            && let Some(until) = prolonged(on, failure, &without)
        {
            if at >= end + 1.0 {
                findings.add_note(format!(
                    "{}, which keeps {name} from returning (without it, {until})",
                    line.text
                ));
                continue;
            }
            let effect = match end - at < TAIL_MIN {
                true => format!("ends {name}"),
                false => format!("lets {name} end at {}", on.time(end)),
            };
            let text = format!("{}, which {effect} (without it, {until})", line.text);
            findings.add_end(at, Some(n), text, Basis::Tested);
            is_explained = true;
        }
    }
    for step in &failure.steps {
        if let Some(at) = expires(step).filter(|at| end - at < TAIL_MIN && *at < end + 1.0)
            && let Some(run) = variant::extend(on, step.index, at - step.at + EXTENSION)?
            && let Some(until) = prolonged(on, failure, &run)
        {
            let text = format!("{} is over, which ends {name} (if extended, {until})", step.name);
            findings.add_end(at, Some(step.index), text, Basis::Tested);
            is_explained = true;
        }
    }
    // If it lasts into a gap between acts, the time of its end is unknown.
    let is_seen = on.base.acts.iter().any(|act| (act.start..act.end).contains(&end));
    if is_seen && !is_explained && !findings.has_end_near(end) {
        findings.add_end(end, None, format!("{name} ends"), Basis::Observed);
    }
    Ok(())
}
