//! Checks the tables `[[service]]` against the manifests, and the calls between services.

use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;

use super::file::{self, File, WrittenKeys};
use super::keys;
use super::values::{label, unique, within};
use crate::error::{Problem, not_among, problem};
use crate::manifests::Manifests;
use crate::platform::{Platform, Profile, Role, Schema};
use crate::{Scenario, Service, suggest};

/// The keys of a service that a manifest decides.
const OF_MANIFEST: [&str; 6] =
    ["deployed", "cpu-request", "cpu-limit", "memory-request", "memory-limit", "priority"];
pub(super) const CALLS: [&str; 5] =
    ["calls", "optional-calls", "readiness-calls", "liveness-calls", "start-calls"];

/// Returns the services of the tables, and behind them the other workloads of the manifests.
pub(super) fn read(
    file: &File,
    platform: &Platform,
    manifests: &Manifests,
) -> Result<Vec<Service>, Problem> {
    let names = || file.service.iter().map(|service| &service.name);
    names().filter(|name| !manifests.has_service(name.get_ref())).try_for_each(label)?;
    unique("the service", names())?;
    let paths = file.workload.journey.iter().filter_map(|journey| journey.path.as_ref());
    let entries: BTreeSet<&String> =
        paths.filter_map(|path| path.get_ref().first()).map(Spanned::get_ref).collect();
    let service = |service: &file::Service| {
        let name = service.name.get_ref().clone();
        let replicas = match &service.replicas {
            Some(replicas) if manifests.has_service(&name) => {
                return Err(problem(
                    replicas.span(),
                    format!(
                        "the manifest of `{name}` already sets its replicas; remove `replicas` \
                         here"
                    ),
                ));
            }
            Some(replicas) => Some(within(replicas, "replicas", 1..=100)?),
            None if manifests.has_service(&name) => {
                manifests.workload(&name).and_then(|it| it.replicas)
            }
            None if matches!(platform.profile(&name).role, Role::Agent | Role::Dns) => None,
            None if manifests.is_given => {
                let known = manifests
                    .workloads
                    .iter()
                    .flat_map(|it| [&it.service].into_iter().chain(&it.sidecars));
                let help = Some(suggest::allowed(&name, known.map(String::as_str)));
                let message = format!(
                    "`{name}` is not a workload or sidecar in the manifests; check the name, or \
                     set `replicas`"
                );
                return Err(Problem { span: service.name.span(), message, help });
            }
            None if entries.contains(&name) => None,
            None => return Err(problem(service.name.span(), "missing field `replicas`")),
        };
        Ok(Service { name, replicas })
    };
    let mut all: Vec<Service> = file.service.iter().map(service).collect::<Result<_, _>>()?;
    let others =
        manifests.workloads.iter().filter(|it| names().all(|name| *name.get_ref() != it.service));
    all.extend(others.map(|it| Service { name: it.service.clone(), replicas: it.replicas }));
    Ok(all)
}

/// Returns the keys that tables and steps give to services.
pub(super) fn all_keys(file: &File) -> impl Iterator<Item = (&str, &WrittenKeys)> {
    let steps = file.step.iter().filter(|step| step.action.get_ref() == "configure");
    let steps =
        steps.filter_map(|step| Some((step.service.as_ref()?, step.set.as_ref()?.get_ref())));
    let all = file.service.iter().map(|service| (&service.name, &service.keys)).chain(steps);
    all.map(|(name, keys)| (name.get_ref().as_str(), keys))
}

/// Checks that no key contradicts a manifest, and that every call has a service that answers it.
pub(super) fn check(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    let manifests = &scenario.manifests;
    let mut graph: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (name, written) in all_keys(file) {
        let profile = Profile::of(&keys::read::<Profile>(written)?);
        let is_sidecar = manifests.has_service(name) && manifests.workload(name).is_none();
        for (key, value) in written {
            let key = key.get_ref().as_str();
            let wrong = match key {
                _ if manifests.has_service(name) && OF_MANIFEST.contains(&key) => {
                    format!(
                        "the manifest of `{name}` sets `{key}`; use the `patch` action to change \
                         it"
                    )
                }
                "role" if is_sidecar => format!("`{name}` is a sidecar, and cannot have a role"),
                "role"
                    if manifests.has_service(name)
                        && profile.role == Role::Webhook
                        && manifests.webhooks.iter().all(|it| it.service != name) =>
                {
                    format!("the webhook `{name}` needs a Service that selects its pods")
                }
                "calls" | "optional-calls" | "books" if is_sidecar => {
                    format!("`{name}` is a sidecar: set `{key}` on its pod's service")
                }
                "readiness-calls" | "liveness-calls" if !manifests.has_service(name) => {
                    format!("`{key}` needs a service whose manifest defines the probe")
                }
                _ if key.starts_with("start-")
                    && key != "start-time"
                    && !manifests.has_service(name) =>
                {
                    format!("`{key}` needs a service with a manifest")
                }
                "start-parses"
                    if let Some(word) = &profile.start_parses
                        && manifests.resource(word).is_none() =>
                {
                    format!("the resource `{word}` is unknown")
                }
                "start-accepts" if !written.contains_key("start-parses") => {
                    "`start-accepts` needs `start-parses`".to_owned()
                }
                _ => continue,
            };
            return Err(problem(value.span(), wrong));
        }
        let lists = [
            &profile.calls,
            &profile.optional_calls,
            &profile.readiness_calls,
            &profile.liveness_calls,
            &profile.start_calls,
        ];
        for (key, list) in CALLS.into_iter().zip(lists) {
            for callee in list {
                check_callee(scenario, callee, written[key].span())?;
                if !["calls", "optional-calls"].contains(&key) {
                    continue;
                }
                if reaches(&graph, callee, name) {
                    let message =
                        format!("`{name}` would call itself in an endless loop through `{callee}`");
                    return Err(problem(written[key].span(), message));
                }
                graph.entry(name).or_default().insert(callee.clone());
            }
        }
    }
    let paths = file.workload.journey.iter().filter_map(|journey| journey.path.as_ref());
    let mut hops = paths.flat_map(|path| path.get_ref()).filter(|_| manifests.is_given);
    hops.try_for_each(|hop| check_callee(scenario, hop.get_ref(), hop.span()))
}

pub(super) fn check_callee(
    scenario: &Scenario,
    name: &str,
    span: std::ops::Range<usize>,
) -> Result<(), Problem> {
    let names = scenario.services.iter().map(|service| service.name.as_str());
    let why = match scenario.manifests.workload(name) {
        _ if name == "none" && names.clone().all(|known| known != name) => {
            "for an empty list, write \"none\" or the factor without brackets"
        }
        _ if names.clone().all(|known| known != name) => {
            return Err(not_among(span, "the service", name, names));
        }
        _ if matches!(scenario.platform.profile(name).role, Role::Dns | Role::Webhook) => {
            "it has the role `dns` or `webhook`"
        }
        Some(workload) if workload.route.is_none() => {
            "no Service in the manifests selects its pods"
        }
        None if scenario.manifests.has_service(name) => "it is a sidecar",
        _ => return Ok(()),
    };
    Err(problem(span, format!("`{name}` cannot be called: {why}")))
}

pub(super) fn reaches(graph: &BTreeMap<&str, BTreeSet<String>>, from: &str, to: &str) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(name) = open.pop() {
        let callees = graph.get(name).into_iter().flatten().map(String::as_str);
        open.extend(callees.filter(|callee| seen.insert(callee)));
    }
    seen.contains(to)
}
