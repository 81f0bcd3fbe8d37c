//! Finds the Services that a failover has moved from one workload to another, whatever the names of the two.
//!
//! The workloads exist in both runs, have the same owner, and share an image up to its tag. So a Service that is stuck
//! on another cluster's database, or on a maintenance page, remains a difference.

use std::collections::BTreeSet;

use apimachinery::items;
use mini_apiserver::kubelet::repository;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::end_state::{Difference, EndState};
use super::tolerance::Tolerance;
use crate::operator::state::services::Namespace;

const WORKLOADS: [&str; 5] = ["deployments", "statefulsets", "daemonsets", "replicasets", "pods"];

/// A Service that ends with another workload than in the baseline.
pub(super) struct MovedService {
    pub name: String,
    /// The names of the workloads in the baseline and in the run.
    pub from: String,
    pub to: String,
    /// The groups of the Service, its Endpoints and its EndpointSlices.
    groups: BTreeSet<String>,
}

impl MovedService {
    /// Returns whether a difference only says which pods the Service selects.
    pub fn explains(&self, difference: &Difference) -> bool {
        let is_of_selection = |place: &str| match difference.group.starts_with("services/") {
            true => place.starts_with("/spec/selector/"),
            false => !place.starts_with("/metadata/"),
        };
        self.groups.contains(&difference.group) && difference.place().is_some_and(is_of_selection)
    }
}

pub(super) fn find(
    end: &EndState,
    baseline: &EndState,
    tolerance: &Tolerance,
) -> Vec<MovedService> {
    let services = end.written().filter(|(key, _)| key.starts_with("services/"));
    services
        .filter_map(|(_, service)| find_move(service.value(), end, baseline, tolerance))
        .collect()
}

fn find_move(
    service: &Value,
    end: &EndState,
    baseline: &EndState,
    tolerance: &Tolerance,
) -> Option<MovedService> {
    let namespace = text(service, "/metadata/namespace");
    let before = Namespace { objects: &baseline.objects, name: namespace };
    let after = Namespace { objects: &end.objects, name: namespace };
    let (from, to) = (before.backend(name(service))?, after.backend(name(service))?);
    let is_failover = name(from) != name(to)
        && exists(from, after)
        && exists(to, before)
        && owner(from) == owner(to)
        && !repositories(from).is_disjoint(&repositories(to));
    is_failover.then(|| MovedService {
        name: name(service).to_owned(),
        from: name(from).to_owned(),
        to: name(to).to_owned(),
        groups: groups_of(service, end, tolerance),
    })
}

fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

fn exists(workload: &Value, namespace: Namespace<'_>) -> bool {
    WORKLOADS.iter().any(|resource| namespace.get(resource, name(workload)).is_some())
}

/// Returns the kind and the name, because uids differ between runs.
fn owner(workload: &Value) -> [&Value; 2] {
    ["kind", "name"].map(|key| &workload["metadata"]["ownerReferences"][0][key])
}

fn repositories(workload: &Value) -> BTreeSet<&str> {
    let pod = workload["spec"].get("template").unwrap_or(workload);
    items(&pod["spec"]["containers"])
        .map(|container| repository(text(container, "/image")))
        .collect()
}

fn groups_of(service: &Value, end: &EndState, tolerance: &Tolerance) -> BTreeSet<String> {
    let mut groups = BTreeSet::new();
    for (group, objects) in end.by_group(tolerance) {
        let meta = &objects[0]["metadata"];
        let service_name = match group.split('/').next() {
            Some("services" | "endpoints") => &meta["name"],
            Some("endpointslices") => &meta["labels"]["kubernetes.io/service-name"],
            _ => continue,
        };
        if service_name == name(service) && meta["namespace"] == service["metadata"]["namespace"] {
            groups.insert(group);
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::state;
    use crate::operator::compare::failover::{self, Loss};

    type Cluster = BTreeMap<String, Value>;

    /// Two StatefulSets with one pod each, and a Service for the one at `active`. Their labels do not follow their names.
    fn cluster(names: [&str; 2], active: usize) -> Cluster {
        let mut objects = Cluster::new();
        let mut add = |resource: &str, name: &str, mut object: Value| {
            object["metadata"]["name"] = name.into();
            object["metadata"]["namespace"] = "d".into();
            objects.insert(format!("{resource}/d/{name}"), object);
        };
        for (index, name) in names.into_iter().enumerate() {
            let spec = json!({ "containers": [{ "image": format!("db:{index}") }] });
            let owner = json!({ "ownerReferences": [{ "kind": "Db", "name": "one" }] });
            let workload = json!({ "metadata": owner, "spec": { "template": { "spec": spec } } });
            add("statefulsets", name, workload);
            let owner = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": name });
            let labels = json!({ "app": "db", "site": index.to_string() });
            let meta = json!({ "labels": labels, "ownerReferences": [owner] });
            let status = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
            let pod = json!({ "metadata": meta, "spec": spec, "status": status });
            add("pods", &format!("{name}-0"), pod);
        }
        let spec = json!({ "selector": { "site": active.to_string() }, "ports": [{ "port": 1 }] });
        add("services", "sql", json!({ "spec": spec }));
        let target = json!({ "name": format!("{}-0", names[active]) });
        let address = json!({ "ip": format!("10.0.0.{active}"), "targetRef": target });
        add("endpoints", "sql", json!({ "subsets": [{ "addresses": [address] }] }));
        add("a.io/dbs", "one", json!({ "status": { "active": names[active], "ready": 2 } }));
        objects
    }

    fn passes(end: Cluster, baseline: Cluster, is_fault: bool) -> bool {
        let loss = Loss { children: Vec::new(), count: 1, is_fault };
        failover::find(&state(end), &state(baseline), &Tolerance::default(), &loss)
            .is_some_and(|it| it.differences.is_empty())
    }

    #[test]
    fn service_may_move_between_workloads_with_any_names_after_a_fault() {
        for names in
            [["east", "west"], ["main", "hot-standby"], ["blue-db", "green-db"], ["db", "db-spare"]]
        {
            assert!(passes(cluster(names, 1), cluster(names, 0), true), "{names:?}");
            assert!(!passes(cluster(names, 1), cluster(names, 0), false), "{names:?}");
        }
    }

    #[test]
    fn move_explains_nothing_else_and_needs_a_ready_peer() {
        const NAMES: [&str; 2] = ["east", "west"];
        // The last column says whether the baseline has the same value.
        for (key, pointer, value, is_in_both) in [
            ("statefulsets/d/west", "/metadata/ownerReferences/0/name", json!("two"), true),
            ("statefulsets/d/west", "/spec/template/spec/containers/0/image", json!("web"), true),
            ("pods/d/west-0", "/status/conditions/0/status", json!("False"), true),
            ("pods/d/east-0", "/status/conditions/0/status", json!("False"), false),
            ("services/d/sql", "/spec/selector", json!({ "app": "db" }), false),
            ("services/d/sql", "/spec/selector", json!({ "app": "none" }), false),
            ("services/d/sql", "/spec/ports/0/port", json!(2), false),
            ("endpoints/d/sql", "/subsets", json!([]), false),
            ("a.io/dbs/d/one", "/status/ready", json!(1), false),
        ] {
            let (mut end, mut baseline) = (cluster(NAMES, 1), cluster(NAMES, 0));
            for objects in [&mut end].into_iter().chain(is_in_both.then_some(&mut baseline)) {
                let field = objects.get_mut(key).and_then(|object| object.pointer_mut(pointer));
                *field.expect("it exists") = value.clone();
            }
            assert!(!passes(end, baseline, true), "{key}: {pointer} = {value}");
        }
    }
}
