//! Finds the smallest set of edits that removes most of a finding's loss.
//!
//! It tries each remedy alone, then all, and then all with one after another removed. Every set runs with all
//! the seeds of the finding, and as `--against` would run it, so a later check measures the same loss.

use harness_scenario::lists::distinct;
use harness_scenario::{Action, ChangeAction};

use super::edit::{self, Edit};
use super::remedy::Remedy;
use super::workload::Workload;
use super::{Attempt, Fix, FixVerdict};
use crate::interactions::candidates::Candidate;
use crate::interactions::disruption::Disruption;
use crate::interactions::runner::{Experiment, Runner, Sample};
use crate::interactions::search::SearchError;
use crate::interactions::stage::Stage;
use crate::interactions::weakness::{Case, Weakness};
use crate::interactions::{check, diagnosis};

/// A smaller set may give up this share of the best set's gain.
const TOLERANCE: f64 = 0.1;
/// A set with which the finding passes must still remove this share of the loss, or it may pass by chance.
const GAIN_MIN: f64 = 0.25;
const PHASE: &str = "testing fixes";

struct Search<'s, 'r> {
    runner: &'s Runner<'s, 'r>,
    /// The unedited manifests.
    stage: &'s Stage,
    case: &'s Case,
    /// Every edit that applies.
    edits: Vec<Edit>,
    tried: Vec<Attempt>,
}

/// The finding on edited manifests.
struct Edited {
    stage: Stage,
    candidates: Vec<Candidate>,
    sample: Sample,
}

/// Finds the fix for a weakness. It first tries the fixes of related single faults in `known`.
pub(in crate::interactions) fn find(
    runner: &Runner<'_, '_>,
    stage: &Stage,
    weakness: &Weakness,
    known: &[Weakness],
) -> Result<Fix, SearchError> {
    let edits = applicable(stage, weakness);
    let mut search = Search { runner, stage, case: &weakness.case, edits, tried: Vec::new() };
    let best = match search.shared(weakness, known)? {
        Some(fix) => fix,
        None => search.smallest(weakness)?,
    };
    let workloads =
        weakness.services.iter().filter_map(|it| Workload::of(&stage.scenario.manifests, it));
    let stateful = workloads.filter(|it| it.has_own_data() && it.replicas() == Some(1));
    let stateful = stateful.map(|it| it.installed.service.clone()).collect();
    let data_loss = weakness.services.iter().filter_map(|service| {
        Some(format!("{service} {}", stage.scenario.manifests.volatile_data(service)?))
    });
    Ok(Fix { stateful, data_loss: data_loss.collect(), tried: search.tried, ..best })
}

/// Returns the edits for the services that a finding can hit.
pub(super) fn applicable(stage: &Stage, weakness: &Weakness) -> Vec<Edit> {
    let mut disruptions = Vec::from_iter(weakness.candidates.iter().map(|it| it.disruption));
    let mut steps = weakness.candidates.iter().flat_map(|candidate| &candidate.steps);
    if steps.any(|(_, action)| matches!(action, Action::Change(ChangeAction::Configure(..)))) {
        // A setting reaches the pods through a rollout.
        disruptions.push(Disruption::Rollout);
    }
    let mut services = weakness.services.clone();
    services.extend(weakness.candidates.iter().flat_map(|it| it.services()).cloned());
    if disruptions.iter().any(|it| it.depends_on_placement()) {
        // An edit moves pods, so the fault can then hit any service.
        services.extend(stage.calls.required());
    }
    let workloads = distinct(services)
        .into_iter()
        .filter_map(|it| Workload::of(&stage.scenario.manifests, &it));
    let workloads = Vec::from_iter(workloads);
    let remedies = Remedy::ALL
        .into_iter()
        .filter(|remedy| disruptions.iter().any(|it| remedy.can_affect(*it)));
    let edits = remedies.flat_map(|remedy| workloads.iter().filter_map(move |it| remedy.edit(it)));
    edits.filter(|edit| !hides_data_loss(stage, edit)).collect()
}

