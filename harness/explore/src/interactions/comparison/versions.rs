//! Puts both versions of the manifests into the current scenario, with their workloads in one order.
//!
//! The scenario is written for the current manifests. For the earlier ones, its service names are translated, and
//! they borrow what the scenario now needs: workloads that journeys reach, and objects that pods refer to.

use std::collections::BTreeMap;

use harness_scenario::Calls;
use harness_scenario::manifests::{InstalledWorkload, Manifests, texts_below};
use serde_json::Value;

use super::matching::{self, Pair};
use crate::interactions::call_graph::is_reached;
use crate::interactions::fixes::Workload;
use crate::interactions::objects::{self, identity, text};
use crate::interactions::restart::parsed_kinds;
use crate::interactions::stage::Stage;

/// The kinds that a pod can wait for. `anatomy new` generates them for the current manifests only.
const PREREQUISITES: [&str; 7] = [
    "ConfigMap",
    "Node",
    "PersistentVolumeClaim",
    "PriorityClass",
    "Secret",
    "ServiceAccount",
    "StorageClass",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Earlier,
    Current,
}

impl Version {
    pub fn name(self) -> &'static str {
        match self {
            Version::Earlier => "earlier",
            Version::Current => "current",
        }
    }
}

pub(super) struct Versions {
    pub before: Stage,
    pub after: Stage,
    /// The service name in `before` for each one in `after`, or `None` if `before` lacks the workload.
    pub earlier_names: BTreeMap<String, Option<String>>,
}

impl Versions {
    pub fn stage(&self, version: Version) -> &Stage {
        match version {
            Version::Earlier => &self.before,
            Version::Current => &self.after,
        }
    }
}

/// Returns the current scenario with the earlier manifests.
pub(in crate::interactions) fn earlier_version(
    current: &Stage,
    earlier: &Manifests,
) -> Result<Stage, String> {
    Ok(both(current, earlier, &matching::pairs(earlier, current))?.before)
}

pub(super) fn both(
    stage: &Stage,
    earlier: &Manifests,
    pairs: &[Pair<'_>],
) -> Result<Versions, String> {
    let mut stage = stage.clone();
    // An experiment is one operation, so it has no gap.
    stage.timing.gap = 0;
    let current = &stage.scenario.manifests;
    let calls = Calls::of(&stage.scenario, &stage.settings);

    let mut completed = earlier.clone();
    let mut needed = Vec::from_iter(
        current.objects.iter().filter(|object| PREREQUISITES.contains(&text(&object["kind"]))),
    );
    // An object that pods parse can be the change's defect, so it is borrowed only if an earlier object names it.
    let parsed = parsed_kinds(&stage.scenario);
    let named = Vec::from_iter(earlier.objects.iter().flat_map(|object| texts_below(object, &[])));
    needed.retain(|object| {
        parsed.iter().all(|kind| object["kind"] != **kind)
            || named.contains(&text(&object["metadata"]["name"]))
    });
    for pair in pairs {
        let Some(after) = pair.after.and_then(|after| Workload::of(current, &after.service)) else {
            continue;
        };
        if !is_reached(&stage.scenario, &calls, &after.installed.service) {
            continue;
        }
        if pair.before.is_none() {
            needed.push(after.object);
            completed.workloads.push(after.installed.clone());
        }
        if pair.before.is_none_or(|before| before.route.is_none()) {
            needed.extend(after.route());
        }
    }
    for object in needed {
        if earlier.objects.iter().all(|known| identity(known) != identity(object)) {
            completed.objects.push(object.clone());
        }
    }

    let old = Vec::from_iter(pairs.iter().filter_map(|pair| pair.before.or(pair.after)));
    let new = Vec::from_iter(pairs.iter().filter_map(|pair| pair.after));
    let objects = in_order(&completed, &old);
    let earlier_names = earlier_names(pairs, &objects);
    let mut editor = stage.editor();
    editor.rename_services(current, &|name| match earlier_names.get(name) {
        Some(earlier) => earlier.clone(),
        // The earlier manifests can lack a sidecar.
        None => {
            let is_installed = current.hosts(name).any(|host| host.is_installed);
            (!is_installed || completed.has_service(name)).then(|| name.to_owned())
        }
    });
    Ok(Versions {
        before: stage.edited(editor, objects)?,
        after: stage.edited(stage.editor(), in_order(current, &new))?,
        earlier_names,
    })
}

/// Derives the names from the earlier objects in their new order, which decides the names of namesakes.
fn earlier_names(pairs: &[Pair<'_>], objects: &[Value]) -> BTreeMap<String, Option<String>> {
    let installed = InstalledWorkload::among(objects, objects.len());
    let mut names = BTreeMap::new();
    for pair in pairs {
        let Some(after) = pair.after else { continue };
        let path = pair.before.unwrap_or(after).path();
        let earlier = installed.iter().find(|workload| workload.path() == path);
        names.insert(after.service.clone(), earlier.map(|workload| workload.service.clone()));
    }
    names
}

/// Returns the sorted objects, with the workloads in this order.
fn in_order(manifests: &Manifests, workloads: &[&InstalledWorkload]) -> Vec<Value> {
    let mut objects = objects::sorted(manifests);
    objects.sort_by_cached_key(|object| workloads.iter().position(|own| own.is_defined_by(object)));
    objects
}
