//! The search: a baseline, other inputs, variations without faults, one to three planned faults, and random schedules.
//!
//! Each stage is planned completely before it runs, so the result does not depend on the number of cores.

mod stalls;

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::budget::{Budget, Split, share};
use super::plan::inputs::{self, Baseline};
use super::plan::singles::Singles;
use super::plan::{Passed, Plan, combinations, random, timeouts};
use super::shares::{
    EARLY_COLD_VARIATIONS, ONLY_VARIATIONS, RUNS_PER_BASELINE, Stage, TINY_BUDGET,
};
use super::shrink::{Failing, shrink};
use super::summary::{Coverage, Finding, Kind, Search};
use super::trial::{Deadline, Executor, Fingerprint, Status, Symptom, Trial, Verdict};
use crate::model::config::{Config, Detail};
use crate::model::observed::never_met;
use crate::model::outcome::{inconclusive, not_deterministic};
use crate::model::schedule::Schedule;
use crate::runner::settings::{Shard, WarmStarts, warm_starts};
use crate::search::shared::durations::Durations;
use crate::search::shared::stalls::Rivals;
use crate::search::shared::trace::Trace;

const NOTHING_INJECTED: &str = "the search injected no fault that had an effect. Call `sim.chaos(target, kinds)` \
                                before the target does its work, and allow at least 2 runs";
const NO_RIVALS: &str = "no thread could be stalled, because none has passed a point while its program had another thread or process";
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
    pub shard: Option<Shard>,
    pub warm_starts: WarmStarts,
    pub durations: Durations,
    pub keeps_going: bool,
    pub real_time_limit: Option<Duration>,
}

impl Task {
    #[track_caller]
    pub fn new(config: &Config, first_seed: u64) -> Self {
        let seed = Some(first_seed).filter(|seed| *seed != config.seed);
        Task {
            pinned: config.schedule.clone().map(|pinned| Schedule { seed, ..pinned }),
            baseline: Schedule { seed, ..Schedule::default() },
            seed: first_seed,
            budget: config.budget,
            shard: None,
            warm_starts: warm_starts(),
            durations: Durations::of(config),
            keeps_going: config.keeps_going,
            real_time_limit: config.real_time_limit,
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
}

struct Searcher<'a> {
    executor: &'a Executor<'a>,
    task: &'a Task,
    outcome: Outcome,
    budget: Budget,
    /// The checksums of the inputs of each run so far.
    inputs: BTreeSet<Vec<u32>>,
    deadline: Deadline,
    /// The symptom of each failure so far, and the kinds of its minimal schedule.
    known: Vec<(Symptom, BTreeSet<String>)>,
    has_injected: bool,
    /// The first inconclusive run. It is reported only if no run fails.
    inconclusive: Option<(String, Failing)>,
}

pub(super) fn search(task: &Task, executor: &Executor<'_>) -> Outcome {
    let deadline = Deadline::after(task.real_time_limit);
    let mut outcome = search_before(deadline, task, executor);
    let Some(obstacle) = executor.obstacle() else { return outcome };
    // Each finding comes from a cold run, but a pass is only as good as the warm runs.
    if obstacle.taints_results && outcome.summary.warm_runs > 0 && outcome.findings.is_empty() {
        outcome = search_before(deadline, task, executor);
    }
    // The number of jobs decides how many runs were warm before the obstacle.
    outcome.summary.warm_runs = 0;
    outcome.summary.obstacle = Some(obstacle.reason);
    outcome
}

fn search_before(deadline: Deadline, task: &Task, executor: &Executor<'_>) -> Outcome {
    let mut searcher = Searcher {
        executor,
        task,
        outcome: Outcome::default(),
        budget: Budget::new(task.budget - 1, task.shard),
        inputs: BTreeSet::new(),
        deadline,
        known: Vec::new(),
        has_injected: false,
        inconclusive: None,
    };
    _ = if task.pinned.is_some() { searcher.replay() } else { searcher.explore() };
    searcher.outcome.summary.is_verified = task.warm_starts == WarmStarts::Verify;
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
        self.report(Kind::Unusable, schedule, failure, &Trial::default())?;
        Continue(trial.expect("its absence has ended the search"))
    }

