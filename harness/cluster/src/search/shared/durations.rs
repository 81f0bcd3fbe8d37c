//! How long faults last, and which faults that gives at a point. The recorder counts them, and the
//! planner chooses among them.

use std::time::Duration;

use super::points::Point;
use crate::model::config::Config;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Damage, Moment};

const DEFAULT_DURATIONS: Durations = Durations {
    // Shorter than typical election timeouts.
    short: Duration::from_millis(500),
    // As long as the longest random chaos, which outlasts typical leases.
    long: Duration::from_secs(45),
};

/// This long, a failing disk fails one sync, but not its retry.
const ONE_SYNC: Duration = Duration::from_millis(1);

#[derive(Clone, Copy)]
pub(crate) struct Durations {
    pub short: Duration,
    pub long: Duration,
}

/// A fault that could start at a point.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Choice<'a> {
    pub action: Action,
    pub peer: Option<&'a String>,
    pub duration: Duration,
    pub damage: Option<Damage>,
}

impl Durations {
    pub fn of(config: &Config) -> Self {
        let range = config.fault_durations.as_ref();
        range.map_or(DEFAULT_DURATIONS, |range| Durations {
            short: *range.start(),
            long: *range.end(),
        })
    }

    /// `length` is the duration of chaos in the run.
    pub fn choices(self, point: &Point, length: Duration) -> Vec<Choice<'_>> {
        let remaining = length.saturating_sub(point.at);
        // If the long fault would outlast the test, its recovery would never be seen.
        let fitting = Duration::from_secs(remaining.as_secs() * 2 / 3);
        let fits = fitting.as_secs() >= 2
            && fitting > self.short
            && remaining < self.long + self.long / 10;
        let mut choices = Vec::new();
        for &action in &point.actions {
            let mut durations = match action {
                _ if is_instant(point, action) => vec![Duration::ZERO],
                // After its shutdown, a program is as absent as after a kill.
                Action::Terminate if point.actions.contains(&Action::Kill) => vec![self.short],
                Action::FailDisk if matches!(point.moment, Moment::Call(_, Call::DuringSync)) => {
                    vec![ONE_SYNC, self.short]
                }
                _ if fits => vec![self.short, fitting, self.long],
                _ => vec![self.short, self.long],
            };
            durations.dedup();
            let peers = match action.traits().peer_word {
                Some(_) => Vec::from_iter(point.peers.iter().map(Some)),
                None => vec![None],
            };
            for peer in peers {
                choices.extend(durations.iter().map(|&duration| Choice {
                    action,
                    peer,
                    duration,
                    damage: None,
                }));
            }
            if action == Action::PowerOff {
                let choice = Choice { action, peer: None, duration: self.short, damage: None };
                choices
                    .extend(point.damages.iter().map(|&it| Choice { damage: Some(it), ..choice }));
            }
        }
        choices
    }
}

pub(crate) fn is_instant(point: &Point, action: Action) -> bool {
    action.traits().is_instant
        || (point.is_pod && matches!(action, Action::Kill | Action::Terminate))
}

/// Schedules have whole milliseconds.
pub(crate) fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}
