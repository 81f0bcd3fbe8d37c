//! Derives one scenario from another, for analyses that add steps, change settings or swap manifests.
//!
//! An edited scenario is saved and sent to workers as text, so the editor works on the file's tables. Only this
//! module knows their keys. The result includes the files that the original names, and has no comments.

mod rename;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use toml::{Table, Value};

use crate::settings::factor::Kind;
use crate::{Scenario, Setting, Settings, Source};

pub use steps::NewStep;

/// The keys that decide how manifests are read, and the required ones.
const FRAME_KEYS: [&str; 7] =
    ["title", "time-zero", "literal-manifests", "cluster", "act", "factor", "number"];
/// A journey that needs no workload.
const ANY_JOURNEY: &str = "workload.patience = '1s'
    workload.journey = [{ name = 'any', entry = 'api-list', rate = 1, objective = 1 }]";
/// The lists of what `--set` can change.
const SETTING_LISTS: [&str; 2] = ["factor", "number"];

/// A scenario that is being edited. Nothing is checked until its text is parsed.
#[derive(Clone)]
pub struct Editor {
    table: Table,
}

impl Source {
    /// Returns the edited scenario.
    ///
    /// # Errors
    /// The error of `change`, or the scenario is invalid before or after it.
    pub fn edit(
        &self,
        change: impl FnOnce(&mut Editor) -> Result<(), String>,
    ) -> Result<(Source, Scenario), String> {
        let mut editor = Editor::of(&self.parse().map_err(|error| error.to_string())?);
        change(&mut editor)?;
        let edited = editor.source(self);
        let scenario = edited.parse().map_err(|error| error.to_string())?;
        Ok((edited, scenario))
    }
}

impl Editor {
    /// Starts from a scenario, without the causes that its author named for the original steps and levels.
    pub fn of(scenario: &Scenario) -> Self {
        let mut table: Table = scenario.source.parse().expect("a checked scenario is TOML");
        table.remove("cause");
        Editor { table }
    }

    /// Returns the text of the edited file.
    pub fn text(&self) -> String {
        self.table.to_string()
    }

    /// Returns the edited file under the names of the original.
    pub fn source(&self, original: &Source) -> Source {
        Source { text: self.text(), ..original.clone() }
    }

    /// Sets the title.
    pub fn set_title(&mut self, title: &str) {
        set(&mut self.table, "title", title);
    }

    /// Sets the default seed, unless it is too large for TOML.
    pub fn set_seed(&mut self, seed: u64) {
        if let Ok(seed) = i64::try_from(seed) {
            set(&mut self.table, "seed", seed);
        }
    }

    /// Removes the description of the original run.
    pub fn remove_recorded_incident(&mut self) {
        self.table.retain(|key, _| !["summary", "phase", "reference"].contains(&key));
    }

    /// Removes the accepted regressions. No run reads them, so they should not invalidate cached runs.
    pub fn remove_acceptances(&mut self) {
        self.table.remove("accept");
    }

    /// Makes the last act end this many seconds after its start.
    pub fn end_last_act_after(&mut self, seconds: u64) {
        let act = self.tables("act").last().expect("a checked scenario has an act");
        act.retain(|key, _| ["name", "doc", "starts", "assumption"].contains(&key));
        set(act, "ends", format!("+{seconds}s"));
    }

    /// Makes `settings` the defaults of the factors and numbers.
    pub fn set_defaults(&mut self, settings: &Settings) {
        for key in SETTING_LISTS {
            for table in self.tables(key) {
                let setting =
                    settings.iter().find(|(name, _)| text_of(table, "name") == Some(name));
                match setting.map(|(_, setting)| setting) {
                    Some(Setting::Whole(value)) => set(table, "default", *value),
                    Some(Setting::Real(value)) => set(table, "default", *value),
                    Some(Setting::Level(level)) => {
                        list(table, "levels").sort_by_key(|other| word(other) != *level);
                    }
                    None => {}
                }
            }
        }
    }

    /// Adds a factor. Its first level is the default.
    pub fn add_factor(&mut self, name: &str, kind: Kind, levels: &[&str], doc: &str) {
        let mut factor = Table::new();
        set(&mut factor, "levels", levels.to_vec());
        set(&mut factor, "name", name);
        set(&mut factor, "kind", kind.name());
        set(&mut factor, "doc", doc);
        list(&mut self.table, "factor").push(factor.into());
    }

    /// Gives a number a single value.
    pub fn fix_number(&mut self, name: &str, value: u32) {
        let mut number = Table::new();
        set(&mut number, "name", name);
        for key in ["default", "min", "max"] {
            set(&mut number, key, value);
        }
        let numbers = list(&mut self.table, "number");
        numbers.retain(|number| !is_named(number, name));
        numbers.push(number.into());
    }

