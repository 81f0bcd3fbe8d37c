//! How long faults last, and which faults that gives at a point. The recorder counts them, and the
//! planner chooses among them.

use std::time::Duration;

use super::points::Point;
use super::trace::Trace;
use crate::model::config::Config;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Damage, Fault, Moment};

const DEFAULT_DURATIONS: Durations = Durations {
    // Shorter than typical election timeouts.
    short: Duration::from_millis(500),
    // As long as the longest random chaos, which outlasts typical leases.
    long: Duration::from_secs(45),
};

/// This long, a failing disk fails one sync, but not its retry.
const ONE_SYNC: Duration = Duration::from_millis(1);

/// In milliseconds.
const ROUND: [u64; 23] = [
    10, 20, 50, 100, 200, 500, 1000, 2000, 3000, 5000, 10_000, 15_000, 20_000, 30_000, 45_000,
    60_000, 120_000, 180_000, 300_000, 600_000, 1_200_000, 1_800_000, 3_600_000,
];
/// A hold that only lets other requests overtake stays below typical timeouts.
const OVERTAKING_MAX: Duration = Duration::from_secs(3);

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

    /// Returns the shortest duration, and the round ones between it and the longest.
    pub fn rounds(self) -> impl Iterator<Item = Duration> {
        let rounds = ROUND.into_iter().map(Duration::from_millis);
        [self.short].into_iter().chain(rounds.filter(move |it| self.short < *it && *it < self.long))
    }

    /// Returns the durations to which a fault can shrink. A thread is overtaken far sooner than a host.
    pub fn shorter_than(self, fault: &Fault) -> impl Iterator<Item = Duration> {
        let short = if fault.action == Action::Stall {
            self.short.min(Duration::from_millis(ROUND[0]))
        } else {
            self.short
        };
        Durations { short, ..self }.rounds().take_while(|it| *it < fault.duration)
    }

    /// Returns a time in which the rest of a test's work can be done twice, including a poll.
    pub fn overtaking(self, rest: Duration) -> Duration {
        let enough = (2 * rest).min(OVERTAKING_MAX);
        self.rounds().find(|duration| *duration >= enough).unwrap_or(self.long)
    }

    /// `trace` is that of the run with the point.
    pub fn choices<'a>(self, point: &'a Point, trace: &Trace) -> Vec<Choice<'a>> {
        let remaining = trace.length.saturating_sub(point.at);
        // If the long fault would outlast the test, its recovery would never be seen.
        let fitting = Duration::from_secs(remaining.as_secs() * 2 / 3);
        let fits = fitting.as_secs() >= 2
            && fitting > self.short
            && remaining < self.long + self.long / 10;
        let mut choices = Vec::new();
        for &action in &point.actions {
            let mut durations = match action {
                _ if is_instant(point, action) => vec![Duration::ZERO],
                Action::Hold | Action::HoldStream | Action::HoldWindows => {
                    vec![self.overtaking(trace.end.saturating_sub(point.at)), self.long]
                }
                // After its shutdown, a program is as absent as after a kill.
                Action::Terminate if point.actions.contains(&Action::Kill) => vec![self.short],
                Action::FailDisk if matches!(point.moment, Moment::Call(_, Call::DuringSync)) => {
                    vec![ONE_SYNC, self.short]
                }
                _ if fits => vec![self.short, fitting, self.long],
                _ => vec![self.short, self.long],
            };
            durations.dedup();
            let peers = match point.peers_of(action) {
                Some(peers) => Vec::from_iter(peers.iter().map(Some)),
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
