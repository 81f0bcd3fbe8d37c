//! The search: a baseline, variations without faults, single faults, pairs, and random schedules.
//!
//! Each stage is planned completely before it runs, so the result does not depend on the number of cores.

use std::ops::ControlFlow::{self, Break, Continue};

use serde::{Deserialize, Serialize};

use super::injector::Trace;
use super::plan::{self, Plan, Single};
use super::schedule::Schedule;
use super::shrink::shrink;
use super::summary::{Coverage, Finding, Kind, Search};
use super::trial::{Executor, Trial};
use crate::seeds::not_deterministic;

/// Each stage's share of the budget that the earlier ones have left, in percent. The rest is random.
const VARIATIONS_SHARE: usize = 2;
const SINGLES_SHARE: usize = 50;
const PAIRS_SHARE: usize = 60;
/// The share of variations if no fault is possible.
const ONLY_VARIATIONS_SHARE: usize = 20;
/// Fewer runs than this all go to faults.
const TINY_BUDGET: usize = 5;

const NOTHING_INJECTED: &str = "the search injected no fault that had an effect. Call `sim.chaos(target, kinds)` \
                                before the target does its work, and allow at least 2 runs";

pub(super) struct Task {
    /// If set, only this schedule runs.
    pub pinned: Option<Schedule>,
    pub baseline: Schedule,
    pub seed: u64,
    pub budget: usize,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub result: Result<Search, Finding>,
    pub warnings: Vec<String>,
    /// What the reported or pinned run has printed.
    pub output: String,
}

struct Searcher<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    summary: Search,
    has_injected: bool,
    warnings: Vec<String>,
    output: String,
}

pub(super) fn search(task: &Task, executor: &Executor<'_>) -> Outcome {
    let mut searcher = Searcher {
        executor,
        task,
        summary: Search::default(),
        has_injected: false,
        warnings: Vec::new(),
        output: String::new(),
    };
    let end = match &task.pinned {
        Some(schedule) => searcher.replay(schedule),
        None => searcher.explore(),
    };
    let Searcher { summary, warnings, output, .. } = searcher;
    Outcome { result: end.break_value().map_or(Ok(summary), Err), warnings, output }
}

impl Searcher<'_> {
    fn replay(&mut self, schedule: &Schedule) -> ControlFlow<Finding> {
        let mut trial = self.executor.run_one(schedule);
        self.count(&trial);
        self.output.clone_from(&trial.output);
        trial.failure = trial.failure.or(trial.trace.missing_fault(schedule));
        self.report(Kind::Pinned, schedule, trial)
    }

    fn explore(&mut self) -> ControlFlow<Finding> {
        let Task { baseline: base, seed, .. } = self.task;
        let baseline = self.baseline()?;
        let has_points = !baseline.trace.points.is_empty();
        let share = if has_points { VARIATIONS_SHARE } else { ONLY_VARIATIONS_SHARE };
        self.summary.variations =
            if self.task.budget < TINY_BUDGET { 0 } else { self.share(share) };
        self.run(&plan::variations(base, *seed, self.summary.variations))?;
        if has_points {
            self.inject(&baseline.trace)?;
        }
        let failure = (!self.has_injected).then(|| NOTHING_INJECTED.to_owned());
        self.report(Kind::Unusable, base, Trial { failure, ..baseline })
    }

    fn baseline(&mut self) -> ControlFlow<Finding, Trial> {
        let base = &self.task.baseline;
        let first = self.executor.run_one(base);
        self.count(&first);
        self.report(Kind::Baseline, base, first.clone())?;
        self.check_repeats(base, &first)?;
        self.summary.calls = first.trace.calls;
        self.summary.points = first.trace.points.len();
        Continue(first)
    }

    fn inject(&mut self, baseline: &Trace) -> ControlFlow<Finding> {
        let plan = plan::singles(&self.task.baseline, baseline, self.share(SINGLES_SHARE));
        let traces = self.run(&plan.schedules)?;
        self.summary.singles = coverage(&plan);
        let singles = plan
            .schedules
            .into_iter()
            .zip(traces)
            .map(|(schedule, trace)| Single { schedule, trace });
        let plan = plan::pairs(baseline, &Vec::from_iter(singles), self.share(PAIRS_SHARE));
        self.run(&plan.schedules)?;
        self.summary.pairs = coverage(&plan);
        self.summary.random = self.remaining();
        let seeds =
            (1..=self.summary.random as u64).map(|offset| self.task.seed.wrapping_add(offset));
        self.run(&Vec::from_iter(seeds.map(|seed| plan::random(baseline, seed))))?;
        Continue(())
    }

    fn run(&mut self, schedules: &[Schedule]) -> ControlFlow<Finding, Vec<Trace>> {
        let mut traces = Vec::new();
        for (schedule, trial) in schedules.iter().zip(self.executor.run_until_failure(schedules)) {
            self.count(&trial);
            if trial.failure.is_some() {
                let minimal = shrink(self.executor, &self.task.baseline, schedule.clone(), trial);
                self.check_repeats(&minimal.schedule, &minimal.trial)?;
                self.report(
                    Kind::Found { run: self.summary.runs },
                    &minimal.schedule,
                    minimal.trial,
                )?;
                unreachable!("shrinking keeps a failure");
            }
            traces.push(trial.trace);
        }
        Continue(traces)
    }

    fn check_repeats(&mut self, schedule: &Schedule, first: &Trial) -> ControlFlow<Finding> {
        let difference = first.difference(&self.executor.run_one(schedule));
        let failure = difference.map(|it| not_deterministic(&it, self.executor.shares_memory()));
        self.report(Kind::Unusable, schedule, Trial { failure, ..first.clone() })
    }

    /// Ends the search if the trial has failed.
    fn report(&mut self, kind: Kind, schedule: &Schedule, trial: Trial) -> ControlFlow<Finding> {
        let Some(message) = trial.failure else { return Continue(()) };
        self.output = trial.output;
        Break(Finding { kind, schedule: schedule.clone(), message, timeline: trial.timeline })
    }

    fn count(&mut self, trial: &Trial) {
        self.summary.runs += 1;
        self.has_injected |= trial.trace.has_effect;
        for warning in &trial.warnings {
            if !self.warnings.contains(warning) {
                self.warnings.push(warning.clone());
            }
        }
    }

    fn remaining(&self) -> usize {
        self.task.budget - self.summary.runs
    }

    fn share(&self, percent: usize) -> usize {
        (self.remaining() * percent).div_ceil(100)
    }
}

fn coverage(plan: &Plan) -> Coverage {
    Coverage { tried: plan.schedules.len(), candidates: plan.candidates }
}
