//! Scenario files, requests for runs, and the outcomes of runs.
//!
//! `time`, `settings`, `action` and `platform` hold the types that a [`Scenario`] is made of. `read`
//! parses a file into them and reports the first mistake as an [`Error`]; none of them imports it.
//! [`outcome`] holds the result of a run.

mod action;
mod built_in;
mod client;
mod course;
#[cfg(feature = "defects")]
pub mod defect_factor;
mod error;
pub mod escape;
mod format;
mod former_causes;
mod former_paths;
#[doc(hidden)]
pub mod internal;
pub mod known_names;
mod library;
pub mod outcome;
mod placeholder;
pub mod platform;
mod read;
pub mod recipe;
mod recorded_incident;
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

pub use action::Action;
pub use action::change::ChangeAction;
pub use action::etcdctl::EtcdctlAction;
pub use action::fault::{FaultAction, FaultDuration, LossRate};
pub use action::object::{ObjectAction, Selection};
pub use action::programs::Programs;
pub use action::target::{ResolvedTarget, Target};
pub use built_in::{BUILT_IN, POLICIES};
pub use client::{Client, ClientKind};
pub use course::Course;
pub use error::Error;
pub use format::{Format, FormatError, Stamped};
pub use former_paths::*;
pub use library::{FindError, Source, find, source};
pub use outcome::Outcome;
pub use read::{inline_include, read_toml};
pub use recorded_incident::{RecordedPhase, Reference};
pub use request::{EventSink, Progress, ProgressSink, Request, Runner};
pub use rule::Rule;
pub use scenario::{Cluster, EntryPoint, Journey, RareEvent, Scenario, Service, Workload};
pub use settings::constraint::Constraint;
pub use settings::factor::{Factor, Kind, Number};
pub use settings::overrides::SettingsError;
pub use settings::{Setting, Settings};
pub use step::{Act, End, Repeat, RolloutMode, Step, StepTrigger, Symptom};
pub use system::SystemKind;
pub use text_file::{TEXT_BYTES_MAX, read_text};
pub use time::calendar::Calendar;
pub use time::duration::{describe_duration, format_duration, parse_duration};
