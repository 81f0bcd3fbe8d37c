//! Asks whether everything would come back after a restart now.
//!
//! Running pods can work while new ones cannot start, so no fault on one target need show such a hazard.

use harness_scenario::lists::distinct;
use harness_scenario::manifests::InstalledWorkload;
use harness_scenario::outcome::StateKind;
use harness_scenario::{
    Action, FaultAction, ObjectAction, Programs, ResolvedTarget, Scenario, Selection,
};

use super::runner::{Open, Runner};
use super::{Candidate, Options, SearchError, Stage, diagnosis};
use crate::runs::{Extent, RunQuery};

/// Pods get this many seconds for each service that needs another. The kubelet's first back-offs add up to 70.
const SECONDS_PER_LINK: u64 = 80;
const SECONDS_MAX: u64 = 1200;

/// Returns the kinds of the objects that containers read when they start.
pub(super) fn parsed_kinds(scenario: &Scenario) -> Vec<String> {
    let services = scenario.manifests.workloads.iter().map(|own| &own.service);
    let words = services.filter_map(|name| scenario.platform.profile(name).start_parses);
    words.filter_map(|word| Some(scenario.manifests.resource(&word)?.kind.to_string())).collect()
}

/// Counts what pods need in order to start: that which their keys name, and webhooks.
fn links(scenario: &Scenario) -> u64 {
    let workloads = scenario.manifests.workloads.iter();
    let needy = workloads.filter(|it| scenario.platform.profile(&it.service).has_start_needs());
    (needy.count() + scenario.manifests.webhooks.len()) as u64
}

/// Replaces all pods at once. Returns why requests then keep failing, if they do.
pub(super) fn hazard(
    stage: &Stage,
    options: &Options,
    open: Open<'_, '_>,
) -> Result<Option<String>, SearchError> {
    let scenario = &stage.scenario;
    if links(scenario) == 0 {
        return Ok(None);
    }
    let workloads = &scenario.manifests.workloads;
    let delete = |namespace: &String| {
        let pods = Selection {
            object: "pods".to_owned(),
            namespace: Some(namespace.clone()),
            selector: None,
        };
        (0.0, Action::Object(ObjectAction::Delete(pods)))
    };
    // A pod that is still shutting down would answer the calls of the new ones.
    let kill = |own: &InstalledWorkload| {
        let pods = ResolvedTarget::Programs(
            Programs::Service(own.service.clone()),
            ResolvedTarget::All.into(),
        );
        (0.0, Action::Fault(FaultAction::Kill(pods.into())))
    };
    let deletions = distinct(workloads.iter().map(|it| &it.namespace)).into_iter().map(delete);
    let steps = deletions.chain(workloads.iter().filter(|it| it.is_installed).map(kill)).collect();
    let starts =
        workloads.iter().map(|it| scenario.platform.profile(&it.service).start_time.as_secs());
    let stage =
        stage.extended((links(scenario) * SECONDS_PER_LINK + starts.sum::<u64>()).min(SECONDS_MAX));
    let (scenario, settings) =
        stage.load(&stage.file(&[Candidate::of("cold-restart", "", steps)]))?;
    let query = RunQuery::new(settings, stage.seed, Extent::FullRun);
    let run = Runner { open, options, background: 0.0 }
        .execute("restarting all pods", &scenario, &[query])?
        .remove(0);
    if diagnosis::has_recovered(&stage, &run) {
        return Ok(None);
    }
    let is_reason = |kind| [StateKind::Crashing, StateKind::CreationRejected].contains(&kind);
    let states = run.states.iter().flatten().rev().filter(|it| is_reason(it.kind));
    let mut reasons = distinct(states.map(|it| it.describe()));
    if reasons.is_empty() {
        reasons = diagnosis::describe(&run);
    }
    Ok(Some(reasons.join("; ")))
}
