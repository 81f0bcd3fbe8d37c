//! Recipes: from given instants on, a run has other luck or other levels.
//!
//! The recipe is one of the settings, [`SETTING`], and only while it is not empty. Keys of stored runs,
//! questions to workers and printed commands therefore contain it, and runs without one keep theirs.
//! No factor can have a dot in its name.

use std::fmt;

use harness_env::WallTime;

use super::settings::step_switch;
use super::spelling::keyword;
use super::step::SWITCH_PREFIX;
use super::{Act, Scenario, Settings, Step, known_names, suggest};

pub(crate) mod time;

#[cfg(test)]
mod tests;

/// The name of the setting. Its value lists the changes in order of time.
pub const SETTING: &str = "branch.recipe";
const SEPARATOR: &str = "; ";
/// The level that runs steps at the instant of the change.
const NOW: &str = "now";
const EXAMPLES: &str = "for example 14:26=luck:3, 14:26=luck:3@network or 14:37=FACTOR:off";

/// One change of a recipe.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    /// The instant from which it holds.
    pub at: WallTime,
    /// The effect.
    pub effect: Effect,
}

/// The effect of a change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// Random streams get other numbers.
    Luck {
        /// Selects the future.
        number: u64,
        /// The machine or the kind whose streams change; all streams if there is none.
        actor: Option<String>,
    },
    /// The steps that become due from now on have another level.
    Level {
        /// A factor, or the switch of a step.
        name: String,
        /// The level.
        level: String,
    },
    /// The steps of a factor, or the step of a switch, run now and not later.
    Now(String),
}

/// An invalid change.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("--then {given}: {message}; {help}")]
pub struct RecipeError {
    /// The change as it was written.
    pub given: String,
    /// The mistake.
    pub message: String,
    /// The allowed values.
    pub help: String,
}

/// A mistake and the allowed values.
type Mistake = (String, String);

impl Change {
    /// Creates a change of all luck.
    pub fn luck(at: WallTime, number: u64) -> Self {
        Change { at, effect: Effect::Luck { number, actor: None } }
    }

    /// Parses the value of `--then`.
    ///
    /// # Errors
    /// The time is in no act, or the scenario has no such factor or level.
    pub fn parse(scenario: &Scenario, given: &str) -> Result<Self, RecipeError> {
        let parsed = || {
            let parts = given.split_once('=').and_then(|(at, to)| Some((at, to.split_once(':')?)));
            let expected = "expected TIME=luck:N or TIME=FACTOR:LEVEL";
            let (at, (name, value)) = parts.ok_or((expected.to_owned(), EXAMPLES.to_owned()))?;
            let at = time::parse(scenario, at)?;
            let (name, value) = (keyword(name).replace('_', "-"), value.trim());
            let is_factor = scenario.factors.iter().any(|factor| factor.name == name);
            let is_number = value.starts_with(|first: char| first.is_ascii_digit());
            let effect = match name == "luck" && (is_number || !is_factor) {
                true => parse_luck(value)?,
                false => parse_level(scenario, at, &name, keyword(value))?,
            };
            Ok(Change { at, effect })
        };
        parsed().map_err(|(message, help)| RecipeError { given: given.to_owned(), message, help })
    }

    /// Returns the text that [`Change::parse`] reads.
    pub fn text(&self, scenario: &Scenario) -> String {
        format!("{}={}", time::format(scenario, self.at), self.effect)
    }

    /// Whether it changes only luck.
    pub fn is_luck(&self) -> bool {
        matches!(self.effect, Effect::Luck { .. })
    }

