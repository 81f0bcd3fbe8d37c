//! Says which changed fields the experiments cannot test.
//!
//! A field counts as tested only if a rule here says that runs depend on it. Any other field, also one of a future
//! Kubernetes release, is reported as not tested.

use apimachinery::items;
use harness_scenario::manifests::{
    InstalledWorkload, Manifests, RefutedGuess, main_container, texts_below,
};
use harness_scenario::{Calls, Hop, Scenario, describe_object};
use serde_json::Value;

use super::diff::Field;
use super::ownership::is_custom;
use super::result::{Change, Comparison, Verdict};
use crate::interactions::fixes::Workload;
use crate::interactions::objects::{key, text};
use crate::interactions::restart::parsed_kinds;
use crate::interactions::stage::Stage;

const UNMODELLED: &str = "no experiment depends on it";
const ADD_ON: &str = "it is for add-ons, which do not run";
const SETTINGS: &str = "simulated pods read only the ports of addresses from it";
/// The fields of a workload's spec that its controller or the deploy acts on.
const OF_WORKLOAD: [&str; 9] = [
    "minReadySeconds",
    "ordinals",
    "paused",
    "podManagementPolicy",
    "replicas",
    "selector",
    "serviceName",
    "strategy",
    "updateStrategy",
];
/// The fields of a pod's spec that the scheduler or the kubelet acts on.
const OF_POD: [&str; 9] = [
    "affinity",
    "nodeName",
    "nodeSelector",
    "readinessGates",
    "schedulerName",
    "schedulingGates",
    "terminationGracePeriodSeconds",
    "tolerations",
    "topologySpreadConstraints",
];
/// The prefixes of labels that only describe an object. Any other prefix belongs to an add-on.
const DESCRIPTIVE: [&str; 2] = ["app.kubernetes.io", "helm.sh"];

/// A judgement of one field: the reason if it is not tested.
type Untested = Option<String>;

pub(super) struct Coverage<'c> {
    scenario: &'c Scenario,
    manifests: &'c Manifests,
    hops: Vec<Hop>,
    refuted: Vec<RefutedGuess>,
    assumptions: &'c [String],
}

fn unless(is_tested: bool, reason: &str) -> Untested {
    (!is_tested).then(|| reason.to_owned())
}

impl<'c> Coverage<'c> {
    pub fn new(stage: &'c Stage, assumptions: &'c [String]) -> Self {
        let scenario = &*stage.scenario;
        let calls = Calls::of(scenario, &stage.settings);
        let hops = scenario.workload.journeys.iter().flat_map(|journey| calls.hops(&journey.name));
        let manifests = &*scenario.manifests;
        Coverage {
            scenario,
            manifests,
            hops: hops.cloned().collect(),
            refuted: manifests.refuted_guesses(),
            assumptions,
        }
    }

    /// Returns why no experiment shows the effect of a changed field of this object.
    pub fn untested(&self, object: &Value, field: &Field<'_>) -> Untested {
        let kind = text(&object["kind"]);
        if self.manifests.resource_of(object).is_none() {
            return Some(format!(
                "runs skip the object, because no manifest defines the kind {kind}"
            ));
        }
        match (kind, &field.keys[..]) {
            ("Namespace", ["metadata", "labels", "istio-injection"]) => unless(false, ADD_ON),
            (_, ["metadata", rest @ ..] | ["spec", "template", "metadata", rest @ ..]) => {
                self.selected_by_add_on(rest, field).or_else(|| metadata(kind, rest))
            }
            (_, ["apiVersion" | "kind"]) => None,
            _ if parsed_kinds(self.scenario).iter().any(|it| it == kind) => None,
            ("Deployment" | "StatefulSet" | "DaemonSet", ["spec", rest @ ..]) => {
                self.workload(object, rest, field)
            }
            ("Service", ["spec", "ports", ..]) => self.service_port(object, field),
            ("Service", ["spec", key, ..]) => {
                let tested =
                    ["selector", "clusterIP", "internalTrafficPolicy", "externalTrafficPolicy"];
                unless(tested.contains(key) && !self.hops_to(object).is_empty(), UNMODELLED)
            }
            ("NetworkPolicy", _) if !self.assumptions.is_empty() => {
                Some(self.assumptions.join("; "))
            }
            ("NetworkPolicy", ["spec", "egress", ..] | ["spec", "policyTypes"]) => {
                let limits_egress =
                    field.keys[1] == "egress" || texts_below(field.after, &[]).contains(&"Egress");
                unless(
                    !limits_egress,
                    "the journeys' calls pass, but other connections are not simulated",
                )
            }
            ("NetworkPolicy" | "PodDisruptionBudget" | "ResourceQuota", ["spec", ..] | []) => None,
            ("LimitRange", ["spec", "limits", "default", "memory"]) => unless(false, UNMODELLED),
            ("LimitRange", ["spec", ..])
            | ("HorizontalPodAutoscaler", ["spec", "minReplicas" | "scaleTargetRef", ..])
            | ("PersistentVolumeClaim", ["spec", "accessModes"]) => None,
            ("HorizontalPodAutoscaler", _) => unless(false, "no experiment raises the load"),
            ("ConfigMap", _) => unless(false, SETTINGS),
            _ => unless(false, UNMODELLED),
        }
    }

