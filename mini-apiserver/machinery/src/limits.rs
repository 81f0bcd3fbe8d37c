//! Applies LimitRanges to new pods and claims (kubernetes 1.35 `plugin/pkg/admission/limitranger`).
//!
//! The limits of a namespace are merged into the narrowest ones first, so that the time for a pod does
//! not grow with the product of limits and containers.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::bounds::{FAULTS_MAX, is_full};
use crate::quantity::{self, ONE, amount};
use crate::{entries, items, text_of};

/// The annotation that lists what has been added to a pod.
const ANNOTATION: &str = "kubernetes.io/limit-ranger";
/// The number of defaults in a namespace times the number of containers in a pod.
const DEFAULTS_MAX: usize = 100_000;
const LISTS: [(&str, &str); 2] =
    [("containers", "container"), ("initContainers", "init container")];

/// Quantities by the name of their resource.
type Amounts<'a> = BTreeMap<&'a str, &'a Value>;

/// Returns the amounts in a field of all limits of a type. A later one wins if it is in this `order`
/// to the earlier one.
fn merge<'a>(
    limits: &[&'a Value],
    kind: &str,
    field: &str,
    order: Option<Ordering>,
) -> Amounts<'a> {
    let mut merged = Amounts::new();
    let limits = limits.iter().filter(|limit| limit["type"] == kind);
    for (name, value) in limits.flat_map(|limit| entries(&limit[field])) {
        let known = merged.entry(name).or_insert(value);
        if order == Some(amount(value).cmp(&amount(known))) {
            *known = value;
        }
    }
    merged
}

fn defaults<'a>(limits: &[&'a Value]) -> [(&'static str, Amounts<'a>); 2] {
    [("requests", "defaultRequest"), ("limits", "default")]
        .map(|(kind, field)| (kind, merge(limits, "Container", field, None)))
}

/// Returns why a pod would be too large with its defaults.
pub fn refusal_of_defaults(limits: &[&Value], pod: &Value) -> Option<String> {
    let containers: usize = LISTS.iter().map(|(list, _)| items(&pod["spec"][list]).count()).sum();
    let defaults: usize = defaults(limits).iter().map(|(_, amounts)| amounts.len()).sum();
    (containers.saturating_mul(defaults) > DEFAULTS_MAX).then(|| {
        format!(
            "{defaults} defaults of LimitRanges for each of {containers} containers are more than \
             {DEFAULTS_MAX} values"
        )
    })
}

/// Adds the default requests and limits to the containers of a pod. `limits` are the items of all
/// LimitRanges in its namespace.
pub fn add_defaults(limits: &[&Value], pod: &mut Value) {
    let (defaults, mut added) = (defaults(limits), Vec::new());
    for (list, name) in LISTS {
        let containers = pod["spec"].get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            for (kind, amounts) in &defaults {
                let mut names = Vec::new();
                for (resource, amount) in amounts {
                    // Without a request, a limit is also the request.
                    let has = |kind: &str| !container["resources"][kind][resource].is_null();
                    if !has("limits") && !has(kind) {
                        container["resources"][kind][resource] = (*amount).clone();
                        names.push(*resource);
                    }
                }
                if !names.is_empty() {
                    let (names, kind) = (names.join(", "), kind.trim_end_matches('s'));
                    added.push(format!("{names} {kind} for {name} {}", text_of(container, "name")));
                }
            }
        }
    }
    if !added.is_empty() {
        let text = format!("LimitRanger plugin set: {}", added.join("; "));
        pod["metadata"]["annotations"][ANNOTATION] = text.into();
    }
}

/// Returns why LimitRanges forbid a pod or a claim.
pub fn refusal(limits: &[&Value], plural: &str, object: &Value) -> Option<String> {
    let (spec, mut faults) = (&object["spec"], Vec::new());
    match plural {
        _ if limits.is_empty() => {}
        "pods" => {
            let bounds = Bounds::new(limits, "Container");
            for container in LISTS.iter().flat_map(|(list, _)| items(&spec[list])) {
                bounds.check(&container["resources"], &mut faults);
            }
            let sums = |kind| -> Value {
                let write = |name: &str, sum| {
                    quantity::write_like(sum, if name == "cpu" { "1" } else { "1Ki" })
                };
                let sums = crate::pod_resources::pod_sums(spec, kind).into_iter();
                sums.map(|(name, sum)| (name.clone(), write(&name, sum))).collect()
            };
            let resources = json!({ "requests": sums("requests"), "limits": sums("limits") });
            Bounds::new(limits, "Pod").check(&resources, &mut faults);
        }
        "persistentvolumeclaims" => {
            let resources = json!({ "requests": spec["resources"]["requests"] });
            Bounds::new(limits, "PersistentVolumeClaim").check(&resources, &mut faults);
        }
        _ => {}
    }
    faults.truncate(FAULTS_MAX);
    match &faults[..] {
        [] => None,
        [fault] => Some(fault.clone()),
        faults => Some(format!("[{}]", faults.join(", "))),
    }
}

/// The narrowest limits of one type.
struct Bounds<'a> {
    kind: &'a str,
    min: Amounts<'a>,
    max: Amounts<'a>,
    ratio: Amounts<'a>,
}

