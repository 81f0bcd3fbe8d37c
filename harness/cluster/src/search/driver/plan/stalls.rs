//! Plans the runs that stall a thread, alone or after another fault.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::model::kinds::Action;
use crate::model::schedule::{Ending, Fault, Schedule};
use crate::search::driver::part::Part;
use crate::search::shared::durations::{Durations, is_instant};
use crate::search::shared::points::Class;
use crate::search::shared::stalls::StallPoint;
use crate::search::shared::trace::Trace;

/// The faults that lead a program into its code for errors and recovery, the cheapest first.
const FIRST_FAULTS: [Action; 4] = [Action::Reset, Action::Kill, Action::LoseReply, Action::Isolate];

/// The stalls that have not run yet.
pub(in crate::search::driver) struct Unplanned {
    durations: Durations,
    part: Part,
    /// Whether no other kind of fault wants the runs.
    has_spare_runs: bool,
    known: BTreeSet<Class>,
    /// Each with its order.
    schedules: Vec<((bool, u32), Schedule)>,
    pub candidates: usize,
}

impl Unplanned {
    pub fn new(durations: Durations, part: Part, has_spare_runs: bool) -> Self {
        Unplanned {
            durations,
            part,
            has_spare_runs,
            known: BTreeSet::new(),
            schedules: Vec::new(),
            candidates: 0,
        }
    }

    /// Adds the points of a run of `base`, except for the classes that an earlier run has had.
    pub fn add(&mut self, base: &Schedule, points: &[StallPoint]) {
        let is_wanted = |point: &&StallPoint| {
            (point.is_promising || self.has_spare_runs) && !self.known.contains(&point.class)
        };
        for StallPoint { victim, moment, cost, is_promising, rival, .. } in
            points.iter().filter(is_wanted)
        {
            // Most races need a rival that finishes its work, but some need one that is in the middle of it.
            let duration = self.durations.overtaking(rival.unwrap_or_default());
            let stall = Fault::new(Action::Stall, victim.clone(), moment.clone(), duration);
            let partial = rival.map(|_| (Ending::AfterRival, cost + 1));
            for (ending, cost) in [(Ending::OnTime, *cost)].into_iter().chain(partial) {
                let mut schedule = Schedule { watches_threads: false, ..base.clone() };
                schedule.faults.push(Fault { ending, ..stall.clone() });
                if self.part.has(&schedule) {
                    self.schedules.push(((!is_promising, cost), schedule));
                }
                self.candidates += 1;
            }
        }
        self.known.extend(points.iter().map(|point| point.class));
        self.schedules.sort_by_key(|(order, _)| *order);
    }

    pub fn take(&mut self, count: usize) -> Vec<Schedule> {
        self.schedules
            .drain(..count.min(self.schedules.len()))
            .map(|(_, schedule)| schedule)
            .collect()
    }
}

/// Returns runs with one fault each, which can show further points. `baseline` is the run of `base` without watching.
pub(crate) fn first_faults(
    base: &Schedule,
    baseline: &Trace,
    durations: Durations,
    count: usize,
) -> Vec<Schedule> {
    let mut schedules = Vec::new();
    for action in FIRST_FAULTS {
        let mut victims = BTreeSet::new();
        let points = baseline.points.iter().filter(|point| point.actions.contains(&action));
        for point in points.filter(|point| victims.insert(&point.victim)) {
            let duration = if is_instant(point, action) { Duration::ZERO } else { durations.short };
            let fault = Fault::new(action, point.victim.clone(), point.moment.clone(), duration);
            schedules.push(Schedule { faults: vec![fault], ..base.clone() });
        }
    }
    schedules.truncate(count);
    schedules
}
