//! Derives the faults and routine operations that a scenario allows.
//!
//! Faults are sampled from the generators of `fuzz`, so a new generator becomes a candidate too. Their
//! random durations and amounts are replaced with fixed ones, which leaves one candidate per target.

use std::cmp::Reverse;
use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;
use harness_scenario::lists::distinct;
use harness_scenario::{
    Action, ChangeAction, EntryPoint, FaultAction, LossRate, ObjectAction, Programs,
    ResolvedTarget, Scenario, Selection, Settings, SystemKind,
};
use serde::Serialize;

use super::call_graph::Need;
use super::disruption::Disruption;
use super::fixes;
use super::stage::{Stage, Timing};
use crate::counterfactual::removal::describe_action;
use crate::fuzz::generators::{self, Steps};

/// The generators that [`operations`] replaces with versions for every Kubernetes scenario.
const REPLACED: [&str; 6] = ["deploy", "rollback", "scale", "surge", "drain", "crash of a service"];
/// The generators whose faults are defined by their timing.
const AS_DRAWN: [&str; 2] = ["stalled disk", "power loss during a sync"];
/// Kinds that are easier to type than their generator's name, which `fuzz` results store.
const SHORT_NAMES: [(&str, &str); 10] = [
    ("deletion of pods", "pod deletion"),
    ("isolation of programs", "process isolation"),
    ("kill of programs", "process kill"),
    ("loss of a node", "node loss"),
    ("loss of a zone", "zone loss"),
    ("outage of the registry", "registry outage"),
    ("pause of programs", "process pause"),
    ("setting that is rolled back", "reverted setting"),
    ("upgrade of masters", "master upgrade"),
    ("upgrade of nodes", "node upgrade"),
];
/// The samples of a generator per possible target. A target is missed with a probability below 10⁻⁶.
const SAMPLES_PER_TARGET: usize = 32;
/// A surge adds this multiple of a journey's rate.
const SURGE_FACTOR: f64 = 3.0;

/// A fault or routine operation with its target.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Candidate {
    /// The kind, such as `scale-to-zero`.
    pub kind: String,
    /// The machine, service or journey. Empty for an operation on the whole cluster.
    pub target: String,
    #[serde(skip)]
    pub(super) subject: Subject,
    #[serde(skip)]
    pub(super) steps: Steps,
    #[serde(skip)]
    pub(super) disruption: Disruption,
    /// The role that replaces `target` in the steps.
    #[serde(skip)]
    pub(super) role: Option<String>,
    /// Whether nobody would do it in production. Such a candidate is paired only on request.
    #[serde(skip)]
    pub is_contrived: bool,
}

/// What a candidate acts on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Services(Vec<String>),
    /// One machine of this group.
    Machine(String),
    Other,
}

impl Candidate {
    /// Returns a candidate outside of a search.
    pub(super) fn of(kind: &str, target: &str, steps: Steps) -> Self {
        Candidate {
            kind: kind.to_owned(),
            target: target.to_owned(),
            subject: Subject::Other,
            disruption: Disruption::of(&steps[0].1, None),
            steps,
            role: None,
            is_contrived: false,
        }
    }

    /// Returns `KIND:TARGET`, or only the kind if it has no target.
    pub fn name(&self) -> String {
        match self.target.as_str() {
            "" => self.kind.clone(),
            target => format!("{}:{target}", self.kind),
        }
    }

    /// Returns its name, or its kind and its role.
    pub(super) fn label(&self) -> String {
        self.role.as_ref().map_or_else(|| self.name(), |role| format!("{} of {role}", self.kind))
    }

    pub(super) fn services(&self) -> &[String] {
        match &self.subject {
            Subject::Services(names) => names,
            _ => &[],
        }
    }

    /// Whether its loss says nothing about the application, because it removes what requests need.
    pub(super) fn fails_by_definition(&self, stage: &Stage) -> bool {
        self.disruption == Disruption::Removal
            && self.services().iter().all(|it| stage.calls.need(it) != Need::Optional)
    }

