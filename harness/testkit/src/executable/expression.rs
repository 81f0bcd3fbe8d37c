//! Checks in the Common Expression Language, for tests that are not written in Rust.

use std::collections::BTreeSet;
use std::sync::Arc;

use apimachinery::Resource;
use apimachinery::custom::expression::{Expression, Variables};
use serde_json::{Map, Value};

use super::values;
use crate::operator::{CheckError, ObjectCheck, Objects, OperatorTest, UserCheck};

impl OperatorTest {
    /// Adds an end-state check written in CEL.
    ///
    /// `objects.configmaps` lists all objects of that resource, and `outside.NAME` is a stub's state.
    ///
    /// # Errors
    /// Returns an error if `text` is not a valid expression.
    pub fn check_expression(mut self, name: impl Into<String>, text: &str) -> Result<Self, String> {
        self.settings.identity.push(text.to_owned());
        self.case.checks.push((name.into(), UserCheck::Objects(compile(text)?)));
        Ok(self)
    }

    /// Like [`OperatorTest::check_expression`], but the condition must hold after every write.
    ///
    /// # Errors
    /// Returns an error if `text` is not a valid expression.
    pub fn always_expression(
        mut self,
        name: impl Into<String>,
        text: &str,
    ) -> Result<Self, String> {
        self.settings.identity.push(format!("always {text}"));
        self.case.always.push((name.into(), compile(text)?));
        Ok(self)
    }
}

fn compile(text: &str) -> Result<ObjectCheck, String> {
    let expression = Expression::compile(text, &["objects", "outside"])?;
    // Converting all objects after every write would cost more than the run.
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let words: BTreeSet<String> = words.map(str::to_owned).collect();
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(Arc::new(move |objects: &Objects| {
        let list = |plural: &String| (plural.clone(), objects.list(plural).cloned().collect());
        let lists: Map<_, _> =
            words.iter().filter(|it| is_resource(objects, it)).map(list).collect();
        let states = objects.outside_systems().map(|(name, it)| (name.to_owned(), it.clone()));
        let bound =
            [("objects", Value::Object(lists)), ("outside", Value::Object(states.collect()))];
        let mut variables = Variables::new();
        bound.iter().for_each(|(name, value)| variables.set(name, value));
        match expression.holds(&variables) {
            Ok(true) => Ok(()),
            Ok(false) => {
                let values =
                    values::explain(&text, bound.map(|(name, it)| (name.to_owned(), it)).into());
                let lines = [format!("expression is false: {text}")].into_iter().chain(values);
                Err(CheckError::from(Vec::from_iter(lines).join("\n  ")))
            }
            Err(error) => Err(CheckError {
                text: format!("cannot evaluate the expression: {error}, in: {text}"),
                is_mistake: true,
            }),
        }
    }))
}

/// A misspelt resource must be an error, and not an empty list for which every condition holds.
fn is_resource(objects: &Objects, plural: &str) -> bool {
    let mut definitions = objects.list("customresourcedefinitions");
    Resource::builtin().iter().any(|resource| resource.plural == plural)
        || definitions.any(|definition| definition["spec"]["names"]["plural"] == plural)
}
