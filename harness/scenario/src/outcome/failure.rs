//! The reason and the place of failed requests.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::Scenario;

/// How a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailureReason {
    /// The answer was right, and slower than the journey's `latency`.
    Late,
    /// A caller stopped waiting.
    TimedOut,
    /// The request or its connection was not accepted.
    Refused,
    /// No pod of the next service was known.
    NoRoute,
    /// The name of the next service was not resolved.
    NoName,
    /// The answer was an error.
    Error,
}

/// The part of a request's path at which it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailurePlace {
    /// A pod or a server of the service.
    Service,
    /// The proxy that carries calls to the service, or the way from there to a pod.
    Proxy,
    /// The load balancer in front of the service, or the way from there to a pod.
    LoadBalancer,
}

/// Why and where a request failed. A slow request failed where it spent the most time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Failure {
    /// How it failed.
    pub reason: FailureReason,
    /// Where it failed, relative to `service`.
    pub place: FailurePlace,
    /// A service, or a system such as `etcd`.
    pub service: String,
    /// What the place reported, for readers only. It can be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

impl Failure {
    /// Returns a failure in a service itself.
    pub fn at(service: &str, reason: FailureReason, detail: impl Into<String>) -> Self {
        let (place, service) = (FailurePlace::Service, service.to_owned());
        Failure { reason, place, service, detail: detail.into() }
    }

    /// Describes what became of the requests: `timed out at ledger`.
    pub fn describe(&self) -> String {
        self.describe_with(true, "were")
    }

    /// As [`Failure::describe`], without a proxy if the pods of `scenario` call each other directly.
    pub fn describe_in(&self, scenario: &Scenario) -> String {
        self.describe_with(scenario.has_mesh(), "were")
    }

    /// As [`Failure::describe_in`], for a single request.
    pub fn describe_one_in(&self, scenario: &Scenario) -> String {
        self.describe_with(scenario.has_mesh(), "was")
    }

    fn describe_with(&self, has_mesh: bool, verb: &str) -> String {
        let service = &self.service;
        let place = match self.place {
            FailurePlace::Proxy if !has_mesh => format!("on the way to {service}"),
            FailurePlace::Service => format!("at {service}"),
            FailurePlace::Proxy => format!("between the proxy and {service}"),
            FailurePlace::LoadBalancer => format!("between the load balancer and {service}"),
        };
        let what = match (self.reason, self.place) {
            (FailureReason::Late, _) => {
                format!("{verb} late, with most of their time spent {place}")
            }
            (FailureReason::TimedOut, _) => format!("timed out {place}"),
            (FailureReason::Refused, _) => format!("{verb} refused {place}"),
            (FailureReason::NoRoute, FailurePlace::Proxy) if !has_mesh => {
                format!("found no route to {service}")
            }
            (FailureReason::NoRoute, FailurePlace::Proxy) => {
                format!("found no route from the proxy to {service}")
            }
            (FailureReason::NoRoute, FailurePlace::LoadBalancer) => {
                format!("found no route from the load balancer to {service}")
            }
            (FailureReason::NoRoute, FailurePlace::Service) => format!("found no route {place}"),
            (FailureReason::NoName, _) => format!("failed at a DNS look-up of {service}"),
            (FailureReason::Error, _) => format!("got an error {place}"),
        };
        if self.detail.is_empty() { what } else { format!("{what} ({})", self.detail) }
    }
}

/// The requests of one journey that failed in the same way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FailureSeries {
    /// The journey.
    pub journey: String,
    /// The reason and the place.
    #[serde(flatten)]
    pub failure: Failure,
    /// The machines of the place, as far as they are known.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub machines: BTreeSet<String>,
    /// The median time until such a request ended, in seconds.
    pub latency: f64,
    /// The start of each bucket in which such requests began, and their number.
    pub buckets: Vec<(i64, u64)>,
}

/// The requests of an outage that failed in one way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FailureCount {
    /// The reason and the place.
    #[serde(flatten)]
    pub failure: Failure,
    /// The number of requests.
    pub requests: u64,
    /// The median time until such a request ended, in seconds.
    pub latency: f64,
}

/// The requests of several journeys that failed in the same way within a period.
#[derive(Clone, Debug, PartialEq)]
pub struct FailureTotal<'o> {
    /// The reason and the place.
    pub failure: &'o Failure,
    /// The number of requests.
    pub requests: u64,
    /// Their journeys.
    pub journeys: Vec<&'o str>,
    /// The median latency in the journey with the most of them, in seconds.
    pub latency: f64,
    /// The start of the first bucket.
    pub first: i64,
}

/// Adds up the failures that began within `period`, the most frequent first.
pub fn failure_totals<'o>(
    all: impl IntoIterator<Item = &'o FailureSeries>,
    period: &Range<i64>,
) -> Vec<FailureTotal<'o>> {
    let within = |series: &'o FailureSeries| {
        let buckets = series.buckets.iter().filter(|(start, _)| period.contains(start));
        let (first, _) = *buckets.clone().next()?;
        Some((series, first, buckets.map(|(_, count)| count).sum::<u64>()))
    };
    let mut parts: Vec<_> = all.into_iter().filter_map(within).collect();
    parts.sort_by_key(|(.., requests)| std::cmp::Reverse(*requests));
    let mut totals: Vec<FailureTotal> = Vec::new();
    for (FailureSeries { journey, failure, latency, .. }, first, requests) in parts {
        match totals.iter_mut().find(|total| total.failure == failure) {
            Some(total) => {
                (total.requests, total.first) = (total.requests + requests, total.first.min(first));
                total.journeys.push(journey);
            }
            None => {
                let (journeys, latency) = (vec![journey.as_str()], *latency);
                totals.push(FailureTotal { failure, requests, journeys, latency, first });
            }
        }
    }
    totals.sort_by_key(|total| std::cmp::Reverse(total.requests));
    totals
}
