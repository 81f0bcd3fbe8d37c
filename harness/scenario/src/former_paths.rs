//! Compatibility aliases: the paths and names that items had in earlier releases.

#![expect(non_upper_case_globals, reason = "constants stand in for renamed variants")]

use crate::{RolloutMode, Scenario, Setting, Settings, Step, StepTrigger, SystemKind};

pub use crate::escape::shell as quoted;
#[doc(hidden)]
pub use crate::internal::{
    ActionClass, ActionKind, Calls, Hop, RULE_VARIABLES, RunError, commands, describe_object,
    given_programs, lists, manifests, reference,
};

#[doc(hidden)]
impl Settings {
    pub fn moved(&self, factor: &str) -> Option<&str> {
        self.start_override(factor)
    }

    pub fn overrides<'a>(
        &'a self,
        scenario: &'a Scenario,
    ) -> impl Iterator<Item = (&'a str, &'a Setting)> {
        self.non_defaults(scenario)
    }

    pub fn options(&self, scenario: &Scenario) -> String {
        self.to_arguments(scenario)
    }
}

#[doc(hidden)]
impl Step {
    pub fn decision(&self, settings: &Settings) -> StepTrigger {
        self.trigger(settings)
    }

    pub fn manner(&self, settings: &Settings) -> RolloutMode {
        self.rollout_mode(settings)
    }
}

#[doc(hidden)]
impl StepTrigger {
    pub const IfSeen: Self = StepTrigger::OnSymptom;

    pub fn takes(self, seen: &[String]) -> bool {
        self.is_met(seen)
    }
}

#[doc(hidden)]
impl RolloutMode {
    pub const Whole: Self = RolloutMode::AllAtOnce;
}

#[doc(hidden)]
impl SystemKind {
    pub fn backbone(self) -> &'static str {
        self.shared_path()
    }
}
