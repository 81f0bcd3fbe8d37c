//! The typed states that a run records, and their wording.
//!
//! A subject is a service, a machine, a resource or a rule, and never a generated pod name. So
//! [`State::key`] identifies the same state in two runs of a scenario.

use serde::{Deserialize, Serialize};

/// Something that held for one subject during one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct State {
    /// What held.
    pub kind: StateKind,
    /// What it held for.
    pub subject: String,
    /// The start, in seconds from the scenario's zero.
    pub start: f64,
    /// The end, or `None` if it lasted until the run ended. It equals `start` for a single event.
    pub end: Option<f64>,
    /// The number of pods, requests or events that it covers.
    pub count: u64,
    /// What the system reported, for readers only.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The steps and states that its records refer to. Empty if they name no cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
}

/// A step or another state of the same run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reference {
    /// An index into the outcome's steps.
    Step(usize),
    /// An index into the outcome's states.
    State(usize),
}

/// The part that a kind of state plays in an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateClass {
    /// The direct effect of a step or a program, such as a power loss or a deleted pod.
    Change,
    /// Something does not work.
    Harm,
    /// The cluster reacts to a failure or replaces something.
    Recovery,
    /// Users' requests fail.
    Symptom,
}

/// Declares each kind with its class and its wording, in which `{}` is the subject.
macro_rules! state_kinds {
    ($($kind:ident $name:literal $class:ident $text:literal;)*) => {
        /// What a state says about its subject.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum StateKind {
            $(#[doc = concat!("`", $text, "`")] #[serde(rename = $name)] $kind,)*
            /// A kind that a later release has stored.
            #[serde(other, rename = "unknown")]
            Unknown,
        }

        impl StateKind {
            fn row(self) -> (&'static str, StateClass, &'static str) {
                match self {
                    $(Self::$kind => ($name, StateClass::$class, $text),)*
                    Self::Unknown => ("unknown", StateClass::Harm, "{} is in an unknown state"),
                }
            }
        }
    };
}

state_kinds! {
    PoweredOff          "powered-off"          Change   "{} has no power";
    Paused              "paused"               Change   "{} is paused";
    Killed              "killed"               Change   "{} is killed";
    Cordoned            "cordoned"             Change   "{} is cordoned";
    PodsDeleted         "pods-deleted"         Change   "{} pods are deleted";
    RuleTriggered       "rule-triggered"       Harm     "the condition of rule {} holds";
    NoReadyPod          "no-pod"               Harm     "{} has no ready pod";
    CreationRejected    "creation-rejected"    Harm     "the apiserver rejects new {} pods";
    Unscheduled         "unscheduled"          Harm     "new {} pods wait for the scheduler";
    Unschedulable       "pod.pending"          Harm     "new {} pods fit on no node";
    PullFailing         "pod.pull-failed"      Harm     "{} pods cannot pull their image";
    NotReady            "not-ready"            Harm     "{} pods are not ready";
    Crashing            "crash"                Harm     "{} containers exit";
    ProbeKills          "pod.unhealthy"        Harm     "the kubelet kills {} containers";
    OutOfMemory         "pod.out-of-memory"    Harm     "{} pods run out of memory";
    Overloaded          "pod.overloaded"       Harm     "{} is overloaded";
    Retrying            "service.retries"      Harm     "{} retries its calls";
    ApiserverOverloaded "apiserver.overloaded" Harm     "the apiserver on {} is overloaded";
    WebhookFailing      "apiserver.webhook-failing" Harm "calls to webhook {} fail";
    NoEndpoints         "no-endpoints"         Harm     "the {} Service has no endpoints";
    ProxyWithoutRoutes  "mesh.namer.failed"    Harm     "new {} proxies have no routes";
    NodeLost            "node.lost"            Recovery "{} is marked lost";
    Evicted             "evicted"              Recovery "{} pods are evicted";
    EndpointsRemoved    "endpoints-removed"    Recovery "{} pods are removed from their Service";
    Replaced            "replaced"             Recovery "new {} pods become ready";
    Restarted           "restarted"            Recovery "{} containers restart";
    Autoscaled          "pod.autoscaled"       Recovery "the autoscaler scales {}";
    RequestsLate        "requests-late"        Symptom  "requests to {} are too slow";
    RequestsTimedOut    "requests-timed-out"   Symptom  "requests to {} time out";
    RequestsRefused     "requests-refused"     Symptom  "requests to {} are refused";
    RequestsUnrouted    "requests-unrouted"    Symptom  "requests find no route to {}";
    RequestsUnresolved  "requests-unresolved"  Symptom  "requests fail on a DNS lookup by {}";
    RequestsFailed      "requests-failed"      Symptom  "requests to {} get errors";
}

impl StateKind {
    /// Returns its name in JSON.
    pub fn name(self) -> &'static str {
        self.row().0
    }

    /// Returns the part that it plays.
    pub fn class(self) -> StateClass {
        self.row().1
    }

    /// Returns a clause in the present tense: `web has no ready pod`.
    pub fn describe(self, subject: &str) -> String {
        self.row().2.replace("{}", subject)
    }
}

impl State {
    /// Returns a state with a count of one, no detail and no references.
    pub fn new(kind: StateKind, subject: &str, start: f64, end: Option<f64>) -> Self {
        let (subject, detail) = (subject.to_owned(), String::new());
        State { kind, subject, start, end, count: 1, detail, references: Vec::new() }
    }

    /// Returns its identity across runs. One run can have several periods with the same key.
    pub fn key(&self) -> (StateKind, &str) {
        (self.kind, &self.subject)
    }

    /// Returns whether it held at any time from `from` to `to`.
    pub fn overlaps(&self, from: f64, to: f64) -> bool {
        self.start <= to && self.end.is_none_or(|end| end >= from)
    }

    /// Returns for how many seconds it held from `from` to `to`.
    pub fn seconds_within(&self, from: f64, to: f64) -> f64 {
        (self.end.unwrap_or(to).min(to) - self.start.max(from)).max(0.0)
    }

    /// Returns a clause with the detail in parentheses.
    pub fn describe(&self) -> String {
        let text = self.kind.describe(&self.subject);
        if self.detail.is_empty() { text } else { format!("{text} ({})", self.detail) }
    }
}
