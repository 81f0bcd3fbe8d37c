//! A fault that could be added to a schedule, and its cost.

use harness_env::Rng;

use crate::model::kinds::Action;
use crate::model::schedule::{Call, Damage, Fault, Moment, Schedule};
use crate::search::shared::durations::{Choice, Durations};
use crate::search::shared::points::{Class, Point};
use crate::search::shared::trace::Trace;

#[derive(Clone)]
pub(crate) struct Planned {
    pub schedule: Schedule,
    pub origin: Origin,
}

impl From<Schedule> for Planned {
    fn from(schedule: Schedule) -> Self {
        Planned { schedule, origin: Origin::default() }
    }
}

/// How a schedule got its last fault.
#[derive(Clone, Copy, Default)]
pub(crate) struct Origin {
    pub(super) cost: u32,
    /// The class of the fault's point.
    pub(super) class: Class,
}

/// A run that has passed. Further faults are planned from its points.
#[derive(Clone, Default)]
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

impl Passed {
    pub fn baseline(schedule: Schedule, trace: Trace) -> Self {
        Passed { schedule, origin: Origin::default(), trace }
    }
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

impl Candidate<'_> {
    pub fn plan(&self, durations: Durations) -> Planned {
        let Candidate {
            base, point, choice: Choice { action, peer, duration, damage }, cost, ..
        } = *self;
        let mut schedule = base.clone();
        // All these runs share a seed, which could happen to spare unsynced writes. The longer outages leave `Env::disk` to the seed.
        let loses_all = action == Action::PowerOff && duration == durations.short;
        schedule.damage = schedule.damage.or(damage).or(loses_all.then_some(Damage::All));
        let fault = Fault::new(action, point.victim.clone(), point.moment.clone(), duration);
        schedule.faults.push(Fault { peer: peer.cloned(), ..fault });
        Planned { schedule, origin: Origin { cost, class: point.rank.class } }
    }
}
