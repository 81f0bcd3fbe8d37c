//! Runs the four operations on both versions of a workload, with as many seeds as the verdict needs.
//!
//! A failed run of the current version is [`SearchError::Failed`], and one of the earlier version is
//! [`SearchError::Unhealthy`].

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use harness_scenario::outcome::{StepOutcome, StepResult};
use harness_scenario::{Action, ChangeAction, FaultAction, Programs, ResolvedTarget, Source};
use serde::Serialize;

use super::growth::{self, Growth, SEEDS_MAX};
use super::layout::Layout;
use super::versions::Versions;
use super::{ComparedWorkload, Verdict};
use crate::interactions::candidates::Candidate;
use crate::interactions::diagnosis;
use crate::interactions::result::mean;
use crate::interactions::runner::{Open, Runner};
use crate::interactions::search::{Options, SearchError, background_loss};
use crate::interactions::stage::Stage;
use crate::runs::{Extent, RunQuery, RunSummary};

const PHASE: &str = "comparing workloads";
/// The seconds by which a run is extended if its operation or its recovery outlasts the window.
const GRACE: u64 = 240;
/// Simulated routes follow a pod at once, which hides a missing `preStop` hook. So during rollouts and drains,
/// kube-proxy catches up only at this interval, in seconds.
const ROUTE_INTERVAL: u64 = 3;
const ROUTE_PAUSE: Duration = Duration::from_millis(2900);
const ROUTE_PAUSES_MAX: u64 = 30;
/// The seconds by which successive seeds postpone a rollout or drain. A volume detaches at the kubelet's next status
/// report, and those are 10 s apart. With one start time, a shift of milliseconds could add 10 s to every seed's loss.
/// Multiples of [`ROUTE_INTERVAL`] keep the full route lag.
const DELAYS: [u64; 3] = [2 * ROUTE_INTERVAL, ROUTE_INTERVAL, 3 * ROUTE_INTERVAL];

/// What an experiment does to a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// Deploys a new image tag.
    Rollout,
    /// Kills one pod's main container.
    Kill,
    /// Drains one pod's worker.
    Drain,
    /// Powers one pod's worker off for the whole window.
    PowerOff,
}

/// An operation on both versions.
#[derive(Clone, Debug, Serialize)]
pub struct Contrast {
    /// The operation.
    pub operation: Operation,
    /// The result on the earlier manifests.
    pub before: Measurement,
    /// The result on the current manifests.
    pub after: Measurement,
    /// Whether it fails the check.
    pub is_worse: bool,
    /// If it is worse: what the current version's worst run recorded about the cause.
    pub why: Vec<String>,
    /// If it is worse: the command that repeats that run. The caller adds it when it has saved the scenario.
    pub replay: Option<String>,
    /// If it is worse: that run.
    #[serde(skip)]
    pub worst_run: Option<WorstRun>,
}

/// A run that shows a regression.
#[derive(Clone, Debug)]
pub struct WorstRun {
    /// Its scenario.
    pub source: Source,
    /// The arguments of `anatomy run` after the scenario.
    pub arguments: String,
}

/// An operation on one version.
#[derive(Clone, Debug, Serialize)]
pub struct Measurement {
    /// The mean loss.
    pub loss: f64,
    /// The loss with each seed.
    pub losses: Vec<f64>,
    /// Why the operation never finishes, with at least one seed.
    pub blocked: Option<String>,
}

/// A workload that gets the experiments.
pub(super) struct Subject {
    pub name: String,
    pub earlier_name: String,
    pub is_changed: bool,
}

/// Both versions, after their health checks.
pub(super) struct Laboratory<'l, 'r> {
    versions: Versions,
    /// For the earlier and the current version, which can differ in their background loss.
    runners: [Runner<'l, 'r>; 2],
}

/// Operations on one version in one layout. They share their start-up.
struct Bench<'b, 'r> {
    runner: &'b Runner<'b, 'r>,
    stage: Stage,
    /// The operations, and behind them the lagging routes.
    candidates: Vec<Candidate>,
    is_earlier: bool,
}

/// One operation on one workload.
#[derive(Clone, Copy)]
struct Task<'t> {
    subject: &'t Subject,
    operation: Operation,
}

