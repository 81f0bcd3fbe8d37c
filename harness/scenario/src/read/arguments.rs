//! Reads the arguments of an action.

use std::time::Duration;

use toml::Spanned;

use super::inventory::{Inventory, Reach};
use super::values::{Named, duration};
use super::{file, target};
use crate::error::{Problem, problem};
use crate::{Factor, Target};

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
        target::resolve(written, Reach::Machine, self.factors, self.inventory)
    }

    /// Returns the target of a kill or a pause.
    pub fn programs(&self) -> Result<Target, Problem> {
        target::resolve(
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
        if !self.inventory.manifests.is_given
            && is_service(&self.step.from)
            && is_service(&self.step.to)
        {
            let message =
                "services call each other through the mesh proxies: write from = \"proxies\"";
            return Err(problem(written.span(), message));
        }
        target::resolve(written, Reach::Path, self.factors, self.inventory)
    }
}
