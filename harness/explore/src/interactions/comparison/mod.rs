//! Compares the manifests with their earlier version, for `--fail-on worse`.
//!
//! Both versions run in the current scenario with the same seeds, so only their manifests differ.
//!
//! * `matching` pairs the workloads, also after a rename, and `versions` installs both sides in one order.
//! * `changes` finds the fields that differ, with `diff`, `ownership` and `locations`. `coverage` says which are tested.
//! * `deployment` and `operation` define the experiments, and `layout` places their pods.
//! * `experiments` runs them on a `bench` for each version, and `growth` decides whether a loss has grown.

mod bench;
mod changes;
mod coverage;
mod deployment;
mod diff;
mod experiments;
mod growth;
mod layout;
mod locations;
mod matching;
mod operation;
mod ownership;
mod result;
mod versions;

#[cfg(test)]
mod tests;

use harness_scenario::manifests::{InstalledWorkload, Manifests};
use harness_scenario::{Calls, Source};

use super::call_graph::is_reached;
use super::fixes::Workload;
use super::runner::Open;
use super::search::{Options, SearchError};
use super::stage::Stage;
use bench::Failure;
use changes::Sides;
use experiments::{Laboratory, Subject};
use locations::Files;
use matching::Pair;
use versions::{Version, Versions};

pub(super) use growth::margin;
pub use result::{Change, ComparedWorkload, Comparison, Contrast, Measurement, Verdict, WorstRun};
pub(super) use versions::earlier_version;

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
    let earlier = earlier_manifests(stage, options)?;
    let pairs = matching::pairs(&earlier, stage);
    let versions = versions::both(stage, &earlier, &pairs).map_err(|why| {
        SearchError::Invalid(format!(
            "--against: the earlier manifests do not fit the scenario: {why}"
        ))
    })?;
    for (before, after) in pairs.iter().filter_map(|pair| pair.before.zip(pair.after)) {
        check_ports(&earlier, before, after)?;
    }
    let sides =
        Sides { earlier: &earlier, current: stage, pairs: &pairs, files: &Files::of(written) };
    let mut comparison = Comparison {
        scenario: stage.scenario.name.clone(),
        seed: stage.seed,
        workloads: pairs.iter().map(ComparedWorkload::of).collect(),
        warnings: current.data_warnings().chain(current.volume_warnings()).collect(),
        ..Comparison::default()
    };
    sides.list_changes(&[], &mut comparison);
    match run_experiments(&sides, &versions, options, open, &mut comparison) {
        Ok(()) => comparison.accept(&stage.scenario.accepted),
        Err(Failure::Run(Version::Current, why)) => comparison.broken = Some(why),
        Err(Failure::Run(Version::Earlier, why)) => return Err(SearchError::Unhealthy(why)),
        Err(Failure::Invalid(why)) => return Err(SearchError::Invalid(why)),
    }
    let is_deploy_worse = comparison.deploy.as_ref().is_some_and(|deploy| deploy.is_worse);
    for workload in &mut comparison.workloads {
        workload.conclude(is_deploy_worse);
    }
    if !comparison.fails() && comparison.compared() == 0 {
        let why = "nothing was compared, because no journey reaches a workload that runs in both versions";
        return Err(SearchError::Invalid(why.to_owned()));
    }
    comparison.workloads.sort_by_key(|workload| (workload.verdict, workload.name.clone()));
    Ok(comparison)
}

fn earlier_manifests(stage: &Stage, options: &Options) -> Result<Manifests, SearchError> {
    let earlier = options.against.as_ref().map(|earlier| earlier.manifests(stage)).transpose()?;
    let why = match earlier
        .flatten()
        .filter(|earlier| earlier.is_given && stage.scenario.manifests.is_given)
    {
        None => "--fail-on worse compares manifests, so both versions must have some",
        Some(earlier) if earlier.workloads.is_empty() => {
            "--against: the earlier manifests have no workloads; did the command that renders them fail?"
        }
        Some(earlier) => return Ok(earlier),
    };
    Err(SearchError::Invalid(why.to_owned()))
}

/// `comparison` has one workload for each pair, in their order.
fn run_experiments(
    sides: &Sides<'_>,
    versions: &Versions,
    options: &Options,
    open: Open<'_, '_>,
    comparison: &mut Comparison,
) -> Result<(), Failure> {
    let stage = sides.current;
    let calls = Calls::of(&stage.scenario, &stage.settings);
    let mut subjects = Vec::new();
    for workload in comparison.workloads.iter_mut().filter(|own| own.verdict == Verdict::NotRunning)
    {
        let is_changed = workload.changes.iter().any(|change| change.affects_operations);
        let is_reached = is_reached(&stage.scenario, &calls, &workload.name);
        if !is_reached {
            workload.verdict = Verdict::Unreached;
        }
        // Without traffic, an operation can still stop finishing.
        if is_reached || is_changed {
            let earlier_name =
                versions.earlier_names[&workload.name].clone().expect("a matched workload");
            subjects.push(Subject { name: workload.name.clone(), earlier_name, is_changed });
        }
    }
    let laboratory = Laboratory::new(
        versions,
        experiments::estimate(&subjects, options.confirm),
        options,
        open,
    )?;
    sides.list_changes(&laboratory.assumptions, comparison);
    if !comparison.changes().is_empty() {
        let deployment = deployment::prepare(versions, sides.earlier, stage, sides.pairs);
        comparison.deploy = Some(laboratory.deploy(deployment.map_err(Failure::Invalid)?)?);
    }
    laboratory.examine(&subjects, &mut comparison.workloads)?;
    coverage::mark_uncompared(comparison);
    Ok(())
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
            shares_node_because: None,
            experiments: Vec::new(),
            changes: Vec::new(),
        }
    }

    fn conclude(&mut self, is_deploy_worse: bool) {
        if self.experiments.iter().any(|contrast| contrast.is_worse) {
            self.verdict = Verdict::Worse;
        } else if self.experiments.iter().any(|contrast| contrast.accepted.is_some()) {
            self.verdict = Verdict::Accepted;
        } else if self.verdict == Verdict::Ok {
            if self.changes.iter().any(|change| change.untested.is_some()) {
                self.verdict = Verdict::Untested;
            } else if is_deploy_worse && !self.changes.is_empty() {
                self.verdict = Verdict::DeployWorse;
            }
        }
    }
}