/// Whether an edit would only smooth the replacement of a pod that takes its data with it. The pull policy
/// matters for a restart in place, too.
fn hides_data_loss(stage: &Stage, edit: &Edit) -> bool {
    edit.remedy != Remedy::PullPolicy
        && stage.scenario.manifests.volatile_data(&edit.service).is_some()
}

impl Fix {
    fn is_better_than(&self, other: &Fix, before: f64) -> bool {
        let gain = other.loss.zip(self.loss).map_or(0.0, |(theirs, own)| theirs - own);
        self.verdict < other.verdict || self.verdict == other.verdict && gain > TOLERANCE * before
    }

    fn none() -> Self {
        Fix {
            verdict: FixVerdict::None,
            edits: Vec::new(),
            loss: None,
            blocked: None,
            same_as: None,
            stateful: Vec::new(),
            data_loss: Vec::new(),
            curve: Vec::new(),
            tried: Vec::new(),
            directory: None,
        }
    }
}

impl Search<'_, '_> {
    /// Returns the fix of a related single fault, if it fixes this finding too.
    fn shared(
        &mut self,
        weakness: &Weakness,
        known: &[Weakness],
    ) -> Result<Option<Fix>, SearchError> {
        for other in known {
            let ([single], Some(fix)) = (&other.candidates[..], &other.fix) else { continue };
            let is_related = weakness
                .candidates
                .iter()
                .any(|it| it.disruption == single.disruption && it.services() == single.services());
            if is_related && fix.verdict == FixVerdict::Fixed && fix.same_as.is_none() {
                let own = self.judge(fix.edits.clone())?;
                if own.verdict == FixVerdict::Fixed {
                    return Ok(Some(Fix { same_as: Some(other.case.title.clone()), ..own }));
                }
            }
        }
        Ok(None)
    }

    /// Returns the smallest promising set that no larger one beats. Each set is tried for the affected
    /// services before it is tried for all.
    fn smallest(&mut self, weakness: &Weakness) -> Result<Fix, SearchError> {
        let before = weakness.case.loss;
        let mut sets = Vec::new();
        for remedies in self.promising()? {
            let edits = self.edits_of(&remedies);
            let narrow = edits.iter().filter(|it| weakness.services.contains(&it.service));
            sets.push(Vec::from_iter(narrow.cloned()));
            sets.push(edits);
        }
        let sets = distinct(sets.into_iter().filter(|it| !it.is_empty()));
        let mut best = Fix::none();
        for edits in &sets {
            // Further edits rarely unblock an operation, and each proof takes a long run.
            if best.verdict == FixVerdict::Blocked && best.edits.iter().all(|it| edits.contains(it))
            {
                continue;
            }
            let fix = self.judge(edits.clone())?;
            if fix.is_better_than(&best, before) {
                best = fix;
            }
            let is_final = match best.verdict {
                FixVerdict::Fixed => true,
                FixVerdict::Reduced => {
                    let largest = sets[sets.len() - 1].clone();
                    !self.judge(largest)?.is_better_than(&best, before)
                }
                FixVerdict::Blocked | FixVerdict::None => false,
            };
            if is_final {
                break;
            }
        }
        Ok(best)
    }

    fn edits_of(&self, remedies: &[Remedy]) -> Vec<Edit> {
        self.edits.iter().filter(|it| remedies.contains(&it.remedy)).cloned().collect()
    }

    /// Returns the loss that remains if a share of it is removed. A pair keeps what its halves lose alone.
    fn loss_without(&self, share: f64) -> f64 {
        self.case.loss - share * (self.case.loss - self.case.threshold.loss_alone)
    }

    /// Returns the loss with a set, which is infinite if the runs do not complete.
    fn probe(&mut self, remedies: &[Remedy]) -> Result<f64, SearchError> {
        if let Some(known) = self.tried.iter().find(|it| it.remedies == remedies) {
            return Ok(known.loss.unwrap_or(f64::INFINITY));
        }
        let loss = self.run(&self.edits_of(remedies))?.map(|edited| edited.sample.loss());
        if loss.is_some() {
            self.tried.push(Attempt { remedies: remedies.to_vec(), loss, error: None });
        }
        Ok(loss.unwrap_or(f64::INFINITY))
    }

