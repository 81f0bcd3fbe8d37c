//! Scenario files, requests for runs, and the outcomes of runs.
//!
//! The modules at the top hold the types, from [`Settings`] and [`Action`] up to [`Scenario`].
//! `read` turns a text into them, and reports the first mistake as an [`Error`]. No type imports it.

mod action;
mod action_kind;
mod built_in;
mod calendar;
mod calls;
mod change_action;
mod client;
#[doc(hidden)]
pub mod commands;
mod constraint;
mod course;
#[cfg(feature = "defects")]
pub mod defect_factor;
mod duration;
mod error;
pub mod escape;
mod etcdctl_action;
mod factor;
mod fault_action;
mod format;
mod former_causes;
mod former_names;
#[doc(hidden)]
pub mod given_programs;
pub mod known_names;
mod library;
#[doc(hidden)]
pub mod lists;
#[doc(hidden)]
pub mod manifests;
mod notation;
mod object_action;
pub mod outcome;
mod overrides;
mod placeholder;
pub mod platform;
mod programs;
mod read;
pub mod recipe;
mod recorded_incident;
#[doc(hidden)]
pub mod reference;
mod request;
mod rule;
mod scenario;
mod settings;
mod spelling;
mod step;
mod step_switch;
mod step_time;
pub mod suggest;
mod system;
mod target;
mod text_file;
mod written_time;

#[cfg(test)]
mod tests;

pub use action::Action;
#[doc(hidden)]
pub use action_kind::{ActionClass, ActionKind};
pub use built_in::{BUILT_IN, POLICIES};
pub use calendar::Calendar;
#[doc(hidden)]
pub use calls::{Calls, Hop};
pub use change_action::ChangeAction;
pub use client::{Client, ClientKind};
pub use constraint::Constraint;
pub use course::Course;
pub use duration::{describe_duration, format_duration, parse_duration};
pub use error::Error;
pub use escape::shell as quoted;
pub use etcdctl_action::EtcdctlAction;
pub use factor::{Factor, Kind, Number};
pub use fault_action::{FaultAction, FaultDuration, LossRate};
pub use format::{Format, FormatError, Stamped};
pub use library::{FindError, Source, find, source};
pub use object_action::{ObjectAction, Selection, describe_object};
pub use outcome::Outcome;
pub use overrides::SettingsError;
pub use programs::Programs;
pub use read::{inline_include, read_toml};
pub use recorded_incident::{RecordedPhase, Reference};
pub use request::{EventSink, Progress, ProgressSink, Request, RunError, Runner};
pub use rule::{RULE_VARIABLES, Rule};
pub use scenario::{Cluster, EntryPoint, Journey, RareEvent, Scenario, Service, Workload};
pub use settings::{Setting, Settings};
pub use step::{Act, End, Repeat, RolloutMode, Step, StepTrigger, Symptom};
pub use system::SystemKind;
pub use target::{ResolvedTarget, Target};
pub use text_file::{TEXT_BYTES_MAX, read_text};
