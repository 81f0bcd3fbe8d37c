//! Plans the faults that end between two timeouts.
//!
//! A long fault shows when the programs react. If a deadline fires after 2 s and the database gives up after 30 s, a
//! fault of 3 s leads to a state that neither the short nor the long one reaches.

use std::rc::Rc;
use std::time::Duration;

use super::candidate::{Origin, Passed, Planned};
use crate::search::shared::counter::{Counter, log};
use crate::search::shared::durations::Durations;

/// Repeats the long faults among `singles` with other durations.
pub(super) fn between(singles: &[Rc<Passed>], durations: Durations) -> Vec<Planned> {
    let mut alike = Counter::default();
    let mut all = Vec::new();
    for Passed { schedule, origin, trace } in singles.iter().map(Rc::as_ref) {
        let [fault] = &schedule.faults[..] else { panic!("a single has one fault") };
        for duration in
            gaps(&trace.reactions, durations).filter(|_| fault.duration == durations.long)
        {
            let mut schedule = schedule.clone();
            schedule.faults[0].duration = duration;
            let cost = origin.cost + log(alike.next((fault.action, &fault.victim, duration)));
            all.push(Planned { schedule, origin: Origin { cost, ..*origin } });
        }
    }
    all.sort_by_key(|planned| planned.origin.cost);
    all
}

/// Returns the first round duration between each reaction and the next.
fn gaps(reactions: &[Duration], durations: Durations) -> impl Iterator<Item = Duration> {
    reactions.windows(2).filter_map(move |pair| {
        let first = durations.rounds().find(|duration| *duration > pair[0])?;
        Some(first).filter(|first| durations.short < *first && *first < pair[1])
    })
}

#[test]
fn each_quiet_time_after_a_timeout_gets_one_duration() {
    let durations = Durations::of(&crate::model::config::Config::default());
    let reactions = [1, 5, 2000, 2002, 10_100, 30_001].map(Duration::from_millis);
    assert_eq!(Vec::from_iter(gaps(&reactions, durations)), [3, 15].map(Duration::from_secs));
}
