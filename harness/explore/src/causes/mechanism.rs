//! Shows how two causes interact, from four runs: with neither, with each alone, and with both.
//!
//! The comparison has no rule about any particular fault. It reads only the class of each state and
//! how much of that state each run has.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::amount::{Amount, are_peers, has_same_kills};
use crate::runs::RunSummary;
use harness_scenario::outcome::{State, StateClass, StateKind};
use harness_scenario::{describe_duration, lists};

/// The number of state kinds that one clause names.
const KINDS_MAX: usize = 2;

/// How the run with two causes differs from the runs with one. Each list is in order of time, with
/// failed requests last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Mechanism {
    /// The harmful states that no other run has, even on another machine of the same group.
    pub only_with_both: Vec<State>,
    /// The recoveries that follow one cause alone, and that the other cause blocks or delays.
    pub missing: Vec<MissingRecovery>,
    /// The harmful states that are at least twice the sum of those with each cause alone.
    pub amplified: Vec<Amplified>,
}

/// A recovery from one cause that the run with both lacks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MissingRecovery {
    /// The recovery, in the run with one cause.
    pub state: State,
    /// That cause: 0 for the first, 1 for the second.
    pub after: usize,
    /// The seconds by which it is late, or `None` if it never happens.
    pub delay: Option<f64>,
}

/// A state that is much larger with both causes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Amplified {
    /// Its first period in the run with both.
    pub state: State,
    /// Its total duration in that run.
    pub seconds: f64,
    /// Its longest total duration with one cause.
    pub seconds_alone: f64,
}

impl Mechanism {
    /// Compares the runs with neither cause, the first, the second and both. Returns `None` if one
    /// of them has no recorded states.
    pub fn of(runs: [&RunSummary; 4]) -> Option<Mechanism> {
        Self::within(runs, runs[3].acts.first()?.start..runs[3].ended())
    }

    /// As [`Mechanism::of`], for a time window.
    pub fn within(runs: [&RunSummary; 4], window: Range<f64>) -> Option<Mechanism> {
        let [neither, first, second, both] = runs.map(|run| run.states.as_deref());
        Some(compare([neither?, first?, second?, both?], &window))
    }

    /// Returns one to three clauses, the most specific first. `names` are those of the causes.
    pub fn describe(&self, names: [&str; 2]) -> Vec<String> {
        // Failed requests only restate the outage, unless nothing else differs.
        let amplified = self.amplified.iter().map(|it| &it.state);
        let has_reason = !self.missing.is_empty()
            || self.only_with_both.iter().chain(amplified).any(|it| !is_symptom(it));
        let is_told = |state: &State| !has_reason || !is_symptom(state);
        let new = describe_states(self.only_with_both.iter().filter(|it| is_told(it)));
        let worse = self.amplified.iter().find(|it| is_told(&it.state)).filter(|_| new.is_none());
        // A symptom covers only the calls that fail a user's request. Others may fail with one cause.
        let scope = if has_reason { "" } else { "users see failures as " };
        // Other recoveries, such as new pods, follow from an autoscaler's decision.
        let scales = |it: &&MissingRecovery| {
            matches!(it.state.kind, StateKind::Autoscaled | StateKind::NodeAdded)
        };
        let clauses = [
            new.map(|states| format!("only with both: {scope}{states}")),
            self.missing.iter().find(scales).or(self.missing.first()).map(|it| it.describe(names)),
            worse.map(Amplified::describe),
        ];
        match Vec::from_iter(clauses.into_iter().flatten()) {
            none if none.is_empty() => vec!["no recorded state shows how they interact".to_owned()],
            clauses => clauses,
        }
    }
}

impl MissingRecovery {
    fn describe(&self, names: [&str; 2]) -> String {
        let [own, other] = if self.after == 0 { names } else { [names[1], names[0]] };
        let what = self.state.kind.describe(&self.state.subject);
        match self.delay.map(describe_duration) {
            None => format!("missing recovery: {what} after {own} alone, but not with {other}"),
            Some(delay) => format!("delayed recovery: {what} {delay} later than after {own} alone"),
        }
    }
}

impl Amplified {
    fn describe(&self) -> String {
        let what = self.state.kind.describe(&self.state.subject);
        if self.seconds <= 2.0 * self.seconds_alone {
            return format!("worse with both: {what} at least twice as often");
        }
        let both = describe_duration(self.seconds);
        let alone = describe_duration(self.seconds_alone.ceil().max(1.0));
        format!("worse with both: {what} for {both}, but for at most {alone} with one")
    }
}

