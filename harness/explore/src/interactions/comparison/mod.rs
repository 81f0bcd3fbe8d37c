//! Compares each workload with its earlier version, for `--fail-on worse`.
//!
//! Both versions run in the current scenario with the same seeds, so only their manifests differ.
//!
//! * `matching` pairs the workloads, also after a rename, and `versions` installs both sides in one order.
//! * `layout` places the pods so that neighbours do not count.
//! * `experiments` runs the operations, and `growth` decides whether a loss has grown.
//! * `changes` names the fields that differ.

mod changes;
mod experiments;
mod growth;
mod layout;
mod matching;
mod versions;

#[cfg(test)]
mod tests;

use harness_scenario::manifests::{InstalledWorkload, Manifests};
use harness_scenario::{Calls, Source};
use serde::Serialize;

use super::call_graph::is_reached;
use super::fixes::Workload;
use super::runner::Open;
use super::search::{Options, SearchError};
use super::stage::Stage;
use experiments::{Laboratory, Subject};
use matching::Pair;

pub use changes::Change;
pub use experiments::{Contrast, Measurement, Operation, WorstRun};
pub(super) use growth::margin;
pub(super) use versions::earlier_version;

/// The result of a comparison. Losses are as in a search.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// The scenario's name.
    pub scenario: String,
    /// The first seed of each experiment.
    pub seed: u64,
    /// Why the current manifests fail without any fault. No workload is compared then.
    pub broken: Option<String>,
    /// The workloads of both versions, the worse ones first.
    pub workloads: Vec<ComparedWorkload>,
    /// Data losses in the current manifests, which no experiment measures.
    pub warnings: Vec<String>,
}

/// What a change did to a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// A loss has clearly grown, or an operation no longer finishes.
    Worse,
    /// No experiment is worse.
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
    /// The experiments that ran.
    pub experiments: Vec<Contrast>,
    /// The differences between its manifests that can affect the experiments.
    pub changes: Vec<Change>,
}

impl Comparison {
    /// Returns the workloads with a verdict.
    pub fn with(&self, verdict: Verdict) -> impl Iterator<Item = &ComparedWorkload> {
        self.workloads.iter().filter(move |workload| workload.verdict == verdict)
    }
}

/// Compares the manifests in `stage` and `options.against`. `written` is the scenario file of `stage`.
///
/// # Errors
/// [`SearchError::Unhealthy`] if the earlier manifests fail without any fault, and [`SearchError::Invalid`] if no
/// workload can be compared.
pub fn compare(
    stage: &Stage,
    written: &Source,
    options: &Options,
    open: Open<'_, '_>,
) -> Result<Comparison, SearchError> {
    let current = &stage.scenario.manifests;
    let earlier = options.against.as_ref().map(|earlier| earlier.manifests(stage)).transpose()?;
    let Some(earlier) = earlier.flatten().filter(|earlier| earlier.is_given && current.is_given)
    else {
        let why = "--fail-on worse compares manifests, so both versions must have some";
        return Err(SearchError::Invalid(why.to_owned()));
    };
    if earlier.workloads.is_empty() {
        let why = "--against: the earlier manifests have no workloads; did the command that renders them fail?";
        return Err(SearchError::Invalid(why.to_owned()));
    }
    let pairs = matching::pairs(&earlier, stage);
    let versions = versions::both(stage, &earlier, &pairs).map_err(|why| {
        SearchError::Invalid(format!(
            "--against: the earlier manifests do not fit the scenario: {why}"
        ))
    })?;
    let files = changes::Files::of(written);
    let calls = Calls::of(&stage.scenario, &stage.settings);
    let mut workloads = Vec::new();
    let mut subjects = Vec::new();
    for pair in &pairs {
        let mut workload = ComparedWorkload::of(pair);
        if let (Some(before), Some(after)) = (pair.before, pair.after) {
            check_ports(&earlier, before, after)?;
            workload.changes =
                changes::between(&earlier, &before.service, current, &after.service, &files);
            let is_changed = !workload.changes.is_empty();
            let is_reached = is_reached(&stage.scenario, &calls, &after.service);
            if !is_reached {
                workload.verdict = Verdict::Unreached;
            }
            // Without traffic, an operation can still stop finishing.
            if is_reached || is_changed {
                let earlier_name =
                    versions.earlier_names[&after.service].clone().expect("a matched workload");
                subjects.push(Subject { name: after.service.clone(), earlier_name, is_changed });
            }
        }
        workloads.push(workload);
    }

    let result = Laboratory::new(versions, subjects.len(), options, open)
        .and_then(|laboratory| laboratory.examine(&subjects, &mut workloads));
    let broken = match result {
        Ok(()) => None,
        Err(SearchError::Failed(why)) => Some(why),
        Err(error) => return Err(error),
    };
    if broken.is_none() && workloads.iter().all(|workload| workload.verdict > Verdict::Ok) {
        let why = "nothing was compared, because no journey reaches a workload that runs in both versions";
        return Err(SearchError::Invalid(why.to_owned()));
    }
    workloads.sort_by_key(|workload| (workload.verdict, workload.name.clone()));
    Ok(Comparison {
        scenario: stage.scenario.name.clone(),
        seed: stage.seed,
        broken,
        workloads,
        warnings: current.data_warnings().collect(),
    })
}

/// A run assumes that a pod listens on the undeclared ports in its manifest, so it would pass a new wrong port.
fn check_ports(
    earlier: &Manifests,
    before: &InstalledWorkload,
    after: &InstalledWorkload,
) -> Result<(), SearchError> {
    let container = Workload::of(earlier, &before.service).expect("a matched workload").container();
    let had_ports = container["ports"].get(0).is_some();
    match after.assumed_ports.difference(&before.assumed_ports).next().filter(|_| had_ports) {
        Some(port) => Err(SearchError::Invalid(format!(
            "cannot compare {}: a probe or its Service now uses port {port}, which it does not declare. Correct \
             the port, or add it to the container's `ports` if the program listens there",
            after.service
        ))),
        None => Ok(()),
    }
}

impl ComparedWorkload {
    /// Returns the workload before any experiment.
    fn of(pair: &Pair<'_>) -> Self {
        let name = pair.after.or(pair.before).expect("a version").service.clone();
        let renamed =
            pair.before.zip(pair.after).filter(|(before, after)| before.name != after.name);
        ComparedWorkload {
            renamed_from: renamed.map(|(before, _)| before.service.clone()),
            name,
            verdict: match (pair.before, pair.after) {
                (None, _) => Verdict::New,
                (_, None) => Verdict::Removed,
                _ => Verdict::NotRunning,
            },
            shares_node: false,
            experiments: Vec::new(),
            changes: Vec::new(),
        }
    }
}