    /// Removes factors and numbers, and the constraints that could name them.
    pub fn remove_settings(&mut self, names: &[&str]) {
        if !names.is_empty() {
            self.table.remove("constraint");
            self.retain_settings(|name| !names.contains(&name));
        }
    }

    fn retain_settings(&mut self, keep: impl Fn(&str) -> bool) {
        for key in SETTING_LISTS {
            if let Some(Value::Array(all)) = self.table.get_mut(key) {
                all.retain(|setting| setting["name"].as_str().is_some_and(&keep));
            }
        }
    }

    /// Returns whether a value has this factor or number in braces.
    pub fn has_parameter(&self, name: &str) -> bool {
        table_contains(&self.table, &format!("{{{name}}}"))
    }

    /// Returns the manifests as they were written.
    pub fn manifests(&self) -> Vec<&str> {
        match self.table.get("manifests") {
            Some(Value::Array(texts)) => texts.iter().filter_map(Value::as_str).collect(),
            one => one.and_then(Value::as_str).into_iter().collect(),
        }
    }

    /// Replaces the manifests with paths or inline texts.
    pub fn set_manifests(&mut self, entries: Vec<String>) {
        set(&mut self.table, "manifests", entries);
    }

    /// Keeps only what decides how manifests are read, so that any manifests fit. `parameters` are the settings that
    /// they may name in braces.
    pub fn keep_only_frame(&mut self, parameters: &BTreeSet<String>) {
        self.table.retain(|key, _| FRAME_KEYS.contains(&key));
        self.table.extend(ANY_JOURNEY.parse::<Table>().expect("valid TOML"));
        let is_literal = self.table.get("literal-manifests") == Some(&Value::Boolean(true));
        self.retain_settings(|name| !is_literal && parameters.contains(name));
    }

    /// Sets keys of a service, also in the steps that configure it.
    pub fn configure_service(&mut self, name: &str, keys: &[(&str, &str)]) {
        let services = list(&mut self.table, "service");
        if !services.iter().any(|service| is_named(service, name)) {
            services.push(Table::from_iter([("name".to_owned(), name.into())]).into());
        }
        let service = self.tables("service").find(|service| text_of(service, "name") == Some(name));
        set_all(service.expect("it was added"), keys);
        self.override_in_steps(Some(name), keys);
    }

    /// Sets keys of the control plane, also in the steps that configure it.
    pub fn configure_control_plane(&mut self, keys: &[(&str, &str)]) {
        set_all(self.section("control-plane"), keys);
        self.override_in_steps(None, keys);
    }

    /// Sets keys of `[nodes]`.
    pub fn configure_nodes(&mut self, keys: &[(&str, &str)]) {
        set_all(self.section("nodes"), keys);
    }

    /// Sets keys of `[users]`.
    pub fn configure_users(&mut self, keys: &[(&str, &str)]) {
        set_all(self.section("users"), keys);
    }

    fn section(&mut self, key: &str) -> &mut Table {
        let section = self.table.entry(key).or_insert(Table::new().into());
        section.as_table_mut().expect("a checked scenario has a table here")
    }

    fn tables(&mut self, key: &str) -> impl Iterator<Item = &mut Table> + use<'_> {
        let all = self.table.get_mut(key).and_then(Value::as_array_mut);
        all.into_iter().flatten().filter_map(Value::as_table_mut)
    }
}

fn list<'t>(table: &'t mut Table, key: &str) -> &'t mut Vec<Value> {
    let value = table.entry(key).or_insert(Value::Array(Vec::new()));
    value.as_array_mut().expect("a checked scenario has a list here")
}

fn set(table: &mut Table, key: &str, value: impl Into<Value>) {
    table.insert(key.to_owned(), value.into());
}

fn set_all(table: &mut Table, keys: &[(&str, &str)]) {
    keys.iter().for_each(|(key, value)| set(table, key, *value));
}

fn text_of<'t>(table: &'t Table, key: &str) -> Option<&'t str> {
    table.get(key)?.as_str()
}

fn is_named(entry: &Value, name: &str) -> bool {
    entry.get("name").and_then(Value::as_str) == Some(name)
}

/// Returns a level, which may be written without quotes.
fn word(level: &Value) -> String {
    level.as_str().map_or_else(|| level.to_string(), str::to_owned)
}

/// Searches all values except descriptions.
fn table_contains(table: &Table, part: &str) -> bool {
    table.iter().any(|(key, value)| key != "doc" && key != "summary" && contains(value, part))
}

fn contains(value: &Value, part: &str) -> bool {
    match value {
        Value::String(text) => text.contains(part),
        Value::Array(items) => items.iter().any(|item| contains(item, part)),
        Value::Table(table) => table_contains(table, part),
        _ => false,
    }
}
