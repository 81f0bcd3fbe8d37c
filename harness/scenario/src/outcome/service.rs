//! The latency, queues, memory and restarts of each service.

use serde::{Deserialize, Serialize};

/// The figures of a service that had a request or a restart during the acts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceOutcome {
    /// The name.
    pub name: String,
    /// The figures of all acts together. Their `start` is that of the first bucket.
    pub total: ServiceFigures,
    /// The figures of each ten seconds with a request or a restart.
    pub buckets: Vec<ServiceFigures>,
    /// The containers that started again before the first act.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub warm_up_restarts: u64,
}

/// The requests that reached the pods of a service within a time, and the state of these pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceFigures {
    /// The start, in seconds from the scenario's zero.
    pub start: i64,
    /// The number of requests, including retries.
    pub requests: u64,
    /// Those that failed here or in a later service, or whose caller gave up.
    #[serde(skip_serializing_if = "is_zero")]
    pub failed: u64,
    /// The median time in seconds for which a pod held a request, including its calls.
    pub latency_p50: f64,
    /// The 95th percentile of that time.
    pub latency_p95: f64,
    /// The most requests that waited for the CPU in one pod.
    #[serde(skip_serializing_if = "is_zero")]
    pub queue: u64,
    /// The most memory of one pod, in bytes.
    #[serde(skip_serializing_if = "is_zero")]
    pub memory: u64,
    /// The number of containers that started again in their pod.
    #[serde(skip_serializing_if = "is_zero")]
    pub restarts: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}
