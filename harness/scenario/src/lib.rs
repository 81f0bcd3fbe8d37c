//! Scenario files, requests for runs, and the outcomes of runs.
//!
//! `document` gives keys and keywords one spelling. Two passes follow, because serde checks each key
//! by itself but not how keys depend on each other. `file` holds the parsed text with the position of
//! every value; `resolve` checks names, times and levels against each other and returns a
//! [`Scenario`]. Each pass reports the first mistake as an [`Error`] with its line and the allowed
//! values.

mod action;
mod acts;
mod arguments;
mod calendar;
mod change_action;
mod client;
mod constraint;
mod course;
#[cfg(feature = "defects")]
pub mod defect_factor;
mod document;
mod duration;
mod error;
pub mod escape;
mod etcdctl_action;
mod factor;
mod fault_action;
mod file;
mod format;
mod former_names;
mod include;
mod inventory;
pub mod known_names;
mod library;
mod limits;
mod number;
mod object_names;
pub mod outcome;
mod parameters;
pub mod platform;
mod programs;
pub mod recipe;
mod recorded_incident;
mod request;
mod resolve;
mod settings;
mod step;
mod step_switch;
mod step_time;
pub mod suggest;
mod target;
mod text_file;
mod values;
mod written_time;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use action::Action;
pub use calendar::Calendar;
pub use change_action::ChangeAction;
pub use client::{Client, ClientKind};
pub use constraint::Constraint;
pub use course::Course;
pub use document::read_toml;
pub use duration::{describe_duration, format_duration, parse_duration};
pub use error::Error;
pub use escape::shell as quoted;
pub use etcdctl_action::EtcdctlAction;
pub use factor::{Factor, Kind, Number};
pub use fault_action::{FaultAction, FaultDuration, LossRate};
pub use format::{Format, FormatError, Stamped};
pub use include::inline_include;
pub use library::{BUILT_IN, FindError, POLICIES, Source, find, source};
pub use outcome::Outcome;
pub use programs::Programs;
pub use recorded_incident::{RecordedPhase, Reference};
pub use request::{EventSink, Progress, ProgressSink, Request, Runner};
pub use settings::{Setting, Settings, SettingsError};
pub use step::{Act, End, Repeat, RolloutMode, Step, StepTrigger, Symptom};
pub use target::{ResolvedTarget, Target};
pub use text_file::{TEXT_BYTES_MAX, read_text};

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
    /// The factors and numbers that values name in braces: see [`Scenario::with_settings`].
    pub parameters: BTreeSet<String>,
    /// etcd clients with a checked history, if only etcd is simulated.
    pub clients: Vec<Client>,
    /// The acts, in order of time.
    pub acts: Vec<Act>,
    /// The factors.
    pub factors: Vec<Factor>,
    /// Combinations of levels that are not allowed.
    pub constraints: Vec<Constraint>,
    /// The numbers that can differ between runs.
    pub numbers: Vec<Number>,
    /// The phases of the recorded incident.
    pub phases: Vec<RecordedPhase>,
    /// Moments of the recorded incident.
    pub references: Vec<Reference>,
    /// The random event that analyses can require before the main act.
    pub rare_event: Option<RareEvent>,
    /// The text of its file, with the tables of an included file, and with keys and keywords in
    /// their usual spelling.
    pub source: String,
    /// A hash of the file's text. Results of different texts are not comparable.
    pub hash: u64,
}

/// The kind of system that a scenario simulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SystemKind {
    /// A Kubernetes cluster with a service mesh and a bank.
    #[default]
    Bank,
    /// etcd and its clients.
    Etcd,
}

impl SystemKind {
    /// Describes the component that many journeys share and that can fail as a whole.
    pub fn shared_path(self) -> &'static str {
        match self {
            SystemKind::Bank => "through the mesh",
            SystemKind::Etcd => "that needs a quorum",
        }
    }
}

/// The machines at the beginning of the first act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The zones. Machines are assigned to them in turn.
    pub zones: Vec<String>,
    /// The namespace of the bank's services; empty without a bank.
    pub namespace: String,
    /// The number of etcd members.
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
    /// A description.
    pub doc: String,
}

impl Scenario {
    /// Parses the text of the file `file`.
    ///
    /// # Errors
    /// The first mistake, with its line.
    pub fn parse(name: &str, file: &str, text: &str) -> Result<Self, Box<Error>> {
        resolve::resolve(name, file, text)
    }

    /// Returns the settings of a run without overrides.
    pub fn defaults(&self) -> Settings {
        Settings::defaults(self)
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

    /// Returns the components whose version the file does not name, with the assumed version.
    pub fn assumed_versions(&self) -> Vec<(&'static str, &'static str)> {
        let is_named = |name: &str| {
            self.versions.contains_key(name) || self.factors.iter().any(|f| f.name == name)
        };
        let unnamed = known_names::components(self.world).filter(|name| !is_named(name));
        unnamed.filter_map(|name| Some((name, *known_names::levels(name)?.first()?))).collect()
    }

    /// Describes [`Scenario::assumed_versions`] and how to set them, if there are any.
    pub fn describe_assumed_versions(&self) -> Option<String> {
        let assumed = self.assumed_versions();
        let all: Vec<_> = assumed.iter().map(|(name, level)| format!("{name} {level}")).collect();
        let all = all.join(", ");
        (!all.is_empty()).then(|| format!("assumed versions: {all}; set others in [versions]"))
    }

    /// Returns the act called `name`, in any letter case or by its name in an earlier release.
    pub fn act(&self, name: &str) -> Option<&Act> {
        let find = |name: &str| self.acts.iter().find(|act| act.name.eq_ignore_ascii_case(name));
        find(name).or_else(|| find(library::renamed_act(&self.name, name)?))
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
}
