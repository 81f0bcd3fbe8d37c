//! The level of every factor and the value of every number in one run.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::document::keyword;
use super::{Scenario, escape, known_names, recipe, step_time, suggest};

/// One setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Setting {
    /// An integer.
    Whole(i64),
    /// A floating-point number.
    Real(f64),
    /// The level of a factor.
    Level(String),
}

impl Setting {
    /// Returns the value of a number; 0 for a level.
    pub fn value(&self) -> f64 {
        match self {
            Setting::Whole(n) => *n as f64,
            Setting::Real(x) => *x,
            Setting::Level(_) => 0.0,
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Setting::Whole(n) => n.fmt(f),
            Setting::Real(x) => x.fmt(f),
            Setting::Level(level) => level.fmt(f),
        }
    }
}

/// All settings of a run, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(BTreeMap<String, Setting>);

/// An invalid override.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("--set {given}: {message}; {help}")]
pub struct SettingsError {
    /// The argument.
    pub given: String,
    /// The mistake.
    pub message: String,
    /// The allowed values.
    pub help: String,
}

impl Settings {
    pub(super) fn defaults(scenario: &Scenario) -> Self {
        let factors = scenario.factors.iter();
        let levels =
            factors.map(|f| (f.name.clone(), Setting::Level(f.default_level().to_owned())));
        let numbers = scenario.numbers.iter().map(|n| (n.name.clone(), n.default.clone()));
        Settings(levels.chain(numbers).collect())
    }

    /// Returns the level of `factor`, or the built-in default if the scenario has no such factor.
    pub fn level(&self, factor: &str) -> &str {
        match self.0.get(factor) {
            Some(Setting::Level(level)) => step_time::split_level_time(level).0,
            _ => known_names::levels(factor).map_or("on", |levels| levels[0]),
        }
    }

    /// Returns the time after the `@` of a level, at which the steps of `factor` begin.
    pub fn start_override(&self, factor: &str) -> Option<&str> {
        match self.0.get(factor) {
            Some(Setting::Level(level)) => step_time::split_level_time(level).1,
            _ => None,
        }
    }

    /// Returns the number `name`, or the built-in default if the scenario has no such number.
    pub fn number(&self, name: &str) -> f64 {
        match self.0.get(name) {
            Some(setting) => setting.value(),
            None => known_names::number(name).unwrap_or(0.0),
        }
    }

    /// Returns the whole text of a setting that is not a number.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        match self.0.get(name) {
            Some(Setting::Level(text)) => Some(text),
            _ => None,
        }
    }

    /// Sets or removes a text without any check.
    pub(super) fn replace_text(&mut self, name: &str, text: Option<String>) {
        match text {
            Some(text) => self.0.insert(name.to_owned(), Setting::Level(text)),
            None => self.0.remove(name),
        };
    }

    /// Returns all settings, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Setting)> {
        self.0.iter().map(|(name, setting)| (name.as_str(), setting))
    }

    /// Returns the settings that differ from the scenario's defaults.
    pub fn non_defaults<'a>(
        &'a self,
        scenario: &'a Scenario,
    ) -> impl Iterator<Item = (&'a str, &'a Setting)> {
        let defaults = scenario.defaults();
        self.iter().filter(move |(name, setting)| defaults.0.get(*name) != Some(*setting))
    }

    /// Returns the arguments for a shell, each after a space: ` --set linkerd=1.0.0 --then 14:26:00=luck:3`.
    pub fn to_arguments(&self, scenario: &Scenario) -> String {
        let argument = |(name, to)| format!(" --set {}", escape::shell(&format!("{name}={to}")));
        let set = self.non_defaults(scenario).filter(|(name, _)| *name != recipe::SETTING);
        let then = self.recipe_texts().map(|change| format!(" --then {}", escape::shell(change)));
        set.map(argument).chain(then).collect()
    }

    /// Overrides one setting. `given` is the value of `--set`: `NAME=VALUE`.
    ///
    /// # Errors
    /// The scenario has no such name, or the value is not allowed.
    pub fn set(&mut self, scenario: &Scenario, given: &str) -> Result<(), SettingsError> {
        let wrong = |message: String, help: String| SettingsError {
            given: given.to_owned(),
            message,
            help,
        };
        let Some((name, value)) = given.split_once('=') else {
            let help = "for example --set linkerd=1.0.0".to_owned();
            return Err(wrong("expected NAME=VALUE".to_owned(), help));
        };
        if name == recipe::SETTING {
            return self.set_recipe(scenario, value).map_err(|why| wrong(why.message, why.help));
        }
        let value = value.split('@').map(keyword).collect::<Vec<_>>().join("@");
        let name = keyword(name).replace('_', "-");
        let (name, value) = (known_names::current(&name), value.as_str());
        if name.starts_with(super::step_switch::PREFIX) {
            let switch = super::step_switch::read(scenario, name, value);
            match switch.map_err(|(message, help)| wrong(message, help))? {
                (name, true) => self.0.insert(name, Setting::Level("off".to_owned())),
                (name, false) => self.0.remove(&name),
            };
            return Ok(());
        }
        let setting = if let Some(factor) = scenario.factors.iter().find(|f| f.name == name) {
            let (level, time) = step_time::split_level_time(value);
            if !factor.levels.iter().any(|known| known == level) {
                let help = suggest::allowed(level, factor.levels.iter().map(String::as_str));
                return Err(wrong(format!("`{name}` has no level `{level}`"), help));
            }
            if let Some(time) = time {
                let problem = step_time::check(scenario, name, time).err();
                if let Some((message, help)) = problem {
                    return Err(wrong(message, help));
                }
            }
            Setting::Level(value.to_owned())
        } else if let Some(number) = scenario.numbers.iter().find(|n| n.name == name) {
            let parsed = if number.whole() {
                value.parse().ok().map(Setting::Whole)
            } else {
                value.parse().ok().map(Setting::Real)
            };
            let inside = |s: &Setting| (number.min..=number.max).contains(&s.value());
            let Some(setting) = parsed.filter(inside) else {
                let kind = if number.whole() { "an integer" } else { "a number" };
                let help = format!("expected {kind} from {} to {}", number.min, number.max);
                return Err(wrong(format!("`{name}` cannot be `{value}`"), help));
            };
            setting
        } else if let Some(table) = known_names::declaration(scenario.world, name) {
            let message = format!("`{}` does not declare `{name}`", scenario.name);
            return Err(wrong(message, format!("to change it, add to the file: {table}")));
        } else {
            let factors = scenario.factors.iter().map(|f| f.name.as_str());
            let names = factors.chain(scenario.numbers.iter().map(|n| n.name.as_str()));
            let message = format!("`{}` has no factor `{name}`", scenario.name);
            return Err(wrong(message, suggest::allowed(name, names)));
        };
        self.0.insert(name.to_owned(), setting);
        Ok(())
    }
}
