//! The services that the requests of each journey reach, and so the steps and events that can concern it.

use std::collections::{BTreeMap, BTreeSet};

use crate::manifests::InstalledWorkload;
use crate::outcome::TimelineEntry;
use crate::platform::{Profile, Role};
use crate::{Journey, Scenario, Settings};

/// A call within a journey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The caller; none for the user.
    pub from: Option<String>,
    /// The service that is called.
    pub to: String,
    /// Whether the journey succeeds without it.
    pub is_optional: bool,
}

/// The calls between the services of a scenario.
#[derive(Clone, Debug)]
pub struct Calls {
    hops: BTreeMap<String, Vec<Hop>>,
    /// The services of each journey, with their sidecars, route sources, issuers and probes' callees, and those that steps add.
    needs: BTreeMap<String, BTreeSet<String>>,
    /// All services, and whether each can harm journeys that do not call it, as DNS or a user of the API can.
    is_shared: BTreeMap<String, bool>,
    workloads: Vec<InstalledWorkload>,
}

impl Calls {
    /// Returns the calls in a run with `settings`.
    pub fn of(scenario: &Scenario, settings: &Settings) -> Self {
        let filled = scenario.with_settings(settings);
        let scenario = filled.as_ref().unwrap_or(scenario);
        let profiles = |name: &str| {
            let own = scenario.profiles().filter(|(service, _)| *service == name);
            Vec::from_iter(own.map(|(_, profile)| profile))
        };
        let needs = |journey: &Journey| {
            let (mut all, mut open) = (BTreeSet::new(), journey.path.clone());
            let nodes = scenario.platform.nodes.as_ref().filter(|_| !open.is_empty());
            open.extend(nodes.and_then(|it| it.routes_from.clone()));
            while let Some(name) = open.pop() {
                if all.insert(name.clone()) {
                    let workload = scenario.manifests.workload(&name);
                    open.extend(workload.into_iter().flat_map(|it| it.sidecars.clone()));
                    let sources = |it: Profile| [it.routes_from, it.certificate_from];
                    open.extend(profiles(&name).into_iter().flat_map(sources).flatten());
                    open.extend(profiles(&name).into_iter().flat_map(|it| {
                        [
                            it.calls,
                            it.optional_calls,
                            it.readiness_calls,
                            it.liveness_calls,
                            it.start_calls,
                        ]
                        .concat()
                    }));
                }
            }
            (journey.name.clone(), all)
        };
        let is_shared = |name: String| {
            let is_special = |it: &Profile| {
                it.role != Role::App || it.api_request.is_some() || it.priority.is_some()
            };
            let is_shared = profiles(&name).iter().any(is_special);
            (name, is_shared)
        };
        let journeys = scenario.workload.journeys.iter();
        Calls {
            hops: journeys.clone().map(|it| (it.name.clone(), hops(scenario, it))).collect(),
            needs: journeys.map(needs).collect(),
            is_shared: scenario.service_names().into_iter().map(is_shared).collect(),
            workloads: scenario.manifests.workloads.clone(),
        }
    }

    /// Returns the calls of a journey, each after one that leads to its caller.
    pub fn hops(&self, journey: &str) -> &[Hop] {
        self.hops.get(journey).map_or(&[], Vec::as_slice)
    }

    /// Whether something that happens to `services` can reach a journey directly. Without services, it can.
    pub fn can_reach(&self, services: &[&str], journey: &str) -> bool {
        let Some(needs) = self.needs.get(journey).filter(|needs| !needs.is_empty()) else {
            return true;
        };
        let reaches =
            |name: &&str| needs.contains(*name) || self.is_shared.get(*name) != Some(&false);
        services.is_empty() || services.iter().any(reaches)
    }

    /// Returns the service of a pod. The name of a pod begins with that of its owner.
    pub(crate) fn service_of_pod(&self, pod: &str) -> Option<&str> {
        let name = pod.rsplit('/').next()?;
        let is_owner = |it: &&String| name.strip_prefix(*it).is_some_and(|it| it.starts_with('-'));
        self.is_shared.keys().filter(is_owner).max_by_key(|it| it.len()).map(String::as_str)
    }

    /// Returns the service of an object such as `deployment/web`, if it belongs to one by its name.
    pub(crate) fn service_of_object(&self, object: &str) -> Option<&str> {
        let (kind, name) = object.split_once('/')?;
        let is_routed = |it: &&InstalledWorkload| {
            it.route.as_ref().is_some_and(|route| route.rsplit('/').next() == Some(name))
        };
        match kind.to_lowercase().as_str() {
            "pod" | "pods" | "po" => self.service_of_pod(name),
            "namespace" | "namespaces" | "ns" | "node" | "nodes" | "no" => None,
            _ => {
                let own = self.is_shared.get_key_value(name).map(|(name, _)| name);
                own.or(self.workloads.iter().find(is_routed).map(|it| &it.service))
                    .map(String::as_str)
            }
        }
    }

    /// Returns the service that an event is about.
    pub fn service_of_event<'a>(&'a self, entry: &'a TimelineEntry) -> Option<&'a str> {
        match (entry.field("object"), entry.field("service"), entry.field("pod")) {
            (Some(object), ..) => self.service_of_object(object),
            (_, None, Some(pod)) => self.service_of_pod(pod).or(entry.service()),
            _ => entry.service(),
        }
    }
}

fn hops(scenario: &Scenario, journey: &Journey) -> Vec<Hop> {
    let callers = std::iter::once(None).chain(journey.path.iter().cloned().map(Some));
    let on_path = callers.zip(journey.path.clone());
    let mut all = Vec::from_iter(on_path.map(|(from, to)| Hop { from, to, is_optional: false }));
    let mut next = 0;
    while let Some(Hop { to: caller, is_optional, .. }) = all.get(next).cloned() {
        let profile = scenario.platform.profile(&caller);
        let needed = profile.calls.into_iter().map(|to| (to, is_optional));
        for (to, is_optional) in
            needed.chain(profile.optional_calls.into_iter().map(|to| (to, true)))
        {
            let hop = Hop { from: Some(caller.clone()), to, is_optional };
            if !all.contains(&hop) {
                all.push(hop);
            }
        }
        next += 1;
    }
    all
}
