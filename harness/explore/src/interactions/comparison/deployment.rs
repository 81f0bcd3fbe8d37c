//! Prepares the deploy: the release of the current manifests onto the running earlier ones.
//!
//! Its baseline releases the earlier manifests again, with a restart of the workloads whose pods the change replaces.
//! What a rollout has always cost is therefore no regression.

use apimachinery::manifest::helm::is_upgrade_hook;
use apimachinery::quantity;
use harness_scenario::manifests::release::is_same_object;
use harness_scenario::manifests::{InstalledWorkload, Manifests, settings_annotation};
use harness_scenario::{Action, Calls, ObjectAction};
use serde_json::{Value, json};

use super::layout::Layout;
use super::matching::Pair;
use super::versions::Versions;
use crate::interactions::candidates::Candidate;
use crate::interactions::fixes::Workload;
use crate::interactions::objects::key;
use crate::interactions::stage::Stage;
use crate::interactions::yaml;

const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

pub(super) struct Deployment {
    /// The earlier version.
    pub stage: Stage,
    /// The baseline.
    pub rollout: Candidate,
    /// The release of the current manifests.
    pub change: Candidate,
    /// Why its loss would mean nothing.
    pub unmeasured: Option<String>,
}

/// `earlier` and `current` are the manifests as they were written.
pub(super) fn prepare(
    versions: &Versions,
    earlier: &Manifests,
    current: &Stage,
    pairs: &[Pair<'_>],
) -> Result<Deployment, String> {
    let running = &versions.before.scenario;
    let stage = Layout::Usual.arrange(&versions.before, &running.manifests.workloads[0].service)?;
    let written = &current.scenario.manifests;
    let mut old = with_upgrade_hooks(&running.manifests.objects, earlier);
    let mut new = with_upgrade_hooks(&written.objects, written);
    let all = [&running.manifests.objects[..], &new].concat();
    let names = InstalledWorkload::among(&all, running.manifests.objects.len());

    for pair in pairs {
        let Some(after) = pair.after.and_then(|after| Workload::of(written, &after.service)) else {
            continue;
        };
        let name = versions.earlier_names[&after.installed.service].as_ref();
        let Some(before) = name.and_then(|name| Workload::of(&running.manifests, name)) else {
            continue;
        };
        let arranged = Workload::of(&stage.scenario.manifests, &before.installed.service);
        let arranged = arranged.expect("a layout keeps all workloads");
        let is_renamed = !is_same_object(before.object, after.object);
        let replaces_pods = is_renamed
            || before.object["spec"]["template"] != after.object["spec"]["template"]
            || before.object["spec"]["replicas"] != after.object["spec"]["replicas"]
            || before.replicas() != after.replicas();

        let restarted = find(&mut old, before.object);
        keep_layout(restarted, &before, &arranged);
        if replaces_pods {
            restarted["spec"]["template"]["metadata"]["annotations"][RESTARTED] = json!("anatomy");
        }
        let released = find(&mut new, after.object);
        keep_layout(released, &before, &arranged);
        // The scenario has the keys of a renamed workload under its earlier name.
        if let Some(keys) =
            running.platform.services.get(&before.installed.service).filter(|_| is_renamed)
        {
            let own = names.iter().find(|own| own.is_defined_by(released)).expect("a workload");
            let annotations = &mut released["spec"]["template"]["metadata"]["annotations"];
            annotations[settings_annotation(&own.service)] = json!(json!(keys).to_string());
        }
    }
    for claim in new.iter_mut().filter(|object| object["kind"] == "PersistentVolumeClaim") {
        keep_size(claim, &running.manifests.objects);
    }
    let unmeasured = pairs.iter().find_map(|pair| renamed_service(pair, current));
    Ok(Deployment { stage, rollout: release(&old), change: release(&new), unmeasured })
}

fn with_upgrade_hooks(objects: &[Value], written: &Manifests) -> Vec<Value> {
    objects
        .iter()
        .chain(written.skipped.iter().filter(|object| is_upgrade_hook(object)))
        .cloned()
        .collect()
}

fn find<'o>(objects: &'o mut [Value], wanted: &Value) -> &'o mut Value {
    objects
        .iter_mut()
        .rfind(|object| is_same_object(object, wanted))
        .expect("an object of this version")
}

fn release(objects: &[Value]) -> Candidate {
    let action = Action::Object(ObjectAction::Release(yaml::documents(objects)));
    Candidate::of(action.keyword(), "", vec![(0.0, action)])
}

/// Keeps what the layout has added to a running workload, where the release does not change that field.
fn keep_layout(released: &mut Value, before: &Workload<'_>, arranged: &Workload<'_>) {
    let affinity = &arranged.pod()["affinity"];
    if released["spec"]["template"]["spec"]["affinity"] == before.pod()["affinity"] {
        released["spec"]["template"]["spec"]["affinity"] = affinity.clone();
    }
    // kubectl leaves the autoscaler's number only if neither version has one.
    if released["spec"]["replicas"].is_null()
        && before.object["spec"]["replicas"].is_null()
        && let Some(replicas) = arranged.object["spec"].get("replicas")
    {
        released["spec"]["replicas"] = replicas.clone();
    }
}

/// Whether a claim can grow depends on the real cluster's StorageClass, so its growth is not applied.
fn keep_size(claim: &mut Value, running: &[Value]) {
    let Some(old) = running.iter().rfind(|old| is_same_object(old, claim)) else { return };
    let old_size = &old["spec"]["resources"]["requests"]["storage"];
    let size = &mut claim["spec"]["resources"]["requests"]["storage"];
    if quantity::amount(size) > quantity::amount(old_size) {
        size.clone_from(old_size);
    }
}

/// Simulated callers keep using the earlier Service. That is right only if a real caller still has its address.
fn renamed_service(pair: &Pair<'_>, current: &Stage) -> Option<String> {
    let after = pair.after?;
    let (old, new) =
        pair.before?.route.as_ref().zip(after.route.as_ref()).filter(|(old, new)| old != new)?;
    let manifests = &current.scenario.manifests;
    let is_kept =
        manifests.objects.iter().any(|object| object["kind"] == "Service" && key(object) == *old);
    let calls = Calls::of(&current.scenario, &current.settings);
    let hops =
        current.scenario.workload.journeys.iter().flat_map(|journey| calls.hops(&journey.name));
    let hops = Vec::from_iter(hops.filter(|hop| hop.to == after.service));
    let mut callers = hops.iter().filter_map(|hop| manifests.workload(hop.from.as_ref()?));
    let is_still_called = callers.any(|caller| {
        let addresses = manifests.addresses(caller);
        addresses.has(old) && !addresses.has(new)
    });
    (!hops.is_empty() && !is_kept && !is_still_called).then(|| {
        format!("the Service {old} becomes {new}, and a run cannot tell when its clients switch")
    })
}