    /// Orders candidates by how often they happen: routine operations, a machine's crash, and the rest.
    pub(super) fn rarity(&self) -> u8 {
        match (&self.subject, &self.steps[0].1) {
            (_, Action::Change(ChangeAction::UpgradeNodes(..))) => 1,
            _ if self.disruption.is_routine() => 0,
            (Subject::Machine(_), Action::Fault(FaultAction::PowerOff(_))) => 2,
            _ => 3,
        }
    }

    /// Describes its steps in the terms of a scenario file.
    pub fn describe(&self) -> String {
        let step = |(delay, action): &(f64, Action)| match *delay > 0.0 {
            true => format!("after {delay} s: {}", describe_action(action)),
            false => describe_action(action),
        };
        Vec::from_iter(self.steps.iter().map(step)).join("; ")
    }
}

/// Names one candidate or a pair.
pub(super) fn title(candidates: &[Candidate]) -> String {
    Vec::from_iter(candidates.iter().map(Candidate::label)).join(", then ")
}

/// Returns all candidates, grouped by kind.
pub(super) fn all(stage: &Stage) -> Vec<Candidate> {
    let (scenario, settings) = (&*stage.scenario, &stage.settings);
    let mut all: Vec<Candidate> = Vec::new();
    let mut known = std::collections::BTreeSet::new();
    for (name, mut steps) in operations(scenario).into_iter().chain(faults(scenario, settings)) {
        let Some((target, subject)) = steps.first().and_then(|it| target(stage, &it.1)) else {
            continue;
        };
        let kind = SHORT_NAMES.iter().find(|it| it.0 == name).map_or(&*name, |it| it.1);
        let (kind, target) = (hyphenate(kind), hyphenate(&target));
        if known.insert((kind.clone(), target.clone())) {
            if !AS_DRAWN.contains(&name.as_str()) {
                normalize(&mut steps, &subject, stage.timing);
            }
            let action = &steps[0].1;
            let disruption = Disruption::of(action, first_target(stage, action).as_ref());
            let is_contrived = disruption == Disruption::Cordon;
            all.push(Candidate {
                kind,
                target,
                subject,
                steps,
                disruption,
                role: None,
                is_contrived,
            });
        }
    }
    let kinds = distinct(all.iter().map(|it| it.kind.clone()));
    all.sort_by_cached_key(|it| {
        let rank = match &it.subject {
            Subject::Services(names) => names.iter().map(|it| Rank::of(stage, it)).min(),
            // Puts node-2 before node-10.
            _ => Some(Rank::Machine(it.target.len())),
        };
        let rank = rank.unwrap_or(Rank::Service(Need::Uncalled));
        (kinds.iter().position(|kind| *kind == it.kind), rank, it.target.clone())
    });
    all
}

/// A target's rank within its kind.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Workload { need: Need, risks: Reverse<usize>, centrality: Reverse<usize> },
    Service(Need),
    Machine(usize),
}

impl Rank {
    fn of(stage: &Stage, service: &str) -> Self {
        let manifests = &stage.scenario.manifests;
        let need = stage.calls.need(service);
        if !manifests.is_given {
            return Rank::Service(need);
        }
        let risks = Reverse(fixes::risks(manifests, service));
        Rank::Workload { need, risks, centrality: stage.calls.centrality(service) }
    }
}

/// Returns an action's `on` or `from`.
pub(super) fn first_target(stage: &Stage, action: &Action) -> Option<ResolvedTarget> {
    let Scenario { cluster, commands, .. } = &*stage.scenario;
    let mut action = action.clone();
    let target = action.targets_mut().into_iter().next()?;
    Some(target.select_among(&stage.settings, &cluster.zones, &commands.names()))
}

/// Turns a text into one word that is safe in a shell and in a file name.
pub(super) fn hyphenate(text: &str) -> String {
    let words = text.split(|it: char| !it.is_alphanumeric() && it != '.');
    Vec::from_iter(words.filter(|it| !it.is_empty())).join("-").to_lowercase()
}

