//! Settings that differ from the defaults of their scenario, as `--set` gives them.

use super::{given_programs, step_switch, step_time};
use crate::settings::{Setting, Settings, split_level_time};
use crate::spelling::keyword;
use crate::step::SWITCH_PREFIX;
use crate::{Scenario, escape, known_names, recipe, suggest};

/// An invalid override.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{}: {message}; {help}", as_argument(given))]
pub struct SettingsError {
    /// The argument.
    pub given: String,
    /// The mistake.
    pub message: String,
    /// The allowed values.
    pub help: String,
}

/// Returns `NAME=VALUE` with the option that sets it.
fn as_argument(given: &str) -> String {
    match given.strip_prefix(given_programs::PREFIX) {
        Some(program) => format!("--program {program}"),
        None => format!("--set {given}"),
    }
}

impl Settings {
    /// Returns the settings that differ from the scenario's defaults.
    pub fn non_defaults<'a>(
        &'a self,
        scenario: &'a Scenario,
    ) -> impl Iterator<Item = (&'a str, &'a Setting)> {
        let defaults = scenario.defaults();
        self.iter().filter(move |(name, setting)| defaults.get(name) != Some(*setting))
    }

    /// Returns the arguments for a shell, each after a space: ` --set linkerd=1.0.0 --then 14:26:00=luck:3`.
    pub fn to_arguments(&self, scenario: &Scenario) -> String {
        let argument = |(name, to)| format!(" --set {}", escape::shell(&format!("{name}={to}")));
        let set = self.non_defaults(scenario).filter(|(name, _)| *name != recipe::SETTING);
        let set = set.filter(|(name, _)| !name.starts_with(given_programs::PREFIX));
        let programs = self.programs().map(|(name, path)| {
            format!(" --program {}", escape::shell(&format!("{name}={}", path.display())))
        });
        let then = self.recipe_texts().map(|change| format!(" --then {}", escape::shell(change)));
        programs.chain(set.map(argument)).chain(then).collect()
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
            let help = match given.starts_with(given_programs::PREFIX) {
                true => "for example --program etcd=/usr/bin/etcd".to_owned(),
                false => "for example --set linkerd=1.0.0".to_owned(),
            };
            return Err(wrong("expected NAME=VALUE".to_owned(), help));
        };
        if name == recipe::SETTING {
            return self.set_recipe(scenario, value).map_err(|why| wrong(why.message, why.help));
        }
        if let Some(program) = name.strip_prefix(given_programs::PREFIX) {
            let read = given_programs::read(scenario, program, value);
            self.replace_text(name, Some(read.map_err(|(message, help)| wrong(message, help))?));
            return Ok(());
        }
        let value = value.split('@').map(keyword).collect::<Vec<_>>().join("@");
        let name = keyword(name).replace('_', "-");
        let (name, value) = (known_names::current(&name), value.as_str());
        if name.starts_with(SWITCH_PREFIX) {
            let switch = step_switch::read(scenario, name, value);
            let (name, is_off) = switch.map_err(|(message, help)| wrong(message, help))?;
            self.replace_text(&name, is_off.then(|| "off".to_owned()));
            return Ok(());
        }
        // As a switch, it is no condition of the incident that an analysis could vary.
        if name == "race" && scenario.race().is_some() {
            if !["chance", "directed"].contains(&value) {
                let help = suggest::allowed(value, ["chance", "directed"]);
                return Err(wrong(format!("`race` has no level `{value}`"), help));
            }
            self.replace_text(name, (value == "directed").then(|| value.to_owned()));
            return Ok(());
        }
        let setting = if let Some(factor) = scenario.factors.iter().find(|f| f.name == name) {
            let (level, time) = split_level_time(value);
            let Some(known) = factor.levels.iter().find(|it| it.eq_ignore_ascii_case(level)) else {
                let help = suggest::allowed(level, factor.levels.iter().map(String::as_str));
                return Err(wrong(format!("`{name}` has no level `{level}`"), help));
            };
            if let Some(time) = time {
                let problem = step_time::check(scenario, name, time).err();
                if let Some((message, help)) = problem {
                    return Err(wrong(message, help));
                }
            }
            Setting::Level(format!("{known}{}", &value[level.len()..]))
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
        self.insert(name, setting);
        Ok(())
    }
}
