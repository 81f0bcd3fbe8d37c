//! The result of a comparison. Losses are as in a search.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use harness_scenario::lists::distinct;
use harness_scenario::{Acceptance, AcceptedResult, Operation, Scenario, Source};
use serde::Serialize;

/// The result of a comparison.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Comparison {
    /// The scenario's name.
    pub scenario: String,
    /// The first seed of each experiment.
    pub seed: u64,
    /// Why the current manifests fail without any fault. No workload is compared then.
    pub broken: Option<String>,
    /// Why only the current manifests would not come back if all their pods were replaced.
    pub restart_hazard: Option<String>,
    /// The deploy of the current manifests, against a rollout of the same workloads. None if nothing has changed.
    pub deploy: Option<Contrast>,
    /// The workloads of both versions, the worse ones first.
    pub workloads: Vec<ComparedWorkload>,
    /// The changes that belong to no workload.
    pub other_changes: Vec<Change>,
    /// Data losses, which no experiment measures, and assumptions about volumes.
    pub warnings: Vec<String>,
    /// A sentence on each `[[accept]]` that makes nothing pass.
    pub unused_acceptances: Vec<String>,
}

/// What a change did to a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// A loss has clearly grown, or an operation no longer finishes.
    Worse,
    /// It is worse, and the scenario accepts that.
    Accepted,
    /// No experiment is worse, but some of its changes were not tested.
    Untested,
    /// Its own experiments are no worse, but it has changed, and the deploy is worse.
    DeployWorse,
    /// No experiment is worse, and all of its changes were tested.
    Ok,
    /// No journey reaches it, so its losses are unknown.
    Unreached,
    /// One version has no running pod of it, or the current manifests are broken.
    NotRunning,
    /// It has no earlier version.
    New,
    /// It has no current version.
    Removed,
}

/// A workload in both versions.
#[derive(Clone, Debug, Serialize)]
pub struct ComparedWorkload {
    /// Its name in the scenario.
    pub name: String,
    /// Its earlier name, if that differs.
    pub renamed_from: Option<String>,
    /// The result.
    pub verdict: Verdict,
    /// Whether its pod could not be put on a worker of its own, so that neighbours may add to its losses.
    pub shares_node: bool,
    /// Why it could not.
    pub shares_node_because: Option<String>,
    /// The experiments that ran.
    pub experiments: Vec<Contrast>,
    /// The changes to it and to the objects that apply to it.
    pub changes: Vec<Change>,
}

/// A difference between the two versions of an object.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Change {
    /// The object, such as `deployment/web`.
    pub object: String,
    /// The path of the field. Empty for the whole object.
    pub field: String,
    /// The difference, such as `3 → 1` or `removed`. It has no value that could be a secret.
    pub text: String,
    /// Why no experiment shows its effect.
    pub untested: Option<String>,
    /// The file with the current object, if it is known.
    pub file: Option<PathBuf>,
    /// The line of the field in that file, or of the nearest one around it.
    pub line: Option<usize>,
    /// Whether it is a label, as charts change them with every release.
    #[serde(skip)]
    pub is_label: bool,
    /// Whether it can alter how a workload gets through an operation, unlike a name.
    #[serde(skip)]
    pub(super) affects_operations: bool,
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
    /// By how much the loss must grow to count, unless there was none.
    pub margin: f64,
    /// Whether it fails the check.
    pub is_worse: bool,
    /// The scenario's reason, if it would fail the check without an `[[accept]]`.
    pub accepted: Option<String>,
    /// Why its losses were not measured.
    pub unmeasured: Option<String>,
    /// For a regression: what the current version's worst run recorded about the cause.
    pub why: Vec<String>,
    /// For a regression: the command that repeats that run. The caller adds it when it has saved the scenario.
    pub replay: Option<String>,
    /// For a regression: that run.
    #[serde(skip)]
    pub worst_run: Option<WorstRun>,
}

/// A run that shows a regression.
#[derive(Clone, Debug)]
pub struct WorstRun {
    /// Its scenario file.
    pub source: Source,
    /// The same, parsed.
    pub scenario: Arc<Scenario>,
    /// The arguments of `anatomy run` after the scenario.
    pub arguments: String,
}

/// An operation on one version.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Measurement {
    /// The mean loss.
    pub loss: f64,
    /// The loss with each seed.
    pub losses: Vec<f64>,
    /// Why the operation never finishes, with at least one seed.
    pub blocked: Option<String>,
    /// The objects that the apiserver rejects.
    pub rejected: Vec<String>,
    /// Whether requests still fail at the end of every run, so that the loss is only a lower bound.
    pub stays_down: bool,
    /// Whether a checker reports a violation.
    pub has_violation: bool,
}

