//! Runs the current findings on the earlier manifests.
//!
//! It compares total losses, not excess. If a drain used to be an outage alone, and now is one only after a
//! cordon, that pair is not new. A fault that did not exist earlier is left out of its pair.

use super::{Earlier, Status, resolve};
use crate::interactions::candidates::{self, Candidate};
use crate::interactions::diagnosis;
use crate::interactions::runner::{Experiment, Runner, Sample};
use crate::interactions::screening::{self, Positions};
use crate::interactions::search::SearchError;
use crate::interactions::stage::Stage;
use crate::interactions::suspects::Suspect;
use crate::interactions::weakness::{Case, Fault};

const PHASE: &str = "running the earlier manifests";

/// The earlier scenario, with all its candidates.
pub(in crate::interactions) struct Base {
    stage: Stage,
    candidates: Vec<Candidate>,
}

/// How a finding compares with the earlier manifests.
pub(in crate::interactions) struct Comparison {
    pub status: Status,
    /// Absent if they have no target for one of its faults.
    pub loss_before: Option<f64>,
}

impl Base {
    /// Returns `None` if the result embeds no scenario.
    pub fn of(earlier: &Earlier, current: &Stage) -> Result<Option<Self>, SearchError> {
        let stage = earlier.stage(current)?;
        Ok(stage.map(|stage| Base { candidates: candidates::all(&stage), stage }))
    }

    /// Whether the operation of a finding cannot finish on the earlier manifests either.
    pub fn blocks(&self, runner: &Runner<'_, '_>, case: &Case) -> Result<bool, SearchError> {
        let candidates = self.existing(&case.faults);
        if candidates.is_empty() {
            return Ok(false);
        }
        let experiment =
            Experiment { stage: &self.stage, candidates: &candidates, threshold: case.threshold };
        let mut sample = runner.sample(PHASE, experiment)?;
        runner.finish(experiment, &mut sample)?;
        Ok(sample.blocked.is_some())
    }

    fn existing(&self, faults: &[Fault]) -> Vec<Candidate> {
        faults.iter().filter_map(|it| resolve(&self.stage, &self.candidates, it).ok()).collect()
    }

    /// Runs each suspect once, and marks those that used to pass or to spare their worst-hit service.
    pub fn screen(
        &self,
        runner: &Runner<'_, '_>,
        selected: &[Candidate],
        suspects: &mut [Suspect<'_>],
    ) -> Result<(), SearchError> {
        let existing = self.existing(&Vec::from_iter(selected.iter().map(Fault::of)));
        if existing.is_empty() {
            suspects.iter_mut().for_each(|it| it.may_be_new = true);
            return Ok(());
        }
        let catalog = self.stage.catalog(&existing)?;
        let keys = suspects.iter().map(|it| positions(it, &existing)).collect();
        let rows = screening::execute(runner, PHASE, &catalog, keys)?;
        for suspect in suspects {
            let run = &rows[&positions(suspect, &existing)];
            suspect.may_be_new =
                runner.loss(run) < suspect.threshold.limit && run.violations.is_empty();
            suspect.compare_services(&diagnosis::services(&self.stage, run));
        }
        Ok(())
    }

    /// Returns whether a confirmed finding, whose runs are `now`, is new or still failing.
    pub fn compare(
        &self,
        runner: &Runner<'_, '_>,
        case: &Case,
        now: &Sample,
    ) -> Result<Comparison, SearchError> {
        let candidates = self.existing(&case.faults);
        if candidates.is_empty() {
            return Ok(Comparison { status: Status::New, loss_before: None });
        }
        let experiment =
            Experiment { stage: &self.stage, candidates: &candidates, threshold: case.threshold };
        let before = runner.sample(PHASE, experiment)?;
        // A loss that merely drifts across the limit must not fail a pull request.
        let has_grown = now.loss() - before.loss() >= runner.options.min_excess / 2.0;
        let is_new =
            has_grown && !before.mostly_fails() || now.has_violation() && !before.has_violation();
        let status = if is_new { Status::New } else { Status::StillFailing };
        let loss_before = (candidates.len() == case.faults.len()).then(|| before.loss());
        Ok(Comparison { status, loss_before })
    }
}

fn positions(suspect: &Suspect<'_>, existing: &[Candidate]) -> Positions {
    [0, 1].map(|position| {
        let name = suspect.candidates.get(position)?.name();
        existing.iter().position(|it| it.name() == name)
    })
}
