//! A checked scenario, with its cluster and its workload.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::commands::Commands;
use crate::manifests::Manifests;
use crate::recorded_incident::{NamedCause, RecordedPhase, Reference};
use crate::settings::constraint::Constraint;
use crate::settings::factor::{Factor, Number};
use crate::settings::{Setting, Settings};
use crate::step::{Act, Step};
use crate::system::SystemKind;
use crate::time::calendar::Calendar;
use crate::{Acceptance, known_names, placeholder, platform};

/// A checked scenario.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Its name: `monzo-2017`, or the file name without its extension.
    pub name: String,
    /// The argument that selects it on the command line: a built-in name, or the path of a file.
    pub found_by: String,
    /// One line: the incident and its date.
    pub title: String,
    /// A paragraph for `anatomy list`.
    pub summary: String,
    /// The scenario's time zero and its local clock.
    pub calendar: Calendar,
    /// The default seed.
    pub seed: u64,
    /// The kind of system that is simulated.
    pub world: SystemKind,
    /// The machines.
    pub cluster: Cluster,
    /// Versions that no factor decides, by component.
    pub versions: BTreeMap<String, String>,
    /// The user requests.
    pub workload: Workload,
    /// The named services. The number `services` can add generated ones.
    pub services: Vec<Service>,
    /// The optional keys of services, workers and the control plane.
    pub platform: platform::Platform,
    /// The objects that it installs.
    pub manifests: Arc<Manifests>,
    /// The factors and numbers that values name in braces: see [`Scenario::with_settings`].
    pub parameters: BTreeSet<String>,
    /// etcd clients with a checked history, if only etcd is simulated.
    pub clients: Vec<Client>,
    /// The machines, clients, journeys and checks that are real programs.
    pub commands: Commands,
    /// The acts, in order of time.
    pub acts: Vec<Act>,
    /// The factors.
    pub factors: Vec<Factor>,
    /// Combinations of levels that are not allowed.
    pub constraints: Vec<Constraint>,
    /// The numbers that can differ between runs.
    pub numbers: Vec<Number>,
    /// The root causes that the author names.
    pub causes: Vec<NamedCause>,
    /// The phases of the recorded incident.
    pub phases: Vec<RecordedPhase>,
    /// Moments of the recorded incident.
    pub references: Vec<Reference>,
    /// The random event that analyses can require before the main act.
    pub rare_event: Option<RareEvent>,
    /// The regressions that do not fail the pull-request check.
    pub accepted: Vec<Acceptance>,
    /// The default number of pairs that a search runs.
    pub pair_budget: Option<u32>,
    /// The text of its file, with the tables of an included file and the texts of its manifests, and
    /// with keys and keywords in their usual spelling.
    pub source: String,
    /// A hash of the file's text. Results of different texts are not comparable.
    pub hash: u64,
}

/// The machines at the beginning of the first act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The zones. Machines are assigned to them in turn.
    pub zones: Vec<String>,
    /// The namespace of the bank's services; empty without a bank.
    pub namespace: String,
    /// The number of etcd members; 0 in a scenario of machines.
    pub etcd_members: u32,
    /// The number of apiservers; 0 without a bank.
    pub apiservers: u32,
}

/// The user requests of a scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// The timeout of a user request.
    pub patience: Duration,
    /// The journeys, in the order of the output.
    pub journeys: Vec<Journey>,
}

/// One kind of user request with an objective.
#[derive(Clone, Debug, PartialEq)]
pub struct Journey {
    /// Its name: `app-feed`.
    pub name: String,
    /// A description.
    pub doc: String,
    /// The source of its requests.
    pub entry: EntryPoint,
    /// The services on its path, in order. Each calls the next one through the mesh.
    pub path: Vec<String>,
    /// Requests per second (a Poisson process).
    pub rate: f64,
    /// The success ratio that every 10-second bucket should reach.
    pub objective: f64,
    /// Whether its failure alone is an outage.
    pub critical: bool,
    /// Whether it needs the mesh, or a quorum. An outage is total if all these journeys fail.
    pub mesh: bool,
    /// The time after which an answer counts as a failure.
    pub latency: Option<Duration>,
    /// Whether a service on its path books each request in the database.
    pub books: bool,
}

