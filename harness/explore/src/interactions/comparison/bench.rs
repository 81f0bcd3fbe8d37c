//! Runs operations on one version in one layout, each until it has ended and requests succeed again.

use std::ops::Range;
use std::sync::Arc;

use harness_scenario::Operation;
use harness_scenario::lists::distinct;
use harness_scenario::outcome::event_kind::OBJECT_REJECTED;
use harness_scenario::outcome::{StepOutcome, StepResult};

use super::operation::{delay, lagging_routes, patience};
use super::result::{Measurement, WorstRun};
use super::versions::Version;
use crate::interactions::candidates::Candidate;
use crate::interactions::diagnosis;
use crate::interactions::result::mean;
use crate::interactions::runner::Runner;
use crate::interactions::stage::Stage;
use crate::runs::{Extent, RunQuery, RunSummary};

const PHASE: &str = "comparing workloads";
/// The seconds by which a run is extended if its operation or its recovery outlasts the window.
const GRACE: u64 = 240;
/// Below this success ratio at the end of a run, a service has not come back.
const DOWN_RATIO: f64 = 0.1;

/// Why an experiment has no result.
pub(super) enum Failure {
    /// A run of this version has failed, usually because its cluster does not start.
    Run(Version, String),
    /// The scenario or the cache cannot be used.
    Invalid(String),
}

/// An operation, and how it is judged.
#[derive(Clone, Copy)]
pub(super) struct Task {
    pub operation: Operation,
    /// Whether a changed field can affect it, so that it deserves more seeds.
    pub is_changed: bool,
    /// Whether its loss means anything. Otherwise it only has to finish.
    pub counts_loss: bool,
}

/// The operations of one bench share their start-up.
pub(super) struct Bench<'b, 'r> {
    runner: &'b Runner<'b, 'r>,
    version: Version,
    stage: Stage,
    /// One for each task, and behind them the lagging routes.
    candidates: Vec<Candidate>,
}

/// A task's run with one seed.
pub(super) struct Run {
    pub summary: Arc<RunSummary>,
    pub step: StepOutcome,
    pub loss: f64,
    stays_down: bool,
    /// The seconds by which it outlasted the window.
    extension: u64,
}

/// A task, by its index, with one seed.
#[derive(Clone, Copy)]
struct Trial {
    task: usize,
    seed: u64,
}

impl Task {
    /// Returns how often [`Bench::run`] can execute it for one seed.
    pub fn executions_max(operation: Operation) -> usize {
        1 + usize::from(operation != Operation::PowerOff)
            + usize::from(patience(operation).is_some())
    }
}

impl<'b, 'r> Bench<'b, 'r> {
    pub fn new(
        runner: &'b Runner<'b, 'r>,
        version: Version,
        stage: Stage,
        mut candidates: Vec<Candidate>,
    ) -> Self {
        candidates.push(lagging_routes(&stage));
        Bench { runner, version, stage, candidates }
    }

    /// Runs the `open` tasks with these offsets from the stage's seed. Returns each run with its task's index.
    pub fn run(
        &self,
        tasks: &[Task],
        open: &[usize],
        offsets: Range<u64>,
    ) -> Result<Vec<(usize, Run)>, Failure> {
        assert_eq!(tasks.len() + 1, self.candidates.len(), "a candidate for each task");
        let seeds = offsets.map(|offset| self.stage.seed.wrapping_add(offset));
        let trials = Vec::from_iter(
            seeds.flat_map(|seed| open.iter().map(move |&task| Trial { task, seed })),
        );
        let mut runs = Vec::new();
        for (&trial, mut run) in trials.iter().zip(self.execute(tasks, &trials, 0)?) {
            let Task { operation, counts_loss, .. } = tasks[trial.task];
            let still_loses = counts_loss && !diagnosis::has_recovered(&self.stage, &run.summary);
            if (run.is_unfinished() || still_loses) && operation != Operation::PowerOff {
                run = self.execute(tasks, &[trial], GRACE)?.remove(0);
            }
            if let Some(patience) = patience(operation).filter(|_| run.is_unfinished()) {
                let extension = patience.saturating_sub(self.stage.timing.window).max(GRACE);
                run = self.execute(tasks, &[trial], extension)?.remove(0);
            }
            runs.push((trial.task, run));
        }
        Ok(runs)
    }

