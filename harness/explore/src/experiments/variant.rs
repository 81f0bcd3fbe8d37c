//! Repeats the run with an edited scenario, for experiments that no setting can express.

use std::sync::Arc;

use toml::{Table, Value};

use super::Experiments;
use crate::counterfactual::but_for::{ButFor, rare_event_differs};
use crate::counterfactual::own_factor::uses;
use crate::runs::{Extent, RunQuery, RunSummary};
use harness_scenario::outcome::{State, StateKind};
use harness_scenario::{Scenario, Settings};

/// A run, or `None` if the scenario does not allow the experiment.
type Outcome = Result<Option<Arc<RunSummary>>, String>;

/// A way to keep a state from arising.
enum Switch<'a> {
    /// Sets keys of the state's service.
    Service(&'static [(&'static str, &'static str)]),
    /// Sets keys of the control plane.
    ControlPlane(&'static [(&'static str, &'static str)]),
    /// Turns off the users' retries.
    Users,
    /// Replaces the manifests by a text in which the state's workload lacks a probe.
    Manifests(String),
    /// Leaves out a rule.
    Rule(&'a ButFor),
}

fn switch<'a>(on: &Experiments<'a>, state: &State) -> Option<Switch<'a>> {
    let without = |probe| without_probe(&on.scenario, &state.subject, probe);
    Some(match state.kind {
        StateKind::Retrying => Switch::Service(&[("retries", "0")]),
        StateKind::UsersRetrying => Switch::Users,
        StateKind::Overloaded => {
            Switch::Service(&[("cpu-per-request", "0s"), ("max-requests", "10000")])
        }
        StateKind::OutOfMemory => Switch::Service(&[("memory-per-request", "0")]),
        StateKind::ApiserverOverloaded => {
            Switch::ControlPlane(&[("cpu-per-request", "0s"), ("cpu-per-object", "0s")])
        }
        StateKind::ProbeKills => Switch::Manifests(without("livenessProbe")?),
        StateKind::NotReady => Switch::Manifests(without("readinessProbe")?),
        StateKind::RuleTriggered => {
            let mut rules = on.scenario.steps().filter(|it| it.rule.is_some());
            Switch::Rule(on.found.removal_of(rules.find(|it| it.actor == state.subject)?)?)
        }
        _ => return None,
    })
}

pub(super) fn can_suppress(on: &Experiments, state: &State) -> bool {
    switch(on, state).is_some()
}

/// Whether one edit suppresses both states, so that no experiment can tell them apart.
pub(super) fn share_switch(one: &State, other: &State) -> bool {
    one.kind == other.kind
        && (one.subject == other.subject
            || matches!(one.kind, StateKind::ApiserverOverloaded | StateKind::UsersRetrying))
}

/// Returns the run in which a state cannot arise.
pub(super) fn suppress(on: &Experiments, state: &State) -> Outcome {
    let what = format!("suppressing {} of {}", state.kind.name(), state.subject);
    match switch(on, state) {
        None => Ok(None),
        Some(Switch::Rule(removal)) => on.run_with(&[removal]).map(Some),
        Some(Switch::Service(keys)) => run(on, &what, |file| set(file, Some(&state.subject), keys)),
        Some(Switch::ControlPlane(keys)) => run(on, &what, |file| set(file, None, keys)),
        Some(Switch::Users) => run(on, &what, |file| {
            *file.get_mut("users")?.get_mut("retries")? = 0.into();
            Some(())
        }),
        Some(Switch::Manifests(text)) => {
            run(on, &what, |file| file.insert("manifests".to_owned(), text.into()).map(drop))
        }
    }
}

/// Returns the run in which a fault or a surge lasts, or repeats, for `seconds`.
pub(super) fn extend(on: &Experiments, step: usize, seconds: f64) -> Outcome {
    let Some(step) = on.planned(step) else { return Ok(None) };
    let (key, value) = match step.repeat {
        Some(repeat) => ("times", Value::from((seconds / repeat.every.as_secs_f64()) as i64 + 2)),
        None => ("duration", Value::from(format!("{seconds:.0}s"))),
    };
    run(on, &format!("extending {}", step.switch()), |file| {
        *file.get_mut("step")?.get_mut(step.number - 1)?.get_mut(key)? = value;
        Some(())
    })
}

