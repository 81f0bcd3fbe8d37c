//! The parts of an outcome: events, timeline entries, steps, acts, faults, pools and violations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::event_kind::{APISERVER_TIMEOUT, ENDPOINTS_UPDATE_FAILED, POD_MOUNT_FAILED};
use super::meta;
use super::step_result::{StepId, StepResult};
use crate::ActionKind;
use crate::{Action, Scenario, Step};

/// A `tracing` event of a run. `--events` writes one per line.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Its number, from 0.
    pub index: usize,
    /// The time in seconds from the scenario's zero.
    pub at: f64,
    /// The machine. Empty for events of the director.
    pub machine: String,
    /// The process. Empty for events of the director.
    pub process: String,
    /// The kind, a dotted name.
    pub kind: String,
    /// The message, for readers only: no code depends on it.
    pub text: String,
    /// The other fields, as text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, String>,
}

impl Event {
    /// If this is a line of a real program's output, returns its machine, or its `POD` or `POD/CONTAINER`.
    pub fn output_source(&self) -> Option<&str> {
        match self.kind.as_str() {
            "program.line" => Some(&self.machine),
            "program.output" => self.fields.get("container").map(String::as_str),
            _ => None,
        }
    }

    /// Describes the event with its place and kind.
    pub fn describe(&self) -> String {
        let place: Vec<&str> =
            [&*self.machine, &*self.process].into_iter().filter(|name| !name.is_empty()).collect();
        let place = if place.is_empty() { "the director".to_owned() } else { place.join("/") };
        let kind = if self.kind.is_empty() { "event" } else { &self.kind };
        format!("{place}: {kind}: {}", self.text)
    }
}

/// An event on the timeline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TimelineEntry {
    /// The time in seconds from the scenario's zero.
    pub at: f64,
    /// The operator, or the program and its machine.
    pub actor: String,
    /// The kind: see [`event_kind`](super::event_kind). An executed step has the kind
    /// `step.ACTION`.
    pub kind: String,
    /// The message, for readers only: no code depends on it.
    pub text: String,
    /// The reason or the evidence.
    pub because: Vec<String>,
    /// The machine. Empty for events of the director.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub machine: String,
    /// The other fields of the event.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, String>,
    /// The step during which an operator logged it: an index of [`Outcome::steps`](super::Outcome).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
    /// In the causal chain: whether a run without it has been compared. `None` on the timeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tested: Option<bool>,
    /// In the causal chain: the step that it stands for. `None` for an observed failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<StepId>,
}

impl TimelineEntry {
    /// Whether both entries report one event, such as an entry of the causal chain and its entry on
    /// the timeline.
    pub fn is_same_event(&self, other: &TimelineEntry) -> bool {
        (self.at, &self.actor, &self.kind, self.step)
            == (other.at, &other.actor, &other.kind, other.step)
            && self.logged_fields().eq(other.logged_fields())
    }

    fn logged_fields(&self) -> impl Iterator<Item = (&String, &String)> {
        self.fields.iter().filter(|(name, _)| !meta::is_meta(name))
    }

    /// Returns what happened, without the detail and counts.
    pub fn summary(&self) -> &str {
        self.field(meta::SUMMARY).unwrap_or(&self.text)
    }

    /// Returns whether this entry announces `fault`.
    pub fn announces(&self, fault: &FaultRecord) -> bool {
        self.field(meta::FAULTS).is_some_and(|ids| ids.split(' ').any(|id| id == fault.id))
    }

    /// Returns a field of the event.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    /// Returns the step that the entry announces with its action, unless the action failed.
    pub fn announced_step<'s>(
        &self,
        scenario: &'s Scenario,
        steps: &'s [StepOutcome],
    ) -> Option<(&'s Action, &'s StepOutcome)> {
        let step = steps.get(self.step?).filter(|step| step.error.is_none())?;
        (self.kind.strip_prefix("step.")? == step.action).then_some(())?;
        let planned = step.planned_in(scenario)?;
        Some((&planned.action, step))
    }

    /// Returns whether the entry is a failure to read or write this Kubernetes resource.
    pub fn needs_resource(&self, resource: &str) -> bool {
        match self.kind.as_str() {
            APISERVER_TIMEOUT => self.field("resource") == Some(resource),
            ENDPOINTS_UPDATE_FAILED => resource == "endpoints",
            // The kubelet reads both to mount the volumes of a pod.
            POD_MOUNT_FAILED => matches!(resource, "configmaps" | "secrets"),
            _ => false,
        }
    }

    /// Returns the service that the event is about.
    pub fn service(&self) -> Option<&str> {
        let service = self.field("service").and_then(|service| service.rsplit('/').next());
        service.or_else(|| pod_service(self.field("pod")?))
    }

    /// Returns the names of the objects that the event is about, without their namespaces.
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        let fields = ["journey", "pod", "service"].into_iter();
        fields.filter_map(|name| self.field(name)?.rsplit('/').next())
    }
}

/// Returns the service of a pod that a Deployment made: its name without the hash of the template
/// and the random suffix.
pub fn pod_service(pod: &str) -> Option<&str> {
    pod.rsplit('/').next()?.rsplitn(3, '-').nth(2)
}

/// Something that an operator observed.
#[derive(Clone, Debug, PartialEq)]
pub struct Evidence {
    /// The observation as text.
    pub text: String,
    /// The machines, journeys, pods and services that it is about.
    pub subjects: Vec<String>,
}

