//! Reads who serves a Service, and who could.

use std::collections::BTreeSet;
use std::sync::Arc;

use apimachinery::items;
use mini_apiserver::rest_client::accessors::text;
use serde_json::Value;

use super::fields::{mentions, words};
use super::objects::{Objects, Stored};
use crate::text::without_random;

/// The usual names of roles, in selectors and at the end of Service names.
const PRIMARY: [&str; 6] = ["primary", "master", "leader", "active", "rw", "write"];
const STANDBY: [&str; 9] =
    ["replica", "repl", "slave", "standby", "secondary", "follower", "ro", "read", "readonly"];
/// The longest chain of owners above a pod.
const OWNERS_MAX: usize = 4;

/// The objects of one namespace.
#[derive(Clone, Copy)]
pub(crate) struct Namespace<'a> {
    pub objects: &'a Objects,
    pub name: &'a str,
}

pub(crate) fn is_ready(pod: &Stored) -> bool {
    let mut conditions = items(&pod.value()["status"]["conditions"]);
    pod.is_alive() && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

fn selector(service: &Value) -> impl Iterator<Item = (&String, &Value)> {
    service["spec"]["selector"].as_object().into_iter().flatten()
}

/// Counts the labels that would have to change for a Service to select a pod.
fn mismatches(service: &Value, pod: &Value) -> usize {
    selector(service).filter(|(key, value)| pod["metadata"]["labels"][key] != **value).count()
}

/// Returns whether a Service is meant for the primary, and whether it is meant for the other members.
fn role(service: &Value) -> [bool; 2] {
    let names =
        selector(service).filter_map(|it| it.1.as_str()).chain([text(service, "/metadata/name")]);
    let ends = Vec::from_iter(names.filter_map(|it| it.rsplit('-').next())).join(" ");
    let is_primary = mentions(&ends, &PRIMARY);
    [is_primary, !is_primary && mentions(&ends, &STANDBY)]
}

/// Returns what the names of a pod and of its containers share with those of its replicas.
fn family(pod: &Value) -> Vec<String> {
    let meta = &pod["metadata"];
    let own = meta["generateName"].as_str().unwrap_or(text(meta, "/name"));
    let own = own.replace(text(meta, "/labels/pod-template-hash"), "");
    let names = items(&pod["spec"]["containers"]).map(|it| text(it, "/name")).chain([own.as_str()]);
    let all = names.flat_map(|it| words(&without_random(it)));
    all.filter(|it| it.len() > 1 && !mentions(it, &PRIMARY) && !mentions(it, &STANDBY)).collect()
}

impl<'a> Namespace<'a> {
    pub fn list(self, resource: &str) -> impl Iterator<Item = &'a Arc<Stored>> + use<'a> {
        // '0' follows '/'.
        let [start, end] = ['/', '0'].map(|it| format!("{resource}/{}{it}", self.name));
        self.objects.stored.range(start..end).map(|(_, it)| it)
    }

    pub fn get(self, resource: &str, name: &str) -> Option<&'a Value> {
        self.objects.stored.get(&format!("{resource}/{}/{name}", self.name)).map(|it| it.value())
    }

    /// Returns the ready addresses of a Service. An operator that manages them itself writes either resource.
    pub fn ready_addresses(self, service: &str) -> BTreeSet<&'a str> {
        let subsets =
            self.get("endpoints", service).into_iter().flat_map(|it| items(&it["subsets"]));
        let listed = subsets.flat_map(|it| items(&it["addresses"])).map(|it| &it["ip"]);
        let slices = self.list("endpointslices").map(|it| it.value());
        let slices =
            slices.filter(|it| it["metadata"]["labels"]["kubernetes.io/service-name"] == service);
        let ready = slices
            .flat_map(|it| items(&it["endpoints"]))
            .filter(|it| it["conditions"]["ready"] != false);
        let all = listed.chain(ready.flat_map(|it| items(&it["addresses"])));
        let exists = self.get("services", service).is_some();
        all.filter_map(Value::as_str).filter(|_| exists).collect()
    }

    /// Returns the uid of the custom resource or other object that owns a pod's workload.
    pub fn root_owner(self, pod: &Value) -> String {
        text(self.workload(pod), "/metadata/ownerReferences/0/uid").to_owned()
    }

    /// Returns the Deployment or other workload of a pod, or else the pod itself.
    fn workload<'b>(self, pod: &'b Value) -> &'b Value
    where
        'a: 'b,
    {
        let mut object = pod;
        for _ in 0..OWNERS_MAX {
            let owner = &object["metadata"]["ownerReferences"][0];
            let resource = format!("{}s", text(owner, "/kind").to_lowercase());
            let is_workload = owner["apiVersion"] == "apps/v1";
            let Some(workload) = self.get(&resource, text(owner, "/name")).filter(|_| is_workload)
            else {
                break;
            };
            object = workload;
        }
        object
    }

    /// Returns the workload behind a Service, if the Service selects only ready pods of that workload and serves them.
    pub fn backend(self, name: &str) -> Option<&'a Value> {
        let service = self.get("services", name).filter(|it| selector(it).next().is_some())?;
        let pods = self.list("pods").filter(|pod| mismatches(service, pod.value()) == 0);
        let pods = Vec::from_iter(pods);
        let workload = self.workload(pods.first()?.value());
        let is_whole =
            pods.iter().all(|pod| is_ready(pod) && self.workload(pod.value()) == workload);
        (is_whole && !self.ready_addresses(name).is_empty()).then_some(workload)
    }

    /// Returns a ready pod that could serve in place of `former`, whose root owner is `owner`.
    pub fn find_replica(self, service: &str, former: &Value, owner: &str) -> Option<&'a str> {
        // Nobody demotes a primary to refill the Service for its replicas.
        let service = self.get("services", service).filter(|it| !role(it)[1])?;
        // Members that each have their own Service, such as brokers or shards, do not stand in for each other.
        let is_taken = |pod: &Value| {
            self.list("services").map(|it| it.value()).any(|other| {
                let [own, its] =
                    [service, other].map(|it| Vec::from_iter(selector(it).map(|it| it.0)));
                own == its
                    && role(service) == role(other)
                    && mismatches(other, pod) < mismatches(service, pod)
            })
        };
        let mut ready = self.list("pods").filter(|it| is_ready(it)).map(|it| it.value());
        let replica = ready.find(|it| {
            mismatches(service, it) <= 1
                && family(it) == family(former)
                && self.root_owner(it) == owner
                && !is_taken(it)
        });
        replica.map(|it| text(it, "/metadata/name"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_free_peer_can_take_over() {
        let pod = |name: &str, owner: &str, label: &str| {
            let meta = json!({ "name": name, "labels": { "is": label }, "ownerReferences": [{ "uid": owner }] });
            json!({ "metadata": meta, "status": { "conditions": [{ "type": "Ready", "status": "True" }] } })
        };
        // The selected label of the empty Service and of another one, and the ready pod.
        for (labels, ready, can_take_over) in [
            (["primary", "replica"], pod("db-1", "x", "replica"), true),
            (["db-0", "none"], pod("db-1", "x", "db-1"), true),
            (["primary", "none"], pod("db-standby-0", "x", "standby"), true),
            (["replica", "primary"], pod("db-1", "x", "primary"), false),
            (["db-0", "db-1"], pod("db-1", "x", "db-1"), false),
            (["db", "none"], pod("web-0", "x", "web"), false),
            (["primary", "none"], pod("db-1", "y", "replica"), false),
        ] {
            let service = |it: &str| {
                (format!("services/d/{it}"), json!({ "spec": { "selector": { "is": it } } }))
            };
            let all =
                labels.map(service).into_iter().chain([("pods/d/p".to_owned(), ready.clone())]);
            let objects = Objects {
                stored: all.map(|(key, it)| (key, Stored::of_value(it, None))).collect(),
            };
            let found = Namespace { objects: &objects, name: "d" }.find_replica(
                labels[0],
                &pod("db-0", "x", labels[0]),
                "x",
            );
            assert_eq!(found.is_some(), can_take_over, "{labels:?}: {ready}");
        }
    }
}
