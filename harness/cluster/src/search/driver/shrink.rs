//! Simplifies a failing schedule until no single simplification fails any more.
//!
//! Schedules have at most a few faults, so this needs no delta debugging.

use std::time::Duration;

use super::stages::Task;
use super::trial::{Deadline, Executor, Trial};
use crate::model::config::Detail;
use crate::model::schedule::{Damage, Fault, Moment, Schedule};
use crate::search::shared::durations::whole_millis;
use crate::search::shared::pins::Anchor;
use crate::search::shared::trace::Start;

pub(super) struct Failing {
    pub schedule: Schedule,
    pub trial: Trial,
}

/// `is_wanted` says whether a run fails in the way that is being shrunk.
pub(super) fn shrink(
    executor: &Executor<'_>,
    task: &Task,
    mut best: Failing,
    is_wanted: &(dyn Fn(&Trial) -> bool + Sync),
    deadline: Deadline,
) -> Failing {
    let mut passed = vec![task.baseline.clone()];
    loop {
        let mut candidates = simplifications(&best, task);
        candidates.dedup();
        candidates.retain(|candidate| *candidate != best.schedule && !passed.contains(candidate));
        let mut trials =
            executor.run_until(&candidates, Detail::RESULT, is_wanted, deadline, &|_| ());
        let Some(trial) = trials.pop().filter(is_wanted) else { return best };
        passed.extend(candidates.drain(..trials.len()));
        best = Failing { schedule: candidates.swap_remove(0), trial };
    }
}

fn simplifications(Failing { schedule, trial }: &Failing, task: &Task) -> Vec<Schedule> {
    let start = |index: usize| Some(trial.trace.starts.get(index)?.as_ref()?.at);
    let count = schedule.faults.len();
    let mut subsets = vec![Vec::new()];
    subsets.extend((0..count).map(|only| vec![only]));
    subsets
        .extend((0..count).map(|removed| (0..count).filter(|index| *index != removed).collect()));
    subsets.retain(|subset: &Vec<usize>| subset.len() < count);
    let mut all = Vec::new();
    for subset in subsets {
        let faults = subset.iter().map(|index| schedule.faults[*index].clone()).collect();
        all.push(Schedule { faults, ..schedule.clone() });
        // A call can exist only because of a removed fault, so also try the same time.
        let faults =
            subset.iter().map(|index| timed(&schedule.faults[*index], start(*index))).collect();
        all.push(Schedule { faults, ..schedule.clone() });
    }
    all.push(Schedule { splits_reads: false, ..schedule.clone() });
    all.push(Schedule { yields_at_locks: false, ..schedule.clone() });
    all.push(Schedule { damage: None, ..schedule.clone() });
    if matches!(schedule.damage, Some(Damage::Torn | Damage::Zeros)) {
        all.push(Schedule { damage: Some(Damage::Data), ..schedule.clone() });
    }
    all.push(Schedule { seed: task.baseline.seed, ..schedule.clone() });
    for index in 0..count {
        // A pin at a request survives more changes than one at the files of a database.
        if let Some(Some(Start {
            anchor: Some(Anchor::File { .. }),
            last_transfer: Some(moment),
            ..
        })) = trial.trace.starts.get(index)
            && schedule.faults[index].action.traits().stops_programs
        {
            let mut earlier = schedule.clone();
            earlier.faults[index].moment = moment.clone();
            all.push(earlier);
        }
        for duration in
            task.durations.rounds().take_while(|it| *it < schedule.faults[index].duration)
        {
            let mut shorter = schedule.clone();
            shorter.faults[index].duration = duration;
            all.push(shorter);
        }
    }
    all
}

impl Failing {
    /// Returns the schedule as a user should pin it: tied to the words of its messages, and to its files.
    pub fn to_pin(&self, executor: &Executor<'_>, task: &Task) -> Schedule {
        let anchor =
            |trial: &Trial, index: usize| trial.trace.starts.get(index)?.as_ref()?.anchor.clone();
        let mut pin = self.schedule.clone();
        if (0..pin.faults.len()).any(|index| anchor(&self.trial, index).is_some()) {
            let seed = Some(pin.seed.unwrap_or(task.seed).wrapping_add(1));
            let other = executor.run_one(&Schedule { seed, ..pin.clone() }, Detail::RESULT);
            for (index, fault) in pin.faults.iter_mut().enumerate() {
                if let Some(own) = anchor(&self.trial, index) {
                    own.apply(fault, anchor(&other, index).as_ref());
                }
            }
        }
        pin
    }
}

fn timed(fault: &Fault, start: Option<Duration>) -> Fault {
    let start = start.filter(|_| !fault.action.traits().needs_message);
    let moment = start.map_or(fault.moment.clone(), |start| Moment::Time(whole_millis(start)));
    Fault { moment, ..fault.clone() }
}