/// A task's run with one seed.
struct Run {
    summary: Arc<RunSummary>,
    step: StepOutcome,
    loss: f64,
    /// The seconds by which it outlasted the window.
    extension: u64,
}

/// A task's runs so far.
#[derive(Default)]
struct Series {
    before: Vec<Run>,
    after: Vec<Run>,
}

impl<'l, 'r> Laboratory<'l, 'r> {
    pub fn new(
        versions: Versions,
        subjects: usize,
        options: &'l Options,
        open: Open<'l, 'r>,
    ) -> Result<Self, SearchError> {
        let runs = 2 * (1 + subjects * Operation::ALL.len());
        let before = background_loss(&versions.before, open, runs)?;
        let after =
            background_loss(&versions.after, open, runs - 1).map_err(|error| match error {
                SearchError::Unhealthy(why) => SearchError::Failed(why),
                other => other,
            })?;
        let runners = [before, after].map(|background| Runner { open, options, background });
        Ok(Laboratory { versions, runners })
    }

    /// Runs the experiments of the subjects, and notes the results in their `workloads`.
    pub fn examine(
        &self,
        subjects: &[Subject],
        workloads: &mut [ComparedWorkload],
    ) -> Result<(), SearchError> {
        if subjects.is_empty() {
            return Ok(());
        }
        let rollouts =
            subjects.iter().map(|subject| Task { subject, operation: Operation::Rollout });
        let rollouts = self.contrast(Layout::Usual, &Vec::from_iter(rollouts))?;
        for (subject, rollout) in subjects.iter().zip(rollouts.expect("a rollout needs no pod")) {
            let workload = workloads.iter_mut().find(|workload| workload.name == subject.name);
            let workload = workload.expect("a subject is a workload");
            let tasks = [Operation::Kill, Operation::Drain, Operation::PowerOff]
                .map(|operation| Task { subject, operation });
            let mut others = match self.contrast(Layout::Alone, &tasks) {
                // The scheduling rules of this pod or another pod contradict the layout.
                Err(SearchError::Failed(_) | SearchError::Unhealthy(_)) => None,
                other => other?,
            };
            if others.is_none() {
                others = self.contrast(Layout::Apart, &tasks)?;
                workload.shares_node = others.is_some();
            }
            let has_pod = others.is_some();
            if has_pod || rollout.is_worse {
                workload.experiments =
                    [rollout].into_iter().chain(others.into_iter().flatten()).collect();
            }
            if workload.experiments.iter().any(|contrast| contrast.is_worse) {
                workload.verdict = Verdict::Worse;
            } else if has_pod && workload.verdict != Verdict::Unreached {
                workload.verdict = Verdict::Ok;
            }
        }
        Ok(())
    }

    /// Runs tasks until each is decided. Returns `None` if the worker of a layout has no pod to kill.
    fn contrast(
        &self,
        layout: Layout,
        tasks: &[Task<'_>],
    ) -> Result<Option<Vec<Contrast>>, SearchError> {
        let before = self.bench(true, layout, tasks)?;
        let after = self.bench(false, layout, tasks)?;
        let mut all = Vec::from_iter(tasks.iter().map(|_| Series::default()));
        let mut open = Vec::from_iter(0..tasks.len());
        let mut seeds = 0..1;
        while !open.is_empty() {
            for (n, run) in after.run(tasks, &open, seeds.clone())? {
                all[n].after.push(run);
            }
            for (n, run) in before.run(tasks, &open, seeds.clone())? {
                all[n].before.push(run);
            }
            let mut kills =
                tasks.iter().zip(&all).filter(|(task, _)| task.operation == Operation::Kill);
            if kills.any(|(_, series)| !series.has_effect()) {
                return Ok(None);
            }
            open.retain(|n| all[*n].growth(tasks[*n].subject.is_changed) == Growth::Undecided);
            seeds = seeds.end
                ..(2 * seeds.end)
                    .min(SEEDS_MAX as u64)
                    .max(1 + after.runner.options.confirm as u64);
        }
        let contrasts =
            all.iter().enumerate().map(|(n, series)| after.conclude(n, tasks[n], series));
        Ok(Some(contrasts.collect::<Result<_, _>>()?))
    }

    fn bench(
        &self,
        is_earlier: bool,
        layout: Layout,
        tasks: &[Task<'_>],
    ) -> Result<Bench<'_, 'r>, SearchError> {
        let version = if is_earlier { &self.versions.before } else { &self.versions.after };
        let mut candidates = Vec::new();
        for Task { subject, operation } in tasks {
            let service = subject.name_in(is_earlier);
            candidates.push(operation.candidate(service, layout.node(version, service)));
        }
        candidates.push(lagging_routes(version));
        let stage = layout.arrange(version, tasks[0].subject.name_in(is_earlier));
        let runner = &self.runners[usize::from(!is_earlier)];
        Ok(Bench { runner, stage: stage.map_err(SearchError::Invalid)?, candidates, is_earlier })
    }
}

impl Subject {
    fn name_in(&self, is_earlier: bool) -> &str {
        if is_earlier { &self.earlier_name } else { &self.name }
    }
}

impl Operation {
    /// All operations, in the order of a table's columns.
    pub const ALL: [Self; 4] = [Self::Rollout, Self::Kill, Self::Drain, Self::PowerOff];

    /// Returns its name in the output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rollout => "rollout",
            Self::Kill => "pod killed",
            Self::Drain => "node drained",
            Self::PowerOff => "node lost",
        }
    }