impl Evidence {
    /// Returns an observation about these subjects.
    pub fn new(text: String, subjects: &[&str]) -> Self {
        Evidence { text, subjects: subjects.iter().map(|name| (*name).to_owned()).collect() }
    }
}

/// The outcome of a step that was due.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StepOutcome {
    /// The act.
    pub act: String,
    /// The number in the act, from 0.
    pub index: usize,
    /// When the step was due, in seconds from the scenario's zero.
    pub due: f64,
    /// The delay of the decision in seconds: the operator's reaction time and rechecks.
    #[serde(default)]
    pub waited: f64,
    /// The operator.
    pub actor: String,
    /// The name of the action in events.
    pub action: String,
    /// The factor that controls the step.
    pub factor: Option<String>,
    /// The symptom that the step waits for, if any.
    pub symptom: Option<String>,
    /// How often a repeated fault is injected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// The evidence of the symptom that the operator observed.
    pub seen: Vec<String>,
    /// The subjects of each item of `seen`.
    #[serde(default)]
    pub subjects: Vec<Vec<String>>,
    /// The machines that the action affects.
    #[serde(default)]
    pub machines: Vec<String>,
    /// Whether the step was taken.
    pub taken: bool,
    /// When the action ended, in seconds from the scenario's zero.
    pub ended: Option<f64>,
    /// Why the action failed, if it did.
    #[serde(default)]
    pub error: Option<String>,
    /// What became of the step.
    #[serde(default)]
    pub result: StepResult,
    /// Why it had no effect, was skipped, failed or is unfinished. Empty otherwise.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// The operator's process in the simulation, by which events are assigned to the step.
    #[serde(skip)]
    pub process_id: Option<usize>,
}

impl StepOutcome {
    /// Returns the step of the scenario.
    pub fn id(&self) -> StepId {
        StepId { act: self.act.clone(), index: self.index }
    }

    /// Describes the step with its time and why it has its result.
    pub fn describe(&self, calendar: &crate::Calendar) -> String {
        let at = calendar.time_and_day(self.decided_at());
        format!("{} by {} at {at}: {}", self.keyword(), self.actor, self.why)
    }

    /// Returns the name of the action in scenario files.
    pub fn keyword(&self) -> &str {
        ActionKind::named(&self.action).map_or(&self.action, |kind| kind.keyword())
    }

    /// Returns the step as `scenario` defines it.
    pub fn planned_in<'s>(&self, scenario: &'s Scenario) -> Option<&'s Step> {
        scenario.act(&self.act)?.steps.get(self.index)
    }

    /// Returns the action as `scenario` defines it.
    pub fn action_in<'s>(&self, scenario: &'s Scenario) -> Option<&'s Action> {
        Some(&self.planned_in(scenario)?.action)
    }

    /// Returns the time of the decision, in seconds from the scenario's zero.
    pub fn decided_at(&self) -> f64 {
        self.due + self.waited
    }

    /// Returns the evidence in one text: the field `because` of the events of the step.
    pub fn because(&self) -> String {
        self.seen.join("; ")
    }

    /// Returns each item of `seen` with its subjects.
    pub fn evidence(&self) -> impl Iterator<Item = (&str, &[String])> {
        let subjects = self.subjects.iter().map(Vec::as_slice).chain(std::iter::repeat(&[][..]));
        self.seen.iter().map(String::as_str).zip(subjects)
    }
}

/// The times of an act.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ActSpan {
    /// The name.
    pub name: String,
    /// The start, in seconds from the scenario's zero.
    pub start: f64,
    /// The end.
    pub end: f64,
}

/// An injected fault. A step that concerns several machines injects one for each of them, or for each
/// path between them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// The name in this run.
    pub id: String,
    /// The kind of fault.
    pub kind: String,
    /// The start, in seconds from the scenario's zero.
    #[serde(default)]
    pub start: f64,
    /// The end; none if the fault lasted until the end of the run.
    #[serde(default)]
    pub end: Option<f64>,
    /// The affected machine, or both sides of a network path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
    /// The text that the step logged, for example `a partition separates node-1 and etcd-2`. Empty
    /// without a step.
    #[serde(default)]
    pub step: String,
    /// The step: an index of [`Outcome::steps`](super::Outcome).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_index: Option<usize>,
    /// The number of affected packets, writes or reads; 0 if the fault had no effect.
    pub effects: u64,
}

// `kind` is a stored identifier. A test in harness-world checks these values against the simulator.
impl FaultRecord {
    /// Returns whether the fault drops or holds all packets on a path.
    pub fn blocks_packets(&self) -> bool {
        matches!(self.kind.as_str(), "partition" | "one-way partition" | "hold" | "one-way hold")
    }

    /// Returns whether the fault shifts a clock.
    pub fn is_clock_skew(&self) -> bool {
        self.kind == "clock skew"
    }
}

/// The stream-quota pool of one etcd client at the end of an act.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PoolState {
    /// The act.
    pub act: String,
    /// The apiserver.
    pub apiserver: String,
    /// The resource that the client stores.
    pub resource: String,
    /// Whether the client has lost its quota: no token is free, although fewer streams are open.
    pub stuck: bool,
}

/// An invariant that a checker found broken.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Violation {
    /// The checker.
    #[serde(rename = "oracle")]
    pub checker: String,
    /// The violation.
    pub text: String,
    /// Whether an acknowledged write or payment was lost or executed twice.
    pub data_loss: bool,
}