    fn replay(&mut self) -> ControlFlow<()> {
        self.outcome.summary.is_pinned = true;
        let schedule = self.task.first_schedule();
        let mut trial = self.run_first(Detail { is_replay: true, ..Detail::REPORT })?;
        self.outcome.output = std::mem::take(&mut trial.output);
        let failure = trial.failure().map(str::to_owned).or(trial.trace.missing_item(schedule));
        let failure = failure.or(trial.gap().map(str::to_owned));
        let failure = failure.or(self.outcome.summary.tally.no_success_in(schedule));
        self.report(Kind::Pinned, schedule, failure, &trial)
    }

    fn explore(&mut self) -> ControlFlow<()> {
        let base = &self.task.baseline;
        self.outcome.summary.shard = self.task.shard;
        let first = self.run_first(Detail { has_points: true, ..Detail::REPORT })?;
        let has_inputs = !first.trace.observed.inputs.is_empty();
        if first.failure().is_some() && has_inputs {
            self.investigate(Failing { schedule: base.clone(), trial: first.clone() })?;
        } else {
            self.report(Kind::Baseline, base, first.failure().map(str::to_owned), &first)?;
            let again = self.run_in_time(Detail::RESULT)?;
            self.check_repeats(base, &first, &again)?;
            self.executor.set_baseline(base, &again);
        }
        let baselines = match has_inputs {
            true => self.choose_inputs(&first)?,
            false => vec![Baseline { schedule: base.clone(), trace: first.trace.clone() }],
        };
        let needs_faults =
            !has_inputs || baselines.iter().any(|it| !it.trace.allowances.is_empty());
        self.vary(baselines)?;
        if has_inputs {
            // Only a test without any fault point has runs left.
            self.run_inputs(self.budget.left(), Split::InTurns)?;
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
                true => inconclusive(OUT_OF_TIME),
                false
                    if first.trace.points.is_empty()
                        && first.trace.has_points()
                        && summary.stalls.candidates == 0 =>
                {
                    inconclusive(NO_RIVALS)
                }
                false => format!("{NOTHING_INJECTED}{}", summary.describe_gaps()),
            }
        });
        let unmet = summary.tally.unmet().filter(|_| self.task.shard.is_none()).map(never_met);
        let failure = summary.tally.no_success().or(harmless).or(unmet);
        self.report(Kind::Unusable, base, failure, &first)
    }

    /// Tries other inputs, and returns the runs that should get faults.
    fn choose_inputs(&mut self, first: &Trial) -> ControlFlow<(), Vec<Baseline>> {
        let schedule = inputs::with_seed(&self.task.baseline, self.task.seed);
        let first =
            first.failure().is_none().then(|| Baseline { schedule, trace: first.trace.clone() });
        let mut runs = Vec::from_iter(first);
        runs.extend(
            self.run_inputs(self.share_without_faults(Stage::Inputs.percent()), Split::Repeated)?,
        );
        if runs.iter().any(|run| run.trace.has_points()) {
            runs.retain(|run| run.trace.has_points());
        }
        Continue(inputs::most_different(runs, (self.budget.left() / RUNS_PER_BASELINE).max(1)))
    }

    fn run_inputs(&mut self, count: usize, split: Split) -> ControlFlow<(), Vec<Baseline>> {
        let Task { baseline, seed, budget, .. } = self.task;
        let seeds = (budget - self.budget.left()..).map(|offset| seed.wrapping_add(offset as u64));
        let mut schedules =
            Vec::from_iter(seeds.take(count).map(|seed| inputs::with_seed(baseline, seed)));
        self.budget.spend(&mut schedules, split);
        let traces = self.run(&schedules, Detail::POINTS)?;
        let runs = schedules.into_iter().zip(traces);
        Continue(
            runs.filter_map(|(schedule, trace)| Some(Baseline { schedule, trace: trace? }))
                .collect(),
        )
    }

    fn share_without_faults(&self, percent: usize) -> usize {
        if self.task.budget < TINY_BUDGET { 0 } else { self.budget.share(percent) }
    }

    /// Gives each baseline an equal part of the budget.
    fn vary(&mut self, baselines: Vec<Baseline>) -> ControlFlow<()> {
        let Some(first) = baselines.first() else { return Continue(()) };
        let summary = &mut self.outcome.summary;
        summary.baseline = first.trace.counts;
        summary.ineffective = baselines.iter().flat_map(|it| it.trace.allowances.clone()).collect();
        summary.untried = baselines.iter().flat_map(|it| it.trace.offered.clone()).collect();
        let statements = baselines.iter().flat_map(|it| &it.trace.statements);
        let is_reached =
            |sql| baselines.iter().any(|it| it.trace.statements.get(sql) == Some(&true));
        summary.unreached =
            statements.map(|(sql, _)| sql).filter(|sql| !is_reached(*sql)).cloned().collect();

        let has_points = first.trace.has_points();
        let share = if has_points { Stage::Variations.percent() } else { ONLY_VARIATIONS };
        let count = self.share_without_faults(share);
        let mut variations = random::variations(&first.schedule, self.task.seed, count);
        self.budget.spend(&mut variations, Split::InTurns);
        let is_slow = has_points && first.trace.beginning.is_some();
        let (early, late) = variations.split_at(match is_slow {
            true => variations.len().min(EARLY_COLD_VARIATIONS),
            false => variations.len(),
        });
        self.outcome.summary.variations = self.run(early, Detail::RESULT)?.len();
        if has_points {
            let mut rest = self.budget.split_off(1);
            for (index, baseline) in baselines.iter().enumerate() {
                self.budget = rest.split_off(baselines.len() - index);
                self.outcome.summary.baselines += usize::from(!self.outcome.summary.is_out_of_time);
                self.inject(baseline)?;
            }
        }
        self.outcome.summary.variations += self.run(late, Detail::RESULT)?.len();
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

    fn inject(&mut self, Baseline { schedule: base, trace }: &Baseline) -> ControlFlow<()> {
        if trace.points.is_empty() {
            return self.stall(base, trace, self.budget.left());
        }
        self.warm_up(base, trace);
        let durations = self.task.durations;
        let mut unplanned = Singles::new(base, trace, durations);
        self.outcome.summary.singles.candidates += trace.counts.faults;
        // These are planned before any of them runs, so that all shards agree on them.
        let mut spare = self.budget.left();
        let mut messages = unplanned.first_messages(spare * Stage::FirstMessages.percent() / 100);
        spare -= messages.schedules.len();
        let has_threads = trace.stalls.rivals == Rivals::Threads;
        let for_stalls = if has_threads { spare * Stage::Stalls.percent() / 100 } else { 0 };
        spare -= for_stalls;
        let mut first = unplanned.first(share(spare, Stage::Singles.percent()));
        spare -= first.schedules.len();
        let mut later = unplanned.later_messages(share(spare, Stage::LaterMessages.percent()));
        spare -= later.schedules.len();

        let mut at_messages = Vec::new();
        let mut singles = Vec::new();
        let mut pairs = Vec::new();
        for stage in Stage::all() {
            let limit = self.budget.share(stage.percent());
            match stage {
                // They are shared by all baselines, and have run.
                Stage::Inputs | Stage::Variations => {}
                Stage::LeadingSingles => {
                    let leading = first.take(share(first.schedules.len(), stage.percent()));
                    singles = self.run_singles(leading, Split::InTurns)?;
                }
                Stage::FirstMessages => at_messages = self.run_all(&mut messages)?,
                Stage::Stalls => {
                    self.stall(base, trace, for_stalls)?;
                    self.warm_up(base, trace);
                }
                Stage::MessageTimeouts => {
                    self.vary_durations(&at_messages, share(spare, stage.percent()))?;
                }
                Stage::Singles => singles.extend(self.run_all(&mut first)?),
                Stage::LaterMessages => _ = self.run_all(&mut later)?,
                Stage::SingleTimeouts => self.vary_durations(&singles, limit)?,
                Stage::Pairs => {
                    let plan = combinations::pairs(trace, &singles, durations, limit);
                    let (passed, coverage) = self.run_plan(plan, Split::OwnPart, Detail::POINTS)?;
                    self.outcome.summary.pairs += coverage;
                    pairs = passed;
                }
                Stage::Triples => {
                    let plan = combinations::triples(trace, &singles, &pairs, durations, limit);
                    let (_, coverage) = self.run_plan(plan, Split::OwnExtra, Detail::RESULT)?;
                    self.outcome.summary.triples += coverage;
                }
                Stage::FurtherSingles => {
                    let plan = unplanned.further(limit);
                    self.outcome.summary.singles.tried += self.run_in_turns(plan.schedules)?;
                }
                Stage::Random => {
                    let seeds =
                        (1..=limit as u64).map(|offset| self.task.seed.wrapping_add(offset));
                    let draw = |seed| random::schedule(base, trace, durations, seed);
                    self.outcome.summary.random += self.run_in_turns(seeds.map(draw).collect())?;
                }
            }
        }
        Continue(())
    }

    /// Runs what is left of a plan that all shards share.
    fn run_all(&mut self, plan: &mut Plan) -> ControlFlow<(), Vec<Passed>> {
        self.run_singles(plan.take(plan.schedules.len()), Split::InTurns)
    }

    /// Returns the number of runs.
    fn run_in_turns(&mut self, mut schedules: Vec<Schedule>) -> ControlFlow<(), usize> {
        self.budget.spend(&mut schedules, Split::InTurns);
        self.run(&schedules, Detail::RESULT).map_continue(|traces| traces.len())
    }

    fn run_singles(&mut self, plan: Plan, split: Split) -> ControlFlow<(), Vec<Passed>> {
        let (passed, coverage) = self.run_plan(plan, split, Detail::POINTS)?;
        self.outcome.summary.singles.tried += coverage.tried;
        Continue(passed)
    }

    fn vary_durations(&mut self, singles: &[Passed], limit: usize) -> ControlFlow<()> {
        let limit = self.budget.limit_of_own(limit);
        let plan = timeouts::between(singles, self.task.durations, limit);
        self.outcome.summary.singles.candidates += plan.candidates;
        self.run_singles(plan, Split::OwnAll).map_continue(drop)
    }

    fn run_plan(
        &mut self,
        plan: Plan,
        split: Split,
        detail: Detail,
    ) -> ControlFlow<(), (Vec<Passed>, Coverage)> {
        let mut planned = Vec::from_iter(plan.schedules.into_iter().zip(plan.origins));
        self.budget.spend(&mut planned, split);
        let (schedules, origins): (Vec<_>, Vec<_>) = planned.into_iter().unzip();
        let traces = self.run(&schedules, detail)?;
        let coverage = Coverage { tried: traces.len(), candidates: plan.candidates };
        let runs = schedules.into_iter().zip(origins).zip(traces);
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
        let text = format!("shrinking the failure of run {run} ({})", failing.schedule.one_line());
        (executor.show_status)(Status { runs: run, text });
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
        let end = self.report(kind, &schedule, again.failure().map(str::to_owned), &again);
        let finding = self.outcome.findings.last().filter(|_| end.is_break());
        if finding.is_none_or(executor.on_finding) { Continue(()) } else { end }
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
        self.report(Kind::Unusable, schedule, failure, first)
    }

    /// Ends the search if there is a failure. `trial` supplies its timeline.
    fn report(
        &mut self,
        kind: Kind,
        schedule: &Schedule,
        failure: Option<String>,
        trial: &Trial,
    ) -> ControlFlow<()> {
        let Some(message) = failure else { return Continue(()) };
        self.outcome.output += &trial.output;
        self.outcome.findings.push(Finding {
            kind,
            schedule: schedule.clone(),
            message,
            timeline: trial.timeline.clone(),
        });
        Break(())
    }

    fn count(&mut self, schedule: &Schedule, trial: &Trial) {
        let gap = match &trial.verdict {
            Verdict::Inconclusive(gap) => Some(gap.clone()),
            Verdict::Stuck(_) => Some(inconclusive(STUCK)),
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
        if !inputs.is_empty() && schedule.faults.is_empty() {
            summary.inputs += usize::from(self.inputs.insert(inputs));
        }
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
}
