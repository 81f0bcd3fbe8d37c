//! Internal to anatomy, without a stable API: scenario files, requests for runs, and their outcomes.
//!
//! `time`, `settings`, `action`, `platform`, [`commands`] and [`manifests`] hold the types that a
//! [`Scenario`] is made of. `read` parses a file into them and reports the first mistake as an [`Error`];
//! none of them imports it. An [`Editor`] derives one scenario from another.
//! [`outcome`] holds the result of a run, and [`causes`] its cause graph.

mod acceptance;
mod action;
mod built_in;
mod calls;
pub mod causes;
mod client;
pub mod commands;
mod course;
#[cfg(feature = "defects")]
pub mod defect_factor;
mod edit;
mod error;
pub mod escape;
mod format;
pub mod known_names;
mod library;
pub mod lists;
pub mod manifests;
pub mod mark;
pub mod outcome;
mod placeholder;
pub mod platform;
mod read;
pub mod recipe;
mod recorded_incident;
pub mod reference;
mod request;
mod rule;
mod scenario;
mod settings;
mod spelling;
mod step;
mod stop;
pub mod suggest;
mod system;
mod text_file;
mod time;

#[cfg(test)]
mod tests;

pub use acceptance::{Acceptance, AcceptedResult, Operation};
pub use action::Action;
pub use action::change::ChangeAction;
pub use action::etcdctl::EtcdctlAction;
pub use action::fault::{FaultAction, FaultDuration, FaultEffect, LossRate};
pub use action::kind::{ActionClass, ActionKind, Requirement};
pub use action::object::{ObjectAction, Selection, describe_object};
pub use action::programs::Programs;
pub use action::target::{ResolvedTarget, Target};
pub use built_in::{BUILT_IN, POLICIES};
pub use calls::{Calls, Hop};
pub use client::{Client, ClientKind};
pub use course::Course;
pub use edit::{Editor, NewStep};
pub use error::Error;
pub use format::{Format, FormatError};
pub use library::{FindError, Source, find, source};
pub use outcome::Outcome;
pub use read::read_toml;
pub use recorded_incident::{NamedCause, RecordedPhase, Reference};
pub use request::{EventSink, Progress, Request, RunError};
pub use rule::{RULE_VARIABLES, Rule};
pub use scenario::{Cluster, EntryPoint, Journey, RareEvent, Scenario, Service, Workload};
pub use settings::constraint::Constraint;
pub use settings::factor::{Factor, Kind, Number};
pub use settings::overrides::SettingsError;
pub use settings::{Setting, Settings, given_programs};
pub use step::{Act, End, Repeat, RolloutMode, Step, StepTrigger, Symptom};
pub use stop::{ViolationDetail, stop_options};
pub use system::SystemKind;
pub(crate) use text_file::TEXT_BYTES_MAX;
pub use text_file::read_text;
pub use time::calendar::Calendar;
pub use time::duration::{describe_duration, format_duration, parse_duration};

/// The path by which `anatomy test` reads [`mod@reference`].
pub mod internal {
    pub use crate::reference;
}
