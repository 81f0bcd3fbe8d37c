//! Tells how much the journeys depend on each service.

use std::cmp::Reverse;

use harness_scenario::lists::distinct;
use harness_scenario::{Calls, Hop, Scenario, Settings};

/// How the journeys use a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Required,
    /// Only through calls whose failures are ignored.
    Optional,
    Uncalled,
}

/// The calls of all journeys.
#[derive(Clone)]
pub(super) struct CallGraph(Vec<Hop>);

/// Whether a journey can notice what happens to a service, also through DNS, a webhook or a probe.
pub(super) fn is_reached(scenario: &Scenario, calls: &Calls, service: &str) -> bool {
    scenario.workload.journeys.iter().any(|journey| calls.can_reach(&[service], &journey.name))
}

impl CallGraph {
    pub fn of(scenario: &Scenario, settings: &Settings) -> Self {
        let calls = Calls::of(scenario, settings);
        let journeys = scenario.workload.journeys.iter();
        CallGraph(distinct(journeys.flat_map(|it| calls.hops(&it.name)).cloned()))
    }

    pub fn need(&self, service: &str) -> Need {
        let calls = self.0.iter().filter(|it| it.to == service);
        let needs = calls.map(|it| if it.is_optional { Need::Optional } else { Need::Required });
        needs.min().unwrap_or(Need::Uncalled)
    }

    pub fn required(&self) -> Vec<String> {
        distinct(self.0.iter().filter(|it| !it.is_optional).map(|it| it.to.clone()))
    }

    /// Orders services: entry points first, and then by descending number of callers.
    pub fn centrality(&self, service: &str) -> Reverse<usize> {
        let calls = Vec::from_iter(self.0.iter().filter(|it| it.to == service));
        Reverse(if calls.iter().any(|it| it.from.is_none()) { usize::MAX } else { calls.len() })
    }
}
