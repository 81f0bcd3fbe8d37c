//! Runs an earlier finding on the current manifests.

use serde::{Deserialize, Serialize};

use super::{Status, candidates_of};
use crate::interactions::diagnosis;
use crate::interactions::runner::{Experiment, Runner, Sample};
use crate::interactions::search::SearchError;
use crate::interactions::stage::Stage;
use crate::interactions::weakness::Case;

/// An earlier finding, and what it does now.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recheck {
    /// The finding, with its earlier loss.
    #[serde(flatten)]
    pub case: Case,
    /// Never [`Status::New`].
    pub status: Status,
    /// Its loss on the current manifests, if it ran.
    pub loss_now: Option<f64>,
    /// Why it has this status, or what still fails.
    pub reason: Option<String>,
    /// Whether its operation gives up now, whatever it loses.
    #[serde(skip)]
    pub is_blocked: bool,
}

/// Reruns a finding with its own seed and timing, whatever the options of this search are.
pub(in crate::interactions) fn rerun(
    runner: &Runner<'_, '_>,
    current: &Stage,
    case: &Case,
) -> Result<Recheck, SearchError> {
    let stage = &Stage::new(&current.source, &current.settings, case.seed, case.timing)?;
    let not_run = Recheck {
        case: case.clone(),
        status: Status::CannotRun,
        loss_now: None,
        reason: None,
        is_blocked: false,
    };
    let candidates = match candidates_of(stage, case) {
        Ok(candidates) => candidates,
        Err(why) => return Ok(Recheck { reason: Some(why), ..not_run }),
    };
    let experiment = Experiment { stage, candidates: &candidates, threshold: case.threshold };
    let mut sample = runner.sample("rerunning earlier findings", experiment)?;
    if sample.ever_fails() {
        // Extend a copy, so that the loss still covers only the window, as the earlier loss does.
        let mut extended = sample.clone();
        runner.finish(experiment, &mut extended)?;
        sample.blocked = extended.blocked;
    } else {
        runner.finish(experiment, &mut sample)?;
    }
    let (status, reason) = if sample.ever_fails() {
        (Status::StillFailing, remaining_failure(&sample, case))
    } else if let Some(why) = sample.inconclusive() {
        (Status::Inconclusive, Some(why.clone()))
    } else if sample.blocked.is_some() && case.blocked.is_some() {
        (Status::StillFailing, sample.blocked.clone())
    } else if sample.blocked.is_some() {
        (Status::Blocked, sample.blocked.clone())
    } else if has_effect(stage, &sample) {
        (Status::Fixed, None)
    } else {
        (Status::CannotRun, Some("its steps have no effect".to_owned()))
    };
    let is_blocked = sample.blocked.is_some();
    Ok(Recheck { status, reason, loss_now: Some(sample.loss()), is_blocked, ..not_run })
}

/// Describes the worst run. An edit moves pods, so it can fail for another reason than the finding did.
fn remaining_failure(sample: &Sample, case: &Case) -> Option<String> {
    let mut parts = Vec::new();
    if sample.loss() < case.threshold.limit {
        parts.push("at least one seed still fails".to_owned());
    }
    let worst = sample.runs.iter().max_by(|a, b| a.lost_seconds().total_cmp(&b.lost_seconds()))?;
    parts.extend(diagnosis::describe(worst).into_iter().next());
    (!parts.is_empty()).then(|| parts.join("; "))
}

fn has_effect(stage: &Stage, sample: &Sample) -> bool {
    let mut steps = sample.runs.iter().flat_map(|it| &it.steps);
    steps.any(|it| stage.has_injected(it) && it.result.may_matter())
}