/// Describes the first state of each of the first kinds. Returns `None` if there is no state.
pub(crate) fn describe_states<'s>(states: impl Iterator<Item = &'s State>) -> Option<String> {
    let kinds = lists::group_by(states, |one, other| one.kind == other.kind);
    let describe = |same: &Vec<&State>| {
        let what = same[0].kind.describe(&same[0].subject);
        match lists::distinct(same.iter().map(|it| &it.subject))[..] {
            [_, other] => format!("{what} (also {other})"),
            [_, _, ref more @ ..] => format!("{what} (also {} others)", more.len() + 1),
            _ => what,
        }
    };
    kinds.iter().take(KINDS_MAX).map(describe).reduce(|all, one| format!("{all}, and {one}"))
}

fn is_symptom(state: &State) -> bool {
    state.kind.class() == StateClass::Symptom
}

/// Returns the first period of each state within `window`.
fn first_periods<'s>(states: &'s [State], window: &Range<f64>) -> Vec<&'s State> {
    let mut seen = BTreeSet::new();
    let within = states.iter().filter(|it| it.overlaps(window.start, window.end));
    within.filter(|it| seen.insert(it.key())).collect()
}

fn compare(runs: [&[State]; 4], window: &Range<f64>) -> Mechanism {
    let mut found = Mechanism::default();
    let mut harms = first_periods(runs[3], window);
    harms.retain(|it| matches!(it.kind.class(), StateClass::Harm | StateClass::Symptom));
    // Null Endpoints are recorded only if a proxy fails on them, so their absence shows nothing.
    harms.retain(|it| it.kind != StateKind::NullEndpoints);
    harms.sort_by_key(|it| is_symptom(it));
    for state in harms {
        let both = Amount::of(state, runs[3], window);
        let [neither, first, second] =
            [0, 1, 2].map(|n| Amount::of_any_peer(state, runs[n], window));
        if !both.is_notable() || runs[1..3].iter().any(|it| has_same_kills(state, runs[3], it)) {
            continue;
        }
        if (neither + first + second).is_absent() {
            found.only_with_both.push(state.clone());
        } else if both.shrinks_to(first + second) && both.shrinks_to(neither) {
            let (seconds, seconds_alone) = (both.seconds, first.seconds.max(second.seconds));
            found.amplified.push(Amplified { state: state.clone(), seconds, seconds_alone });
        }
    }
    found.missing = (0..2).flat_map(|after| missing_recoveries(runs, after, window)).collect();
    found.missing.sort_by(|one, other| one.state.start.total_cmp(&other.state.start));
    found
}

