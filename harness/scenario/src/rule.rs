//! Rules: steps that run whenever a condition holds.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Action, Scenario, describe_duration, placeholder};

/// The variables of every expression. With `for-each` there is also `it`, and in `until` also `was`.
pub const RULE_VARIABLES: [&str; 6] =
    ["objects", "journeys", "services", "containers", "machines", "etcd"];

/// The conditions of a step that is a rule. They are expressions in CEL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The items for each of which the rule acts on its own.
    pub for_each: Option<String>,
    /// The condition.
    pub when: String,
    /// The time for which it must have held.
    pub delay: Duration,
    /// The condition that ends an activation and its fault.
    pub until: Option<String>,
    /// The interval at which an activation repeats the action.
    pub every: Option<Duration>,
    /// How often the action runs at most, for each item.
    pub times: Option<u32>,
    /// Whether it begins before the first act.
    pub acts_in_warm_up: bool,
    /// The variables that its expressions name.
    pub variables: Vec<&'static str>,
    /// The resources that they read below `objects`, each with the path of its list.
    pub resources: BTreeMap<String, String>,
}

impl Rule {
    /// Describes its condition in one line: `services.db.pods == 0 for 30 s`.
    pub fn describe(&self) -> String {
        let when = self.when.split_whitespace().collect::<Vec<_>>().join(" ");
        match self.delay.is_zero() {
            true => when,
            false => format!("{when} for {}", describe_duration(self.delay.as_secs_f64())),
        }
    }
}

impl Action {
    /// Returns the action of a rule with the value of each expression in its arguments.
    ///
    /// # Errors
    /// That of `value`, or the result names no target or service of the scenario.
    pub fn bind(
        &self,
        scenario: &Scenario,
        value: &mut dyn FnMut(&str) -> Result<String, String>,
    ) -> Result<Action, String> {
        let mut action = self.clone();
        for target in action.targets_mut() {
            target.bind(scenario, value)?;
        }
        for text in action.texts_mut() {
            *text = placeholder::fill(text, value)?;
        }
        let is_unknown = |name: &&str| scenario.services.iter().all(|it| it.name != **name);
        match action.service().filter(|name| Some(*name) != self.service()).filter(is_unknown) {
            Some(name) => Err(format!("the service `{name}` is unknown")),
            None => Ok(action),
        }
    }
}
