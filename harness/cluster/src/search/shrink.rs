//! Simplifies a failing schedule until no single simplification fails any more.
//!
//! Schedules have at most a few faults, so this needs no delta debugging.

use std::time::Duration;

use super::plan::{SHORT, whole_millis};
use super::schedule::{Fault, Moment, Schedule};
use super::trial::{Executor, Trial};

pub(super) struct Failing {
    pub schedule: Schedule,
    pub trial: Trial,
}

pub(super) fn shrink(
    executor: &Executor<'_>,
    baseline: &Schedule,
    schedule: Schedule,
    trial: Trial,
) -> Failing {
    let mut best = Failing { schedule, trial };
    let mut passed = vec![baseline.clone()];
    loop {
        let mut candidates = simplifications(&best, baseline);
        candidates.dedup();
        candidates.retain(|it| *it != best.schedule && !passed.contains(it));
        let mut trials = executor.run_until_failure(&candidates);
        let Some(trial) = trials.pop().filter(|it| it.failure.is_some()) else { return best };
        passed.extend(candidates.drain(..trials.len()));
        best = Failing { schedule: candidates.swap_remove(0), trial };
    }
}

fn simplifications(Failing { schedule, trial }: &Failing, baseline: &Schedule) -> Vec<Schedule> {
    let starts = &trial.trace.starts;
    let count = schedule.faults.len();
    let mut subsets = vec![Vec::new()];
    subsets.extend((0..count).map(|only| vec![only]));
    subsets.extend((0..count).map(|removed| (0..count).filter(|it| *it != removed).collect()));
    subsets.retain(|subset: &Vec<usize>| subset.len() < count);
    let mut all = Vec::new();
    for subset in subsets {
        let faults = subset.iter().map(|index| schedule.faults[*index].clone()).collect();
        all.push(Schedule { faults, ..schedule.clone() });
        // A call can exist only because of a removed fault, so also try the same time.
        let faults = subset
            .iter()
            .map(|it| timed(&schedule.faults[*it], starts.get(*it).copied().flatten()))
            .collect();
        all.push(Schedule { faults, ..schedule.clone() });
    }
    all.push(Schedule { splits_reads: false, ..schedule.clone() });
    all.push(Schedule { yields_at_locks: false, ..schedule.clone() });
    all.push(Schedule { seed: baseline.seed, ..schedule.clone() });
    for index in 0..count {
        let mut shorter = schedule.clone();
        shorter.faults[index].duration = SHORT.min(schedule.faults[index].duration);
        all.push(shorter);
    }
    all
}

fn timed(fault: &Fault, start: Option<Duration>) -> Fault {
    let moment = start.map_or(fault.moment.clone(), |start| Moment::Time(whole_millis(start)));
    Fault { moment, ..fault.clone() }
}
