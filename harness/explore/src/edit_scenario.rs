//! Edits the steps in the text of a scenario.
//!
//! Analyses save an edited scenario as a file, so that a replay command can refer to it. Comments
//! of the original text are lost.

use toml::{Table, Value};

use harness_scenario::{Action, Scenario, Setting, Settings, Source};

/// The keys of a step that do not belong to its action.
const STEP_KEYS: [&str; 6] = ["act", "at", "actor", "factor", "symptom", "doc"];
/// Those that only a rule has, or has whatever its action is.
const RULE_KEYS: [&str; 7] = ["name", "for-each", "when", "for", "until", "every", "times"];

/// Returns the steps of an act that a factor governs, by their index in the text. Rules follow all steps.
pub fn steps_of(source: &Source, act: &str, factor: &str) -> Vec<usize> {
    let Ok(scenario) = source.parse() else { return Vec::new() };
    let steps = scenario.act(act).into_iter().flat_map(|act| &act.steps);
    steps
        .filter(|step| step.factor.as_deref() == Some(factor))
        .map(|step| step.number - 1)
        .collect()
}

/// Replaces the action of a step.
///
/// # Errors
/// The step does not exist, or the new scenario is invalid.
pub fn with_action(
    source: &Source,
    step: usize,
    action: &Action,
) -> Result<(Source, Scenario), String> {
    edit(source, |steps| {
        let step = steps.get_mut(step)?.as_table_mut()?;
        let is_rule = step.contains_key("when");
        step.retain(|key, _| STEP_KEYS.contains(&key) || is_rule && RULE_KEYS.contains(&key));
        step.extend(action.to_table());
        Some(())
    })
}

/// Removes a step.
///
/// # Errors
/// As [`with_action`].
pub fn without_step(source: &Source, step: usize) -> Result<(Source, Scenario), String> {
    edit(source, |steps| (step < steps.len()).then(|| _ = steps.remove(step)))
}

/// Adds steps to the main act, each with its time in seconds from the beginning of the act.
///
/// # Errors
/// The new scenario is invalid.
pub fn with_steps(
    source: &Source,
    scenario: &Scenario,
    added: Vec<(f64, Table)>,
) -> Result<(Source, Scenario), String> {
    let main = scenario.main_act();
    let mut main_steps = main.steps.iter().filter(|step| step.rule.is_none());
    edit(source, |steps| {
        // Steps of an act must be in time order. Those of other acts have no time here.
        let is_main =
            |step: &Value| text_of(step, "act") == Some(&main.name) && step.get("when").is_none();
        let mut times: Vec<Option<f64>> = Vec::new();
        for step in steps.iter() {
            let step = is_main(step).then(|| main_steps.next()).flatten();
            times.push(step.map(|step| step.at.as_secs_f64()));
        }
        for (at, mut step) in added {
            let later = times.iter().position(|time| time.is_some_and(|time| time > at));
            let index = later.unwrap_or(times.len());
            step.insert("act".to_owned(), Value::from(main.name.as_str()));
            step.insert("at".to_owned(), Value::from(format!("+{at}s")));
            times.insert(index, Some(at));
            steps.insert(index, Value::Table(step));
        }
        Some(())
    })
}

/// Returns the text of a scenario whose factors and numbers have `settings` as their defaults.
pub(crate) fn with_defaults(source: &Source, settings: &Settings) -> Result<String, String> {
    let mut text = table(source)?;
    for (_, tables) in
        text.iter_mut().filter(|(key, _)| ["factor", "number"].contains(&key.as_str()))
    {
        for table in tables.as_array_mut().into_iter().flatten().filter_map(Value::as_table_mut) {
            let name = table.get("name").and_then(Value::as_str).unwrap_or_default();
            match settings.iter().find(|it| it.0 == name).map(|it| it.1) {
                Some(Setting::Whole(value)) => {
                    _ = table.insert("default".to_owned(), (*value).into())
                }
                Some(Setting::Real(value)) => {
                    _ = table.insert("default".to_owned(), (*value).into())
                }
                Some(Setting::Level(level)) => {
                    let is_other = |it: &Value| {
                        it.as_str().map_or_else(|| it.to_string(), str::to_owned) != *level
                    };
                    let levels = table.get_mut("levels").and_then(Value::as_array_mut);
                    levels.into_iter().for_each(|levels| levels.sort_by_key(is_other));
                }
                None => {}
            }
        }
    }
    toml::to_string(&text).map_err(|error| error.to_string())
}

/// Returns the scenario with its keys in their usual spelling, and with its included file, so that
/// it can be saved in another folder.
fn table(source: &Source) -> Result<Table, String> {
    let scenario = source.parse().map_err(|error| error.to_string())?;
    let mut table: Table = scenario.source.parse().map_err(|error| format!("{error}"))?;
    // The author named them for the original steps and levels.
    table.remove("cause");
    Ok(table)
}