/// Returns the routine operations on each service, journey and worker.
fn operations(scenario: &Scenario) -> Vec<(String, Steps)> {
    let mut all = Vec::new();
    if scenario.world != SystemKind::Kubernetes {
        return all;
    }
    let mut add = |kind: &str, action| all.push((kind.to_owned(), vec![(0.0, action)]));
    let own = scenario.deploy_order().into_iter().map(|index| &scenario.services[index].name);
    let installed = scenario.manifests.workloads.iter().filter(|it| it.is_installed);
    for name in own.chain(installed.map(|it| &it.service)) {
        let Some(known) = scenario.services.iter().find(|it| it.name == *name) else { continue };
        let service = || name.clone();
        add("rollout", Action::Deploy { service: service(), version: "next".into(), replicas: 2 });
        let pods =
            ResolvedTarget::Programs(Programs::Service(service()), ResolvedTarget::All.into());
        add("restart", Action::Fault(FaultAction::Kill(pods.into())));
        let replicas = known.replicas.unwrap_or(0);
        if replicas > 1 {
            let replicas = (replicas / 2).min(100);
            add("scale down", Action::Scale { service: service(), replicas });
        }
        if replicas > 0 {
            add("scale to zero", Action::Scale { service: service(), replicas: 0 });
        }
    }
    for journey in scenario.workload.journeys.iter().filter(|it| it.entry == EntryPoint::App) {
        let millirate = (journey.rate * SURGE_FACTOR * 1e3).clamp(1.0, 1e7) as u32;
        let (journey, duration) = (journey.name.clone(), Duration::ZERO);
        add("surge", Action::Change(ChangeAction::Surge { journey, millirate, duration }));
    }
    for n in 1..=scenario.defaults().number("workers") as u32 {
        add(
            "drain",
            Action::Change(ChangeAction::Drain(ResolvedTarget::Machine("node", n).into())),
        );
    }
    if scenario.manifests.is_given {
        let nodes = Selection { object: "nodes".to_owned(), namespace: None, selector: None };
        let patch = "spec: {unschedulable: true}".to_owned();
        add("cordon", Action::Object(ObjectAction::Patch(nodes, patch)));
    }
    all
}

/// Samples the injections of `fuzz`. The samples do not depend on the seed of the search.
fn faults(scenario: &Scenario, settings: &Settings) -> Vec<(String, Steps)> {
    // The generators do not read the factor that overrides the number of members.
    let mut resized = scenario.clone();
    let has_factor = scenario.factors.iter().any(|it| it.name == "members");
    if has_factor && scenario.world == SystemKind::Standalone && scenario.has_etcd() {
        let members = settings.level("members").parse();
        resized.cluster.etcd_members = members.unwrap_or(scenario.cluster.etcd_members);
    }
    let scenario = &resized;
    let machines = scenario.cluster.etcd_members + scenario.cluster.apiservers;
    let machines =
        machines as usize + settings.number("workers") as usize + scenario.commands.machines.len();
    let samples = SAMPLES_PER_TARGET * (machines + 2 * scenario.services.len());
    let mut all = Vec::new();
    for generator in generators::of(scenario) {
        let mut rng = Rng::from_key(derive(0, generator.name));
        let drawn = (0..samples).filter_map(|_| generator.draw(&mut rng, scenario));
        all.extend(drawn.map(|steps| (generator.name.to_owned(), steps)));
    }
    if scenario.has_real_programs(settings) {
        // Traps, roles and the scenario's own faults exist only in whole schedules.
        let draw = |seed| crate::fuzz::draw_for_real_programs(scenario, settings, seed).injections;
        all.extend((0..samples as u64).flat_map(draw).map(|it| (it.kind, it.steps)));
    }
    let has_operations = scenario.world == SystemKind::Kubernetes;
    all.retain(|(name, _)| !(has_operations && REPLACED.contains(&name.as_str())));
    all
}