impl Journey {
    /// Whether an answer after this time meets its objective.
    pub fn is_in_time(&self, took: Duration) -> bool {
        self.latency.is_none_or(|latency| took <= latency)
    }
}

/// The source of a journey's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryPoint {
    /// The mobile app.
    App,
    /// The card network, through the bank's physical data centres.
    DataCentre,
    /// An external health check.
    HealthCheck,
    /// Puts to etcd.
    Write,
    /// Linearizable reads from etcd.
    Read,
    /// Serializable reads from etcd.
    SerializableRead,
    /// Lists the pods through the apiservers.
    ApiList,
    /// Scales a Deployment, and waits for its controller.
    ApiScale,
    /// Creates a Deployment, and waits for its pod.
    ApiDeploy,
    /// A real program, whose exit status is the result.
    Command,
}

impl EntryPoint {
    /// Whether its requests go to the apiservers.
    pub fn is_api(self) -> bool {
        matches!(self, EntryPoint::ApiList | EntryPoint::ApiScale | EntryPoint::ApiDeploy)
    }
}

/// A named service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Its name in the mesh.
    pub name: String,
    /// The number of its pods. `None` for a service that begins a journey and has one pod on every
    /// worker.
    pub replicas: Option<u32>,
}

/// A random event before the main act: etcd clients lose their stream quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RareEvent {
    /// The act in which it occurs or does not occur.
    pub act: String,
    /// The resources that must be affected: for each, at least one apiserver's etcd client has lost
    /// its quota at the end of the act.
    pub lost_quota: Vec<String>,
    /// The further resources whose race `race=directed` dictates, in the apiserver of the first proxy's node.
    pub with_first_proxy: Vec<String>,
    /// A description.
    pub doc: String,
}

impl Scenario {
    /// Returns the rare event, if it has the factor `race` and no factor of the file has that name.
    pub(crate) fn race(&self) -> Option<&RareEvent> {
        self.rare_event.as_ref().filter(|_| self.factors.iter().all(|it| it.name != "race"))
    }

    /// Returns the rare event, if `settings` dictate its race.
    pub fn directed_race(&self, settings: &Settings) -> Option<&RareEvent> {
        self.race().filter(|_| settings.level("race") == "directed")
    }

    /// Returns the settings of a run without overrides.
    pub fn defaults(&self) -> Settings {
        let levels = self
            .factors
            .iter()
            .map(|it| (it.name.clone(), Setting::Level(it.default_level().to_owned())));
        let numbers = self.numbers.iter().map(|it| (it.name.clone(), it.default.clone()));
        Settings::new(levels.chain(numbers).collect())
    }

    /// Returns the constraint that `settings` violate, if any.
    pub fn forbidden(&self, settings: &Settings) -> Option<&Constraint> {
        self.constraints.iter().find(|constraint| constraint.forbids(settings))
    }

    /// Returns the version of `component`: the fixed one of the file, or the level of its factor.
    pub fn version<'a>(&'a self, settings: &'a Settings, component: &str) -> &'a str {
        match self.versions.get(component) {
            Some(version) => version,
            None => settings.level(component),
        }
    }

    /// Whether the members hold a pre-vote before an election. A factor with the name of that switch that decides a
    /// step or stands in braces is none.
    pub fn has_pre_vote(&self, settings: &Settings) -> bool {
        let name = known_names::PRE_VOTE;
        settings.level(name) == "on"
            && !self.parameters.contains(name)
            && self.steps().all(|step| step.factor.as_deref() != Some(name))
    }

    /// Whether a target can be the holder of a Lease, at any level of its factor.
    pub fn names_lease_holder(&self) -> bool {
        let is_holder = |text: &str| text.contains(crate::action::target::HOLDER);
        let mut actions = self.steps().map(|it| it.action.clone());
        actions.any(|mut action| action.targets_mut().iter().any(|it| is_holder(it.text())))
            || self.factors.iter().flat_map(|it| &it.levels).any(|it| is_holder(it))
    }

