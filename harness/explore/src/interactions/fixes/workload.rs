//! Reads a workload and the objects that refer to it.

use apimachinery::items;
use apimachinery::selector::Selector;
use harness_scenario::manifests::{
    InstalledWorkload, Manifests, is_data_path, is_data_store, main_container, server_containers,
};
use serde_json::Value;

/// Returns whether another replica cannot take over a service's work.
pub(in crate::interactions) fn has_own_data(manifests: &Manifests, service: &str) -> bool {
    Workload::of(manifests, service).is_some_and(|it| it.has_own_data())
}

pub(in crate::interactions) struct Workload<'m> {
    pub installed: &'m InstalledWorkload,
    pub object: &'m Value,
    manifests: &'m Manifests,
}

impl<'m> Workload<'m> {
    pub fn of(manifests: &'m Manifests, service: &str) -> Option<Self> {
        let installed = manifests.workload(service)?;
        let object = manifests.objects.iter().rfind(|object| installed.is_defined_by(object))?;
        Some(Workload { installed, object, manifests })
    }

    pub fn pod(&self) -> &'m Value {
        &self.object["spec"]["template"]["spec"]
    }

    pub fn container(&self) -> &'m Value {
        main_container(&self.object["spec"]["template"], &self.installed.name)
    }

    /// Returns the objects of a kind in its namespace.
    pub fn neighbours(&self, kind: &'static str) -> impl Iterator<Item = &'m Value> {
        let objects = self.manifests.objects.iter().filter(move |it| it["kind"] == kind);
        objects.filter(|it| it["metadata"]["namespace"] == self.installed.namespace)
    }

    pub fn autoscaler(&self) -> Option<&'m Value> {
        self.neighbours("HorizontalPodAutoscaler").find(|it| {
            let target = &it["spec"]["scaleTargetRef"];
            target["kind"] == self.installed.kind && target["name"] == self.installed.name
        })
    }

    pub fn labels(&self) -> &'m Value {
        &self.object["spec"]["template"]["metadata"]["labels"]
    }

    /// Returns the disruption budgets that cover its pods.
    pub fn budgets(&self) -> impl Iterator<Item = &'m Value> {
        self.neighbours("PodDisruptionBudget").filter(|budget| {
            let selector = &budget["spec"]["selector"];
            !selector.is_null() && Selector::of_labels(selector).matches_labels(self.labels())
        })
    }

    /// Returns the Service through which it is called.
    pub fn route(&self) -> Option<&'m Value> {
        let name = self.installed.route.as_ref()?.split('/').nth(1)?;
        self.neighbours("Service").find(|service| service["metadata"]["name"] == name)
    }

    /// Returns its guaranteed number of pods, or `None` for a DaemonSet.
    pub fn replicas(&self) -> Option<u64> {
        let minimum = self.autoscaler().map(|it| it["spec"]["minReplicas"].as_u64().unwrap_or(1));
        minimum.or(self.installed.replicas.map(u64::from))
    }

    /// Returns the port for a probe of its main container: its Service's target, unless that is a sidecar's
    /// port. A probe can name only the ports of its own container, and a proxy listens before the program does.
    pub fn probe_port(&self) -> Option<&'m Value> {
        let own = self.container()["ports"][0].get("containerPort");
        let port = self.route().map(|service| &service["spec"]["ports"][0]);
        let Some(target) = port.and_then(|port| port.get("targetPort").or(port.get("port"))) else {
            return own;
        };
        let is_target = |port: &&Value| port["name"] == *target || port["containerPort"] == *target;
        if items(&self.container()["ports"]).any(|port| is_target(&port)) {
            return Some(target);
        }
        let containers = server_containers(&self.object["spec"]["template"]);
        match containers.flat_map(|container| items(&container["ports"])).find(is_target) {
            Some(sidecars) => own.or(sidecars.get("containerPort")),
            None if target.is_number() => Some(target),
            None => own,
        }
    }

    /// Whether a second replica would have other data. The simulation cannot show that harm.
    pub fn has_own_data(&self) -> bool {
        self.installed.kind == "StatefulSet"
            || is_data_store(self.container())
            || items(&self.pod()["volumes"]).any(|it| self.holds_data(it))
    }

    fn holds_data(&self, volume: &Value) -> bool {
        let mounts = items(&self.container()["volumeMounts"]);
        let writable = mounts.filter(|it| it["name"] == volume["name"] && it["readOnly"] != true);
        let mut paths = writable.filter_map(|it| it["mountPath"].as_str());
        match volume.get("emptyDir").or(volume.get("hostPath")) {
            // Most of these are scratch space.
            Some(_) => paths.any(is_data_path),
            None => volume.get("persistentVolumeClaim").or(volume.get("ephemeral")).is_some(),
        }
    }
}