    /// Returns the steps that it runs, each with the index of its act and its index there.
    pub fn started_steps<'s>(&self, scenario: &'s Scenario) -> Vec<(usize, usize, &'s Step)> {
        let Effect::Now(name) = &self.effect else { return Vec::new() };
        let Some(number) = scenario.acts.iter().rposition(|act| act.starts <= self.at) else {
            return Vec::new();
        };
        let steps = scenario.acts[number].steps.iter().enumerate();
        let steps = steps.filter(|(_, step)| step.is_switched_by(name));
        steps.map(|(index, step)| (number, index, step)).collect()
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Effect::Luck { number, actor: None } => write!(f, "luck:{number}"),
            Effect::Luck { number, actor: Some(actor) } => write!(f, "luck:{number}@{actor}"),
            Effect::Level { name, level } => write!(f, "{name}:{level}"),
            Effect::Now(name) => write!(f, "{name}:{NOW}"),
        }
    }
}

fn parse_luck(value: &str) -> Result<Effect, Mistake> {
    let (number, actor) = value.split_once('@').map_or((value, None), |(n, who)| (n, Some(who)));
    let number = number.trim().parse().map_err(|_| {
        (format!("luck cannot be `{number}`"), "expected a non-negative integer".to_owned())
    })?;
    let actor = actor.map(keyword);
    let is_name = |name: &str| name.chars().all(|one| one.is_alphanumeric() || one == '-');
    match actor {
        Some(name) if name.is_empty() || !is_name(&name) => Err((
            format!("`{name}` is not the name of a machine or kind"),
            "for example luck:3@network or luck:3@etcd-2".to_owned(),
        )),
        actor => Ok(Effect::Luck { number, actor }),
    }
}

fn parse_level(
    scenario: &Scenario,
    at: WallTime,
    name: &str,
    level: String,
) -> Result<Effect, Mistake> {
    let (name, levels) = match scenario.factors.iter().find(|factor| factor.name == name) {
        _ if name.starts_with(SWITCH_PREFIX) => {
            (step_switch::read(scenario, name, "on")?.0, vec!["on", "off"])
        }
        Some(factor) if scenario.decides_only_steps(name) => {
            (factor.name.clone(), factor.levels.iter().map(String::as_str).collect())
        }
        factor => {
            let names = scenario.factors.iter().map(|factor| factor.name.as_str());
            let names = names.filter(|name| scenario.decides_only_steps(name));
            let help = suggest::allowed(name, names.chain(["luck", "step.N"]));
            let is_known = factor.is_some() || scenario.numbers.iter().any(|n| n.name == name);
            return Err(match is_known {
                true => (format!("`{name}` applies to the whole run, so it needs --set"), help),
                false => (format!("`{}` has no factor `{name}`", scenario.name), help),
            });
        }
    };
    if levels.contains(&level.as_str()) {
        return Ok(Effect::Level { name, level });
    }
    if level != NOW {
        let help = suggest::allowed(&level, levels.into_iter().chain([NOW]));
        return Err((format!("`{name}` has no level `{level}`"), help));
    }
    let change = Change { at, effect: Effect::Now(name.clone()) };
    if change.started_steps(scenario).is_empty() {
        let has_step = |act: &&Act| act.steps.iter().any(|step| step.is_switched_by(&name));
        let acts: Vec<_> = scenario.acts.iter().filter(has_step).map(|act| &*act.name).collect();
        let help = format!("expected a time in the act {}", acts.join(" or "));
        return Err((format!("`{name}` has no step in the act that contains this time"), help));
    }
    Ok(change.effect)
}

impl Step {
    /// Whether `name` is its factor or its switch.
    pub fn is_switched_by(&self, name: &str) -> bool {
        self.factor.as_deref() == Some(name) || self.switch() == name
    }
}

impl Scenario {
    /// Whether a run reads the setting `name` only when a step becomes due. It reads versions, numbers and
    /// the factors in the targets of faults from its beginning.
    pub fn decides_only_steps(&self, name: &str) -> bool {
        let placeholder = format!("{{{name}}}");
        let is_early = |step: &Step| {
            step.is_switched_by(name) && step.rule.as_ref().is_some_and(|it| it.acts_in_warm_up)
        };
        let names_it = |step: &Step| {
            is_early(step) || step.action.to_table().to_string().contains(&placeholder)
        };
        known_names::levels(name).is_none()
            && self.steps().any(|step| step.is_switched_by(name))
            && !self.steps().any(names_it)
    }
}

