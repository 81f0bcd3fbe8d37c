//! The standard manifest edits, and when each applies.

use apimachinery::items;
use harness_scenario::manifests::Manifests;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::edit::Edit;
use super::workload::Workload;
use crate::interactions::disruption::Disruption;
use crate::interactions::objects::identity;

const PRE_STOP_SECONDS: u64 = 5;
const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// A kind of edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remedy {
    Replica,
    DisruptionBudget,
    Spread,
    ReadinessProbe,
    PreStop,
    RolloutStrategy,
    PullPolicy,
}

/// Counts the settings that make a service a promising target for rollouts and restarts.
pub fn risks(manifests: &Manifests, service: &str) -> usize {
    let Some(workload) = Workload::of(manifests, service) else { return 0 };
    let remedies = [Remedy::ReadinessProbe, Remedy::RolloutStrategy, Remedy::PullPolicy];
    remedies.iter().filter_map(|it| it.edit(&workload)).count()
        + usize::from(workload.has_own_data())
}

impl Remedy {
    pub(super) const ALL: [Self; 7] = [
        Self::Replica,
        Self::DisruptionBudget,
        Self::Spread,
        Self::ReadinessProbe,
        Self::PreStop,
        Self::RolloutStrategy,
        Self::PullPolicy,
    ];

    /// Returns its name in a sentence.
    pub fn name(self) -> &'static str {
        match self {
            Self::Replica => "another replica",
            Self::DisruptionBudget => "a disruption budget",
            Self::Spread => "spreading",
            Self::ReadinessProbe => "a readiness probe",
            Self::PreStop => "a preStop delay",
            Self::RolloutStrategy => "the rollout strategy",
            Self::PullPolicy => "the pull policy",
        }
    }

    /// Whether Kubernetes consults this setting during a disruption.
    pub(super) fn can_affect(self, disruption: Disruption) -> bool {
        use Disruption::{Eviction, RegistryOutage, Removal, Rollout, ScaleDown};
        match self {
            Self::Replica | Self::ReadinessProbe => true,
            Self::DisruptionBudget => disruption == Eviction,
            Self::Spread => disruption.depends_on_placement(),
            Self::PreStop => matches!(disruption, Eviction | Rollout | ScaleDown | Removal),
            Self::RolloutStrategy => disruption == Rollout,
            Self::PullPolicy => disruption == RegistryOutage,
        }
    }

    /// Returns the edit for a workload, unless the workload has the setting or cannot use it.
    pub(super) fn edit(self, workload: &Workload<'_>) -> Option<Edit> {
        let Change { text, patches } = match self {
            Self::Replica => replica(workload),
            Self::DisruptionBudget => budget(workload),
            Self::Spread => spread(workload),
            Self::ReadinessProbe => readiness_probe(workload),
            Self::PreStop => pre_stop(workload),
            Self::RolloutStrategy => rollout_strategy(workload),
            Self::PullPolicy => pull_policy(workload),
        }?;
        Some(Edit { remedy: self, service: workload.installed.service.clone(), text, patches })
    }
}

struct Change {
    text: String,
    patches: Vec<Value>,
}

impl Change {
    fn of(text: &str, object: &Value, spec: Value) -> Self {
        Change { text: text.to_owned(), patches: vec![patch(object, spec)] }
    }

    fn of_pod(text: &str, workload: &Workload<'_>, spec: Value) -> Self {
        Self::of(text, workload.object, json!({ "template": { "spec": spec } }))
    }

    fn of_container(text: &str, workload: &Workload<'_>, fields: Value) -> Self {
        let containers =
            containers(workload, "containers", &fields, |it| it == workload.container());
        Self::of_pod(text, workload, json!({ "containers": containers }))
    }
}

fn patch(object: &Value, spec: Value) -> Value {
    let mut patch = identity(object);
    patch["spec"] = spec;
    patch
}

/// Returns the patch that gives `fields` to some containers of a list. It names the others too, because a
/// merge can move the named ones to the front.
fn containers(
    workload: &Workload<'_>,
    list: &str,
    fields: &Value,
    is_edited: impl Fn(&Value) -> bool,
) -> Value {
    let patches = items(&workload.pod()[list]).map(|container| {
        let mut patch = if is_edited(container) { fields.clone() } else { json!({}) };
        patch["name"] = container["name"].clone();
        patch
    });
    patches.collect()
}

/// Resolves a number or a percentage of `replicas`, without rounding.
fn pods(amount: &Value, replicas: u64) -> Option<f64> {
    let percent = amount.as_str().and_then(|it| it.strip_suffix('%')?.parse::<f64>().ok());
    amount.as_f64().or(percent.map(|it| it * replicas as f64 / 100.0))
}

/// Returns the number of replicas, if the workload has several or can get a second one.
fn redundancy(workload: &Workload<'_>) -> Option<u64> {
    workload.replicas().filter(|it| *it > 1 || !workload.has_own_data()).map(|it| it.max(2))
}

