//! A fault that could be added to a schedule, and its cost.

use harness_env::Rng;

use crate::model::kinds::Action;
use crate::model::schedule::{Call, Damage, Fault, Moment, Schedule};
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Class, Point};
use crate::search::shared::trace::Trace;

/// The schedules of a stage that fit its budget.
pub(crate) struct Plan {
    pub schedules: Vec<Schedule>,
    /// One for each schedule.
    pub origins: Vec<Origin>,
    /// How many there were before the budget was applied.
    pub candidates: usize,
}

/// How a schedule got its last fault.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(super) cost: u32,
    /// The class of the fault's point.
    pub(super) class: Class,
}

/// A run with faults that passed.
pub(crate) struct Passed {
    pub schedule: Schedule,
    pub origin: Origin,
    pub trace: Trace,
}

#[derive(Clone)]
pub(super) struct Candidate<'a> {
    pub base: &'a Schedule,
    pub point: &'a Point,
    pub choice: Choice<'a>,
    pub cost: u32,
    /// Whether it starts during the last fault of `base`.
    pub overlaps: bool,
}

/// Returns every fault at every point of `trace`, which is the run of `base`.
pub(super) fn candidates<'a>(
    base: &'a Schedule,
    trace: &'a Trace,
    durations: Durations,
) -> Vec<Candidate<'a>> {
    let mut all = Vec::new();
    for point in &trace.points {
        for choice in durations.choices(point, trace) {
            let cost = point.rank.level + action_cost(choice.action, &point.moment);
            all.push(Candidate { base, point, choice, cost, overlaps: false });
        }
    }
    all
}

/// Returns 0 if the exact moment matters for this action, and more the less it does.
pub(super) fn action_cost(action: Action, moment: &Moment) -> u32 {
    match (action, moment) {
        // A run has only a few of these points.
        (_, Moment::Time(_)) => 0,
        (Action::FillDisk, Moment::Call(_, Call::Sync | Call::FileChange)) => 0,
        (Action::FailDisk, Moment::Call(_, Call::DuringSync)) => 0,
        // A full disk fails the same calls.
        (Action::FailDisk, Moment::Call(_, Call::FileChange)) => 1,
        // No datagram need be under way.
        (Action::Duplicate | Action::Reorder, Moment::DuringPrevious) => 3,
        _ => action.traits().call_cost,
    }
}

pub(super) fn sort_by_cost(candidates: &mut [Candidate<'_>]) {
    Rng::from_key(0).shuffle(candidates);
    candidates.sort_by_key(|candidate| candidate.cost);
}

impl Plan {
    /// Removes the first schedules.
    pub fn take(&mut self, count: usize) -> Plan {
        let count = count.min(self.schedules.len());
        let (schedules, origins) = (self.schedules.drain(..count), self.origins.drain(..count));
        Plan { schedules: schedules.collect(), origins: origins.collect(), candidates: count }
    }

    /// Removes the cheapest candidates, and returns their schedules.
    pub(super) fn cheapest(
        candidates: &mut Vec<Candidate<'_>>,
        budget: usize,
        durations: Durations,
    ) -> Plan {
        sort_by_cost(candidates);
        Plan::first(candidates, budget, durations)
    }

    /// Removes the first candidates, and returns their schedules.
    pub(super) fn first(
        candidates: &mut Vec<Candidate<'_>>,
        budget: usize,
        durations: Durations,
    ) -> Plan {
        let mut plan =
            Plan { schedules: Vec::new(), origins: Vec::new(), candidates: candidates.len() };
        for Candidate { base, point, choice, cost, .. } in
            candidates.drain(..budget.min(plan.candidates))
        {
            let Choice { action, peer, duration, damage } = choice;
            let mut schedule = base.clone();
            // All these runs share a seed, which could happen to spare unsynced writes. The longer outages leave `Env::disk` to the seed.
            let loses_all = action == Action::PowerOff && duration == durations.short;
            schedule.damage = schedule.damage.or(damage).or(loses_all.then_some(Damage::All));
            let fault = Fault::new(action, point.victim.clone(), point.moment.clone(), duration);
            schedule.faults.push(Fault { peer: peer.cloned(), ..fault });
            plan.schedules.push(schedule);
            plan.origins.push(Origin { cost, class: point.rank.class });
        }
        plan
    }
}