impl Comparison {
    /// Returns the workloads with a verdict.
    pub fn with(&self, verdict: Verdict) -> impl Iterator<Item = &ComparedWorkload> {
        self.workloads.iter().filter(move |workload| workload.verdict == verdict)
    }

    /// Returns the number of workloads whose losses were compared.
    pub fn compared(&self) -> usize {
        self.workloads.iter().filter(|workload| workload.verdict <= Verdict::Ok).count()
    }

    /// Returns every change once.
    pub fn changes(&self) -> Vec<&Change> {
        distinct(
            self.workloads.iter().flat_map(|workload| &workload.changes).chain(&self.other_changes),
        )
    }

    /// Returns the deploy and the experiments of all workloads.
    pub fn contrasts(&self) -> impl Iterator<Item = &Contrast> {
        self.deploy.iter().chain(self.workloads.iter().flat_map(|workload| &workload.experiments))
    }

    /// Returns whether the check fails.
    pub fn fails(&self) -> bool {
        self.broken.is_some()
            || self.restart_hazard.is_some()
            || self.contrasts().any(|contrast| contrast.is_worse)
    }

    /// Lets the regressions pass that these acceptances cover, and warns about those that cover none.
    pub(super) fn accept(&mut self, acceptances: &[Acceptance]) {
        let mut used = Vec::new();
        if let Some(deploy) = &mut self.deploy {
            used.extend(deploy.accept(None, acceptances));
        }
        for workload in &mut self.workloads {
            for contrast in &mut workload.experiments {
                used.extend(contrast.accept(Some(&workload.name), acceptances));
            }
        }
        for unused in acceptances.iter().filter(|acceptance| !used.contains(acceptance)) {
            let Acceptance { operation, workload, .. } = unused;
            let owners = self.workloads.iter().filter(|own| Some(&own.name) == workload.as_ref());
            let mut contrasts = self.deploy.iter().chain(owners.flat_map(|own| &own.experiments));
            let is_worse = contrasts.any(|own| own.operation == *operation && own.is_worse);
            let advice = match is_worse {
                true => "does not cover the whole regression. Compare it with the rows `to accept`",
                false => "covers no regression. Remove it, or it can hide a later one",
            };
            let workload = workload.as_ref().map_or_default(|name| format!(" of {name}"));
            self.unused_acceptances
                .push(format!("the [[accept]] for `{}`{workload} {advice}", operation.name()));
        }
    }
}

impl Contrast {
    /// Returns the objects that only the current version has rejected.
    pub fn newly_rejected(&self) -> impl Iterator<Item = &String> {
        self.after.rejected.iter().filter(|object| !self.before.rejected.contains(object))
    }

    /// Returns whether it passes only because it has no two losses to compare.
    pub fn is_unmeasured(&self) -> bool {
        !self.is_worse
            && self.accepted.is_none()
            && (self.unmeasured.is_some() || self.before.blocked.is_some())
    }

    /// Returns what has to be accepted if it is worse. Accepting a failed operation does not accept its outage.
    pub fn regressions(&self) -> Vec<AcceptedResult> {
        let mut all = Vec::from_iter(self.newly_rejected().cloned().map(AcceptedResult::Rejected));
        if all.is_empty() && self.after.blocked.is_some() {
            all.push(AcceptedResult::Stuck);
        }
        if all.is_empty() || self.exceeds_margin() {
            all.push(AcceptedResult::Loss(Duration::from_secs_f64(self.after.loss)));
        }
        all
    }

    /// Returns whether the mean loss has grown by the margin.
    pub fn exceeds_margin(&self) -> bool {
        self.after.loss - self.before.loss >= self.margin
    }

    /// Returns the acceptances that make it pass.
    fn accept<'a>(
        &mut self,
        workload: Option<&String>,
        all: &'a [Acceptance],
    ) -> Vec<&'a Acceptance> {
        let own = all
            .iter()
            .filter(|own| own.operation == self.operation && own.workload.as_ref() == workload);
        let needed = self.regressions();
        let covering = needed.iter().map(|result| own.clone().find(|own| own.limit.covers(result)));
        let covering = covering
            .collect::<Option<Vec<_>>>()
            .filter(|_| self.is_worse && !self.after.has_violation);
        let Some(covering) = covering else { return Vec::new() };
        self.is_worse = false;
        self.accepted = Some(distinct(covering.iter().map(|own| own.reason.as_str())).join("; "));
        covering
    }
}
