//! The number of pods that the metrics of an autoscaler ask for. Follows `replica_calculator.go`.

use std::ops::RangeInclusive;

use apimachinery::{autoscaling, quantity};
use mini_apiserver_common::rest_client::accessors::{self, items, text};
use serde_json::{Value, json};

use super::Usage;
use crate::scheduler;

/// `--horizontal-pod-autoscaler-tolerance`.
const TOLERANCE: f64 = 0.1;
/// `--horizontal-pod-autoscaler-cpu-initialization-period` and `--horizontal-pod-autoscaler-initial-readiness-delay`.
const INITIALIZATION_SECONDS: i64 = 300;
const READINESS_DELAY_SECONDS: i64 = 30;
/// The time over which the metrics server averages the CPU.
const WINDOW_SECONDS: i64 = 15;

/// A pod with its usage.
type Measured<'a> = (&'a Value, Option<Usage>);

/// Returns the largest proposal. A metric without a value prevents a reduction.
pub(super) fn of_all(spec: &Value, pods: &[Measured], current: i64, now: i64) -> Option<i64> {
    let default =
        [json!({ "resource": { "name": "cpu", "target": { "averageUtilization": 80 } } })];
    let metrics = items(spec, "/metrics");
    let [down, up] = ["scaleDown", "scaleUp"].map(|rules| {
        let own = spec["behavior"][rules].get("tolerance");
        own.map_or(TOLERANCE, |it| quantity::amount(it) as f64 / 1e9)
    });
    let tolerated = 1.0 - down..=1.0 + up;
    let metrics = if metrics.is_empty() { &default } else { metrics };
    let all: Vec<_> =
        metrics.iter().map(|metric| of_one(metric, &tolerated, pods, current, now)).collect();
    let largest = all.iter().flatten().max().copied();
    largest.filter(|largest| *largest >= current || all.iter().all(Option::is_some))
}

fn of_one(
    metric: &Value,
    tolerated: &RangeInclusive<f64>,
    pods: &[Measured],
    current: i64,
    now: i64,
) -> Option<i64> {
    let source = metric.get("resource").or(metric.get("containerResource"))?;
    let (resource, container) = (text(source, "/name"), source["container"].as_str());
    let index = ["cpu", "memory"].iter().position(|name| *name == resource)?;
    let is_counted = |name: &str| container.is_none_or(|only| only == name);
    // A usage of CPU is in billionths already.
    let amount = |nanos: i128| nanos as f64 / [1.0, 1e9][index];
    let percent = source["target"]["averageUtilization"].as_f64();
    // The usage and the target of each pod: those that count, those that start, and those without a usage.
    let (mut ready, mut starting, mut missing) = (Vec::new(), Vec::new(), Vec::new());
    for (pod, usage) in pods {
        let target = match percent {
            Some(percent) => amount(request(pod, resource, container)?) * percent / 100.0,
            None => amount(quantity::amount(source["target"].get("averageValue")?)),
        };
        match (text(pod, "/status/phase"), usage) {
            (phase, _) if phase == "Failed" || accessors::is_terminating(pod) => {}
            ("Pending", _) => starting.push((0.0, target)),
            (_, None) => missing.push(target),
            _ if index == 0 && is_starting(pod, now) => starting.push((0.0, target)),
            (_, Some(usage)) if container.is_some_and(|it| !usage.contains_key(it)) => return None,
            (_, Some(usage)) => {
                let counted = usage.iter().filter(|(name, _)| is_counted(name));
                ready.push((counted.map(|(_, used)| used[index] as f64).sum(), target));
            }
        }
    }
    let ratio_of = |pods: &[(f64, f64)]| {
        let [used, target] =
            [pods.iter().map(|it| it.0).sum::<f64>(), pods.iter().map(|it| it.1).sum()];
        // Kubernetes counts a utilization in whole percent.
        let whole = |percent: f64| (used * percent / target + 1e-9).floor() / percent;
        (target > 0.0).then(|| percent.map_or(used / target, whole))
    };
    let first = ratio_of(&ready)?;
    let is_up = first > 1.0;
    // Pods without a usage count against the change.
    let share = percent.map_or(1.0, |percent| (100.0 / percent).max(1.0));
    let is_corrected = !missing.is_empty() || is_up && !starting.is_empty();
    ready.extend(missing.iter().map(|target| (if is_up { 0.0 } else { target * share }, *target)));
    ready.extend(starting.into_iter().filter(|_| is_up));
    let ratio = ratio_of(&ready)?;
    let proposed = (ratio * ready.len() as f64).ceil() as i64;
    let turns = is_corrected && (is_up != (ratio > 1.0) || is_up != (proposed > current));
    Some(if tolerated.contains(&ratio) || turns { current } else { proposed })
}