    /// Runs the finding with edits. Records a failed run as an attempt, because edited manifests need not start.
    fn run(&mut self, edits: &[Edit]) -> Result<Option<Edited>, SearchError> {
        let result = self.try_to_run(edits);
        let Err(SearchError::Failed(why)) = result else { return result.map(Some) };
        let remedies = distinct(edits.iter().map(|edit| edit.remedy));
        self.tried.push(Attempt { remedies, loss: None, error: Some(why) });
        Ok(None)
    }

    fn try_to_run(&self, edits: &[Edit]) -> Result<Edited, SearchError> {
        let stage =
            self.stage.with_objects(edit::apply(&self.stage.scenario.manifests.objects, edits)?)?;
        let candidates = check::candidates_of(&stage, self.case)?;
        let experiment =
            Experiment { stage: &stage, candidates: &candidates, threshold: self.case.threshold };
        let sample = self.runner.sample(PHASE, experiment)?;
        Ok(Edited { stage, candidates, sample })
    }

    /// Returns the sets that do about as well as the best one, the smallest first.
    fn promising(&mut self) -> Result<Vec<Vec<Remedy>>, SearchError> {
        let mut all = Vec::new();
        for remedy in distinct(self.edits.iter().map(|it| it.remedy)) {
            if self.probe(&[remedy])?.is_finite() {
                all.push(remedy);
            }
        }
        if all.is_empty() {
            return Ok(Vec::new());
        }
        let with_all = self.probe(&all)?;
        let goal = self.goal();
        if with_all <= goal {
            let mut kept = all.clone();
            for remedy in all.iter().rev() {
                let rest = Vec::from_iter(kept.iter().copied().filter(|it| it != remedy));
                if !rest.is_empty() && self.probe(&rest)? <= goal {
                    kept = rest;
                }
            }
        }
        let good = self.tried.iter().filter(|it| it.loss.is_some_and(|loss| loss <= goal));
        let mut sets = Vec::from_iter(good.map(|it| it.remedies.clone()));
        // A replica costs money, and a setting does not.
        sets.sort_by_key(|it| (it.len(), it.contains(&Remedy::Replica)));
        Ok(sets)
    }

    /// Returns the loss that a promising set may have.
    fn goal(&self) -> f64 {
        let before = self.case.loss;
        let best = self.tried.iter().filter_map(|it| it.loss).fold(before, f64::min);
        let passing = self.case.threshold.limit.min(self.loss_without(GAIN_MIN));
        (best + TOLERANCE * (before - best)).min(self.loss_without(0.5).max(passing))
    }

    fn judge(&mut self, edits: Vec<Edit>) -> Result<Fix, SearchError> {
        let Some(Edited { stage, candidates, mut sample }) = self.run(&edits)? else {
            return Ok(Fix::none());
        };
        // The check follows an operation beyond the window only if it passes within it.
        let loss_in_window = sample.ever_fails().then(|| sample.loss());
        if self.is_enough(&sample) {
            let threshold = self.case.threshold;
            let experiment = Experiment { stage: &stage, candidates: &candidates, threshold };
            self.runner.finish(experiment, &mut sample)?;
        }
        let verdict = match sample.blocked {
            _ if !self.is_enough(&sample) => return Ok(Fix::none()),
            Some(_) => FixVerdict::Blocked,
            None if sample.ever_fails() => FixVerdict::Reduced,
            None => FixVerdict::Fixed,
        };
        Ok(Fix {
            verdict,
            edits,
            curve: diagnosis::curve(&stage, &sample.runs[0]),
            loss: Some(loss_in_window.unwrap_or(sample.loss())),
            blocked: sample.blocked,
            ..Fix::none()
        })
    }

    /// Whether the edits halve the loss, or make the finding pass.
    fn is_enough(&self, sample: &Sample) -> bool {
        let share = if sample.ever_fails() { 0.5 } else { GAIN_MIN };
        sample.loss() <= self.loss_without(share)
            && !sample.has_violation()
            && sample.inconclusive().is_none()
    }
}
