//! Runs the faults of some baselines, in rounds between which the planner learns.

use std::ops::ControlFlow::{self, Continue};

use super::Searcher;
use crate::model::config::Detail;
use crate::search::driver::plan::stalls::Unplanned;
use crate::search::driver::plan::{Passed, Planned, Planner, Terms};
use crate::search::driver::shares::{FIRST_STALLS, ROUND_MIN, STALLS, Stage, share};
use crate::search::shared::stalls::Rivals;

impl Searcher<'_> {
    /// Makes at most `runs` runs. The first baseline also gets the stalls, the dates and the random schedules.
    pub(super) fn inject(
        &mut self,
        baselines: Vec<Passed>,
        terms: Terms,
        runs: usize,
    ) -> ControlFlow<()> {
        let (first, end) = (baselines[0].clone(), self.left - runs);
        let mut stalls = Unplanned::new(terms.durations, terms.part, first.trace.points.is_empty());
        if first.trace.points.is_empty() && !first.trace.races.can_stall() {
            return self.begin_stalls(&first, &mut stalls, runs);
        }
        let has_threads = first.trace.stalls.rivals == Rivals::Threads;
        let for_stalls = if has_threads { runs * STALLS / 100 } else { 0 };
        let mut blocks = [for_stalls.min(FIRST_STALLS), for_stalls.saturating_sub(FIRST_STALLS)];
        let mut planner = Planner::new(baselines, terms);
        while self.left > end && !self.outcome.summary.is_out_of_time {
            let (left, used) = (self.left - end, runs - (self.left - end));
            if blocks[0] > 0 && (used >= FIRST_STALLS.min(runs / 2) || !planner.has_bare_places()) {
                self.begin_stalls(&first, &mut stalls, std::mem::take(&mut blocks[0]).min(left))?;
            } else if blocks[1] > 0 && used >= runs / 2 {
                self.stall(&first, &mut stalls, std::mem::take(&mut blocks[1]).min(left))?;
            } else {
                self.warm_up(&first.schedule, &first.trace);
                let count = share(used, 25).max(ROUND_MIN).min(left - blocks[0].min(left - 1));
                let round = planner.plan(count);
                if round.is_empty() {
                    // Only stalls are allowed, and all have run.
                    break;
                }
                let result = self.run_round(&mut planner, round);
                if result.is_break() {
                    self.count_coverage(&planner);
                    return result;
                }
            }
        }
        self.count_coverage(&planner);
        Continue(())
    }

    fn run_round(
        &mut self,
        planner: &mut Planner,
        round: Vec<(Stage, Planned)>,
    ) -> ControlFlow<()> {
        let schedules = Vec::from_iter(round.iter().map(|(_, planned)| planned.schedule.clone()));
        let traces = self.run(&schedules, Detail::POINTS)?;
        for ((stage, planned), trace) in round.into_iter().zip(traces) {
            let summary = &mut self.outcome.summary;
            match (stage, planned.schedule.fault_count()) {
                (Stage::Inputs, _) => {}
                (Stage::Races, _) => summary.races += 1,
                (Stage::Dates, _) => summary.dates.tried += 1,
                (_, 2..) if planned.schedule.kinds().is_empty() && stage == Stage::Places => {
                    summary.orders.tried += 1
                }
                (Stage::Variations, _) => summary.variations += 1,
                (Stage::Random, _) => summary.random += 1,
                (_, 1) => summary.singles.tried += 1,
                (_, 2) => summary.pairs.tried += 1,
                _ => summary.triples.tried += 1,
            }
            planner.learn(stage, planned, trace);
        }
        Continue(())
    }

    fn count_coverage(&mut self, planner: &Planner) {
        let summary = &mut self.outcome.summary;
        summary.dates.candidates += planner.dates;
        summary.orders.candidates += planner.orders;
        let [singles, pairs, triples] = planner.candidates;
        let found = [singles, pairs.max(planner.follow_ups()), triples];
        for (coverage, found) in
            [&mut summary.singles, &mut summary.pairs, &mut summary.triples].into_iter().zip(found)
        {
            coverage.candidates = (coverage.candidates + found).max(coverage.tried);
        }
        for (place, gap) in planner.gaps() {
            // Another input may have covered it.
            let known = self.gaps.entry(place).or_insert(gap);
            *known = gap.min(*known);
        }
        summary.places.set(&self.gaps);
    }
}
