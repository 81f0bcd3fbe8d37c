//! A drawn scenario file with its settings, and the edits that the laws and the shrinking make.

use toml::{Table, Value};

/// The last act of every case. It has no step, apart from a `heal` at its beginning.
pub(super) const REST: &str = "rest";

/// A scenario file and the arguments of `--set` for its run.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    pub(super) file: Table,
    pub(super) set: Vec<String>,
    /// A step that probably has no effect, and its position among the steps.
    pub(super) extra: Option<(usize, Table)>,
}

impl Case {
    /// Returns the text of the scenario file.
    pub fn text(&self) -> String {
        self.file.to_string()
    }

    /// Returns the arguments of `--set`.
    pub fn settings(&self) -> &[String] {
        &self.set
    }

    /// Returns the tables of the array `key`.
    pub(super) fn tables(&self, key: &str) -> impl Iterator<Item = &Table> {
        let all = self.file.get(key).and_then(Value::as_array).into_iter().flatten();
        all.filter_map(Value::as_table)
    }

    /// Returns the case with its extra step, the act of that step, and the number of `[[step]]`s before it there.
    pub(super) fn with_extra(&self) -> Option<(Case, String, usize)> {
        let (position, step) = self.extra.clone()?;
        let act = step["act"].clone();
        let index = self.tables("step").take(position).filter(|step| step["act"] == act).count();
        let mut case = Case { extra: None, ..self.clone() };
        array(&mut case.file, "step").insert(position, step.into());
        Some((case, act.as_str()?.to_owned(), index))
    }

    /// Returns the cases that are simpler by one edit, those that remove the most first. Some are not valid.
    pub(super) fn simpler(&self) -> Vec<Case> {
        let mut all = Vec::new();
        let mut add = |edit: &dyn Fn(&mut Case)| {
            let mut case = self.clone();
            edit(&mut case);
            case.remove_unused();
            if case != *self && !all.contains(&case) {
                all.push(case);
            }
        };
        for key in ["phase", "reference", "constraint", "rare-event", "client", "rule"] {
            add(&|case| _ = case.file.remove(key));
        }
        let steps = self.tables("step").count();
        for n in (0..steps).rev() {
            add(&|case| case.remove_step(n));
        }
        for key in ["act", "client", "factor", "number"] {
            for n in 0..self.tables(key).count() {
                add(&|case| {
                    if array(&mut case.file, key)[n].get("name") != Some(&REST.into()) {
                        array(&mut case.file, key).remove(n);
                    }
                });
            }
        }
        for n in 0..steps {
            for keys in [&["factor", "symptom"][..], &["every", "times"], &["one-way"]] {
                add(&|case| {
                    let step = array(&mut case.file, "step")[n].as_table_mut();
                    step.expect("a step is a table").retain(|key, _| !keys.contains(&key));
                });
            }
        }
        let journeys = self.file["workload"]["journey"].as_array().map_or(0, Vec::len);
        for n in 0..journeys {
            add(&|case| {
                _ = case.file["workload"]["journey"].as_array_mut().map(|all| all.remove(n))
            });
        }
        all
    }

    fn remove_step(&mut self, n: usize) {
        array(&mut self.file, "step").remove(n);
        if let Some((position, _)) = &mut self.extra {
            *position -= usize::from(n < *position);
        }
    }

    /// Removes the factors of steps that are gone, the settings of what is not declared, and empty arrays.
    fn remove_unused(&mut self) {
        let steps = self.file.get("step").map_or_default(Value::to_string);
        let is_used = |name: &str| !name.starts_with(STEP_FACTOR) || steps.contains(name);
        array(&mut self.file, "factor")
            .retain(|factor| factor["name"].as_str().is_some_and(is_used));
        let declared = self.tables("factor").chain(self.tables("number"));
        let names: Vec<_> = declared.filter_map(|table| table["name"].as_str()).collect();
        let is_declared =
            |set: &&String| names.iter().any(|name| set.starts_with(&format!("{name}=")));
        self.set = self.set.iter().filter(is_declared).cloned().collect();
        self.file.retain(|_, value| value.as_array().is_none_or(|all| !all.is_empty()));
    }
}

/// The beginning of the name of each factor that belongs to a step.
pub(super) const STEP_FACTOR: &str = "choice-";

/// Returns the array `key`, which it creates if necessary.
pub(super) fn array<'t>(table: &'t mut Table, key: &str) -> &'t mut Vec<Value> {
    let value = table.entry(key).or_insert_with(|| Value::Array(Vec::new()));
    value.as_array_mut().expect("the key is that of an array")
}