/// Returns the billionths of a resource that a pod requests, or one of its containers.
fn request(pod: &Value, resource: &str, container: Option<&str>) -> Option<i128> {
    let own = &pod["spec"]["resources"]["requests"];
    if container.is_none() && own.as_object().is_some_and(|it| !it.is_empty()) {
        return scheduler::pod::requests(pod, &[]).get(resource).copied();
    }
    let counted = autoscaling::containers(&pod["spec"], container);
    counted.map(|it| it["resources"]["requests"].get(resource).map(quantity::amount)).sum()
}

/// Whether the CPU of a pod may still be that of its start.
fn is_starting(pod: &Value, now: i64) -> bool {
    let time = |value: &Value| Some(value.as_str()?.parse::<jiff::Timestamp>().ok()?.as_second());
    let condition = items(pod, "/status/conditions").iter().find(|it| it["type"] == "Ready");
    let changed = condition.and_then(|it| time(&it["lastTransitionTime"]));
    let Some((started, changed)) = time(&pod["status"]["startTime"]).zip(changed) else {
        return true;
    };
    match now < started + INITIALIZATION_SECONDS {
        true => !accessors::is_ready(pod) || now < changed + WINDOW_SECONDS,
        false => !accessors::is_ready(pod) && changed < started + READINESS_DELAY_SECONDS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the proposal for pods that request 100m and use these thousandths of a core, with a target of 50 %.
    fn propose(used: &[Option<u64>], pending: usize) -> Option<i64> {
        propose_with(json!({}), json!({}), used, pending)
    }

    /// As [`propose`], with merge patches for the specs of the autoscaler and of the pods.
    fn propose_with(
        scaler: Value,
        own: Value,
        used: &[Option<u64>],
        pending: usize,
    ) -> Option<i64> {
        let mut spec = json!({ "containers": [{ "name": "c", "resources": { "requests": { "cpu": "100m" } } }] });
        apimachinery::patch::merge(&mut spec, &own);
        let pod = |phase: &str| {
            let time = "2020-01-01T00:00:00Z";
            let ready = json!([{ "type": "Ready", "status": "True", "lastTransitionTime": time }]);
            json!({
                "spec": spec,
                "status": { "phase": phase, "startTime": time, "conditions": ready },
            })
        };
        let (running, waiting) = (pod("Running"), pod("Pending"));
        let usage = |millis: u64| Usage::from([("c".to_owned(), [millis * 1_000_000, 0])]);
        let mut pods: Vec<Measured> = used.iter().map(|it| (&running, it.map(usage))).collect();
        pods.extend(vec![(&waiting, None); pending]);
        let metric =
            json!({ "resource": { "name": "cpu", "target": { "averageUtilization": 50 } } });
        let mut spec = json!({ "metrics": [metric] });
        apimachinery::patch::merge(&mut spec, &scaler);
        of_all(&spec, &pods, pods.len() as i64, 2_000_000_000)
    }

    #[test]
    fn proposal_follows_the_usage_and_counts_unknown_pods_against_a_change() {
        assert_eq!(propose(&[Some(100), Some(110)], 0), Some(5));
        assert_eq!(propose(&[Some(54), Some(54)], 0), Some(2));
        assert_eq!(propose(&[Some(10), Some(10), Some(10)], 0), Some(1));
        assert_eq!(propose(&[Some(100)], 2), Some(3));
        assert_eq!(propose(&[Some(10), Some(10), None], 0), Some(3));
        assert_eq!(propose(&[None], 0), None);
    }

    #[test]
    fn each_direction_has_its_own_tolerance() {
        let propose = |rules: &str, tolerance: &str, used| {
            let behavior = json!({ "behavior": { rules: { "tolerance": tolerance } } });
            propose_with(behavior, json!({}), &[Some(used); 4], 0).unwrap()
        };
        assert_eq!([150, 151, 20].map(|used| propose("scaleUp", "2", used)), [4, 13, 2]);
        assert_eq!([50, 51].map(|used| propose("scaleUp", "0", used)), [4, 5]);
        assert_eq!([25, 24, 100].map(|used| propose("scaleDown", "500m", used)), [4, 2, 8]);
    }

    #[test]
    fn request_of_a_pod_replaces_those_of_its_containers() {
        let propose = |scaler, pod| propose_with(scaler, pod, &[Some(200)], 0);
        let requests = |requests| json!({ "resources": { "requests": requests } });
        let mut alone = requests(json!({ "cpu": "200m" }));
        assert_eq!(propose(json!({}), alone.clone()), Some(2));
        assert_eq!(propose(json!({}), requests(json!({ "memory": "1Gi" }))), Some(4));
        let of_container = |name: &str, target: Value| json!({ "metrics": [{ "containerResource": { "name": "cpu", "container": name, "target": target } }] });
        assert_eq!(
            propose(of_container("c", json!({ "averageUtilization": 50 })), alone.clone()),
            Some(4)
        );
        assert_eq!(
            propose(of_container("absent", json!({ "averageValue": "1" })), json!({})),
            None
        );
        alone["containers"] = json!([{ "name": "c" }]);
        assert_eq!(propose(json!({}), alone), Some(2));
        assert_eq!(propose(json!({}), json!({ "containers": [{ "name": "c" }] })), None);
    }
}
