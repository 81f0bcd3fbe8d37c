//! The search: a baseline, the first inputs and variations, and then `rounds` of planned runs.
//!
//! Each round is planned completely before it runs, so the result does not depend on the number of cores.

mod failures;
mod problem;
mod rounds;
mod stalls;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{self, Continue};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) use self::failures::Known;
use self::problem::Problem;
use super::controls::Controls;
use super::finding::{Finding, Kind};
use super::part::Part;
use super::plan::{Passed, Terms, inputs, random};
use super::shares::{
    COLD_INPUTS, FIRST_INPUTS, FIRST_VARIATIONS, ONLY_VARIATIONS, RUNS_PER_COLD_INPUT, TINY_BUDGET,
    share,
};
use super::shrink::Failing;
use super::study::{CutSets, Table};
use super::summary::Search;
use super::trial::{Deadline, Executor, Fingerprint, Status, Trial, Verdict};
use crate::model::config::{Config, Detail};
use crate::model::observed::never_met;
use crate::model::outcome::{Reason, inconclusive};
use crate::model::place::Place;
use crate::model::schedule::{Levels, Schedule};
use crate::model::suite::SuiteRun;
use crate::model::wording::Wording;
use crate::runner::settings::{Shard, WarmStarts, warm_starts};
use crate::search::shared::durations::Durations;
use crate::search::shared::origin::Order;
use crate::search::shared::trace::Trace;
use harness_wire::Secrets;

/// What the driver does with a test.
#[derive(Clone)]
pub(crate) enum Job {
    Search,
    /// It shrinks the pinned schedule.
    Shrink,
    /// It runs each combination of levels with each seed.
    Sweep(Vec<Levels>, Vec<u64>),
    CutSets(Vec<Levels>),
}

#[derive(Clone)]
pub(super) struct Task {
    pub job: Job,
    /// The failures that are not reported again.
    pub known: Vec<Known>,
    /// If set, only this schedule runs.
    pub pinned: Option<Schedule>,
    pub baseline: Schedule,
    pub seed: u64,
    pub budget: usize,
    pub shard: Option<Shard>,
    pub warm_starts: WarmStarts,
    pub durations: Durations,
    pub varies_dates: bool,
    pub keeps_going: bool,
    pub real_time_limit: Option<Duration>,
    pub wording: &'static dyn Wording,
    pub secrets: Secrets,
}

impl Task {
    #[track_caller]
    pub fn new(config: &Config, first_seed: u64) -> Self {
        let seed = Some(first_seed).filter(|seed| *seed != config.seed);
        Task {
            job: Job::Search,
            known: Vec::new(),
            pinned: config.schedule.clone().map(|pinned| Schedule { seed, ..pinned }),
            baseline: Schedule { seed, ..Schedule::default() },
            seed: first_seed,
            budget: config.budget,
            shard: None,
            warm_starts: warm_starts(),
            durations: Durations::of(config),
            varies_dates: config.start_date.is_none(),
            keeps_going: config.keeps_going,
            real_time_limit: config.real_time_limit,
            wording: config.wording,
            secrets: config.secrets.clone(),
        }
    }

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
    pub fingerprint: Option<Fingerprint>,
    pub table: Option<Table>,
    pub cut_sets: Option<CutSets>,
}

struct Searcher<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    outcome: Outcome,
    part: Part,
    /// The number of runs that it may still make.
    left: usize,
    /// The checksums of the inputs of each run so far, without faults and with them.
    inputs: [BTreeSet<Vec<u32>>; 2],
    /// See [`Places::set`](super::coverage::Places::set).
    gaps: BTreeMap<Place, Option<u32>>,
    deadline: Deadline,
    known: Vec<Known>,
    has_injected: bool,
    /// The first inconclusive run. It is reported only if no run fails.
    inconclusive: Option<(String, Failing)>,
}

pub(super) fn search(task: &Task, executor: &Executor<'_>) -> Outcome {
    let deadline = Deadline::after(task.real_time_limit);
    let mut outcome = search_before(deadline, task, executor);
    let finding =
        |reason| Finding::new(Kind::Unusable, task.baseline.clone(), reason, "", &task.secrets);
    if let Some(obstacle) = executor.obstacle() {
        // Each finding comes from a cold run, but a pass is only as good as the warm runs.
        if obstacle.taints_results && outcome.summary.warm_runs > 0 && outcome.findings.is_empty() {
            if deadline.has_passed() {
                outcome
                    .findings
                    .push(finding(task.explain(Problem::Discarded(&obstacle.reason)).into()));
            } else {
                outcome = search_before(deadline, task, executor);
            }
        }
        // The number of jobs decides how many runs were warm before the obstacle.
        outcome.summary.warm_runs = 0;
        outcome.summary.obstacle = Some(obstacle.reason);
    }
    if let Some(error) = executor.memory.lock().breakdown.take() {
        // Whatever has ended the search after that is only its consequence.
        outcome.findings.retain(|finding| !matches!(finding.kind, Kind::Unusable));
        let message = task.explain(Problem::Breakdown(error));
        outcome.findings.push(finding(Reason { cannot_start: true, ..message.into() }));
    }
    outcome
}

