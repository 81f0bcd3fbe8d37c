//! The availability figures of a summary.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::coverage::LISTED_MAX;
use crate::text::{counted, seconds};

/// The longest time for which a Service had no ready endpoint, after it first had one.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct ServiceGap {
    /// The longest gap in any run.
    pub longest: Duration,
    /// The longest gap in the baseline run.
    pub baseline: Duration,
    /// The first schedule with the longest gap. It is empty for the baseline run.
    pub schedule: String,
}

/// The gaps by Service key.
pub(crate) type ServiceGaps = BTreeMap<String, ServiceGap>;

pub(super) fn merge(all: &mut ServiceGaps, run: ServiceGaps) {
    for (service, gap) in run {
        if all.get(&service).is_none_or(|it| it.longest < gap.longest) {
            all.insert(service, gap);
        }
    }
}

/// Returns a line for each Service, the longest gap first.
pub(super) fn describe(all: &ServiceGaps, is_verbose: bool) -> Vec<String> {
    let mut gaps = Vec::from_iter(all);
    gaps.sort_by_key(|(_, it)| Reverse(it.longest));
    let hidden = if is_verbose { 0 } else { gaps.split_off(LISTED_MAX.min(gaps.len())).len() };
    let lines = gaps.into_iter().map(|(service, ServiceGap { longest, baseline, schedule })| {
        let cause = if longest > baseline && !schedule.is_empty() {
            format!(", after {schedule}")
        } else {
            String::new()
        };
        format!(
            "longest time without a ready endpoint: {service} {} (baseline {}){cause}",
            seconds(*longest),
            seconds(*baseline)
        )
    });
    lines
        .chain((hidden > 0).then(|| format!("… and {}", counted(hidden, "more Service"))))
        .collect()
}