    fn execute(
        &self,
        tasks: &[Task],
        trials: &[Trial],
        extension: u64,
    ) -> Result<Vec<Run>, Failure> {
        let stage = self.stage.extended(extension);
        let catalog = stage.catalog(&self.candidates).map_err(Failure::Invalid)?;
        let mut queries = Vec::new();
        for &Trial { task, seed } in trials {
            let operation = tasks[task].operation;
            let lag = patience(operation).map(|_| tasks.len());
            let starts = [stage.time(0) + delay(operation, seed), stage.time(1)];
            let settings =
                catalog.settings_at([Some(task), lag], starts).map_err(Failure::Invalid)?;
            queries.push(RunQuery::new(settings, seed, Extent::FullRun));
        }
        // `Runner::execute` would replace the estimate for the whole comparison with this batch's estimate.
        let executor = (self.runner.open)(&catalog.scenario).map_err(Failure::Invalid)?;
        let summaries =
            executor.execute(PHASE, &queries).map_err(|why| Failure::Run(self.version, why))?;
        let factor = Some(catalog.factor());
        let mut runs = Vec::new();
        for (trial, summary) in trials.iter().zip(summaries) {
            if let Some(why) = summary.inconclusive.first() {
                return Err(Failure::Invalid(format!("a run is inconclusive: {why}")));
            }
            let mut steps = summary.steps.iter().filter(|step| step.taken && step.factor == factor);
            let step =
                steps.find(|step| step.keyword() == self.candidates[trial.task].kind).cloned();
            let step = step.expect("the run has started its operation");
            let stays_down = diagnosis::curve(&stage, &summary)
                .last()
                .is_some_and(|point| point.success < DOWN_RATIO);
            let loss = if tasks[trial.task].counts_loss { self.runner.loss(&summary) } else { 0.0 };
            runs.push(Run { summary, step, loss, stays_down, extension });
        }
        Ok(runs)
    }

    /// Returns the scenario that repeats a run of the task with this index.
    pub fn replay(
        &self,
        task: usize,
        operation: Operation,
        run: &Run,
    ) -> Result<WorstRun, Failure> {
        let mut candidates = vec![self.candidates[task].clone()];
        candidates[0].steps[0].0 = delay(operation, run.summary.seed);
        candidates.extend(patience(operation).and(self.candidates.last().cloned()));
        let source = self.stage.extended(run.extension).file(&candidates);
        let (scenario, settings) = self.stage.load(&source).map_err(Failure::Invalid)?;
        let arguments = format!("--seed {}{}", run.summary.seed, settings.to_arguments(&scenario));
        Ok(WorstRun { source, scenario, arguments })
    }
}

impl Run {
    fn is_unfinished(&self) -> bool {
        self.step.result == StepResult::Unfinished
    }

    fn is_blocked(&self) -> bool {
        self.is_unfinished() || self.step.result == StepResult::Failed
    }

    /// Whether it fails whatever its loss is.
    pub fn is_broken(&self) -> bool {
        self.is_blocked() || !self.summary.violations.is_empty()
    }
}

impl Measurement {
    pub(super) fn of(runs: &[Run]) -> Self {
        let losses = Vec::from_iter(runs.iter().map(|run| run.loss));
        let events = runs.iter().flat_map(|run| &run.summary.timeline);
        let rejections = events.filter(|event| event.kind == OBJECT_REJECTED);
        Measurement {
            loss: mean(&losses),
            losses,
            blocked: runs.iter().find(|run| run.is_blocked()).map(|run| run.step.why.clone()),
            rejected: distinct(
                rejections.filter_map(|event| event.field("object")).map(str::to_owned),
            ),
            stays_down: runs.iter().all(|run| run.stays_down),
            has_violation: runs.iter().any(|run| !run.summary.violations.is_empty()),
        }
    }
}