fn run(on: &Experiments, what: &str, edit: impl FnOnce(&mut Table) -> Option<()>) -> Outcome {
    let Scenario { found_by, source, .. } = &on.scenario;
    let mut file: Table = source.parse().map_err(|error| format!("{found_by}: {error}"))?;
    let Some((scenario, settings)) = edit(&mut file).and_then(|()| parse_edited(on, file)) else {
        on.runs.record_impossible(what);
        return Ok(None);
    };
    let query = RunQuery::new(settings, on.base.seed, Extent::FullRun);
    let run = on.runs.execute_variant(what, scenario, query)?;
    Ok(Some(run).filter(|run| !rare_event_differs(&on.scenario, on.base, run)))
}

/// Reads an edited file. A factor whose only use the edit has overwritten would make it invalid.
fn parse_edited(on: &Experiments, mut file: Table) -> Option<(Scenario, Settings)> {
    let before = Value::Table(on.scenario.source.parse().ok()?);
    let after = Value::Table(file.clone());
    let is_unused =
        |name: &str| [&before, &after].map(|it| uses(it, &format!("{{{name}}}"))) == [true, false];
    let has_unused = on.scenario.parameters.iter().any(|it| is_unused(it));
    if has_unused {
        file.remove("constraint");
        file.remove("cause");
        for key in ["factor", "number"] {
            if let Some(all) = file.get_mut(key).and_then(Value::as_array_mut) {
                all.retain(|it| !it.get("name").and_then(Value::as_str).is_some_and(is_unused));
            }
        }
    }
    let text = toml::to_string(&file).ok()?;
    let scenario = Scenario::parse(&on.scenario.name, &on.scenario.found_by, &text).ok()?;
    let mut settings = serde_json::to_value(&on.base.key.settings).ok()?;
    settings.as_object_mut()?.retain(|name, _| !is_unused(name));
    let settings = serde_json::from_value(settings).ok()?;
    scenario.with_settings(&settings).is_ok().then_some((scenario, settings))
}

/// Sets keys of a service, or else of the control plane, including in steps that configure it.
fn set(file: &mut Table, service: Option<&str>, keys: &[(&str, &str)]) -> Option<()> {
    let has = |table: &Value, key: &str, text| table.get(key).and_then(Value::as_str) == text;
    let own = match service {
        Some(name) => {
            let all = file.entry("service").or_insert(Value::Array(Vec::new())).as_array_mut()?;
            if !all.iter().any(|it| has(it, "name", service)) {
                all.push(Table::from_iter([("name".to_owned(), name.into())]).into());
            }
            all.iter_mut().find(|it| has(it, "name", service))?
        }
        None => file.entry("control-plane").or_insert(Table::new().into()),
    };
    own.as_table_mut()?.extend(keys.iter().map(|&(key, to)| (key.to_owned(), to.into())));
    let lists = file.iter_mut().filter(|(key, _)| ["step", "rule"].contains(&key.as_str()));
    let steps = lists.filter_map(|(_, list)| list.as_array_mut()).flatten();
    for set in steps.filter(|it| has(it, "service", service)).filter_map(|it| it.get_mut("set")) {
        for &(key, to) in keys {
            if let Some(value) = set.get_mut(key) {
                *value = to.into();
            }
        }
    }
    Some(())
}

/// Returns the manifests without a probe of one workload, or `None` if it has no such probe.
fn without_probe(scenario: &Scenario, workload: &str, probe: &str) -> Option<String> {
    let mut objects = scenario.manifests.objects.clone();
    let own = objects.iter_mut().filter(|it| it["metadata"]["name"] == workload);
    let pods =
        own.filter_map(|it| it.pointer_mut("/spec/template/spec/containers")?.as_array_mut());
    let removed = pods.flatten().filter_map(|it| it.as_object_mut()?.remove(probe)).count();
    let documents = objects.iter().map(|object| format!("---\n{object}\n"));
    (removed > 0).then(|| Vec::from_iter(documents).concat())
}
