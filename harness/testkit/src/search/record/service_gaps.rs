//! The availability figures of a summary.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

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

pub(crate) fn merge(all: &mut ServiceGaps, run: ServiceGaps) {
    for (service, gap) in run {
        if all.get(&service).is_none_or(|it| it.longest < gap.longest) {
            all.insert(service, gap);
        }
    }
}
