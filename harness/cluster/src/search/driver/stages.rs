//! The search: a baseline, variations without faults, one to three planned faults, and random schedules.
//!
//! Each stage is planned completely before it runs, so the result does not depend on the number of cores.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::plan::singles::Singles;
use super::plan::{Passed, Plan, combinations, random, timeouts};
use super::shrink::{Failing, shrink};
use super::summary::{Coverage, Finding, Kind, Search};
use super::trial::{Deadline, Executor, Trial};
use crate::model::config::Detail;
use crate::model::outcome::{inconclusive, not_deterministic};
use crate::model::schedule::Schedule;
use crate::search::shared::durations::Durations;
use crate::search::shared::trace::Trace;

/// Each stage's share of the budget that the earlier ones have left, in percent. The rest is random.
const VARIATIONS_SHARE: usize = 2;
const FIRST_MESSAGES_SHARE: usize = 25;
const SINGLES_SHARE: usize = 50;
/// The part of those singles that runs before the faults of messages, because many bugs need only one of the first.
const LEADING_SINGLES_SHARE: usize = 10;
const LATER_MESSAGES_SHARE: usize = 8;
const TIMEOUTS_SHARE: usize = 7;
const PAIRS_SHARE: usize = 55;
const TRIPLES_SHARE: usize = 20;
const FURTHER_SINGLES_SHARE: usize = 70;
/// The share of variations if no fault is possible.
const ONLY_VARIATIONS_SHARE: usize = 20;
/// Fewer runs than this all go to faults.
const TINY_BUDGET: usize = 5;

const NOTHING_INJECTED: &str = "the search injected no fault that had an effect. Call `sim.chaos(target, kinds)` \
                                before the target does its work, and allow at least 2 runs";
const OUT_OF_TIME: &str =
    "the search was stopped early by `real_time_limit`, before a fault had an effect; raise it";
const STUCK: &str = "a run got stuck after a fault had stopped a `spawn_blocking` job, which keeps its locks. \
                     Run its host with `Program::function`";

pub(super) struct Task {
    /// If set, only this schedule runs.
    pub pinned: Option<Schedule>,
    pub baseline: Schedule,
    pub seed: u64,
    pub budget: usize,
    pub durations: Durations,
    pub keeps_going: bool,
    pub real_time_limit: Option<Duration>,
}

impl Task {
    pub fn first_schedule(&self) -> &Schedule {
        self.pinned.as_ref().unwrap_or(&self.baseline)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub summary: Search,
    pub findings: Vec<Finding>,
    pub warnings: Vec<String>,
    /// What the reported or pinned runs have printed.
    pub output: String,
    /// Identifies the first run, unless it has crashed.
    pub fingerprint: Option<String>,
}

struct Searcher<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    outcome: Outcome,
    deadline: Deadline,
    /// The symptom of each failure so far, and the kinds of its minimal schedule.
    known: Vec<(String, BTreeSet<String>)>,
    has_injected: bool,
    /// The first inconclusive run. It is reported only if no run fails.
    inconclusive: Option<Failing>,
}

pub(super) fn search(task: &Task, executor: &Executor<'_>) -> Outcome {
    let mut searcher = Searcher {
        executor,
        task,
        outcome: Outcome::default(),
        deadline: Deadline::after(task.real_time_limit),
        known: Vec::new(),
        has_injected: false,
        inconclusive: None,
    };
    _ = if task.pinned.is_some() { searcher.replay() } else { searcher.explore() };
    searcher.outcome
}