/// Changes the steps and parses the result. `change` returns `None` if the step does not exist.
fn edit(
    source: &Source,
    change: impl FnOnce(&mut Vec<Value>) -> Option<()>,
) -> Result<(Source, Scenario), String> {
    let mut text = table(source)?;
    let lists = ["step", "rule"].map(|key| text.remove(key));
    let mut all: Vec<_> =
        lists.iter().flatten().filter_map(Value::as_array).flatten().cloned().collect();
    change(&mut all).ok_or("the scenario has no such step")?;
    let (rules, steps): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| it.get("when").is_some());
    text.insert("step".to_owned(), steps.into());
    text.extend((!rules.is_empty()).then(|| ("rule".to_owned(), rules.into())));
    drop_canary(&mut text);
    let text = toml::to_string(&text).map_err(|error| error.to_string())?;
    let edited = Source { text, ..source.clone() };
    let scenario = edited.parse().map_err(|error| error.to_string())?;
    Ok((edited, scenario))
}

/// Removes the level `canary` from factors of other steps than restarts of the mesh, which alone
/// have it. If it is the only level, `reactive` replaces it.
fn drop_canary(text: &mut Table) {
    let other = |step: &Value| {
        // `do` is the older name of the key.
        let action = text_of(step, "action").or_else(|| text_of(step, "do"));
        let factor = text_of(step, "factor").filter(|_| action != Some("restart-mesh"));
        factor.map(str::to_owned)
    };
    let steps = text.get("step").and_then(Value::as_array).into_iter().flatten();
    let others: Vec<String> = steps.filter_map(other).collect();
    let factors = text.get_mut("factor").and_then(Value::as_array_mut);
    for factor in factors.into_iter().flatten() {
        let governed =
            text_of(factor, "name").is_some_and(|name| others.iter().any(|other| other == name));
        let levels = factor.get_mut("levels").and_then(Value::as_array_mut).filter(|_| governed);
        if let Some(levels) = levels {
            levels.retain(|level| level.as_str() != Some("canary"));
            if levels.is_empty() {
                levels.push(Value::from("reactive"));
            }
        }
    }
}

fn text_of<'v>(table: &'v Value, key: &str) -> Option<&'v str> {
    table.get(key).and_then(Value::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(name: &str) -> Source {
        harness_scenario::source(name).expect("the built-in text")
    }

    #[test]
    fn replaced_action_leaves_the_rest_of_the_scenario_unchanged() {
        let source = source("monzo-2017");
        let before = source.parse().expect("a valid scenario");
        let steps = steps_of(&source, "outage", "ledger-rollback");
        assert_eq!(steps.len(), 1);
        assert!(steps_of(&source, "morning", "ledger-rollback").is_empty());
        let action = Action::Rollback { service: "edge".to_owned() };
        let (changed, after) = with_action(&source, steps[0], &action).expect("a valid scenario");
        assert_eq!((after.name.as_str(), &after.factors), ("monzo-2017", &before.factors));
        assert_eq!(after.acts[..3], before.acts[..3]);
        let both = after.acts[3].steps.iter().zip(&before.acts[3].steps);
        let differing: Vec<_> = both.filter(|(after, before)| after != before).collect();
        assert_eq!(differing.len(), 1);
        assert_eq!(differing[0].0.action, action);
        assert!(changed.text.len() > 1000 && after.hash != before.hash);
    }

    #[test]
    fn removed_step_leaves_the_other_steps_of_its_factor() {
        let source = source("zone-loss-9");
        let before = source.parse().expect("a valid scenario");
        let steps = steps_of(&source, "loss", "remove-silent");
        assert_eq!(steps.len(), 2);
        let (changed, after) = without_step(&source, steps[1]).expect("a valid scenario");
        assert_eq!(steps_of(&changed, "loss", "remove-silent"), steps[..1]);
        assert_eq!(after.acts[0].steps.len(), before.acts[0].steps.len() - 1);
        assert_eq!(after.factors, before.factors);
    }

    #[test]
    fn factor_with_only_a_canary_becomes_reactive_for_another_action() {
        let mut source = source("monzo-2017");
        let levels = r#"levels = ["reactive", "off", "forced", "canary"]"#;
        source.text = source.text.replacen(levels, r#"levels = ["canary"]"#, 1);
        source.text = source.text.replacen(r#"= ["reactive", "forced"]"#, r#"= "canary""#, 1);
        let step = steps_of(&source, "outage", "mesh-restart")[0];
        let (_, after) =
            with_action(&source, step, &Action::RestartApiservers).expect("a valid scenario");
        let factor = after.factors.iter().find(|factor| factor.name == "mesh-restart");
        assert_eq!(factor.expect("the factor").levels, ["reactive"]);
    }

    #[test]
    fn steps_in_other_letter_case_are_edited_too() {
        let mut source = source("zone-loss-9");
        source.text = source.text.replace("[[step]]", "[[Step]]");
        let step = steps_of(&source, "loss", "remove-silent")[0];
        let (changed, _) = without_step(&source, step).expect("a valid scenario");
        assert_eq!(steps_of(&changed, "loss", "remove-silent").len(), 1);
    }

    #[test]
    fn invalid_action_or_missing_step_is_an_error() {
        let source = source("monzo-2017");
        let action = Action::Rollback { service: "nothing".to_owned() };
        let error = with_action(&source, 0, &action).expect_err("an unknown service");
        assert!(error.contains("nothing"), "{error}");
        assert!(with_action(&source, 99, &action).is_err() && without_step(&source, 99).is_err());
    }
}
