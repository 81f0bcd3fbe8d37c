//! Reads and writes the name and the arguments of an action.

use std::time::Duration;

use toml::{Spanned, Value};

use super::duration::format_duration;
use super::error::{Problem, problem};
use super::factor::Factor;
use super::file;
use super::inventory::Inventory;
use super::target::{Reach, Target};
use super::values::{Named, duration};

/// Actions with an older name in events and results, where the run digest covers it. Files may use
/// the older name too.
pub(super) const EVENT_NAMES: &[(&str, &str)] = &[
    ("partition", "cut"),
    ("disk-full", "full-disk"),
    ("disk-error", "failing-disk"),
    ("clock-skew", "skew"),
];

/// Returns the name of an action in events and results.
pub(super) fn event_name(name: &'static str) -> &'static str {
    EVENT_NAMES.iter().find(|(new, _)| *new == name).map_or(name, |(_, old)| old)
}

/// Converts the name of an action in events to its name in files.
pub(super) fn keyword(name: &str) -> &str {
    EVENT_NAMES.iter().find(|(_, old)| *old == name).map_or(name, |(new, _)| new)
}

/// The name of an action in files, and its arguments. `None` is an optional argument without a
/// value.
pub(super) type Parts = (&'static str, Vec<(&'static str, Option<Value>)>);

/// The arguments of a step, and the names that they can refer to.
pub(super) struct Arguments<'a> {
    pub step: &'a file::Step,
    pub factors: &'a Named<'a, Factor>,
    pub inventory: &'a Inventory,
}

impl Arguments<'_> {
    pub fn required<'v, T>(
        &self,
        key: &str,
        value: &'v Option<Spanned<T>>,
    ) -> Result<&'v Spanned<T>, Problem> {
        let action = &self.step.action;
        let missing = || problem(action.span(), format!("`{}` needs `{key}`", action.get_ref()));
        value.as_ref().ok_or_else(missing)
    }

    pub fn text(&self, key: &str, value: &Option<Spanned<String>>) -> Result<String, Problem> {
        Ok(self.required(key, value)?.get_ref().clone())
    }

    pub fn duration(
        &self,
        key: &str,
        value: &Option<Spanned<String>>,
    ) -> Result<Duration, Problem> {
        duration(self.required(key, value)?)
    }

    /// Returns a target of an action that changes machines.
    pub fn target(&self, key: &str, value: &Option<Spanned<String>>) -> Result<Target, Problem> {
        let written = self.required(key, value)?;
        Target::resolve(written, Reach::Machine, self.factors, self.inventory)
    }

    /// Returns the target of a kill or a pause.
    pub fn programs(&self) -> Result<Target, Problem> {
        Target::resolve(
            self.required("on", &self.step.on)?,
            Reach::Program,
            self.factors,
            self.inventory,
        )
    }

    /// Returns one end of a network path.
    pub fn path_end(&self, key: &str, value: &Option<Spanned<String>>) -> Result<Target, Problem> {
        let written = self.required(key, value)?;
        let is_service = |end: &Option<Spanned<String>>| {
            end.as_ref().is_some_and(|end| {
                end.get_ref().split(',').all(|it| it.trim().starts_with("service "))
            })
        };
        if is_service(&self.step.from) && is_service(&self.step.to) {
            let message = "services call each other through the proxies of the mesh: write from = \"proxies\"";
            return Err(problem(written.span(), message));
        }
        Target::resolve(written, Reach::Path, self.factors, self.inventory)
    }
}

pub(super) fn text(text: &str) -> Option<Value> {
    Some(Value::from(text))
}

pub(super) fn length(length: Duration) -> Option<Value> {
    Some(Value::from(format_duration(length)))
}

pub(super) fn number(number: u32) -> Option<Value> {
    Some(Value::from(i64::from(number)))
}