    /// A mesh policy or a route can start or stop applying to a pod whose label changes.
    fn selected_by_add_on(&self, keys: &[&str], field: &Field<'_>) -> Untested {
        let ["labels", key] = keys else { return None };
        let objects = self.manifests.objects.iter().chain(&self.manifests.skipped);
        let mut custom = objects.filter(|object| is_custom(self.manifests, object));
        let selecting = custom.find(|object| selects(&object["spec"], key, field))?;
        Some(format!("{} selects by it, and its add-on does not run", describe_object(selecting)))
    }

    fn workload(&self, object: &Value, keys: &[&str], field: &Field<'_>) -> Untested {
        match keys {
            ["template", "spec", "containers" | "initContainers", rest @ ..] => {
                self.container(object, rest, field)
            }
            ["template", "spec", "volumes", key, ..] => {
                let claims = field
                    .item
                    .iter()
                    .flatten()
                    .any(|volume| volume["persistentVolumeClaim"].is_object());
                unless(
                    claims && ["name", "persistentVolumeClaim"].contains(key),
                    "simulated pods read no files",
                )
            }
            ["template", "spec", key, ..] => unless(OF_POD.contains(key), UNMODELLED),
            ["volumeClaimTemplates", "spec", "accessModes"] => None,
            [key, ..] => unless(OF_WORKLOAD.contains(key), UNMODELLED),
            [] => unless(false, UNMODELLED),
        }
    }

    fn container(&self, object: &Value, keys: &[&str], field: &Field<'_>) -> Untested {
        let [old, new] = field.item.unwrap_or([&Value::Null; 2]);
        let container = if new.is_null() { old } else { new };
        let is_simulated = self.manifests.images.is_empty();
        match keys {
            ["name" | "restartPolicy"] | ["ports", ..] | ["resources", "requests", ..] => None,
            ["image"] => unless(false, "runs do not execute the image's program"),
            _ if !is_simulated => unless(false, "it may have no effect on a real program in a run"),
            ["args" | "command" | "env" | "envFrom", ..] => unless(false, SETTINGS),
            ["resources", "limits", "cpu"] => None,
            ["resources", "limits", "memory"] => {
                let own = self.manifests.workloads.iter().find(|own| own.is_defined_by(object));
                let main = own.filter(|own| {
                    main_container(&object["spec"]["template"], &own.name) == container
                });
                let service = main.map_or(text(&container["name"]), |own| &own.service);
                let uses_memory = self.scenario.platform.profile(service).memory > 0;
                unless(
                    uses_memory,
                    &format!("the scenario gives {service} no `memory`, so no limit can kill it"),
                )
            }
            [probe @ ("readinessProbe" | "livenessProbe" | "startupProbe"), rest @ ..] => {
                let is_request = matches!(
                    rest,
                    ["exec", ..] | [_, "path" | "host" | "httpHeaders" | "scheme" | "service", ..]
                );
                unless(
                    !is_request || new[probe].is_null(),
                    "a simulated pod answers any path or command",
                )
            }
            ["lifecycle", hook, ..] => {
                let hooks = [old, new].map(|container| &container["lifecycle"][hook]);
                unless(hooks.into_iter().all(only_sleeps), "a simulated hook can only sleep")
            }
            _ => unless(false, UNMODELLED),
        }
    }

    /// Returns the calls that go through a Service, each with the workload that it calls.
    fn hops_to(&self, service: &Value) -> Vec<(&Hop, &InstalledWorkload)> {
        let key = key(service);
        let callees =
            self.hops.iter().filter_map(|hop| Some((hop, self.manifests.workload(&hop.to)?)));
        callees.filter(|(_, callee)| callee.route.as_ref() == Some(&key)).collect()
    }

    fn service_port(&self, service: &Value, field: &Field<'_>) -> Untested {
        let numbers =
            Vec::from_iter(field.item.iter().flatten().filter_map(|port| port["port"].as_u64()));
        let is_target = field.keys.last() == Some(&"targetPort");
        let is_only_port = items(&service["spec"]["ports"]).count() == 1;
        let mut is_called = false;
        for (hop, callee) in self.hops_to(service) {
            let declared =
                Workload::of(self.manifests, &hop.to).map(|own| &own.container()["ports"][0]);
            if is_target && field.after.is_number() && declared.is_none_or(Value::is_null) {
                return Some(format!(
                    "{} declares no port, so runs assume that it listens on all",
                    hop.to
                ));
            }
            let caller = hop.from.as_ref().and_then(|from| self.manifests.workload(from));
            let route = callee.route.as_deref().unwrap_or_default();
            let ports =
                caller.map(|caller| self.manifests.addresses(caller).ports(route, &self.refuted));
            match ports.as_deref().filter(|_| self.manifests.images.is_empty()) {
                Some([port]) => is_called |= numbers.contains(&u64::from(*port)),
                _ if is_target && is_only_port => is_called = true,
                _ => {
                    let caller = hop
                        .from
                        .as_deref()
                        .map_or("users call".to_owned(), |from| format!("{from} calls"));
                    return Some(format!(
                        "runs do not know which port {caller}, and assume that any will do"
                    ));
                }
            }
        }
        unless(is_called, "no simulated call uses this port")
    }
}