    /// Returns the components whose version the file does not name, with the assumed version.
    pub fn assumed_versions(&self) -> Vec<(&'static str, &'static str)> {
        let is_named = |name: &str| {
            self.versions.contains_key(name) || self.factors.iter().any(|f| f.name == name)
        };
        let runs = |name: &&str| self.has_etcd() && (*name != "linkerd" || self.has_mesh());
        let unnamed = known_names::components(self.world).filter(runs).filter(|it| !is_named(it));
        unnamed.filter_map(|name| Some((name, *known_names::levels(name)?.first()?))).collect()
    }

    /// Describes [`Scenario::assumed_versions`] and how to set them, if there are any.
    pub fn describe_assumed_versions(&self) -> Option<String> {
        let assumed = self.assumed_versions();
        let all: Vec<_> = assumed.iter().map(|(name, level)| format!("{name} {level}")).collect();
        let all = all.join(", ");
        (!all.is_empty()).then(|| format!("assumed versions: {all}; set others in [versions]"))
    }

    /// Returns the act called `name`, in any letter case.
    pub fn act(&self, name: &str) -> Option<&Act> {
        self.acts.iter().find(|act| act.name.eq_ignore_ascii_case(name))
    }

    /// Returns the steps of all acts.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.acts.iter().flat_map(|act| &act.steps)
    }

    /// Whether [`Scenario::source`] contains a Secret, in its manifests or in a step.
    pub fn embeds_secret(&self) -> bool {
        let mut objects = self.all_objects();
        objects.extend(self.manifests.skipped.iter().cloned());
        objects.iter().any(|object| object["kind"] == "Secret")
    }

    /// Returns the installed objects, and behind them those that steps apply.
    pub fn all_objects(&self) -> Vec<serde_json::Value> {
        let applied = self.steps().filter_map(|step| step.action.applied_manifest());
        let applied = applied.flat_map(|text| self.manifests.objects_of(text));
        self.manifests.objects.iter().cloned().chain(applied).collect()
    }

    /// Returns the hash of the file's text in hexadecimal, as results contain it.
    pub fn text(&self) -> String {
        format!("{:016x}", self.hash)
    }

    /// Returns the last act that begins at or before time zero, or the last act if all begin later.
    pub fn main_act(&self) -> &Act {
        let zero = self.calendar.zero();
        let begun = self.acts.iter().rev().find(|act| act.starts <= zero);
        begun.or(self.acts.last()).expect("a checked scenario has an act")
    }

    /// Returns the names of all services: also those of sidecars, and those that only a step deploys.
    pub fn service_names(&self) -> BTreeSet<String> {
        let deployed = self.steps().filter_map(|step| step.action.service());
        let sidecars = self.manifests.workloads.iter().flat_map(|it| &it.sidecars);
        let named = self.services.iter().map(|it| &it.name).chain(sidecars).map(String::as_str);
        named.chain(deployed.filter(|name| !placeholder::is_in(name))).map(str::to_owned).collect()
    }

    /// Whether the cluster has the bank's data centres and the card network.
    pub fn has_data_centres(&self) -> bool {
        self.workload.journeys.iter().any(|journey| journey.entry == EntryPoint::DataCentre)
    }

    /// Whether the cluster has the bank's database.
    pub fn has_database(&self) -> bool {
        let books = |it: &Service| self.platform.profile(&it.name).books_as(&it.name);
        self.has_data_centres() || self.services.iter().any(books)
    }

    /// Returns the indexes of the services that exist before the first act and have no manifest, in the order of
    /// their creation.
    /// On workers with a capacity, those on every worker come first, and then the largest.
    pub fn deploy_order(&self) -> Vec<usize> {
        let profile = |index: &usize| self.platform.profile(&self.services[*index].name);
        let mut order: Vec<usize> =
            (0..self.services.len()).filter(|it| profile(it).is_deployed).collect();
        order.retain(|index| !self.manifests.has_service(&self.services[*index].name));
        if let Some(nodes) = &self.platform.nodes {
            order.sort_by_cached_key(|index| {
                let [cpu, memory] = profile(index).requests();
                let size = (cpu * nodes.memory).max(memory * nodes.cpu);
                (self.services[*index].replicas.is_some(), std::cmp::Reverse(size))
            });
        }
        order
    }
}
