//! The ways in which an action of the staff can be unsafe.

use harness_scenario::Action;
use serde::{Deserialize, Serialize};

/// The four ways in which a control action can be unsafe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnsafeControlAction {
    /// It is not done.
    NotDone,
    /// It has a wrong target.
    WrongTarget,
    /// It is too early, too late or in a wrong order.
    WrongTime,
    /// It is too short or too long.
    WrongLength,
}

impl UnsafeControlAction {
    /// Describes the way.
    pub fn name(self) -> &'static str {
        match self {
            UnsafeControlAction::NotDone => "not done",
            UnsafeControlAction::WrongTarget => "wrong target",
            UnsafeControlAction::WrongTime => "wrong time or order",
            UnsafeControlAction::WrongLength => "too short or too long",
        }
    }
}

/// An unsafe variant of an action.
#[derive(Clone, Debug)]
pub struct ActionVariant {
    /// The way in which it is unsafe.
    pub control_action: UnsafeControlAction,
    /// A description.
    pub what: String,
    /// The difference from the scenario.
    pub change: Change,
}

/// A change of one step.
#[derive(Clone, Debug)]
pub enum Change {
    /// The step has another action.
    Action(Action),
    /// A factor has another level, as `--set` takes it.
    Setting(String),
}

/// Returns a variant that replaces the action.
pub(super) fn variant(
    control_action: UnsafeControlAction,
    what: impl Into<String>,
    action: Action,
) -> ActionVariant {
    ActionVariant { control_action, what: what.into(), change: Change::Action(action) }
}