/// Returns the target of an action. A fault between a machine and itself has none, and neither has a fault
/// on a list of machines, which pairs of single faults cover.
fn target(stage: &Stage, action: &Action) -> Option<(String, Subject)> {
    let scenario = &stage.scenario;
    let service = |name: &str| (name.to_owned(), Subject::Services(vec![name.to_owned()]));
    match action {
        Action::Change(ChangeAction::Configure(name, keys)) => {
            return Some((format!("{name}.{}", keys.keys().next()?), service(name).1));
        }
        Action::Change(ChangeAction::Surge { journey, .. }) => {
            let path = &scenario.workload.journeys.iter().find(|it| it.name == *journey)?.path;
            return Some((journey.clone(), Subject::Services(path.clone())));
        }
        Action::Object(ObjectAction::Delete(pods)) => return owner(scenario, pods).map(service),
        _ if action.service().is_some() => return action.service().map(service),
        _ => {}
    }
    let mut action = action.clone();
    let first = match &action.targets_mut()[..] {
        [] => return Some((String::new(), Subject::Other)),
        [from, to] if from == to => return None,
        [first, ..] => (**first).clone(),
    };
    let commands = &scenario.commands;
    let subject = match first_target(stage, &action)? {
        ResolvedTarget::Programs(Programs::Service(name), _) => return Some(service(&name)),
        ResolvedTarget::Programs(Programs::Pods | Programs::Proxies, _) => {
            Subject::Services(Vec::new())
        }
        ResolvedTarget::Member(n) => {
            return Some((format!("etcd-{n}"), Subject::Machine("etcd".to_owned())));
        }
        ResolvedTarget::Several(_) => return None,
        ResolvedTarget::Machine(group, _) => Subject::Machine(group.to_owned()),
        ResolvedTarget::Named(name) => {
            let machine = commands.machines.iter().find(|it| it.name == name);
            machine.map_or(Subject::Other, |it| Subject::Machine(it.group.clone()))
        }
        _ => Subject::Other,
    };
    Some((first.text().to_owned(), subject))
}

/// Returns the service whose workload has the selector of `pods`.
fn owner<'s>(scenario: &'s Scenario, pods: &Selection) -> Option<&'s str> {
    let labels = pods.selector.as_deref()?.split(',').filter_map(|it| it.split_once('='));
    let labels = serde_json::Value::from_iter(labels);
    let mut workloads = scenario.manifests.workloads.iter();
    let workload = workloads.find(|workload| {
        pods.namespace.as_ref() == Some(&workload.namespace)
            && scenario.manifests.objects.iter().any(|it| {
                it["metadata"]["name"] == workload.name
                    && it["spec"]["selector"]["matchLabels"] == labels
            })
    });
    workload.map(|it| it.service.as_str())
}

/// Gives the steps fixed durations and amounts.
fn normalize(steps: &mut Steps, subject: &Subject, timing: Timing) {
    let (long, brief) = (timing.fault_duration(), timing.brief_duration());
    // A long fault on all replicas of a service would be an outage by itself.
    let length = if matches!(subject, Subject::Services(_)) { brief } else { long };
    for (delay, action) in steps {
        match action {
            Action::Fault(FaultAction::PowerOn(_)) => *delay = long.as_secs_f64(),
            Action::Rollback { .. } | Action::Scale { .. } if *delay > 0.0 => {
                *delay = brief.as_secs_f64();
            }
            Action::Fault(FaultAction::SlowLink(_, _, by, _)) => *by = Duration::from_millis(200),
            Action::Fault(FaultAction::SlowDisk(_, by, _)) => *by = Duration::from_millis(500),
            Action::Fault(FaultAction::ClockSkew(_, by, _)) => *by = Duration::from_mins(5),
            Action::Fault(FaultAction::PacketLoss(_, _, rate, _)) => {
                *rate = LossRate::of_percent(30.0).expect("a valid rate");
            }
            Action::Change(ChangeAction::Surge { duration, .. }) => *duration = long,
            Action::RestartMesh { within: time }
            | Action::Change(
                ChangeAction::UpgradeMasters(_, time) | ChangeAction::UpgradeNodes(_, time),
            ) => *time = brief,
            _ => {}
        }
        *delay = delay.min(long.as_secs_f64());
        if let Action::Fault(fault) = action {
            for (_, time) in fault.durations_mut().into_iter().filter(|it| it.0 == "duration") {
                *time = length;
            }
        }
    }
}