impl<'a> Bounds<'a> {
    fn new(limits: &[&'a Value], kind: &'a str) -> Self {
        let [min, max, ratio] = [
            ("min", Ordering::Greater),
            ("max", Ordering::Less),
            ("maxLimitRequestRatio", Ordering::Less),
        ]
        .map(|(field, order)| merge(limits, kind, field, Some(order)));
        Bounds { kind, min, max, ratio }
    }

    /// Each bound either has a value in `resources` or is a fault, of which there are only so many.
    fn check(&self, resources: &Value, faults: &mut Vec<String>) {
        let (kind, is_claim) = (self.kind, self.kind == "PersistentVolumeClaim");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
        let (request, limit) =
            (("request", &resources["requests"]), ("limit", &resources["limits"]));
        // A minimum needs a request, and a maximum needs a limit, which a claim does not have.
        for (bounds, word, wrong, order) in [
            (&self.min, "minimum", Ordering::Less, [request, limit]),
            (
                &self.max,
                "maximum",
                Ordering::Greater,
                if is_claim { [request, limit] } else { [limit, request] },
            ),
        ] {
            for (name, bound) in bounds {
                if is_full(faults) {
                    return;
                }
                let rule = || format!("{word} {name} usage per {kind} is {}", text(bound));
                let values = order.map(|(of, amounts)| (of, &amounts[name]));
                let is_wrong =
                    |value: &Value| !value.is_null() && amount(value).cmp(&amount(bound)) == wrong;
                if values[0].1.is_null() {
                    faults.push(format!("{}.  No {} is specified", rule(), values[0].0));
                } else if let Some((of, value)) = values.iter().find(|(_, value)| is_wrong(value)) {
                    faults.push(format!("{}, but {of} is {}", rule(), text(value)));
                }
            }
        }
        for (name, bound) in self.ratio.iter().filter(|_| !is_claim) {
            let [request, limit] = [request, limit].map(|(_, amounts)| amount(&amounts[name]));
            let ratio = limit as f64 / request as f64;
            let why = match (request, limit) {
                _ if is_full(faults) => return,
                (0, _) => "no request is specified or request is 0".to_string(),
                (_, 0) => "no limit is specified or limit is 0".to_string(),
                _ if ratio > amount(bound) as f64 / ONE as f64 => {
                    format!("provided ratio is {ratio:.6}")
                }
                _ => continue,
            };
            let bound = text(bound);
            faults.push(format!(
                "{name} max limit to request ratio per {kind} is {bound}, but {why}"
            ));
        }
    }
}

#[test]
fn container_gets_defaults_and_has_to_respect_the_bounds() {
    let limit = json!({
        "type": "Container",
        "default": { "cpu": "1" },
        "defaultRequest": { "cpu": "100m" },
        "min": { "cpu": "50m" },
        "max": { "cpu": "2", "memory": "1Gi" },
    });
    let mut pod = json!({ "metadata": {}, "spec": { "containers": [{ "name": "a" }] } });
    add_defaults(&[&limit], &mut pod);
    let resources = json!({ "requests": { "cpu": "100m" }, "limits": { "cpu": "1" } });
    assert_eq!(pod["spec"]["containers"][0]["resources"], resources);
    assert_eq!(
        pod["metadata"]["annotations"][ANNOTATION],
        "LimitRanger plugin set: cpu request for container a; cpu limit for container a"
    );
    let refused = refusal(&[&limit], "pods", &pod).expect("there is no limit on memory");
    assert_eq!(refused, "maximum memory usage per Container is 1Gi.  No limit is specified");
    pod["spec"]["containers"][0]["resources"] =
        json!({ "requests": { "cpu": "10m" }, "limits": { "cpu": "3", "memory": "1Gi" } });
    assert_eq!(
        refusal(&[&limit], "pods", &pod).as_deref(),
        Some(
            "[minimum cpu usage per Container is 50m, but request is 10m, maximum cpu usage per \
             Container is 2, but limit is 3]"
        )
    );
}

#[test]
fn many_limits_and_containers_are_checked_in_linear_time_or_refused() {
    // Their product would take hours.
    let count = 30_000;
    let limit =
        |index| json!({ "type": "Container", "max": { "cpu": "2", format!("a.b/r{index}"): "1" } });
    let limits: Vec<Value> = (0..count).map(limit).collect();
    let pod = json!({ "spec": { "containers": vec![json!({ "name": "a" }); count] } });
    let refused = refusal(&Vec::from_iter(&limits), "pods", &pod).expect("limits are missing");
    assert_eq!(refused.matches("No limit is specified").count(), FAULTS_MAX);
    let limit = |index| json!({ "type": "Container", "default": { format!("a.b/r{index}"): "1" } });
    let limits: Vec<Value> = (0..4).map(limit).collect();
    assert_eq!(refusal_of_defaults(&Vec::from_iter(&limits[..3]), &pod), None);
    assert!(refusal_of_defaults(&Vec::from_iter(&limits), &pod).is_some());
}

#[test]
fn pod_has_to_respect_the_sum_and_the_ratio() {
    let limit =
        json!({ "type": "Pod", "max": { "cpu": "1" }, "maxLimitRequestRatio": { "cpu": "2" } });
    let container =
        json!({ "resources": { "requests": { "cpu": "200m" }, "limits": { "cpu": "600m" } } });
    let pod = json!({ "spec": { "containers": [container, container] } });
    assert_eq!(
        refusal(&[&limit], "pods", &pod).as_deref(),
        Some(
            "[maximum cpu usage per Pod is 1, but limit is 1200m, cpu max limit to request ratio per \
             Pod is 2, but provided ratio is 3.000000]"
        )
    );
}
