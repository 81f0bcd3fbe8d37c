//! Checks the optional keys against each other, the steps, the release of Kubernetes and the workers.

use std::ops::Range;

use super::file::{File, WrittenKeys};
use super::keys;
use crate::action::kind::{ActionKind, Requirement};
use crate::error::{Problem, not_among, problem};
use crate::platform::{ControlPlane, Nodes, Platform, Profile, Role, Schema, Users, describe_size};
use crate::{Action, ChangeAction, EntryPoint, Scenario, Settings, SystemKind};

/// The keys that only the scheduler, kubelet and apiserver of 1.35 implement.
pub(super) const CURRENT_KEYS: [&str; 9] = [
    "cpu-request",
    "memory-request",
    "priority",
    "start-time",
    "cpu-per-object",
    "memory-per-object",
    "fairness",
    "start-hook",
    "default-priority",
];

/// Reads the keys of a file.
pub(super) fn read(file: &File, world: SystemKind) -> Result<Platform, Problem> {
    if let (SystemKind::Standalone, Some(table)) =
        (world, file.nodes.as_ref().or(file.control_plane.as_ref()).or(file.users.as_ref()))
    {
        return Err(problem(table.span(), "this table is not allowed in this kind of scenario"));
    }
    let (mut platform, mut has_dns) = (Platform::default(), false);
    for service in file.service.iter().filter(|service| !service.keys.is_empty()) {
        let keys = keys::read::<Profile>(&service.keys)?;
        let (profile, at) = (Profile::of(&keys), |key: &str| service.keys[key].span());
        if let Some(key) = profile.excessive_request() {
            return Err(problem(at(key), format!("`{key}` is above its limit")));
        }
        if profile.is_deployed && profile.memory_limit.is_some_and(|limit| profile.memory > limit) {
            return Err(problem(
                at("memory"),
                "`memory` is above `memory-limit`, so no pod can start",
            ));
        }
        if profile.role == Role::Dns && std::mem::replace(&mut has_dns, true) {
            return Err(problem(at("role"), "only one service can have the role `dns`"));
        }
        platform.services.insert(service.name.get_ref().clone(), keys);
    }
    if let Some(nodes) = &file.nodes {
        platform.nodes = Some(Nodes::of(&keys::read::<Nodes>(nodes.get_ref())?));
    }
    if file.manifests.is_some() {
        // The requests of their pods need workers with a size.
        platform.nodes.get_or_insert_default();
    }
    if let Some(table) = &file.control_plane {
        platform.control_plane = keys::read::<ControlPlane>(table.get_ref())?;
    }
    if let Some(table) = &file.users {
        platform.users = Users::of(&keys::read::<Users>(table.get_ref())?);
    }
    Ok(platform)
}

/// Checks that a run with `settings` can do what the file asks for.
pub(super) fn check(file: &File, scenario: &Scenario, settings: &Settings) -> Result<(), Problem> {
    check_prerequisites(file, scenario)?;
    check_steps(file, scenario, settings)?;
    let version = scenario.version(settings, "kubernetes");
    if let Some((what, span)) = first_current(file, scenario).filter(|_| version != "1.35") {
        return Err(problem(span, format!("`{what}` needs Kubernetes 1.35, not {version}")));
    }
    check_capacity(file, scenario, settings)
}

/// Returns the keys of services, of the control plane and of steps.
fn all_keys(file: &File) -> impl Iterator<Item = (&str, Range<usize>)> {
    let tables = file.step.iter().filter_map(|step| step.set.as_ref()).chain(&file.control_plane);
    let tables = file.service.iter().map(|it| &it.keys).chain(tables.map(|it| it.get_ref()));
    tables.flat_map(WrittenKeys::keys).map(|key| (key.get_ref().as_str(), key.span()))
}

/// Refuses keys that could have no effect, and journeys through services that serve none.
fn check_prerequisites(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    let platform = &scenario.platform;
    let has_dns = platform.with_role(Role::Dns).next().is_some();
    let has_api_request = all_keys(file).any(|(key, _)| key == "api-request");
    let has_retries = all_keys(file).any(|(key, _)| key == "retries");
    for (key, span) in all_keys(file) {
        let missing = match key {
            "cpu-request" | "memory-request" | "priority" | "default-priority"
                if platform.nodes.is_none() =>
            {
                "a [nodes] table: without it, every pod fits"
            }
            "retry-backoff" | "retry-budget" if !has_retries => "`retries`",
            "connection" | "eject-failures" if scenario.has_mesh() => {
                "`manifests`: the built-in mesh balances every call, and `manifests = []` turns it off"
            }
            "certificate-from" | "certificate-lifetime" if scenario.has_mesh() => {
                "`manifests`: the built-in mesh has no TLS, and `manifests = []` turns it off"
            }
            "api-count" | "api-interval" | "api-size" if !has_api_request => "`api-request`",
            _ if !has_dns && (key.starts_with("dns-") || key == "keepalive") => {
                "a service with the role `dns`"
            }
            _ => continue,
        };
        return Err(problem(span, format!("`{key}` needs {missing}")));
    }
    let paths = file.workload.journey.iter().filter_map(|journey| journey.path.as_ref());
    let mut hops = paths.flat_map(|path| path.get_ref());
    match hops.find(|hop| matches!(platform.profile(hop.get_ref()).role, Role::Dns | Role::Webhook))
    {
        Some(hop) => Err(problem(
            hop.span(),
            "a service with the role `dns` or `webhook` cannot be part of a journey",
        )),
        None => Ok(()),
    }
}