    fn candidate(self, service: &str, node: ResolvedTarget) -> Candidate {
        let action = match self {
            Self::Rollout => Action::Deploy {
                service: service.to_owned(),
                version: "anatomy-next".into(),
                replicas: 2,
            },
            Self::Kill => {
                let pod =
                    ResolvedTarget::Programs(Programs::Service(service.to_owned()), node.into());
                Action::Fault(FaultAction::Kill(pod.into()))
            }
            Self::Drain => Action::Change(ChangeAction::Drain(node.into())),
            Self::PowerOff => Action::Fault(FaultAction::PowerOff(node.into())),
        };
        Candidate::of(action.keyword(), service, vec![(0.0, action)])
    }

    /// Returns the seconds after which it has given up, if it replaces pods gracefully.
    fn patience(self) -> Option<u64> {
        match self {
            Self::Rollout => Some(1230),
            Self::Drain => Some(630),
            Self::Kill | Self::PowerOff => None,
        }
    }

    /// Returns the seconds from the start of the window to the operation.
    fn delay(self, seed: u64) -> f64 {
        match self {
            Self::Rollout | Self::Drain => DELAYS[(seed % DELAYS.len() as u64) as usize] as f64,
            Self::Kill | Self::PowerOff => 0.0,
        }
    }
}

fn lagging_routes(version: &Stage) -> Candidate {
    let proxies = ResolvedTarget::Programs(Programs::Proxies, ResolvedTarget::All.into());
    let pause = Action::Fault(FaultAction::Pause(proxies.into(), ROUTE_PAUSE));
    let count = (version.timing.window / ROUTE_INTERVAL).min(ROUTE_PAUSES_MAX);
    let steps = (0..count).map(|n| ((n * ROUTE_INTERVAL) as f64, pause.clone()));
    Candidate::of("lagging-routes", "", steps.collect())
}