impl Searcher<'_> {
    fn run_first(&mut self, detail: Detail) -> ControlFlow<(), Trial> {
        let trial = self.run_in_time(detail)?;
        self.outcome.fingerprint = trial.fingerprint();
        self.count(self.task.first_schedule(), &trial);
        Continue(trial)
    }

    /// Executes the first schedule, and ends the search if the time is up.
    fn run_in_time(&mut self, detail: Detail) -> ControlFlow<(), Trial> {
        let schedule = self.task.first_schedule();
        let trial = self.executor.run_before(self.deadline, schedule, detail);
        let failure = trial.is_none().then(|| inconclusive(OUT_OF_TIME));
        self.report(Kind::Unusable, schedule, Trial { failure, ..Trial::default() })?;
        Continue(trial.expect("its absence has ended the search"))
    }

    fn replay(&mut self) -> ControlFlow<()> {
        let schedule = self.task.first_schedule();
        let mut trial = self.run_first(Detail { is_replay: true, ..Detail::REPORT })?;
        self.outcome.output = std::mem::take(&mut trial.output);
        trial.failure = trial.failure.or(trial.trace.missing_fault(schedule)).or(trial.gap.clone());
        self.report(Kind::Pinned, schedule, trial)
    }

    fn explore(&mut self) -> ControlFlow<()> {
        let Task { baseline: base, seed, .. } = self.task;
        let baseline = self.run_first(Detail { has_points: true, ..Detail::REPORT })?;
        self.report(Kind::Baseline, base, baseline.clone())?;
        let again = self.run_in_time(Detail::RESULT)?;
        self.check_repeats(base, &baseline, &again)?;
        self.outcome.summary.baseline = baseline.trace.counts;
        self.outcome.summary.ineffective = baseline.trace.allowances.clone();
        self.outcome.summary.untried = baseline.trace.offered.clone();

        let has_points = !baseline.trace.points.is_empty();
        let share = if has_points { VARIATIONS_SHARE } else { ONLY_VARIATIONS_SHARE };
        let count = if self.task.budget < TINY_BUDGET { 0 } else { self.share(share) };
        self.outcome.summary.variations =
            self.run(&random::variations(base, *seed, count), Detail::RESULT)?.len();
        if has_points {
            self.inject(&baseline.trace)?;
        }
        if !self.outcome.findings.is_empty() {
            return Continue(());
        }
        if let Some(Failing { schedule, trial }) = self.inconclusive.take() {
            return self.report(Kind::Unusable, &schedule, trial);
        }
        let failure = (!self.has_injected).then(|| match self.outcome.summary.is_out_of_time {
            true => inconclusive(OUT_OF_TIME),
            false => format!("{NOTHING_INJECTED}{}", self.outcome.summary.describe_gaps()),
        });
        self.report(Kind::Unusable, base, Trial { failure, ..baseline })
    }

    fn inject(&mut self, baseline: &Trace) -> ControlFlow<()> {
        let Task { baseline: ref base, durations, .. } = *self.task;
        let mut unplanned = Singles::new(base, baseline, durations);
        self.outcome.summary.singles.candidates = baseline.counts.faults;
        let messages = unplanned.first_messages(self.remaining() * FIRST_MESSAGES_SHARE / 100);
        let mut first =
            unplanned.first(share(self.remaining() - messages.schedules.len(), SINGLES_SHARE));
        let mut singles =
            self.run_singles(first.take(share(first.schedules.len(), LEADING_SINGLES_SHARE)))?;
        let passed = self.run_singles(messages)?;
        self.vary_durations(&passed, self.remaining() - first.schedules.len())?;
        singles.extend(self.run_singles(first)?);
        self.run_singles(unplanned.later_messages(self.share(LATER_MESSAGES_SHARE)))?;
        self.vary_durations(&singles, self.remaining())?;
        let plan = combinations::pairs(baseline, &singles, durations, self.share(PAIRS_SHARE));
        let (pairs, coverage) = self.run_plan(plan, Detail::POINTS)?;
        self.outcome.summary.pairs = coverage;
        let plan =
            combinations::triples(baseline, &singles, &pairs, durations, self.share(TRIPLES_SHARE));
        self.outcome.summary.triples = self.run_plan(plan, Detail::RESULT)?.1;
        let plan = unplanned.further(self.share(FURTHER_SINGLES_SHARE));
        self.outcome.summary.singles.tried += self.run_plan(plan, Detail::RESULT)?.1.tried;

        let seeds = (1..=self.remaining() as u64).map(|offset| self.task.seed.wrapping_add(offset));
        let schedules =
            Vec::from_iter(seeds.map(|seed| random::schedule(baseline, durations, seed)));
        self.outcome.summary.random = self.run(&schedules, Detail::RESULT)?.len();
        Continue(())
    }

    fn run_singles(&mut self, plan: Plan) -> ControlFlow<(), Vec<Passed>> {
        let (passed, coverage) = self.run_plan(plan, Detail::POINTS)?;
        self.outcome.summary.singles.tried += coverage.tried;
        Continue(passed)
    }

    /// `available` is the number of runs that no stage has planned.
    fn vary_durations(&mut self, singles: &[Passed], available: usize) -> ControlFlow<()> {
        let plan =
            timeouts::between(singles, self.task.durations, share(available, TIMEOUTS_SHARE));
        self.outcome.summary.singles.candidates += plan.candidates;
        self.run_singles(plan).map_continue(drop)
    }

    fn run_plan(&mut self, plan: Plan, detail: Detail) -> ControlFlow<(), (Vec<Passed>, Coverage)> {
        let traces = self.run(&plan.schedules, detail)?;
        let coverage = Coverage { tried: traces.len(), candidates: plan.candidates };
        let runs = plan.schedules.into_iter().zip(plan.origins).zip(traces);
        let passed = runs.filter_map(|((schedule, origin), trace)| {
            Some(Passed { schedule, origin, trace: trace? })
        });
        Continue((passed.collect(), coverage))
    }

    /// Returns the trace of each run, or `None` if it has not passed. The list is short if time is up.
    fn run(
        &mut self,
        schedules: &[Schedule],
        detail: Detail,
    ) -> ControlFlow<(), Vec<Option<Trace>>> {
        let mut traces = Vec::new();
        while traces.len() < schedules.len() && !self.outcome.summary.is_out_of_time {
            let rest = &schedules[traces.len()..];
            let announce = |index| self.show_progress(index, &rest[index]);
            let is_last = |trial: &Trial| self.is_new_failure(trial);
            let trials = self.executor.run_until(rest, detail, &is_last, self.deadline, &announce);
            self.outcome.summary.is_out_of_time = trials.is_empty();
            for (schedule, trial) in rest.iter().zip(trials) {
                self.count(schedule, &trial);
                if self.is_new_failure(&trial) {
                    self.investigate(Failing { schedule: schedule.clone(), trial })?;
                    traces.push(None);
                } else {
                    traces.push(trial.failure.is_none().then_some(trial.trace));
                }
            }
        }
        Continue(traces)
    }

    fn show_progress(&self, index: usize, schedule: &Schedule) {
        let (run, budget) = (self.outcome.summary.runs + index + 1, self.task.budget);
        (self.executor.show_status)(format!("run {run} of {budget} ({})", schedule.one_line()));
    }

    fn is_new_failure(&self, trial: &Trial) -> bool {
        let Some(symptom) = trial.symptom() else { return false };
        // Further faults in the same run do not make it another failure.
        let kinds = trial.trace.kinds();
        !self.known.iter().any(|known| known.0 == symptom && known.1.is_subset(&kinds))
    }

    /// Shrinks a failure, and reports it from one more run.
    fn investigate(&mut self, failing: Failing) -> ControlFlow<()> {
        let Searcher { executor, task, .. } = *self;
        let run = self.outcome.summary.runs;
        (executor.show_status)(format!(
            "shrinking the failure of run {run} ({})",
            failing.schedule.one_line()
        ));
        let symptom = failing.trial.symptom();
        // With `keep_going`, a failure must not shrink into one that is already known.
        let is_wanted = |trial: &Trial| match task.keeps_going {
            true => trial.symptom() == symptom,
            false => trial.symptom().is_some(),
        };
        let minimal = shrink(executor, task, failing, &is_wanted, self.deadline);
        let kind =
            if self.deadline.has_passed() { Kind::NotShrunk { run } } else { Kind::Found { run } };
        let mut schedule = minimal.to_pin(executor, task);
        let mut again = executor.run_one(&schedule, Detail::REPORT);
        if !is_wanted(&again) && schedule != minimal.schedule {
            schedule = minimal.schedule;
            again = executor.run_one(&schedule, Detail::REPORT);
        }
        self.check_repeats(&schedule, &minimal.trial, &again)?;
        self.known.extend(symptom.map(|symptom| (symptom, minimal.trial.trace.kinds())));
        if let Some(failure) = again.failure.as_ref().filter(|_| task.keeps_going) {
            let (message, pin) = (failure.lines().next().unwrap_or_default(), schedule.one_line());
            (executor.show_finding)(format!(
                "found in run {run}: {message}\n  pin with: .schedule({pin:?})"
            ));
        }
        let end = self.report(kind, &schedule, again);
        if task.keeps_going { Continue(()) } else { end }
    }

    fn check_repeats(
        &mut self,
        schedule: &Schedule,
        first: &Trial,
        again: &Trial,
    ) -> ControlFlow<()> {
        let shares_memory = self.executor.shares_memory();
        let failure =
            first.difference(again).map(|difference| not_deterministic(&difference, shares_memory));
        self.report(Kind::Unusable, schedule, Trial { failure, ..first.clone() })
    }

    /// Ends the search if the trial has failed.
    fn report(&mut self, kind: Kind, schedule: &Schedule, trial: Trial) -> ControlFlow<()> {
        let Some(message) = trial.failure else { return Continue(()) };
        self.outcome.output += &trial.output;
        self.outcome.findings.push(Finding {
            kind,
            schedule: schedule.clone(),
            message,
            timeline: trial.timeline,
        });
        Break(())
    }

    fn count(&mut self, schedule: &Schedule, trial: &Trial) {
        let gap = trial.gap.clone().or(trial.is_stuck.then(|| inconclusive(STUCK)));
        if gap.is_some() && self.inconclusive.is_none() {
            let trial = Trial { failure: gap, ..trial.clone() };
            self.inconclusive = Some(Failing { schedule: schedule.clone(), trial });
        }
        let Outcome { summary, warnings, .. } = &mut self.outcome;
        summary.runs += 1;
        for allowance in trial.trace.starts.iter().flatten().flat_map(|start| &start.allowances) {
            summary.untried.remove(allowance);
        }
        for start in trial.trace.starts.iter().flatten().filter(|start| start.has_effect) {
            self.has_injected = true;
            summary.ineffective.retain(|allowance| !start.allowances.contains(allowance));
        }
        for warning in &trial.warnings {
            if !warnings.contains(warning) {
                warnings.push(warning.clone());
            }
        }
    }

    fn remaining(&self) -> usize {
        self.task.budget - self.outcome.summary.runs
    }

    fn share(&self, percent: usize) -> usize {
        share(self.remaining(), percent)
    }
}

fn share(runs: usize, percent: usize) -> usize {
    (runs * percent).div_ceil(100)
}