fn check_steps(file: &File, scenario: &Scenario, settings: &Settings) -> Result<(), Problem> {
    for step in scenario.steps() {
        let Action::Change(change) = &step.action else { continue };
        let written = &file.step[step.number - 1];
        let at = |key: &str| {
            written.given().find(|it| it.0 == key).map_or(written.action.span(), |it| it.1)
        };
        match change {
            ChangeAction::InstallWebhook(service, _) | ChangeAction::RemoveWebhook(service)
                if scenario.platform.profile(service).role != Role::Webhook =>
            {
                return Err(problem(
                    at("service"),
                    format!("`{service}` needs the role `webhook`"),
                ));
            }
            ChangeAction::Surge { journey, .. } => {
                let of_app =
                    scenario.workload.journeys.iter().filter(|it| it.entry == EntryPoint::App);
                let names = of_app.map(|it| it.name.as_str());
                if !names.clone().any(|name| name == journey) {
                    return Err(not_among(at("journey"), "the `app` journey", journey, names));
                }
            }
            ChangeAction::UpgradeMasters(Some(to), _) | ChangeAction::UpgradeNodes(Some(to), _) => {
                let from = scenario.version(settings, "kubernetes");
                if (from == "1.35") != (to == "1.35") {
                    let message = format!(
                        "Kubernetes {from} cannot run alongside {to}; without `version`, the step \
                         replaces the machines and keeps the release"
                    );
                    return Err(problem(at("version"), message));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the first thing in the file that needs Kubernetes 1.35.
fn first_current<'f>(file: &'f File, scenario: &Scenario) -> Option<(&'f str, Range<usize>)> {
    let journeys = file.workload.journey.iter().zip(&scenario.workload.journeys);
    let entries =
        journeys.filter(|(_, it)| matches!(it.entry, EntryPoint::ApiDeploy | EntryPoint::ApiScale));
    let actions = file.step.iter().map(|step| &step.action);
    let actions = actions.filter(|it| {
        ActionKind::named(it.get_ref()).is_some_and(|it| it.needs(Requirement::CurrentKubernetes))
    });
    let mut reads_groups = scenario.steps().filter(|step| {
        let mut paths = step.rule.iter().flat_map(|rule| rule.resources.values());
        paths.any(|path| path.starts_with("/apis/"))
    });
    let word = entries.map(|(written, _)| &written.entry).chain(actions).next();
    word.map(|word| (word.get_ref().as_str(), word.span()))
        .or_else(|| all_keys(file).find(|(key, _)| CURRENT_KEYS.contains(key)))
        .or_else(|| file.manifests.as_ref().map(|it| ("manifests", it.span())))
        .or_else(|| {
            Some(("objects", file.step[reads_groups.next()?.number - 1].when.as_ref()?.span()))
        })
        .or_else(|| file.nodes.as_ref().map(|nodes| ("[nodes]", nodes.span())))
}

/// Places the pods of the first act on the workers as the scheduler prefers: each on the emptiest one.
fn check_capacity(file: &File, scenario: &Scenario, settings: &Settings) -> Result<(), Problem> {
    let Some(nodes) = &scenario.platform.nodes else { return Ok(()) };
    let mut free = vec![[nodes.cpu, nodes.memory]; settings.number("workers") as usize];
    for index in scenario.deploy_order() {
        let (service, workers) = (&scenario.services[index], free.len());
        let profile = scenario.platform.profile(&service.name);
        let [cpu, memory] = profile.requests();
        let memory = memory.max(profile.memory);
        let pods = service.replicas.map_or(workers, |replicas| replicas as usize);
        for placed in (0..pods).filter(|_| cpu + memory > 0) {
            let fitting = free.iter_mut().filter(|node| node[0] >= cpu && node[1] >= memory);
            let room = |node: &&mut [u64; 2]| node[0] * nodes.memory + node[1] * nodes.cpu;
            let Some(node) = fitting.max_by_key(room) else {
                let describe = |cpu, memory| {
                    format!("{} cores and {}", cpu as f64 / 1e3, describe_size(memory))
                };
                let message = format!(
                    "the cluster cannot hold `{}`: {placed} of its {pods} pods with {} fit \
                     alongside the other services on {workers} workers with {}",
                    service.name,
                    describe(cpu, memory),
                    describe(nodes.cpu, nodes.memory)
                );
                return Err(problem(file.service[index].name.span(), message));
            };
            *node = [node[0] - cpu, node[1] - memory];
        }
    }
    Ok(())
}
