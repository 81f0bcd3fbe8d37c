//! The resources that the containers of a pod need together.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::quantity::amount;
use crate::{entries, items};

/// Amounts by the names of resources, in billionths.
pub(crate) type Amounts = BTreeMap<String, i128>;

/// Returns the `requests` or `limits` of the containers of a pod together. An init container runs
/// beside the sidecars before it, and before all other containers.
pub(crate) fn container_sums(spec: &Value, kind: &str) -> Amounts {
    let (mut running, mut peak) = (Amounts::new(), Amounts::new());
    let first = items(&spec["initContainers"]).map(|it| (it, it["restartPolicy"] == "Always"));
    for (container, stays) in first.chain(items(&spec["containers"]).map(|it| (it, true))) {
        for (name, value) in entries(&container["resources"][kind]) {
            let before = running.entry(name.clone()).or_default();
            let sum = before.saturating_add(amount(value));
            *before = if stays { sum } else { *before };
            peak.entry(name.clone()).and_modify(|peak| *peak = sum.max(*peak)).or_insert(sum);
        }
    }
    peak
}

/// Returns the `requests` or `limits` of a pod: its own, or those of its containers.
pub(crate) fn pod_sums(spec: &Value, kind: &str) -> Amounts {
    let mut sums = container_sums(spec, kind);
    sums.extend(
        entries(&spec["resources"][kind]).map(|(name, value)| (name.clone(), amount(value))),
    );
    sums
}
