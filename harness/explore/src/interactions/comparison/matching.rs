//! Pairs each workload with its earlier version: by name, by its Service, or by its image and its other fields.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use harness_scenario::Calls;
use harness_scenario::manifests::{InstalledWorkload, Manifests, repository};
use serde_json::Value;

use crate::interactions::call_graph::is_reached;
use crate::interactions::fixes::Workload;
use crate::interactions::stage::Stage;

/// The percentage of equal fields that a workload needs if its image was renamed with it.
const FIELDS_MIN: usize = 70;

/// The versions of a workload. At least one exists.
pub(super) struct Pair<'m> {
    pub before: Option<&'m InstalledWorkload>,
    pub after: Option<&'m InstalledWorkload>,
}

/// How alike two workloads are. The fields are in the order of their weight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    has_name: bool,
    has_namespace: bool,
    has_route: bool,
    /// Whether a journey reaches the current one. An unrelated copy must not take its earlier version.
    is_reached: bool,
    has_image: bool,
    /// The share of equal fields, in percent.
    fields: usize,
}

/// Returns the pairs in the order of installation: by their earlier names, and those with one version last.
pub(super) fn pairs<'m>(earlier: &'m Manifests, current: &'m Stage) -> Vec<Pair<'m>> {
    let calls = Calls::of(&current.scenario, &current.settings);
    let old = workloads(earlier);
    let new = workloads(&current.scenario.manifests);
    let mut options = Vec::new();
    for before in &old {
        for after in &new {
            let is_reached = is_reached(&current.scenario, &calls, &after.installed.service);
            let likeness = likeness(before, after, is_reached);
            options.extend(likeness.map(|likeness| (likeness, before.installed, after.installed)));
        }
    }
    options.sort_by_key(|(likeness, ..)| Reverse(*likeness));

    let mut pairs = Vec::<Pair<'m>>::new();
    for (_, before, after) in options {
        if pairs.iter().all(|pair| pair.before != Some(before) && pair.after != Some(after)) {
            pairs.push(Pair { before: Some(before), after: Some(after) });
        }
    }
    for before in old.iter().map(|workload| Some(workload.installed)) {
        if pairs.iter().all(|pair| pair.before != before) {
            pairs.push(Pair { before, after: None });
        }
    }
    for after in new.iter().map(|workload| Some(workload.installed)) {
        if pairs.iter().all(|pair| pair.after != after) {
            pairs.push(Pair { before: None, after });
        }
    }
    pairs.sort_by_key(|pair| {
        let name = pair.before.or(pair.after).map(|workload| &workload.name);
        (pair.before.is_none() || pair.after.is_none(), name)
    });
    keep_namesakes_in_order(&mut pairs, &current.scenario.manifests);
    pairs
}

/// The order of current workloads with one name decides what the scenario calls them, so it must not change.
fn keep_namesakes_in_order(pairs: &mut [Pair<'_>], current: &Manifests) {
    let place = |workload| current.workloads.iter().position(|own| own == workload);
    for first in 0..pairs.len() {
        for second in first + 1..pairs.len() {
            if let (Some(one), Some(other)) = (pairs[first].after, pairs[second].after)
                && one.name == other.name
                && place(one) > place(other)
            {
                pairs.swap(first, second);
            }
        }
    }
}

/// Returns the workloads that exist before the first act, by name.
fn workloads(manifests: &Manifests) -> Vec<Workload<'_>> {
    let all = manifests.workloads.iter().filter_map(|own| Workload::of(manifests, &own.service));
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|workload| &workload.installed.service);
    all
}

/// Returns `None` if the two have neither a name, a Service nor an image in common.
fn likeness(before: &Workload<'_>, after: &Workload<'_>, is_reached: bool) -> Option<Likeness> {
    let has_name = before.installed.name == after.installed.name;
    let has_route =
        before.installed.route.is_some() && before.installed.route == after.installed.route;
    let [old, new] = [before, after].map(fields);
    let fields = 100 * old.intersection(&new).count() / old.union(&new).count();
    let [old_image, new_image] = [before, after].map(|workload| repository(workload.container()));
    let has_image = old_image == new_image
        || anonymous(before, old_image) == anonymous(after, new_image) && fields >= FIELDS_MIN;
    let has_namespace = before.installed.namespace == after.installed.namespace;
    let likeness = Likeness { has_name, has_namespace, has_route, is_reached, has_image, fields };
    (has_name || has_route || has_image).then_some(likeness)
}

/// Removes the workload's name from a text, because a rename often changes it everywhere.
fn anonymous(workload: &Workload<'_>, text: &str) -> String {
    text.replace(&workload.installed.name, "")
}

/// Returns each scalar of a workload's `spec` with its path. Images, labels and annotations change with every release,
/// so they are left out.
fn fields(workload: &Workload<'_>) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    let mut open = vec![(String::new(), &workload.object["spec"])];
    while let Some((path, value)) = open.pop() {
        match value {
            Value::Object(map) => {
                let stable = map.iter().filter(|(key, _)| *key != "image" && *key != "metadata");
                open.extend(stable.map(|(key, inner)| (format!("{path}.{key}"), inner)));
            }
            Value::Array(list) => open.extend(list.iter().map(|inner| (path.clone(), inner))),
            _ => {
                fields.insert(format!("{path}={}", anonymous(workload, &value.to_string())));
            }
        }
    }
    fields
}