impl Settings {
    /// Returns the changes of the recipe as text, in order of time.
    pub fn recipe_texts(&self) -> impl Iterator<Item = &str> {
        self.text(SETTING).into_iter().flat_map(|recipe| recipe.split(SEPARATOR))
    }

    /// Returns the changes of the recipe, in order of time.
    ///
    /// # Errors
    /// The settings belong to another scenario.
    pub fn recipe(&self, scenario: &Scenario) -> Result<Vec<Change>, RecipeError> {
        self.recipe_texts().map(|text| Change::parse(scenario, text)).collect()
    }

    /// Returns the settings with one more change, behind others of the same instant.
    ///
    /// # Errors
    /// The change is invalid in this scenario.
    pub fn then(&self, scenario: &Scenario, change: &Change) -> Result<Self, RecipeError> {
        let mut recipe = self.recipe(scenario)?;
        recipe.push(Change::parse(scenario, &change.text(scenario))?);
        let mut settings = self.clone();
        settings.replace_recipe(scenario, recipe);
        Ok(settings)
    }

    /// Replaces the recipe by the one in a value of [`SETTING`].
    pub(super) fn set_recipe(&mut self, scenario: &Scenario, all: &str) -> Result<(), RecipeError> {
        let texts = all.split(';').map(str::trim).filter(|text| !text.is_empty());
        let recipe = texts.map(|text| Change::parse(scenario, text)).collect::<Result<_, _>>()?;
        self.replace_recipe(scenario, recipe);
        Ok(())
    }

    fn replace_recipe(&mut self, scenario: &Scenario, mut recipe: Vec<Change>) {
        recipe.sort_by_key(|change| change.at);
        let texts: Vec<String> = recipe.iter().map(|change| change.text(scenario)).collect();
        self.replace_text(SETTING, (!texts.is_empty()).then(|| texts.join(SEPARATOR)));
    }

    /// Returns the levels that hold at the instant `at` of a run with `recipe`. Steps keep their times.
    pub fn at(&self, recipe: &[Change], at: WallTime) -> Self {
        let mut settings = self.clone();
        for change in recipe.iter().filter(|change| change.at <= at) {
            let Effect::Level { name, level } = &change.effect else { continue };
            let time = self.start_override(name).map_or_default(|time| format!("@{time}"));
            settings.replace_text(name, Some(format!("{level}{time}")));
        }
        settings
    }

    /// Checks that each level of the recipe reaches a step and breaks no constraint.
    ///
    /// # Errors
    /// The first change that does not.
    pub fn check_recipe(&self, scenario: &Scenario) -> Result<(), RecipeError> {
        let recipe = self.recipe(scenario)?;
        for change in &recipe {
            let Effect::Level { name, .. } = &change.effect else { continue };
            let wrong = |message, help| RecipeError { given: change.text(scenario), message, help };
            let steps =
                scenario.acts.iter().flat_map(|act| act.steps.iter().map(move |s| (act, s)));
            let steps = steps.filter(|(_, step)| step.is_switched_by(name));
            let due = steps.map(|(act, step)| act.starts.plus(scenario.step_time(act, step, self)));
            if let Some(last) = due.max().filter(|last| *last < change.at) {
                let last = time::format(scenario, last);
                return Err(wrong(
                    format!("the last step of `{name}` is due earlier, at {last}"),
                    format!(
                        "choose that time or an earlier one, or run the step again with \
                         {name}:{NOW}"
                    ),
                ));
            }
            if let Some(constraint) = scenario.forbidden(&self.at(&recipe, change.at)) {
                let message = format!("`{}` forbids {}", scenario.name, constraint.describe());
                return Err(wrong(message, "choose another level".to_owned()));
            }
        }
        Ok(())
    }
}
