//! What a HorizontalPodAutoscaler needs of its target. Follows `pkg/controller/podautoscaler`.

use serde_json::{Value, json};

use crate::{Resource, items};

fn group(object: &Value) -> &str {
    object["apiVersion"].as_str().and_then(|it| it.split_once('/')).map_or("", |(group, _)| group)
}

/// Returns the built-in resource with a scale that a `scaleTargetRef` names.
pub fn built_in_target(reference: &Value) -> Option<&'static Resource> {
    let mut all = Resource::builtin().iter().map(|it| &**it);
    all.find(|it| {
        reference["kind"] == it.kind
            && it.group == group(reference)
            && it.subresource("scale").is_some()
    })
}

/// Returns the containers and sidecars of a pod's spec that a metric counts: all, or the one with a name.
pub fn containers<'a>(spec: &'a Value, only: Option<&'a str>) -> impl Iterator<Item = &'a Value> {
    let sidecars = items(&spec["initContainers"]).filter(|it| it["restartPolicy"] == "Always");
    items(&spec["containers"])
        .chain(sidecars)
        .filter(move |it| only.is_none_or(|only| it["name"] == only))
}

/// Whether an autoscaler with another name has the same target.
pub fn has_rival<'a>(scaler: &Value, mut scalers: impl Iterator<Item = &'a Value>) -> bool {
    let same = ["/metadata/namespace", "/spec/scaleTargetRef/kind", "/spec/scaleTargetRef/name"];
    scalers.any(|other| {
        other["metadata"]["name"] != scaler["metadata"]["name"]
            && same.iter().all(|field| other.pointer(field) == scaler.pointer(field))
    })
}

