//! Runs one or two candidates with several seeds, and judges the runs.
//!
//! Confirmation, fixes and the check all use a [`Sample`], so they agree on what passes.

use std::sync::Arc;

use harness_scenario::Scenario;
use harness_scenario::outcome::{StepOutcome, StepResult};

use super::candidates::Candidate;
use super::result::{Threshold, mean, round};
use super::search::{Options, SearchError};
use super::stage::Stage;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};

/// The seconds by which a run is extended, in turn, until its operation ends. A drain gives up after ten
/// minutes, and a rollout after twenty.
const EXTENSIONS: [u64; 3] = [150, 660, 1260];

/// Opens the runs of a scenario.
pub(super) type Open<'o, 'r> = &'o dyn Fn(&Arc<Scenario>) -> Result<Runs<'r>, String>;

pub(super) struct Runner<'o, 'r> {
    pub open: Open<'o, 'r>,
    pub options: &'o Options,
    /// The lost time per second without any fault.
    pub background: f64,
}

/// Candidates on a stage.
#[derive(Clone, Copy)]
pub(super) struct Experiment<'e> {
    pub stage: &'e Stage,
    pub candidates: &'e [Candidate],
    pub threshold: Threshold,
}

/// The runs of an experiment: first with the stage's seed, and then with fresh seeds.
#[derive(Clone)]
pub(super) struct Sample {
    pub runs: Vec<Arc<RunSummary>>,
    pub losses: Vec<f64>,
    limit: f64,
    /// The loss of a run that was extended to the end of its operation.
    extended_loss: f64,
    /// Why an operation gave up.
    pub blocked: Option<String>,
}

/// Returns the simulated seconds with traffic.
pub(super) fn duration(run: &RunSummary) -> f64 {
    run.acts.iter().map(|it| it.end - it.start).sum()
}

impl Runner<'_, '_> {
    pub fn execute(
        &self,
        what: &str,
        scenario: &Arc<Scenario>,
        queries: &[RunQuery],
    ) -> Result<Vec<Arc<RunSummary>>, SearchError> {
        let runs = (self.open)(scenario).map_err(SearchError::Invalid)?;
        runs.expect_runs(queries.iter().filter(|it| !runs.is_cached(it)).count());
        Ok(runs.execute(what, queries)?)
    }

    pub fn loss(&self, run: &RunSummary) -> f64 {
        round((run.lost_seconds() - self.background * duration(run)).max(0.0))
    }

    /// Runs an experiment with the stage's seed only.
    pub fn probe(&self, what: &str, experiment: Experiment<'_>) -> Result<Sample, SearchError> {
        self.with_seeds(what, experiment, &[experiment.stage.seed])
    }

    /// Runs an experiment with the stage's seed and with the fresh ones.
    pub fn sample(&self, what: &str, experiment: Experiment<'_>) -> Result<Sample, SearchError> {
        self.with_seeds(what, experiment, &self.seeds(experiment.stage))
    }

    pub fn seeds(&self, stage: &Stage) -> Vec<u64> {
        (0..=self.options.confirm as u64).map(|n| stage.seed.wrapping_add(n)).collect()
    }

    fn with_seeds(
        &self,
        what: &str,
        experiment: Experiment<'_>,
        seeds: &[u64],
    ) -> Result<Sample, SearchError> {
        let Experiment { stage, candidates, threshold } = experiment;
        let (scenario, settings) = stage.load(&stage.file(candidates))?;
        let queries = seeds.iter().map(|it| RunQuery::new(settings.clone(), *it, Extent::FullRun));
        let runs = self.execute(what, &scenario, &Vec::from_iter(queries))?;
        let losses = runs.iter().map(|it| self.loss(it)).collect();
        Ok(Sample { runs, losses, limit: threshold.limit, extended_loss: 0.0, blocked: None })
    }

    /// Follows one unfinished operation of a sample to its end. A disruption budget can block a drain for
    /// good, or only postpone its loss until after the window.
    pub fn finish(
        &self,
        experiment: Experiment<'_>,
        sample: &mut Sample,
    ) -> Result<(), SearchError> {
        let stage = experiment.stage;
        let is_open = |run: &RunSummary| step_with(stage, run, StepResult::Unfinished).is_some();
        let mut run = sample.runs.iter().find(|it| is_open(it)).unwrap_or(&sample.runs[0]).clone();
        for seconds in EXTENSIONS {
            if !is_open(&run) || step_with(stage, &run, StepResult::Failed).is_some() {
                break;
            }
            let longer = Experiment { stage: &stage.extended(seconds), ..experiment };
            run = self.with_seeds("finishing an operation", longer, &[run.seed])?.runs.remove(0);
            sample.extended_loss = self.loss(&run);
        }
        let mut runs = [&run].into_iter().chain(&sample.runs);
        let failed = runs.find_map(|it| step_with(stage, it, StepResult::Failed));
        sample.blocked = failed.map(|it| it.why.clone());
        Ok(())
    }
}

fn step_with<'r>(
    stage: &Stage,
    run: &'r RunSummary,
    result: StepResult,
) -> Option<&'r StepOutcome> {
    run.steps.iter().find(|it| it.result == result && stage.has_injected(it))
}

impl Sample {
    /// Returns the losses with the fresh seeds, or the only loss of a probe.
    pub fn fresh_losses(&self) -> &[f64] {
        &self.losses[usize::from(self.losses.len() > 1)..]
    }

    /// Returns their mean, or the loss of the extended run if that is larger.
    pub fn loss(&self) -> f64 {
        mean(self.fresh_losses()).max(self.extended_loss)
    }

    pub fn has_violation(&self) -> bool {
        self.runs.iter().any(|it| !it.violations.is_empty())
    }

    pub fn inconclusive(&self) -> Option<&String> {
        self.runs.iter().find_map(|it| it.inconclusive.first())
    }

    /// Returns the number of fresh seeds that fail.
    pub fn failures(&self) -> usize {
        let fresh = self.fresh_losses().iter().rev().zip(self.runs.iter().rev());
        fresh.filter(|(loss, run)| **loss >= self.limit || !run.violations.is_empty()).count()
    }

    /// Whether most fresh seeds fail. A violation is never noise, so one is enough.
    pub fn mostly_fails(&self) -> bool {
        self.has_violation() || 2 * self.failures() > self.fresh_losses().len()
    }

    pub fn ever_fails(&self) -> bool {
        let mut losses = self.losses.iter().chain([&self.extended_loss]);
        self.has_violation() || losses.any(|it| *it >= self.limit)
    }
}