impl Bench<'_, '_> {
    /// Runs the `open` tasks with these offsets from the stage's seed. Returns each run with its task's index.
    fn run(
        &self,
        tasks: &[Task<'_>],
        open: &[usize],
        seeds: Range<u64>,
    ) -> Result<Vec<(usize, Run)>, SearchError> {
        let seeds = seeds.map(|offset| self.stage.seed.wrapping_add(offset));
        let wanted = Vec::from_iter(seeds.flat_map(|seed| open.iter().map(move |n| (*n, seed))));
        let mut runs = Vec::new();
        for (&(n, seed), mut run) in wanted.iter().zip(self.execute(tasks, &wanted, 0)?) {
            let operation = tasks[n].operation;
            let is_over =
                !run.is_unfinished() && diagnosis::has_recovered(&self.stage, &run.summary);
            if !is_over && operation != Operation::PowerOff {
                run = self.execute(tasks, &[(n, seed)], GRACE)?.remove(0);
            }
            if let Some(patience) = operation.patience().filter(|_| run.is_unfinished()) {
                let extension = patience.saturating_sub(self.stage.timing.window).max(GRACE);
                run = self.execute(tasks, &[(n, seed)], extension)?.remove(0);
            }
            runs.push((n, run));
        }
        Ok(runs)
    }

    fn execute(
        &self,
        tasks: &[Task<'_>],
        wanted: &[(usize, u64)],
        extension: u64,
    ) -> Result<Vec<Run>, SearchError> {
        let stage = self.stage.extended(extension);
        let catalog = stage.catalog(&self.candidates).map_err(SearchError::Invalid)?;
        let mut queries = Vec::new();
        for &(n, seed) in wanted {
            let lag = tasks[n].operation.patience().map(|_| tasks.len());
            let starts = [stage.time(0) + tasks[n].operation.delay(seed), stage.time(1)];
            let settings =
                catalog.settings_at([Some(n), lag], starts).map_err(SearchError::Invalid)?;
            queries.push(RunQuery::new(settings, seed, Extent::FullRun));
        }
        // `Runner::execute` would replace the estimate for the whole comparison with this batch's estimate.
        let executor = (self.runner.open)(&catalog.scenario).map_err(SearchError::Invalid)?;
        let failure = if self.is_earlier { SearchError::Unhealthy } else { SearchError::Failed };
        let summaries = executor.execute(PHASE, &queries).map_err(failure)?;
        let factor = Some(catalog.factor());
        let mut runs = Vec::new();
        for (&(n, _), summary) in wanted.iter().zip(summaries) {
            if let Some(why) = summary.inconclusive.first() {
                return Err(SearchError::Invalid(format!("a run is inconclusive: {why}")));
            }
            let mut steps = summary.steps.iter().filter(|step| step.taken && step.factor == factor);
            let step = steps.find(|step| step.keyword() == self.candidates[n].kind).cloned();
            let step = step.expect("the run has started its operation");
            runs.push(Run { loss: self.runner.loss(&summary), summary, step, extension });
        }
        Ok(runs)
    }

    /// Returns the result of the task with the index `n`, on the bench of the current version.
    fn conclude(&self, n: usize, task: Task<'_>, series: &Series) -> Result<Contrast, String> {
        let mut contrast = Contrast {
            operation: task.operation,
            before: Measurement::of(&series.before),
            after: Measurement::of(&series.after),
            is_worse: series.growth(task.subject.is_changed) == Growth::Clear,
            why: Vec::new(),
            replay: None,
            worst_run: None,
        };
        if contrast.is_worse {
            let by_harm = |a: &&Run, b: &&Run| {
                a.is_broken().cmp(&b.is_broken()).then(a.loss.total_cmp(&b.loss))
            };
            let worst = series.after.iter().max_by(by_harm).expect("a run");
            let lag = self.candidates.last().filter(|_| task.operation.patience().is_some());
            let mut operation = self.candidates[n].clone();
            operation.steps[0].0 = task.operation.delay(worst.summary.seed);
            let candidates = Vec::from_iter([operation].into_iter().chain(lag.cloned()));
            let source = self.stage.extended(worst.extension).file(&candidates);
            let (scenario, settings) = self.stage.load(&source)?;
            let arguments =
                format!("--seed {}{}", worst.summary.seed, settings.to_arguments(&scenario));
            contrast.why = diagnosis::describe(&worst.summary);
            contrast.worst_run = Some(WorstRun { source, arguments });
        }
        Ok(contrast)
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
    fn is_broken(&self) -> bool {
        self.is_blocked() || !self.summary.violations.is_empty()
    }
}

impl Series {
    fn has_effect(&self) -> bool {
        self.before.iter().chain(&self.after).all(|run| run.step.result.may_matter())
    }

    fn growth(&self, is_changed: bool) -> Growth {
        let [before, after] = [&self.before, &self.after].map(|runs| {
            Vec::from_iter(runs.iter().map(|run| (!run.is_broken()).then_some(run.loss)))
        });
        growth::judge(&before, &after, is_changed)
    }
}

fn losses(runs: &[Run]) -> Vec<f64> {
    runs.iter().map(|run| run.loss).collect()
}

impl Measurement {
    fn of(runs: &[Run]) -> Self {
        let blocked = runs.iter().find(|run| run.is_blocked()).map(|run| run.step.why.clone());
        Measurement { loss: mean(&losses(runs)), losses: losses(runs), blocked }
    }
}