/// Returns why an autoscaler among the objects of manifests cannot act, as the end of a sentence.
pub fn obstacle(scaler: &Value, objects: &[Value]) -> Option<String> {
    (scaler["kind"] == "HorizontalPodAutoscaler").then_some(())?;
    let reference = &scaler["spec"]["scaleTargetRef"];
    let is_near = |it: &&Value| it["metadata"]["namespace"] == scaler["metadata"]["namespace"];
    let near = objects.iter().filter(is_near);
    let (kind, name) = (reference["kind"].as_str()?, reference["name"].as_str()?);
    let target = near.clone().find(|it| it["kind"] == kind && it["metadata"]["name"] == name)?;
    if group(target) != group(reference) {
        return Some(format!(
            "has no effect: its target needs the apiVersion {}",
            target["apiVersion"].as_str()?
        ));
    }
    let has_scale = |definition: &Value| {
        definition["spec"]["names"]["kind"] == kind
            && items(&definition["spec"]["versions"])
                .any(|it| it["subresources"]["scale"]["labelSelectorPath"].is_string())
    };
    if built_in_target(reference).is_none() && !objects.iter().any(has_scale) {
        return Some(format!("has no effect: a {kind} has no scale subresource with a selector"));
    }
    if has_rival(scaler, near.clone().filter(|it| it["kind"] == scaler["kind"])) {
        return Some(format!("ignores its metrics: another autoscaler also targets {name}"));
    }
    let pod = built_in_target(reference).and(target.pointer("/spec/template/spec"))?;
    let has_defaults = near.clone().any(|it| it["kind"] == "LimitRange");
    let default = json!({ "resource": { "name": "cpu", "target": { "averageUtilization": 80 } } });
    let metrics = &scaler["spec"]["metrics"];
    let metrics = items(metrics).chain(metrics[0].is_null().then_some(&default));
    let obstacles = metrics.filter_map(|metric| {
        let source = metric.get("resource").or(metric.get("containerResource"))?;
        let (resource, only) = (source["name"].as_str()?, source["container"].as_str());
        // A limit is the default of its request.
        let has_request = |it: &Value| {
            ["requests", "limits"].iter().any(|of| !it["resources"][of][resource].is_null())
        };
        let needs_request = !source["target"]["averageUtilization"].is_null() && !has_defaults;
        let why = if !matches!(resource, "cpu" | "memory") {
            "only cpu and memory are measured".to_owned()
        } else if containers(pod, only).next().is_none() {
            format!("{name} has no container `{}`", only?)
        } else {
            let is_pooled = only.is_none() && pod["resources"].is_object();
            let mut all = containers(pod, only);
            let lacking = match is_pooled {
                true if has_request(pod) || containers(pod, None).any(has_request) => None,
                _ => all.find(|it| !has_request(it)),
            };
            let lacking = lacking.filter(|_| needs_request)?["name"].as_str()?;
            format!("the container `{lacking}` of {name} has no request for it")
        };
        Some(format!("cannot scale on {resource}: {why}"))
    });
    obstacles.reduce(|all, next| format!("{all}, and {next}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::patch::merge;

    /// Returns the obstacle after merge patches of an autoscaler's spec and of its Deployment.
    fn obstacle_with(spec: Value, target: Value, others: &[Value]) -> String {
        let reference = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
        let mut scaler = json!({ "kind": "HorizontalPodAutoscaler", "metadata": { "name": "a" }, "spec": { "scaleTargetRef": reference } });
        let container = json!({ "name": "c", "resources": { "limits": { "cpu": "1" } } });
        let mut web =
            json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" } });
        web["spec"]["template"]["spec"]["containers"] = json!([container]);
        merge(&mut scaler["spec"], &spec);
        merge(&mut web, &target);
        obstacle(&scaler, &[&[scaler.clone(), web], others].concat()).unwrap_or_default()
    }

    #[test]
    fn target_without_a_scale_or_with_two_autoscalers_is_named() {
        assert_eq!(obstacle_with(json!({}), json!({}), &[]), "");
        let older = json!({ "scaleTargetRef": { "apiVersion": "extensions/v1beta1" } });
        assert!(obstacle_with(older, json!({}), &[]).ends_with("needs the apiVersion apps/v1"));
        let of_kind = |kind: &str, others: &[Value]| {
            obstacle_with(
                json!({ "scaleTargetRef": { "kind": kind } }),
                json!({ "kind": kind }),
                others,
            )
        };
        assert!(of_kind("DaemonSet", &[]).contains("a DaemonSet has no scale"));
        let version =
            json!({ "subresources": { "scale": { "labelSelectorPath": ".status.selector" } } });
        assert_eq!(
            of_kind(
                "Box",
                &[json!({ "spec": { "names": { "kind": "Box" }, "versions": [version] } })]
            ),
            ""
        );
        let reference = json!({ "kind": "Deployment", "name": "web" });
        let rival =
            json!({ "kind": "HorizontalPodAutoscaler", "spec": { "scaleTargetRef": reference } });
        assert!(obstacle_with(json!({}), json!({}), &[rival]).contains("another autoscaler"));
    }

    #[test]
    fn metric_without_its_request_or_container_is_named() {
        let metric = |source: Value| json!({ "metrics": [{ "containerResource": source }] });
        let pod = |spec: Value| json!({ "spec": { "template": { "spec": spec } } });
        let percent = json!({ "averageUtilization": 50 });
        let sidecar = json!([{ "name": "s", "restartPolicy": "Always" }]);
        for (spec, target, expected) in [
            (
                json!({ "metrics": [{ "resource": { "name": "a" } }, { "resource": { "name": "b" } }] }),
                json!({}),
                "measured, and cannot scale on b: only cpu and memory are measured",
            ),
            (metric(json!({ "name": "storage" })), json!({}), "only cpu and memory are measured"),
            (
                metric(json!({ "name": "cpu", "container": "d" })),
                json!({}),
                "web has no container `d`",
            ),
            (
                metric(json!({ "name": "memory", "target": percent })),
                json!({}),
                "`c` of web has no request for it",
            ),
            (metric(json!({ "name": "memory", "target": { "averageValue": "1" } })), json!({}), ""),
            (
                json!({}),
                pod(json!({ "initContainers": sidecar })),
                "`s` of web has no request for it",
            ),
            (
                json!({}),
                pod(
                    json!({ "initContainers": sidecar, "resources": { "requests": { "cpu": "1" } } }),
                ),
                "",
            ),
        ] {
            let found = obstacle_with(spec.clone(), target.clone(), &[]);
            assert!(
                found.ends_with(expected) && found.is_empty() == expected.is_empty(),
                "{found}"
            );
            let found = obstacle_with(spec, target, &[json!({ "kind": "LimitRange" })]);
            assert!(!found.contains("request"), "{found}");
        }
    }
}
