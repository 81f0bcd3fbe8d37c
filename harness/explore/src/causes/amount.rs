//! Measures a state in a run, so that two runs can be compared.

use std::collections::BTreeMap;
use std::ops::{Add, Range};

use harness_scenario::outcome::{State, StateKind};

/// Routine states, such as a starting pod, last less than this. Smaller differences are noise.
pub(crate) const SECONDS_MIN: f64 = 5.0;
/// The same for the number of requests or events.
const COUNT_MIN: f64 = 10.0;

/// How much of a state a run has in a time window.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Amount {
    pub periods: usize,
    pub seconds: f64,
    pub count: f64,
}

impl Amount {
    /// Sums the periods of `states` that have the same kind and subject as `state`.
    pub fn of(state: &State, states: &[State], window: &Range<f64>) -> Amount {
        let measure = |period: &State| {
            let seconds = period.seconds_within(window.start, window.end);
            let length = period.end.unwrap_or(window.end) - period.start;
            let share = if length > 0.0 { seconds / length } else { 1.0 };
            Amount { periods: 1, seconds, count: period.count as f64 * share }
        };
        let same = states.iter().filter(|it| it.key() == state.key());
        let within = same.filter(|it| it.overlaps(window.start, window.end));
        within.map(measure).fold(Amount::default(), Add::add)
    }

    /// As [`Amount::of`], for the subject or for whichever of its [peers](are_peers) has most.
    pub fn of_any_peer(state: &State, states: &[State], window: &Range<f64>) -> Amount {
        let peers = states.iter().filter(|other| are_peers(state, other));
        let subjects = BTreeMap::from_iter(peers.map(|peer| (&peer.subject, peer)));
        let amounts = subjects.values().map(|peer| Amount::of(peer, states, window));
        amounts.fold(Amount::default(), Amount::max)
    }

    fn max(self, other: Amount) -> Amount {
        Amount {
            periods: self.periods.max(other.periods),
            seconds: self.seconds.max(other.seconds),
            count: self.count.max(other.count),
        }
    }

    pub fn is_absent(self) -> bool {
        self.periods == 0
    }

    /// Whether the state is more than routine: it lasts, recurs, or is a single event.
    pub fn is_notable(self) -> bool {
        self.seconds >= SECONDS_MIN
            || self.count >= COUNT_MIN
            || (self.seconds == 0.0 && self.count > 0.0)
    }

    /// Whether the state lasts at least twice as long as in `other`.
    pub fn is_longer_than(self, other: Amount) -> bool {
        self.seconds - other.seconds >= other.seconds.max(SECONDS_MIN)
    }

    /// Whether the state vanishes in `other`, or its duration or count falls by at least half.
    pub fn shrinks_to(self, other: Amount) -> bool {
        (other.is_absent() && !self.is_absent())
            || self.is_longer_than(other)
            || self.count - other.count >= other.count.max(COUNT_MIN)
    }
}

/// Whether two states are the same, or differ only in the number of their machine. Which node or
/// member is hit is often chance, so that difference between two runs shows nothing.
pub(crate) fn are_peers(one: &State, other: &State) -> bool {
    fn group(subject: &str) -> &str {
        let numbered = subject.rsplit_once('-').filter(|(_, number)| number.parse::<u32>().is_ok());
        numbered.map_or(subject, |(group, _)| group)
    }
    one.kind == other.kind && group(&one.subject) == group(&other.subject)
}

/// Whether a state of `run` vanishes or shrinks in `other`, and has not just moved to a peer.
pub(crate) fn shrinks(state: &State, run: &[State], other: &[State], window: &Range<f64>) -> bool {
    let is_same_or_moved = |peer: &&State| {
        are_peers(state, peer)
            && (peer.key() == state.key() || Amount::of(peer, run, window).is_absent())
    };
    let remaining = Vec::from_iter(other.iter().filter(is_same_or_moved).cloned());
    Amount::of(state, run, window).shrinks_to(Amount::of_any_peer(state, &remaining, window))
}

/// Whether `state` is a kill that `other` has as often as `run`. A kill's state lasts until the
/// restart, so whatever delays the restart prolongs the state without causing a kill.
pub(crate) fn has_same_kills(state: &State, run: &[State], other: &[State]) -> bool {
    let kills = |all: &[State]| -> u64 {
        all.iter().filter(|it| it.key() == state.key()).map(|it| it.count).sum()
    };
    matches!(state.kind, StateKind::ProbeKills | StateKind::OutOfMemory)
        && kills(other) >= kills(run)
}

impl Add for Amount {
    type Output = Amount;

    fn add(self, other: Amount) -> Amount {
        Amount {
            periods: self.periods + other.periods,
            seconds: self.seconds + other.seconds,
            count: self.count + other.count,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retries(subject: &str, start: f64, end: f64, count: u64) -> State {
        let mut state = State::new(StateKind::Retrying, subject, start, Some(end));
        state.count = count;
        state
    }

    #[test]
    fn state_that_moves_to_another_machine_does_not_shrink() {
        let lost = |node: &&str| State::new(StateKind::NodeLost, node, 10.0, None);
        let vanishes = |run: &[&str], other: &[&str]| {
            let [run, other] = [run, other].map(|nodes| Vec::from_iter(nodes.iter().map(lost)));
            shrinks(&run[0], &run, &other, &(0.0..100.0))
        };
        assert!(!vanishes(&["node-1"], &["node-2"]));
        assert!(vanishes(&["node-1"], &["master-1"]));
        assert!(vanishes(&["node-1", "node-2"], &["node-2"]), "each has its own cause");
    }

    #[test]
    fn state_shrinks_if_it_vanishes_or_halves_within_the_window() {
        let state = retries("web", 10.0, 70.0, 100);
        let amount = |states: &[State]| Amount::of(&state, states, &(0.0..100.0));
        let shrinks = |to: &[State]| amount(std::slice::from_ref(&state)).shrinks_to(amount(to));
        assert!(shrinks(&[]));
        assert!(shrinks(&[retries("api", 10.0, 70.0, 100)]), "another subject");
        assert!(shrinks(&[retries("web", 110.0, 170.0, 100)]), "outside the window");
        assert!(shrinks(&[retries("web", 10.0, 40.0, 100)]), "half as long");
        assert!(shrinks(&[retries("web", 10.0, 70.0, 50)]), "half as often");
        assert!(!shrinks(&[retries("web", 30.0, 80.0, 80)]), "only shifted");
        assert!(!shrinks(&[retries("web", 10.0, 30.0, 40), retries("web", 40.0, 60.0, 40)]));
    }
}
