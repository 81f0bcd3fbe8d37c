//! The level of every factor and the value of every number in one run.
//!
//! * `factor` and `constraint` describe what a scenario allows to vary.
//! * `overrides` parses and validates `--set`.
//! * `step_switch`, `step_time` and `given_programs` handle the settings that need no declaration:
//!   `step.3=off`, `LEVEL@TIME` and `--program`.

pub(crate) mod constraint;
pub(crate) mod factor;
pub mod given_programs;
pub(crate) mod overrides;
pub(crate) mod step_switch;
pub(crate) mod step_time;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::known_names;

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

impl Settings {
    pub(crate) fn new(settings: BTreeMap<String, Setting>) -> Self {
        Settings(settings)
    }

    /// Returns one setting.
    pub(crate) fn get(&self, name: &str) -> Option<&Setting> {
        self.0.get(name)
    }

    /// Sets one setting without any check.
    pub(crate) fn insert(&mut self, name: &str, setting: Setting) {
        self.0.insert(name.to_owned(), setting);
    }

    /// Returns the level of `factor`, or the built-in default if the scenario has no such factor.
    pub fn level(&self, factor: &str) -> &str {
        match self.0.get(factor) {
            Some(Setting::Level(level)) => split_level_time(level).0,
            _ => known_names::levels(factor).map_or("on", |levels| levels[0]),
        }
    }

    /// Returns the time after the `@` of a level, at which the steps of `factor` begin.
    pub fn start_override(&self, factor: &str) -> Option<&str> {
        match self.0.get(factor) {
            Some(Setting::Level(level)) => split_level_time(level).1,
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
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        match self.0.get(name) {
            Some(Setting::Level(text)) => Some(text),
            _ => None,
        }
    }

    /// Sets or removes a text without any check.
    pub(crate) fn replace_text(&mut self, name: &str, text: Option<String>) {
        match text {
            Some(text) => self.0.insert(name.to_owned(), Setting::Level(text)),
            None => self.0.remove(name),
        };
    }

    /// Returns all settings, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Setting)> {
        self.0.iter().map(|(name, setting)| (name.as_str(), setting))
    }
}

/// Splits `LEVEL@TIME`.
pub(crate) fn split_level_time(level: &str) -> (&str, Option<&str>) {
    match level.split_once('@') {
        Some((level, time)) => (level, Some(time)),
        None => (level, None),
    }
}