/// Returns the recoveries from cause number `after` that the run with both causes lacks.
fn missing_recoveries(
    runs: [&[State]; 4],
    after: usize,
    window: &Range<f64>,
) -> Vec<MissingRecovery> {
    /// Probe periods and back-offs shift a recovery by up to this many seconds.
    const SHIFT: f64 = 20.0;
    let delay_in = |run: &[State], state: &State| {
        let mut same = run.iter().filter(|it| are_peers(it, state));
        same.find(|it| it.overlaps(state.start - SHIFT, f64::MAX)).map(|it| it.start - state.start)
    };
    let lacks = |run: &[State], state: &State| {
        let until_then = window.start..state.start + SHIFT;
        let is_early =
            |it: &&State| are_peers(it, state) && it.overlaps(until_then.start, until_then.end);
        let periods = |run: &[State]| run.iter().filter(is_early).count();
        // A recovery that comes earlier is not missing.
        delay_in(run, state).is_none_or(|delay| delay > SHIFT)
            && periods(run) < periods(runs[1 + after])
    };
    let mut seen = BTreeSet::new();
    runs[1 + after]
        .iter()
        .filter(|it| it.kind.class() == StateClass::Recovery)
        .filter(|it| (window.start..window.end - SHIFT).contains(&it.start))
        .filter(|it| lacks(runs[0], it) && lacks(runs[3], it) && seen.insert(it.key()))
        .map(|it| {
            // Its references are indexes into another run.
            let mut state = it.clone();
            state.references.clear();
            MissingRecovery { state, after, delay: delay_in(runs[3], it) }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::StateKind::{self, *};

    const NOTHING: [&str; 1] = ["no recorded state shows how they interact"];

    /// Describes four runs whose states are all about `web`.
    fn told(runs: [&[(StateKind, u32, u32)]; 4]) -> Vec<String> {
        let state = |&(kind, start, end): &(StateKind, u32, u32)| {
            State::new(kind, "web", start.into(), Some(end.into()))
        };
        let runs = runs.map(|run| Vec::from_iter(run.iter().map(state)));
        compare(runs.each_ref().map(Vec::as_slice), &(0.0..200.0)).describe(["A", "B"])
    }

    fn web(kind: StateKind) -> String {
        kind.describe("web")
    }

    #[test]
    fn harm_that_needs_both_is_named_without_its_symptom() {
        let both = [(Cordoned, 10, 200), (RequestsRefused, 30, 200), (Unschedulable, 31, 200)];
        let expected = format!("only with both: {}", web(Unschedulable));
        assert_eq!(told([&[], &both[..1], &[], &both]), [expected]);
    }

    #[test]
    fn null_endpoints_are_not_said_to_need_both() {
        assert_eq!(told([&[], &[], &[], &[(NullEndpoints, 10, 200)]]), NOTHING);
    }

    #[test]
    fn symptom_is_named_if_nothing_else_differs() {
        let expected = format!("only with both: users see failures as {}", web(RequestsTimedOut));
        assert_eq!(told([&[], &[], &[], &[(RequestsTimedOut, 50, 150)]]), [expected]);
    }

    #[test]
    fn missing_recovery_names_the_cause_that_blocks_it() {
        let (lost, what) = ([(NodeLost, 80, 200)], web(NodeLost));
        let expected = format!("missing recovery: {what} after B alone, but not with A");
        assert_eq!(told([&[], &[], &lost, &[]]), [expected]);
        let expected = format!("missing recovery: {what} after A alone, but not with B");
        assert_eq!(told([&[], &lost, &[], &[]]), [expected]);
        assert_eq!(told([&lost, &lost, &lost, &[]]), NOTHING, "it follows neither cause");
    }

    #[test]
    fn late_recovery_is_delayed_and_an_early_or_shifted_one_is_not() {
        let with_both_at = |at| told([&[], &[], &[(Replaced, 60, 60)], &[(Replaced, at, at)]]);
        let expected = format!("delayed recovery: {} 50 s later than after B alone", web(Replaced));
        assert_eq!(with_both_at(110), [expected]);
        assert_eq!(with_both_at(75), NOTHING);
        assert_eq!(with_both_at(10), NOTHING);
    }

    #[test]
    fn longer_state_counts_only_beyond_the_sum() {
        let (short, long) = ([(Unscheduled, 30, 32)], [(Unscheduled, 30, 80)]);
        let what = web(Unscheduled);
        let expected = format!("worse with both: {what} for 50 s, but for at most 2 s with one");
        assert_eq!(told([&[], &[], &short, &long]), [expected]);
        assert_eq!(told([&[], &long, &long, &[(Unscheduled, 30, 130)]]), NOTHING);
    }

    #[test]
    fn routine_and_background_states_are_no_mechanism() {
        assert_eq!(told([&[], &[], &[], &[(NotReady, 30, 32)]]), NOTHING);
        let always = [(Crashing, 0, 200)];
        assert_eq!(told([&always; 4].map(|it| &it[..])), NOTHING);
        assert_eq!(told([&always, &[], &[], &always]), NOTHING);
    }

    #[test]
    fn difference_in_which_machine_is_hit_is_no_mechanism() {
        for (kind, alone, both) in [
            (RoutesFrozen, &["node-1", "node-2"][..], &["node-1", "node-2", "node-3"][..]),
            (ApiserverOverloaded, &["master-1"], &["master-2"]),
            (Crashing, &["etcd on etcd-3"], &["etcd on etcd-10"]),
            (NodeLost, &["node-1"], &["node-2"]),
        ] {
            let state = |subject: &&str| State::new(kind, subject, 50.0, Some(100.0));
            let [alone, both] = [alone, both].map(|all| Vec::from_iter(all.iter().map(state)));
            assert_eq!(compare([&[], &[], &alone, &both], &(0.0..200.0)), Mechanism::default());
        }
        let crash = |subject| [State::new(Crashing, subject, 50.0, Some(100.0))];
        let runs = [&[][..], &[], &crash("etcd on etcd-1"), &crash("kubelet on node-1")];
        assert_eq!(compare(runs, &(0.0..200.0)).only_with_both.len(), 1);
    }

    #[test]
    fn subjects_of_one_kind_share_a_clause() {
        let states = ["a", "b", "b", "c"].map(|name| State::new(Overloaded, name, 0.0, None));
        let first = Overloaded.describe("a");
        assert_eq!(describe_states(states[..3].iter()), Some(format!("{first} (also b)")));
        assert_eq!(describe_states(states.iter()), Some(format!("{first} (also 2 others)")));
    }
}
