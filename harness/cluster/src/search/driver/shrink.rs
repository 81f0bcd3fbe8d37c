//! Simplifies a failing run: its faults, until no single simplification fails any more, and its inputs.
//!
//! Schedules have at most a few faults, so this needs no delta debugging. proptest chooses the simpler inputs.

use std::cell::Cell;
use std::time::Duration;

use super::stages::Task;
use super::trial::{Deadline, Executor, Trial};
use crate::model::config::Detail;
use crate::model::inputs::Shrunk;
use crate::model::kinds::Action;
use crate::model::observed::{Drawn, Observed};
use crate::model::schedule::{Damage, Ending, Fault, Moment, Schedule, ZONE};
use crate::search::shared::durations::whole_millis;
use crate::search::shared::pins::Anchor;
use crate::search::shared::trace::Start;

pub(super) struct Failing {
    pub schedule: Schedule,
    pub trial: Trial,
}

/// The most values that are tried for one input.
const VALUES_MAX: usize = 200;
/// By how many calls a simpler input can move a fault forward, if they have the fault's words.
const ANCHORED_SHIFT_MAX: u32 = 2;
/// The same if all calls count.
const SHIFT_MAX: u32 = 6;

/// The most runs for one failure, with real programs and without. Real time must not decide what a search reports.
const RUNS_MAX: [usize; 2] = [250, 2500];
/// A run counts once more for each time that it makes this many calls.
const CALLS_PER_RUN: usize = 3000;

/// `is_wanted` says whether a run fails in the way that is being shrunk. Also returns whether the runs were enough.
pub(super) fn shrink(
    executor: &Executor<'_>,
    task: &Task,
    mut best: Failing,
    is_wanted: &(dyn Fn(&Trial) -> bool + Sync),
    deadline: Deadline,
) -> (Failing, bool) {
    let runs_left = Cell::new(RUNS_MAX[usize::from(!best.trial.trace.boots_programs())]);
    let shrinker = Shrinker { executor, task, is_wanted, deadline, runs_left };
    best.drop_unused_faults();
    let names = Vec::from_iter(best.trial.trace.observed.inputs.iter().map(|it| it.name.clone()));
    if !names.is_empty() {
        best.schedule.inputs.seed.get_or_insert(best.schedule.seed.unwrap_or(task.seed));
        best = shrinker.shrink_faults(best);
        // With its words, a fault stays at its request when others are removed.
        let pin =
            Vec::from_iter(Some(best.to_pin(executor, task)).filter(|it| *it != best.schedule));
        best = shrinker.first_failure(&pin).unwrap_or(best);
        best = names.iter().fold(best, |best, name| shrinker.shrink_input(best, name));
        best.drop_unused_faults();
    }
    best = shrinker.shrink_faults(best);
    if !best.trial.has_crashed() {
        let mut shrunk = std::mem::take(&mut best.schedule.inputs.shrunk);
        for Drawn { name, checksum } in best.trial.trace.observed.inputs.clone() {
            let own =
                Shrunk { checksum: Some(checksum), ..shrunk.remove(&name).unwrap_or_default() };
            best.schedule.inputs.shrunk.insert(name, own);
        }
    }
    (best, shrinker.runs_left.get() > 0)
}

struct Shrinker<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    is_wanted: &'a (dyn Fn(&Trial) -> bool + Sync),
    deadline: Deadline,
    runs_left: Cell<usize>,
}

impl Shrinker<'_> {
    /// The error has the runs that were tried. They end early at one that lacks its input.
    fn first_failure(&self, candidates: &[Schedule]) -> Result<Failing, Vec<Trial>> {
        let is_wanted = self.is_wanted;
        let is_last = |trial: &Trial| trial.trace.observed.lacks_input || is_wanted(trial);
        let left = self.runs_left.get();
        let candidates = &candidates[..candidates.len().min(left)];
        let mut trials =
            self.executor.run_until(candidates, Detail::RESULT, &is_last, self.deadline, &|_| ());
        let cost = trials.iter().map(|trial| 1 + trial.trace.work / CALLS_PER_RUN).sum();
        self.runs_left.set(left.saturating_sub(cost));
        match trials.pop_if(|trial| !trial.trace.observed.lacks_input && is_wanted(trial)) {
            Some(trial) => Ok(Failing { schedule: candidates[trials.len()].clone(), trial }),
            None => Err(trials),
        }
    }

    fn shrink_faults(&self, mut best: Failing) -> Failing {
        let mut passed = vec![self.task.baseline.clone()];
        loop {
            let mut candidates = simplifications(&best, self.task);
            candidates.dedup();
            candidates.retain(|it| *it != best.schedule && !passed.contains(it));
            let Ok(simpler) = self.first_failure(&candidates) else { return best };
            passed.extend(candidates.into_iter().take_while(|it| *it != simpler.schedule));
            best = simpler;
        }
    }

    /// Tells proptest which of its simpler values fail, until it has no more.
    fn shrink_input(&self, mut best: Failing, name: &str) -> Failing {
        let mut verdicts = vec![true];
        while verdicts.len() <= VALUES_MAX {
            let mut simpler = best.schedule.clone();
            let shrunk = Shrunk { verdicts: verdicts.clone(), checksum: None };
            simpler.inputs.shrunk.insert(name.to_owned(), shrunk);
            let has_value = |trial: &Trial| {
                let Observed { inputs, lacks_input, .. } = &trial.trace.observed;
                !lacks_input && inputs.iter().any(|input| input.name == name)
            };
            match self.first_failure(&shifted(simpler)) {
                Ok(failing) if has_value(&failing.trial) => {
                    best = failing;
                    verdicts.push(true);
                }
                Err(trials) if trials.iter().any(has_value) => verdicts.push(false),
                _ => break,
            }
        }
        best
    }
}