fn replica(workload: &Workload<'_>) -> Option<Change> {
    let replicas = workload.replicas().filter(|_| !workload.has_own_data())? + 1;
    let own = json!({ "replicas": replicas });
    let Some(autoscaler) = workload.autoscaler() else {
        return Some(Change::of(&format!("replicas: {replicas}"), workload.object, own));
    };
    let maximum = autoscaler["spec"]["maxReplicas"].as_u64().max(Some(replicas));
    let range = json!({ "minReplicas": replicas, "maxReplicas": maximum });
    let mut change = Change::of(&format!("minReplicas: {replicas}"), autoscaler, range);
    if workload.object["spec"]["replicas"].as_u64().is_some_and(|it| it < replicas) {
        change.patches.push(patch(workload.object, own));
    }
    Some(change)
}

fn budget(workload: &Workload<'_>) -> Option<Change> {
    const TEXT: &str = "a PodDisruptionBudget with maxUnavailable: 1";
    let replicas = redundancy(workload)?;
    // The eviction API refuses a pod with two budgets, so an existing one is tightened.
    if let Some(budget) = workload.budgets().next() {
        let [most, least] = ["maxUnavailable", "minAvailable"]
            .map(|key| pods(&budget["spec"][key], replicas).map(f64::ceil));
        let allowed = most.unwrap_or(replicas as f64 - least.unwrap_or(0.0));
        let spec = json!({ "minAvailable": null, "maxUnavailable": 1 });
        return (allowed > 1.0).then(|| Change::of(TEXT, budget, spec));
    }
    let mut name = workload.installed.name.clone();
    while workload.neighbours("PodDisruptionBudget").any(|it| it["metadata"]["name"] == name) {
        name += "-pods";
    }
    let metadata = json!({ "name": name, "namespace": workload.installed.namespace });
    let budget =
        json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata });
    let spec = json!({ "maxUnavailable": 1, "selector": workload.object["spec"]["selector"] });
    Some(Change::of(TEXT, &budget, spec))
}

fn spread(workload: &Workload<'_>) -> Option<Change> {
    redundancy(workload)?;
    let existing = &workload.pod()["topologySpreadConstraints"];
    let missing = [HOSTNAME, ZONE]
        .into_iter()
        .filter(|key| items(existing).all(|it| it["topologyKey"] != *key));
    let constraints = Vec::from_iter(missing.map(|key| {
        // A strict zone rule would stop all pods in a cluster without zone labels.
        let action = if key == HOSTNAME { "DoNotSchedule" } else { "ScheduleAnyway" };
        json!({
            "topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": action,
            "nodeTaintsPolicy": "Honor", "labelSelector": workload.object["spec"]["selector"],
        })
    }));
    let spec = json!({ "topologySpreadConstraints": constraints });
    (!constraints.is_empty()).then(|| Change::of_pod("topologySpreadConstraints", workload, spec))
}

fn readiness_probe(workload: &Workload<'_>) -> Option<Change> {
    let port =
        workload.probe_port().filter(|_| workload.container()["readinessProbe"].is_null())?;
    let probe = json!({ "readinessProbe": { "tcpSocket": { "port": port }, "periodSeconds": 5 } });
    Some(Change::of_container("a readinessProbe", workload, probe))
}

fn pre_stop(workload: &Workload<'_>) -> Option<Change> {
    // The apiserver rejects a sleep that outlasts the grace period.
    let grace = workload.pod()["terminationGracePeriodSeconds"].as_u64().unwrap_or(30);
    let seconds = PRE_STOP_SECONDS.min(grace / 2);
    let hook = json!({ "lifecycle": { "preStop": { "sleep": { "seconds": seconds } } } });
    (seconds > 0 && workload.container()["lifecycle"]["preStop"].is_null())
        .then(|| Change::of_container(&format!("a preStop sleep of {seconds} s"), workload, hook))
}

fn rollout_strategy(workload: &Workload<'_>) -> Option<Change> {
    // A surge is an extra replica too.
    let replicas = workload.replicas().filter(|_| !workload.has_own_data())?;
    let strategy = &workload.object["spec"]["strategy"];
    let [unavailable, surge] = ["maxUnavailable", "maxSurge"].map(|key| {
        pods(&strategy["rollingUpdate"][key], replicas).unwrap_or(replicas as f64 / 4.0)
    });
    let limits = json!({ "maxUnavailable": 0, "maxSurge": 1 });
    let spec = json!({ "strategy": { "type": "RollingUpdate", "rollingUpdate": limits } });
    (strategy["type"] == "Recreate" || unavailable >= 1.0 || surge == 0.0)
        .then(|| Change::of("RollingUpdate with maxUnavailable: 0", workload.object, spec))
}

fn pull_policy(workload: &Workload<'_>) -> Option<Change> {
    let mut spec = Map::new();
    for list in ["initContainers", "containers"] {
        if items(&workload.pod()[list]).any(always_pulls) {
            let fields = json!({ "imagePullPolicy": "IfNotPresent" });
            spec.insert(list.to_owned(), containers(workload, list, &fields, always_pulls));
        }
    }
    (!spec.is_empty())
        .then(|| Change::of_pod("imagePullPolicy: IfNotPresent", workload, spec.into()))
}

fn always_pulls(container: &Value) -> bool {
    let name = container["image"].as_str().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    let is_latest = !name.contains(':') || name.ends_with(":latest") || name.contains(":latest@");
    container["imagePullPolicy"].as_str().map_or(is_latest, |it| it == "Always")
}