fn search_before(deadline: Deadline, task: &Task, executor: &Executor<'_>) -> Outcome {
    let mut searcher = Searcher {
        executor,
        task,
        outcome: Outcome::default(),
        part: Part::of(task.shard),
        left: Part::of(task.shard).runs(task.budget - 1),
        inputs: Default::default(),
        gaps: BTreeMap::new(),
        deadline,
        known: task.known.clone(),
        has_injected: false,
        inconclusive: None,
    };
    _ = match (&task.job, &task.pinned) {
        (Job::Shrink, Some(schedule)) => searcher.shrink(schedule),
        (_, Some(_)) => searcher.replay(),
        (_, None) => searcher.explore(),
    };
    searcher.outcome.summary.is_verified = task.warm_starts == WarmStarts::Verify;
    searcher.outcome
}

impl Searcher<'_> {
    fn count_first(&mut self, trial: &Trial) {
        self.outcome.fingerprint = trial.fingerprint();
        self.count(self.task.first_schedule(), trial);
    }

    /// Ends the search if the time is up.
    fn run_in_time(&mut self, schedule: &Schedule, detail: Detail) -> ControlFlow<(), Trial> {
        let trial = self.executor.run_before(self.deadline, schedule, detail);
        let failure = trial.is_none().then(|| self.task.explain(Problem::OutOfTime));
        self.report(Kind::Unusable, schedule, failure, &Trial::default())?;
        Continue(trial.expect("its absence has ended the search"))
    }

    fn replay(&mut self) -> ControlFlow<()> {
        self.outcome.summary.is_pinned = true;
        let (task, detail) = (self.task, Detail { is_replay: true, ..Detail::REPORT });
        let schedule = task.first_schedule();
        let mut trial = self.run_in_time(schedule, detail)?;
        // Most pins need no baseline, so they do not wait for one.
        if trial.suite().is_some_and(SuiteRun::depends_on_baseline) {
            let base = &Schedule { faults: Vec::new(), ..schedule.clone() };
            let baseline = self.run_in_time(base, Detail::RESULT)?;
            self.report(Kind::Baseline, base, baseline.reason().cloned(), &baseline)?;
            if self.executor.learn_usual(&baseline) {
                trial = self.run_in_time(schedule, detail)?;
            }
        }
        self.count_first(&trial);
        self.outcome.output = std::mem::take(&mut trial.output);
        self.report(Kind::Pinned, schedule, trial.reason().cloned(), &trial)?;
        let failure =
            trial.trace.missing_item(schedule, task.wording).or(trial.gap().map(str::to_owned));
        let failure = failure.or(self.outcome.summary.tally.no_success_in(schedule));
        self.report(Kind::Pinned, schedule, failure, &trial)?;
        let excuse = trial.suite().and_then(SuiteRun::unjudged);
        self.report(
            Kind::Unusable,
            schedule,
            excuse.map(|it| task.explain(Problem::Excused(it))),
            &trial,
        )
    }

    fn explore(&mut self) -> ControlFlow<()> {
        let (task, base) = (self.task, &self.task.baseline);
        self.outcome.summary.shard = task.shard;
        let first = self.run_in_time(base, Detail { has_points: true, ..Detail::STEPS })?;
        self.count_first(&first);
        let has_inputs = !first.trace.observed.inputs.is_empty();
        if first.failure().is_some() && has_inputs {
            self.investigate(Failing { schedule: base.clone(), trial: first.clone() })?;
        } else {
            self.report(Kind::Baseline, base, first.reason().cloned(), &first)?;
            let again = self.run_in_time(base, Detail::RESULT)?;
            self.check_repeats(base, &first, &again)?;
            self.executor.set_baseline(base, &again);
        }
        // Such a suite can still lead to a crash, so the search goes on.
        let order = &Order::new(base, Detail::RESULT);
        let controls = Controls { executor: self.executor, order, deadline: self.deadline };
        let is_blind = first.suite().and_then(|run| controls.is_blind(run)) == Some(true);
        let is_cold = first.trace.beginning.is_some_and(|it| it.has_programs && it.has_inputs);
        let most = if is_cold { usize::MAX } else { FIRST_INPUTS };
        let drawn = if has_inputs { self.share_without_faults(COLD_INPUTS).min(most) } else { 0 };
        let baselines = match has_inputs {
            true => self.choose_inputs(&first, drawn, is_cold)?,
            false => vec![Passed::baseline(base.clone(), first.trace.clone())],
        };
        let needs_faults =
            !has_inputs || baselines.iter().any(|it| !it.trace.allowances.is_empty());
        self.vary(baselines, (has_inputs && !is_cold).then_some(1 + drawn))?;
        if has_inputs {
            // Only a test without any fault point has runs left.
            let part = self.part;
            self.run_inputs((0..self.left).map(|nth| 1 + drawn + part.position(nth)))?;
        }
        if !self.outcome.findings.is_empty() {
            return Continue(());
        }
        if let Some((gap, Failing { schedule, trial })) = self.inconclusive.take() {
            return self.report(Kind::Unusable, &schedule, Some(gap), &trial);
        }
        let summary = &self.outcome.summary;
        // The faults that have an effect can all belong to other shards.
        let is_shared =
            self.task.shard.is_some() && summary.singles.candidates > 0 && !summary.is_out_of_time;
        let harmless = (needs_faults && !self.has_injected && !is_shared).then(|| {
            match summary.is_out_of_time {
                true => Problem::OutOfTime,
                false
                    if first.trace.points.is_empty()
                        && first.trace.has_points()
                        && summary.stalls.candidates == 0 =>
                {
                    Problem::NoRivals
                }
                false => Problem::NothingInjected(summary),
            }
        });
        let harmless = harmless.map(|problem| task.explain(problem));
        let unmet = summary.tally.unmet().filter(|_| self.task.shard.is_none()).map(never_met);
        // A pattern that matches nothing explains why no fault had an effect.
        let failure = if first.trace.is_narrowed { unmet.or(harmless) } else { harmless.or(unmet) };
        let excuses =
            summary.tally.suite.too_many_excuses(task.wording).map(|it| inconclusive(&it));
        let failure = summary.tally.no_success().or(excuses).or(failure);
        let failure = failure.or(is_blind.then(|| task.explain(Problem::Blind)));
        self.report(Kind::Unusable, base, failure, &first)
    }

    /// Tries other inputs, which all shards share, and returns the runs that should get faults.
    fn choose_inputs(
        &mut self,
        first: &Trial,
        count: usize,
        is_cold: bool,
    ) -> ControlFlow<(), Vec<Passed>> {
        let schedule = inputs::with_seed(&self.task.baseline, self.task.seed);
        let mut runs = Vec::from_iter(
            first.failure().is_none().then(|| Passed::baseline(schedule, first.trace.clone())),
        );
        runs.extend(self.run_inputs(1..=count)?);
        if runs.iter().any(|run| run.trace.has_points()) {
            runs.retain(|run| run.trace.has_points());
        }
        let count = if is_cold { (self.left / RUNS_PER_COLD_INPUT).max(1) } else { runs.len() };
        Continue(inputs::most_different(runs, count))
    }

    /// Their seeds have these distances from the first one.
    fn run_inputs(&mut self, offsets: impl Iterator<Item = usize>) -> ControlFlow<(), Vec<Passed>> {
        let Task { baseline, seed, .. } = self.task;
        let schedules = Vec::from_iter(
            offsets.map(|it| inputs::with_seed(baseline, seed.wrapping_add(it as u64))),
        );
        let traces = self.run(&schedules, Detail::POINTS)?;
        let runs = schedules.into_iter().zip(traces);
        Continue(
            runs.filter_map(|(schedule, trace)| Some(Passed::baseline(schedule, trace?))).collect(),
        )
    }

    fn share_without_faults(&self, percent: usize) -> usize {
        if self.task.budget < TINY_BUDGET { 0 } else { share(self.left, percent) }
    }

    /// Without a [`next_input`](Terms::next_input), each baseline gets an equal part of the runs.
    fn vary(&mut self, baselines: Vec<Passed>, next_input: Option<usize>) -> ControlFlow<()> {
        let Some(first) = baselines.first() else { return Continue(()) };
        let summary = &mut self.outcome.summary;
        summary.baseline = first.trace.counts;
        summary.ineffective = baselines.iter().flat_map(|it| it.trace.allowances.clone()).collect();
        summary.untried = baselines.iter().flat_map(|it| it.trace.offered.clone()).collect();
        let statements = baselines.iter().flat_map(|it| &it.trace.statements);
        let is_reached =
            |sql| baselines.iter().any(|it| it.trace.statements.get(sql) == Some(&true));
        summary.unread = baselines.iter().flat_map(|it| it.trace.unread.clone()).collect();
        summary.unreached =
            statements.map(|(sql, _)| sql).filter(|sql| !is_reached(*sql)).cloned().collect();

        let has_points = first.trace.has_points();
        let variations = match has_points {
            true => self.share_without_faults(FIRST_VARIATIONS).min(FIRST_VARIATIONS),
            false => self.share_without_faults(ONLY_VARIATIONS),
        };
        let (&Task { seed, durations, varies_dates, .. }, part) = (self.task, self.part);
        let vary = |nth| random::variation(first, seed, part.position(nth));
        self.outcome.summary.variations =
            self.run(&Vec::from_iter((0..variations).map(vary)), Detail::RESULT)?.len();
        let terms = Terms { durations, part, seed, next_input, variations, varies_dates };
        if has_points && next_input.is_some() {
            return self.inject(baselines, terms, self.left);
        }
        let count = if has_points { baselines.len() } else { 0 };
        for (index, baseline) in baselines.into_iter().take(count).enumerate() {
            let terms = Terms { varies_dates: varies_dates && index == 0, ..terms };
            self.inject(vec![baseline], terms, self.left.div_ceil(count - index))?;
        }
        Continue(())
    }

    /// From now on, the runs that begin like this one are warm.
    fn warm_up(&self, base: &Schedule, trace: &Trace) {
        if trace.beginning.is_some()
            && self.executor.lacks_baseline(base)
            && let Some(cold) = self.executor.run_before(self.deadline, base, Detail::RESULT)
        {
            self.executor.set_baseline(base, &cold);
        }
    }

    /// Returns the trace of each run, or `None` if it has not passed. The list is short if time is up.
    fn run(
        &mut self,
        schedules: &[Schedule],
        detail: Detail,
    ) -> ControlFlow<(), Vec<Option<Trace>>> {
        self.left -= schedules.len();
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
                    traces.push(trial.failure().is_none().then_some(trial.trace));
                }
            }
        }
        Continue(traces)
    }

    fn show_progress(&self, index: usize, schedule: &Schedule) {
        let run = self.outcome.summary.runs + index + 1;
        let budget =
            self.task.shard.map_or(self.task.budget.to_string(), |_| "this shard".to_owned());
        let text = format!("run {run} of {budget} ({})", schedule.one_line());
        (self.executor.show_status)(Status { runs: run - 1, text });
    }

    fn count(&mut self, schedule: &Schedule, trial: &Trial) {
        let gap = match &trial.verdict {
            Verdict::Inconclusive(gap) => Some(gap.clone()),
            Verdict::Stuck(_) => Some(self.task.explain(Problem::Stuck)),
            Verdict::Passed | Verdict::Failed(_) | Verdict::Crashed(_) => None,
        };
        if let Some(gap) = gap.filter(|_| self.inconclusive.is_none()) {
            let run = Failing { schedule: schedule.clone(), trial: trial.clone() };
            self.inconclusive = Some((gap, run));
        }
        let Outcome { summary, warnings, .. } = &mut self.outcome;
        summary.runs += 1;
        summary.warm_runs += usize::from(trial.is_warm);
        summary.tally.add(&trial.trace.observed);
        let inputs = Vec::from_iter(trial.trace.observed.inputs.iter().map(|input| input.checksum));
        if !inputs.is_empty() {
            self.inputs[usize::from(!schedule.faults.is_empty())].insert(inputs.clone());
            self.inputs[0].insert(inputs);
            [summary.inputs, summary.baselines] = self.inputs.each_ref().map(BTreeSet::len);
        }
        for allowance in trial.trace.starts.iter().flatten().flat_map(|start| &start.allowances) {
            summary.untried.remove(allowance);
        }
        for start in trial.trace.starts.iter().flatten().filter(|start| start.has_effect) {
            // An operation is of no kind, and counts only in a test without chaos.
            self.has_injected |= !start.allowances.is_empty() || trial.trace.allowances.is_empty();
            summary.ineffective.retain(|allowance| !start.allowances.contains(allowance));
        }
        for warning in &trial.warnings {
            if !warnings.contains(warning) {
                warnings.push(warning.clone());
            }
        }
    }
}
