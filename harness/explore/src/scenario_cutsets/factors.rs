//! The factors of a search and the settings of its cells.

use serde::{Deserialize, Serialize};

use super::condition::Condition;
use crate::counterfactual::{opposite_level, removal};
use harness_analysis::cutsets::{Literals, Set};
use harness_scenario::{Constraint, Factor, Kind, Scenario, Settings, StepTrigger};

/// A factor with its two levels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FactorLevels {
    /// The name of the factor, or the switch of a step: `step.3`.
    pub name: String,
    /// The description of the step; empty for a factor.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub what: String,
    /// The kind of condition.
    pub kind: Kind,
    /// The level in cells that contain the factor.
    pub present: String,
    /// The level in all other cells.
    pub absent: String,
}

/// The factors of a search, numbered from 0, and the settings that all cells share.
#[derive(Clone, Debug)]
pub struct FactorSpace {
    /// The factors.
    pub factors: Vec<FactorLevels>,
    /// The settings of everything else.
    pub background: Settings,
}

impl FactorSpace {
    /// Returns the factors of a scenario with at least two levels, or only those in `named`.
    /// Factors in `fixed` keep their level of `background`. Steps count as factors if `named` has
    /// their switches, or if it is `None` and the scenario has no factor with two levels.
    pub fn of(
        scenario: &Scenario,
        background: Settings,
        named: Option<&[String]>,
        fixed: &[String],
    ) -> Self {
        let is_wanted =
            |name: &String| named.is_none_or(|named| named.contains(name)) && !fixed.contains(name);
        let levels = |factor: &Factor| {
            let present = background.level(&factor.name);
            let absent = opposite_level::absent_level(factor)?;
            // A factor that is absent in the settings is included with its next level.
            let mut others = factor.levels.iter().filter(|level| *level != absent);
            let present = if present == absent { others.next()? } else { present };
            Some(FactorLevels {
                name: factor.name.clone(),
                what: String::new(),
                kind: factor.kind,
                present: present.to_owned(),
                absent: absent.to_owned(),
            })
        };
        let wanted = scenario.factors.iter().filter(|factor| is_wanted(&factor.name));
        let mut factors: Vec<FactorLevels> = wanted.filter_map(levels).collect();
        let has_factors = scenario.factors.iter().any(|factor| factor.levels.len() > 1);
        for (act, step) in removal::removable_steps(scenario) {
            let name = step.switch();
            let runs = step.trigger(&background) != StepTrigger::Never;
            if named.map_or(runs && !has_factors, |named| named.contains(&name)) {
                let (what, kind) =
                    (removal::describe_step(scenario, act, step), removal::kind_of(step));
                let (present, absent) = ("on".to_owned(), "off".to_owned());
                factors.push(FactorLevels { name, what, kind, present, absent });
            }
        }
        FactorSpace { factors, background }
    }

    /// Returns the switches of the steps that can run in every cell, because no factor of the
    /// search controls them.
    pub(crate) fn fixed_steps(&self, scenario: &Scenario) -> Vec<String> {
        let is_searched = |name: &String| self.factors.iter().any(|one| one.name == *name);
        let steps = removal::removable_steps(scenario).map(|(_, step)| step).filter(|step| {
            step.trigger(&self.background) != StepTrigger::Never
                && !step.factor.as_ref().is_some_and(is_searched)
        });
        steps.map(|step| step.switch()).filter(|switch| !is_searched(switch)).collect()
    }

    /// Returns the human factors that are absent by default. They are probably barriers.
    pub(crate) fn off_by_default(&self, scenario: &Scenario) -> Set {
        let is_off = |one: &FactorLevels| {
            let factor = scenario.factors.iter().find(|factor| factor.name == one.name);
            one.kind == Kind::Human && factor.is_some_and(|f| f.default_level() == one.absent)
        };
        let numbers = self.factors.iter().enumerate().filter(|(_, one)| is_off(one));
        numbers.map(|(n, _)| n).collect()
    }

    /// Returns the steps that only repair, and the factors that have no other steps.
    pub fn repairs(&self, scenario: &Scenario) -> Set {
        let is_repair = |one: &FactorLevels| {
            let steps = removal::removable_steps(scenario).map(|(_, step)| step);
            let mut own = steps
                .filter(|step| step.switch() == one.name || step.factor.as_ref() == Some(&one.name))
                .peekable();
            one.absent == "off" && own.peek().is_some() && own.all(removal::is_repair)
        };
        let numbers = self.factors.iter().enumerate().filter(|(_, one)| is_repair(one));
        numbers.map(|(n, _)| n).collect()
    }

    /// Returns a constraint that every cell violates, if there is one.
    pub fn forbidden<'s>(&self, scenario: &'s Scenario) -> Option<&'s Constraint> {
        let is_searched = |factor: &String| self.factors.iter().any(|one| one.name == *factor);
        scenario.constraints.iter().find(|constraint| {
            !constraint.forbid.keys().any(is_searched) && constraint.forbids(&self.background)
        })
    }

    /// Returns the settings of a cell.
    pub fn settings(&self, scenario: &Scenario, cell: Set) -> Settings {
        let mut settings = self.background.clone();
        for (n, factor) in self.factors.iter().enumerate() {
            let level = if cell.contains(n) { &factor.present } else { &factor.absent };
            // An unchanged level keeps its time.
            if settings.level(&factor.name) != level {
                settings = opposite_level::with(scenario, &settings, &factor.name, level);
            }
        }
        settings
    }

    /// Returns literals as conditions with names, present factors first.
    pub fn conditions(&self, literals: Literals) -> Vec<Condition> {
        let named = |set: Set, present| -> Vec<Condition> {
            let names = set.iter().map(|n| self.factors[n].name.clone());
            names.map(|factor| Condition { factor, present }).collect()
        };
        [named(literals.present(), true), named(literals.absent(), false)].concat()
    }

    /// Returns the reactive human factors among `literals` that can be forced.
    pub(crate) fn mediators(&self, scenario: &Scenario, literals: Literals) -> Vec<String> {
        let can_be_forced = |name: &str| {
            let factor = scenario.factors.iter().find(|factor| factor.name == name);
            factor.is_some_and(|factor| {
                factor.kind == Kind::Human && factor.levels.iter().any(|level| level == "forced")
            })
        };
        let is_mediator = |one: &&FactorLevels| one.present != "forced" && can_be_forced(&one.name);
        let present = literals.present().iter().map(|n| &self.factors[n]);
        present.filter(is_mediator).map(|one| one.name.clone()).collect()
    }
}
