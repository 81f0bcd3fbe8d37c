//! The reason why a run fails, and the settings that would accept it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The name of the failure of a program that cannot run here, whatever it does to the cluster.
pub(crate) const HOST: &str = "host";

/// A test setting that would tolerate a violation. Displays as the method call or command that applies it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub enum Remedy {
    /// Ignores the objects or fields that match this pattern.
    Ignore(String),
    /// Disables the general check with this name.
    SkipCheck(String),
    /// Raises the timeout to this duration, in whole seconds.
    Timeout(Duration),
    /// Adds the finding to the accepted findings file. Reports suggest this for every run with a fault.
    Accept,
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remedy::Accept => f.write_str("ANATOMY_ACCEPT=1 cargo test"),
            Remedy::Ignore(pattern) => write!(f, ".ignore({pattern:?})"),
            Remedy::SkipCheck(name) => write!(f, ".skip_check({name:?})"),
            Remedy::Timeout(time) => {
                write!(f, ".timeout(std::time::Duration::from_secs({}))", time.as_secs())
            }
        }
    }
}

/// What a finding rests on, the strongest first.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Basis {
    /// A check of the user, or one that needs no comparison, as for a crash or a storm.
    #[default]
    Check,
    /// An object that is unhealthy, missing or left over.
    Object,
    /// A value that the program repairs after a restart.
    Repaired,
    Value,
}

impl Basis {
    /// Returns its name in results.
    pub fn name(self) -> &'static str {
        match self {
            Basis::Check => "check",
            Basis::Object => "object",
            Basis::Repaired => "repaired",
            Basis::Value => "value",
        }
    }

    pub fn describe(self) -> &'static str {
        match self {
            Basis::Check => "a check failed",
            Basis::Object => "an object is unhealthy, missing or leaked",
            Basis::Repaired => "the operator itself repairs the difference after a restart",
            Basis::Value => "a value differs from the baseline",
        }
    }
}

/// What has gone wrong at one place, for grouping.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Damage {
    /// The resource and the field, without the object's name.
    pub kind: String,
    /// The wrong value, without its numbers.
    pub value: String,
}

/// The reason why a run fails.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Violation {
    /// The name of the check.
    pub check: String,
    pub title: String,
    pub details: Vec<String>,
    /// The details that only a replay prints.
    pub omitted: Vec<String>,
    /// The most telling symptom, for the headline.
    pub lead: Option<String>,
    /// The damage by its place, without derived objects. See [`Violation::damage()`].
    pub damage: BTreeMap<String, Damage>,
    /// What went wrong, without values and times. Files of accepted findings have these texts, so they do not change.
    pub symptoms: BTreeSet<String>,
    /// Those that 0.2.0 did not report, and those that it may have reported besides. Its entries still have to match.
    pub recent: BTreeSet<String>,
    pub excused: BTreeSet<String>,
    /// Those that 0.3.0 did not report. Later checks add theirs too.
    pub newest: BTreeSet<String>,
    /// For each symptom about a field, the symptom that names only its object.
    pub object_symptoms: BTreeMap<String, String>,
    pub basis: Basis,
    /// The number of controls that have not excused it.
    pub controls: usize,
    /// The objects that are wrong, as moments name them. The timeline shows their requests.
    pub subjects: Vec<String>,
    /// The settings that together accept the run. Empty if there are none.
    pub remedies: Vec<Remedy>,
    /// Whether one of its checks is itself wrong.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_mistake: bool,
    /// Whether a process made a call that the simulator does not support.
    pub is_unsupported: bool,
    /// Whether it comes from a run without the workload's last steps, and its details say so.
    pub is_shortened: bool,
}

impl Violation {
    pub fn new(check: &str, title: impl Into<String>, details: Vec<String>) -> Self {
        let (check, title) = (check.to_owned(), title.into());
        let symptoms = [format!("the check `{check}` fails")].into();
        Violation { check, title, details, symptoms, ..Violation::default() }
    }

    /// Describes a call that the simulator does not support.
    pub fn unsupported(why: String) -> Self {
        Violation { is_unsupported: true, ..Violation::new(HOST, why, Vec::new()) }
    }

    /// Makes switching off the check the remedy, if the test offers that.
    pub fn skippable(mut self, is_offered: bool) -> Self {
        self.remedies.extend(is_offered.then(|| Remedy::SkipCheck(self.check.clone())));
        self
    }

    /// Marks it as one of a check that 0.2.0 did not have.
    pub fn recent(self) -> Self {
        Violation { recent: self.symptoms.clone(), ..self }
    }

    /// Marks it as one of a check that 0.3.0 did not have.
    pub fn newest(self) -> Self {
        Violation { newest: self.symptoms.clone(), ..self }
    }

    /// Returns the damage. In a violation that names no object, each symptom is a kind of its own.
    pub fn damage(&self) -> BTreeMap<String, Damage> {
        let own = self
            .symptoms
            .iter()
            .map(|it| (it.clone(), Damage { kind: it.clone(), value: String::new() }));
        if self.damage.is_empty() { own.collect() } else { self.damage.clone() }
    }

    /// Adds another violation of the same run. Only if both have a remedy, the run has one.
    pub fn and(mut self, other: Violation) -> Self {
        // The headline should be about the same objects as the title.
        if self.lead.is_none() && !self.subjects.is_empty() {
            self.lead = self.symptoms.first().cloned();
        }
        self.details.push(format!("also, {}", other.title));
        self.details.extend(other.details.iter().map(|detail| format!("  {detail}")));
        self.damage = self.damage().into_iter().chain(other.damage()).collect();
        self.omitted.extend(other.omitted);
        self.newest.extend(other.newest);
        self.is_mistake |= other.is_mistake;
        self.basis = self.basis.min(other.basis);
        self.recent.extend(other.recent);
        self.excused.extend(other.excused);
        self.symptoms.extend(other.symptoms);
        self.object_symptoms.extend(other.object_symptoms);
        self.subjects.extend(other.subjects);
        if self.remedies.is_empty() || other.remedies.is_empty() {
            self.remedies.clear();
        } else {
            let new: Vec<_> =
                other.remedies.into_iter().filter(|it| !self.remedies.contains(it)).collect();
            self.remedies.extend(new);
        }
        self
    }
}
