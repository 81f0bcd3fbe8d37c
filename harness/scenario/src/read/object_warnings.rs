//! Finds the references of manifests and steps that lead to no object.
//!
//! A real program can create any object, so a scenario with one gets only the warnings about ports.

use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::Value;

use super::file::File;
use crate::describe_object;
use crate::manifests::{Services, port_warnings, text};
use crate::{Scenario, placeholder, suggest};

/// The kinds whose objects no controller of the cluster creates in the namespaces of manifests.
const ONLY_APPLIED: [&str; 6] = [
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "Service",
    "HorizontalPodAutoscaler",
    "PodDisruptionBudget",
];

/// Whether an object can exist: a manifest has it, or it belongs to a service without one.
fn exists(scenario: &Scenario, objects: &[Value], kind: &str, name: &str) -> bool {
    objects.iter().any(|it| it["kind"] == kind && text(it, "/metadata/name") == name)
        || (scenario.service_names().contains(name) && !scenario.manifests.has_service(name))
        || (kind, name) == ("Service", "kubernetes")
}

fn identity(object: &Value) -> [&str; 3] {
    ["/kind", "/metadata/namespace", "/metadata/name"].map(|it| text(object, it))
}

/// Returns a sentence on each reference within the manifests that leads nowhere.
pub(super) fn of_manifests(scenario: &Scenario) -> Vec<String> {
    let (manifests, objects) = (&scenario.manifests, scenario.all_objects());
    let (services, mut seen) = (Services::of(&objects), BTreeSet::new());
    let is_workload = |it: &&Value| {
        manifests.is_given
            && it["apiVersion"] == "apps/v1"
            && ONLY_APPLIED[..3].contains(&text(it, "/kind"))
    };
    let first = objects.iter().filter(is_workload).filter(|it| seen.insert(identity(it)));
    let mut all = Vec::from_iter(first.flat_map(|workload| port_warnings(workload, &services)));
    let selecting = objects.iter().flat_map(|it| {
        let template = ["/spec/template", "/spec/jobTemplate/spec/template"]
            .iter()
            .find_map(|place| it.pointer(place));
        let pod = template.or((it["kind"] == "Pod").then_some(it)).unwrap_or(&Value::Null);
        services.selecting(it, &pod["metadata"]["labels"])
    });
    let selecting = BTreeSet::from_iter(selecting.map(|(_, service)| identity(service)));
    let has_pods = |service| selecting.contains(&identity(service));
    for object in
        manifests.objects.iter().filter(|_| manifests.is_given && manifests.images.is_empty())
    {
        let [kind, target] =
            ["kind", "name"].map(|it| text(&object["spec"]["scaleTargetRef"], &format!("/{it}")));
        let has_selector = object["spec"]["selector"].as_object().is_some_and(|it| !it.is_empty());
        let why = match text(object, "/kind") {
            "Service" if has_selector && !has_pods(object) => {
                "selects no pod in the manifests".to_owned()
            }
            "HorizontalPodAutoscaler" if !exists(scenario, &objects, kind, target) => {
                format!("has no effect: no manifest has its {kind} `{target}`")
            }
            _ => continue,
        };
        all.push(format!("{} {why}", describe_object(object)));
    }
    all.extend(objects.iter().filter_map(|it| {
        Some(format!(
            "{} {}",
            describe_object(it),
            apimachinery::autoscaling::obstacle(it, &objects)?
        ))
    }));
    all
}

/// Returns the position of each `object` of a step that no manifest has, with a sentence.
pub(super) fn of_steps(file: &File, scenario: &Scenario) -> Vec<(Range<usize>, String)> {
    let manifests = &scenario.manifests;
    if !manifests.is_given || !manifests.images.is_empty() {
        return Vec::new();
    }
    let objects = scenario.all_objects();
    let missing = |written: &toml::Spanned<String>| {
        let (word, name) =
            written.get_ref().split_once('/').filter(|it| !placeholder::is_in(it.1))?;
        let kind = manifests.resource(word)?.kind;
        if !ONLY_APPLIED.contains(&kind.as_str()) || exists(scenario, &objects, &kind, name) {
            return None;
        }
        let known =
            objects.iter().filter(|it| it["kind"] == kind).map(|it| text(it, "/metadata/name"));
        let nearest = suggest::nearest(name, &Vec::from_iter(known));
        let help = nearest.map_or_default(|it| format!("; did you mean `{it}`?"));
        Some((
            written.span(),
            format!("`object` selects nothing: no manifest has the {kind} `{name}`{help}"),
        ))
    };
    file.step.iter().filter_map(|step| missing(step.object.as_ref()?)).collect()
}
