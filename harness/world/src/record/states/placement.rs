//! Why no node takes a pod.

use harness_scenario::outcome::Link;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::{Action, ChangeAction};
use mini_apiserver::rest_client::accessors::items;
use serde_json::Value;

use super::objects::Pod;
use super::{Finding, Tracer, state};

impl<'r> Tracer<'r> {
    /// Returns why a pod has no node.
    pub(super) fn unplaced(self, pod: &Pod, time: f64) -> Option<Finding> {
        let Some(now) = pod.at(time).filter(|it| !it.reason.is_empty()) else {
            return self.control_plane_down((pod.created(), time));
        };
        // This is kube-scheduler's wording, and can come from the real binary. The API has no field for it.
        let why = now.message.split(". ").next().unwrap_or_default().trim_end_matches('.');
        let owner = if self.scenario.services.iter().any(|it| it.name == pod.service) {
            format!("of {} ", pod.service)
        } else {
            String::new()
        };
        let at = pod.first(f64::MIN, |it| !it.reason.is_empty()).unwrap_or(time);
        let entry = self.series_of(kinds::POD_PENDING, &pod.service, at).and_then(|it| it.entry);
        let found = Finding::of(Link {
            entry,
            ..state(at, kinds::POD_PENDING, format!("no node takes the new pods {owner}({why})"))
        });
        let cordons = |it: &Action| {
            matches!(it, Action::Change(ChangeAction::Drain(_) | ChangeAction::UpgradeNodes(..)))
        };
        let cordon =
            self.last_step(at, cordons).filter(|_| why.contains("unschedulable")).map(Finding::of);
        let mut nodes = self.workers().filter(|_| why.contains("taint"));
        let lost = nodes.find_map(|node| self.lost_node(node, at));
        let placement = |spec: &Value| {
            let spec = &spec["template"]["spec"];
            let sizes =
                items(spec, "/containers").iter().map(|it| it["resources"]["requests"].clone());
            Vec::from_iter(
                sizes.chain(
                    ["nodeSelector", "affinity", "tolerations", "topologySpreadConstraints"]
                        .map(|it| spec[it].clone()),
                ),
            )
        };
        let moved = self
            .last_change(&pod.service, pod.created(), |old, new| placement(old) != placement(new));
        let is_full = why.contains("Insufficient") || why.contains("Too many");
        let crowding = self
            .crowding(&pod.service, at)
            .filter(|_| is_full && moved.is_none() && cordon.is_none() && lost.is_none());
        let added = self.all(kinds::NODE_ADDED).iter().map(|it| self.link(*it));
        let room = self.later(at, |it| matches!(it, Action::Change(ChangeAction::Uncordon(_))));
        let is_unfit = why.contains("affinity") || why.contains("taint");
        let patches =
            self.writers(|it| is_unfit && it.resource == "nodes" && it.at > at).into_iter();
        let patches = patches
            .filter(|it| matches!(it.step.and_then(|n| self.action(n)), Some(Action::Object(_))));
        let freed = self.others(&pod.service).flat_map(|it| {
            self.changes(it, |old, new| new["replicas"].as_u64() < old["replicas"].as_u64())
        });
        let placed = pod.first(at, |it| !it.node.is_empty()).unwrap_or(f64::MAX);
        let reliefs =
            added.chain(room).chain(patches).chain(freed.filter(|_| is_full).map(|it| it.1));
        let reliefs = reliefs.filter(|it| it.at <= placed);
        // The scheduler gives only the first reason of each node, so that node may not fit in any case.
        let is_inferred = moved.is_some() && (cordon.is_some() || lost.is_some());
        Some(
            Finding { is_inferred, ..found }
                .after(cordon)
                .after(lost)
                .after(crowding)
                .after(moved.map(Finding::of))
                .relieved_by(reliefs),
        )
    }

    /// Returns the other services that have pods.
    fn others(self, service: &str) -> impl Iterator<Item = &'r str> {
        let all = std::collections::BTreeSet::from_iter(
            self.objects.pods.iter().map(|pod| &*pod.service),
        );
        all.into_iter().filter(move |it| *it != service)
    }

    /// Returns the names of the workers.
    pub(super) fn workers(self) -> impl Iterator<Item = &'r str> {
        self.outcome.machines.iter().map(|it| &*it.name).filter(|it| it.starts_with("node-"))
    }

    /// Returns the last change that has asked for more room on the nodes.
    pub(super) fn crowding(self, service: &str, time: f64) -> Option<Finding> {
        let grows = |old: &Value, new: &Value| {
            let [old_pod, new_pod] = [old, new].map(|it| &it["template"]["spec"]);
            new["replicas"].as_u64() > old["replicas"].as_u64()
                || old_pod["priorityClassName"] != new_pod["priorityClassName"]
                || old_pod["containers"][0]["resources"] != new_pod["containers"][0]["resources"]
        };
        let all =
            self.others(service).flat_map(|it| self.changes(it, grows)).filter(|it| it.0 <= time);
        Some(Finding::of(all.max_by(|one, other| one.0.total_cmp(&other.0))?.1).inferred())
    }
}
