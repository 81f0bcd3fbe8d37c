//! Compares the manifests with their earlier version, for `--fail-on worse`.
//!
//! Both versions run in the current scenario with the same seeds, so only their manifests differ.
//!
//! * `matching` pairs the workloads, also after a rename, and `versions` installs both sides in one order.
//! * `changes` finds the fields that differ, with `diff`, `ownership` and `locations`. `coverage` says which are tested.
//! * `defects` finds what is wrong without a run.
//! * `deployment` and `operation` define the experiments, and `layout` places their pods.
//! * `experiments` runs them on a `bench` for each version, and `growth` decides whether a loss has grown.

mod bench;
mod changes;
mod coverage;
mod defects;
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

use harness_scenario::manifests::Manifests;
use harness_scenario::{Calls, Source};

use super::call_graph::is_reached;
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
    let result = match defects::first(&earlier, current, &pairs) {
        Some(why) => Err(Failure::Run(Version::Current, why)),
        None => run_experiments(&sides, &versions, options, open, &mut comparison),
    };
    match result {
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
    // The versions then differ only in what no run depends on. The apiserver can still reject that.
    let can_differ = |comparison: &Comparison| {
        comparison.changes().iter().any(|it| it.untested.is_none() && !it.is_label)
    };
    let examined = if can_differ(comparison) { &subjects[..] } else { &[] };
    let laboratory =
        Laboratory::new(versions, experiments::estimate(examined, options.confirm), options, open)?;
    sides.list_changes(&laboratory.assumptions, comparison);
    if !comparison.changes().is_empty() {
        let deployment = deployment::prepare(versions, sides.earlier, stage, sides.pairs);
        let deployment = deployment.map_err(Failure::Invalid)?;
        comparison.deploy = Some(laboratory.deploy(deployment, !examined.is_empty())?);
        find_hazard(versions, options, open, comparison)?;
    }
    laboratory.examine(examined, &mut comparison.workloads)?;
    for workload in comparison
        .workloads
        .iter_mut()
        .filter(|it| examined.is_empty() && it.verdict == Verdict::NotRunning)
    {
        workload.verdict = Verdict::Ok;
    }
    coverage::mark_uncompared(comparison, &stage.scenario);
    coverage::mark_rejected(comparison);
    Ok(())
}

fn find_hazard(
    versions: &Versions,
    options: &Options,
    open: Open<'_, '_>,
    comparison: &mut Comparison,
) -> Result<(), Failure> {
    let hazard = |version| {
        super::restart::hazard(versions.stage(version), options, open)
            .map_err(|it| Failure::of(version, it))
    };
    let Some(why) = hazard(Version::Current)? else { return Ok(()) };
    match hazard(Version::Earlier)? {
        None => comparison.restart_hazard = Some(why),
        Some(_) => comparison
            .warnings
            .push(format!("neither version would come back after a restart: {why}")),
    }
    Ok(())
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
