//! Adds, changes and removes steps. They are addressed by [`Step::number`](crate::Step::number), in which rules
//! follow all other steps.

use toml::{Table, Value};

use super::{Editor, list, set, table_contains, text_of};
use crate::{Act, Action, ActionKind};

const LISTS: [&str; 2] = ["step", "rule"];
const NO_STEP: &str = "the scenario has no such step";

/// A step to add.
pub struct NewStep<'s> {
    /// Its time, in seconds from the start of its act.
    pub at: f64,
    /// Who executes it.
    pub actor: &'s str,
    /// What it does.
    pub action: &'s Action,
    /// The factor that switches it.
    pub factor: Option<&'s str>,
    /// A description.
    pub doc: Option<String>,
}

impl NewStep<'_> {
    fn to_value(&self, act: &Act) -> Value {
        let mut step = self.action.to_table();
        set(&mut step, "act", act.name.as_str());
        set(&mut step, "at", format!("+{}s", self.at));
        set(&mut step, "actor", self.actor);
        step.extend(self.factor.map(|factor| ("factor".to_owned(), factor.into())));
        step.extend(self.doc.clone().map(|doc| ("doc".to_owned(), doc.into())));
        step.into()
    }
}

impl Editor {
    /// Adds a step that is not earlier than any other.
    pub fn append_step(&mut self, act: &Act, step: &NewStep<'_>) {
        list(&mut self.table, "step").push(step.to_value(act));
    }

    /// Adds steps among the original ones of an act, in order of time.
    pub fn insert_steps<'s>(&mut self, act: &Act, added: impl IntoIterator<Item = NewStep<'s>>) {
        let steps = list(&mut self.table, "step");
        // The steps of other acts have no time here.
        let mut times = vec![None; steps.len()];
        for step in act.steps.iter().filter(|step| step.rule.is_none()) {
            times[step.number - 1] = Some(step.at.as_secs_f64());
        }
        for step in added {
            let later = times.iter().position(|time| time.is_some_and(|time| time > step.at));
            let index = later.unwrap_or(times.len());
            times.insert(index, Some(step.at));
            steps.insert(index, step.to_value(act));
        }
    }

    /// Replaces the action of a step.
    ///
    /// # Errors
    /// The step does not exist.
    pub fn replace_action(&mut self, number: usize, action: &Action) -> Result<(), String> {
        let step = self.step(number)?;
        let is_rule = step.contains_key("when");
        step.retain(|key, _| match key {
            "act" | "at" | "actor" | "factor" | "symptom" | "doc" => true,
            "name" | "for-each" | "when" | "for" | "until" | "warm-up" | "every" | "times" => {
                is_rule
            }
            _ => false,
        });
        step.extend(action.to_table());
        let factor = text_of(step, "factor").map(str::to_owned);
        if let Some(factor) =
            factor.filter(|_| action.keyword() != ActionKind::RestartMesh.keyword())
        {
            self.remove_canary(&factor);
        }
        Ok(())
    }

    /// Only a restart of the mesh has the level `canary`. If it is the only level, `reactive` replaces it.
    fn remove_canary(&mut self, name: &str) {
        for factor in self.tables("factor").filter(|factor| text_of(factor, "name") == Some(name)) {
            let levels = list(factor, "levels");
            levels.retain(|level| level.as_str() != Some("canary"));
            if levels.is_empty() {
                levels.push("reactive".into());
            }
        }
    }

    /// Removes a step.
    ///
    /// # Errors
    /// The step does not exist.
    pub fn remove_step(&mut self, number: usize) -> Result<(), String> {
        let mut index = number.checked_sub(1).ok_or(NO_STEP)?;
        for key in LISTS {
            let Some(Value::Array(steps)) = self.table.get_mut(key) else { continue };
            if index < steps.len() {
                steps.remove(index);
                return Ok(());
            }
            index -= steps.len();
        }
        Err(NO_STEP.to_owned())
    }

    /// Makes a step last for `seconds`, or repeat for at least that long.
    ///
    /// # Errors
    /// The step does not exist, is a rule, or neither lasts nor repeats.
    pub fn extend_step(&mut self, step: &crate::Step, seconds: f64) -> Result<(), String> {
        let (keys, value): (&[&str], Value) = match step.repeat {
            Some(repeat) => {
                (&["times"], ((seconds / repeat.every.as_secs_f64()) as i64 + 2).into())
            }
            None => (&["duration", "lasts"], format!("{seconds:.0}s").into()),
        };
        let mut written = self.step(step.number)?.iter_mut();
        let length = written.find(|(key, _)| step.rule.is_none() && keys.contains(&key.as_str()));
        *length.ok_or("the step has no length")?.1 = value;
        Ok(())
    }

    /// Returns the number of the step that has a factor or number in braces, if nothing else has.
    pub fn only_step_with(mut self, parameter: &str) -> Option<usize> {
        let braces = format!("{{{parameter}}}");
        let users = (1..).zip(self.steps()).filter(|(_, step)| table_contains(step, &braces));
        let numbers = Vec::from_iter(users.map(|(number, _)| number));
        self.table.retain(|key, _| !LISTS.contains(&key));
        numbers.first().copied().filter(|_| numbers.len() == 1 && !self.has_parameter(parameter))
    }

    /// Replaces those of the keys that steps set for a service, or without one.
    pub(super) fn override_in_steps(&mut self, service: Option<&str>, keys: &[(&str, &str)]) {
        for step in self.steps().filter(|step| text_of(step, "service") == service) {
            for (key, value) in keys {
                if let Some(old) = step.get_mut("set").and_then(|set| set.get_mut(key)) {
                    *old = (*value).into();
                }
            }
        }
    }

    fn step(&mut self, number: usize) -> Result<&mut Table, String> {
        let step = number.checked_sub(1).and_then(|index| self.steps().nth(index));
        step.ok_or_else(|| NO_STEP.to_owned())
    }

    fn steps(&mut self) -> impl Iterator<Item = &mut Table> {
        let mut lists =
            Vec::from_iter(self.table.iter_mut().filter(|(key, _)| LISTS.contains(&key.as_str())));
        lists.sort_by_key(|(key, _)| *key == "rule");
        let steps = lists.into_iter().filter_map(|(_, list)| list.as_array_mut()).flatten();
        steps.filter_map(Value::as_table_mut)
    }
}