/// Returns a schedule, and variants whose faults come at earlier calls, as they would without an earlier request.
fn shifted(schedule: Schedule) -> Vec<Schedule> {
    let mut all = vec![schedule.clone()];
    for shift in 1..=SHIFT_MAX {
        for first in 0..schedule.faults.len() {
            let mut earlier = schedule.clone();
            for fault in &mut earlier.faults[first..] {
                let is_near = !fault.is_anchored() || shift <= ANCHORED_SHIFT_MAX;
                if let Moment::Call(nth, _) = &mut fault.moment
                    && is_near
                    && *nth > shift
                {
                    *nth -= shift;
                }
            }
            all.extend(Some(earlier).filter(|earlier| !all.contains(earlier)));
        }
    }
    all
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
    all.push(Schedule { watches_threads: false, ..schedule.clone() });
    all.push(Schedule { preemption: None, ..schedule.clone() });
    all.push(Schedule { crossing: None, ..schedule.clone() });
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
            earlier.faults[index] = schedule.faults[index].moved_to(moment.clone());
            all.push(earlier);
        }
        let fault = &schedule.faults[index];
        // One host of a zone can be enough.
        let is_within = |zone: &String| fault.victim.strip_prefix(ZONE) == Some(zone);
        let victims =
            trial.trace.victims.iter().filter(|it| is_within(it.1) && *it.0 != fault.victim);
        for (victim, _) in victims {
            all.push_mut(schedule.clone()).faults[index].victim.clone_from(victim);
        }
        // A pin that has the time which its rival has taken needs no breakpoints elsewhere.
        let lasted = trial.trace.starts.get(index).and_then(|start| start.as_ref()?.lasted);
        let lasted = lasted
            .map(whole_millis)
            .filter(|it| fault.ending == Ending::AfterRival && !it.is_zero());
        for duration in lasted.into_iter().chain(task.durations.shorter_than(fault)) {
            let mut shorter = schedule.clone();
            shorter.faults[index] = Fault { duration, ending: Ending::OnTime, ..fault.clone() };
            all.push(shorter);
        }
    }
    all
}

impl Failing {
    /// A fault that has not started has changed nothing, and would make a pin fail.
    fn drop_unused_faults(&mut self) {
        let mut starts = self.trial.trace.starts.iter();
        self.schedule.faults.retain(|_| starts.next().is_none_or(Option::is_some));
        self.trial.trace.starts.retain(Option::is_some);
    }

    /// Returns the schedule as a user should pin it: tied to the words of its messages, and to its files.
    pub fn to_pin(&self, executor: &Executor<'_>, task: &Task) -> Schedule {
        let anchor = |trial: &Trial, index: usize| {
            let start = trial.trace.starts.get(index)?.as_ref()?;
            start.anchor.clone().filter(|_| !self.schedule.faults[index].is_anchored())
        };
        let mut pin = self.schedule.clone();
        if (0..pin.faults.len()).any(|index| anchor(&self.trial, index).is_some()) {
            let seed = Some(pin.seed.unwrap_or(task.seed).wrapping_add(1));
            let other = executor.run_one(&Schedule { seed, ..pin.clone() }, Detail::RESULT);
            let other = other.unwrap_or_default();
            for (index, fault) in pin.faults.iter_mut().enumerate() {
                if let Some(own) = anchor(&self.trial, index) {
                    own.apply(fault, anchor(&other, index).as_ref());
                }
            }
        }
        pin
    }
}

/// Returns the fault at the time at which it has started, if it needs no call.
pub(super) fn timed(fault: &Fault, start: Option<Duration>) -> Fault {
    let start =
        start.filter(|_| !fault.action.traits().needs_message && fault.action != Action::Stall);
    start.map_or(fault.clone(), |start| fault.moved_to(Moment::Time(whole_millis(start))))
}