/// Returns whether a part of `spec` has one of a label's two values, or an expression on its key.
fn selects(spec: &Value, key: &str, label: &Field<'_>) -> bool {
    match spec {
        Value::Array(items) => items.iter().any(|item| selects(item, key, label)),
        Value::Object(map) => {
            spec[key].is_string() && [label.before, label.after].contains(&&spec[key])
                || spec["key"] == key
                || map.values().any(|inner| selects(inner, key, label))
        }
        _ => false,
    }
}

/// Returns whether a lifecycle hook is absent, or does nothing but sleep for whole seconds.
fn only_sleeps(hook: &Value) -> bool {
    let command = texts_below(&hook["exec"], &[]).join(" ");
    let words = command.split_whitespace().filter_map(|word| word.rsplit('/').next());
    match Vec::from_iter(words)[..] {
        ["sh" | "bash", "-c", "sleep", time] | ["sleep", time] => {
            time.trim_end_matches(['s', ';']).parse::<u32>().is_ok()
        }
        _ => hook.is_null() || hook["sleep"].is_object(),
    }
}

fn metadata(kind: &str, keys: &[&str]) -> Untested {
    match keys {
        ["name" | "namespace"] => {
            unless(kind != "Service", "runs cannot tell which name each client uses")
        }
        ["labels", key] => unless(
            key.split_once('/').is_none_or(|(prefix, _)| DESCRIPTIVE.contains(&prefix)),
            ADD_ON,
        ),
        // These only start a rollout, or control a hook.
        ["annotations", key] => unless(
            key.starts_with("checksum/")
                || key.starts_with("helm.sh/")
                || key.ends_with("/restartedAt"),
            ADD_ON,
        ),
        _ => unless(false, UNMODELLED),
    }
}

/// Marks the changes as not tested that apply to no workload whose losses were compared.
pub(super) fn mark_uncompared(comparison: &mut Comparison, scenario: &Scenario) {
    let compared = comparison.with(Verdict::Ok).flat_map(|workload| workload.changes.clone());
    // The restart of all pods has tested these.
    let parsed = parsed_kinds(scenario);
    let is_parsed = |change: &Change| {
        parsed.iter().any(|kind| change.object.starts_with(&format!("{}/", kind.to_lowercase())))
    };
    let others = comparison.other_changes.iter().filter(|change| is_parsed(change));
    let compared = Vec::from_iter(compared.chain(others.cloned()));
    let mark = |changes: &mut Vec<Change>, reason: &str| {
        for change in
            changes.iter_mut().filter(|change| !change.is_label && !compared.contains(change))
        {
            change.untested.get_or_insert_with(|| reason.to_owned());
        }
    };
    for workload in &mut comparison.workloads {
        let reason = match workload.verdict {
            Verdict::Unreached => "no journey reaches the workload",
            Verdict::NotRunning => "one version of the workload has no pod",
            Verdict::New => "the workload has no earlier version to compare with",
            Verdict::Removed => "no journey calls the workload any more",
            Verdict::Worse
            | Verdict::Accepted
            | Verdict::Untested
            | Verdict::DeployWorse
            | Verdict::Ok => continue,
        };
        mark(&mut workload.changes, reason);
        // The parts of an added or removed object say nothing more.
        let whole = workload.changes.iter().filter(|change| change.field.is_empty());
        let whole = Vec::from_iter(whole.map(|change| change.object.clone()));
        if matches!(workload.verdict, Verdict::New | Verdict::Removed) {
            workload
                .changes
                .retain(|change| change.field.is_empty() || !whole.contains(&change.object));
        }
    }
    mark(&mut comparison.other_changes, "it applies to no workload");
}

/// The deploy has tested the fields of an object that the apiserver rejects.
pub(super) fn mark_rejected(comparison: &mut Comparison) {
    let rejected =
        Vec::from_iter(comparison.deploy.iter().flat_map(|deploy| deploy.newly_rejected()));
    let owned = comparison.workloads.iter_mut().flat_map(|workload| &mut workload.changes);
    for change in owned.chain(&mut comparison.other_changes) {
        change.untested.take_if(|_| rejected.iter().any(|object| **object == change.object));
    }
}
