//! Measures a state in a run, so that two runs can be compared.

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
