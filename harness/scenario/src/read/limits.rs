//! The limits of sizes in a scenario file. `docs/outages/scenarios.md` lists them.

use std::ops::Range;
use std::time::Duration;

use super::file::File;
use crate::error::{Problem, problem};
use crate::{End, Scenario};

/// Named and deployed services, and those that the number `services` adds.
pub(super) const SERVICES_MAX: usize = 10_000;
pub(super) const PATIENCE_MAX: Duration = Duration::from_hours(1);
const STEPS_MAX: usize = 10_000;
/// The steps of a run with their repetitions.
const REPETITIONS_MAX: f64 = 100_000.0;
const CLIENTS_MAX: f64 = 500.0;
/// The requests of a run. The result of each stays in memory.
const REQUESTS_MAX: f64 = 20_000_000.0;
/// The simulated time of a run.
const DAYS_MAX: f64 = 30.0;

/// Checks the lengths of all lists, before anything compares their items.
pub(super) fn check_lists(file: &File) -> Result<(), Problem> {
    list("zones", file.cluster.zones.get_ref(), 100, |zone| zone.span())?;
    list("services", &file.service, SERVICES_MAX, |service| service.name.span())?;
    list("journeys", &file.workload.journey, 1000, |journey| journey.name.span())?;
    for path in file.workload.journey.iter().filter_map(|journey| journey.path.as_ref()) {
        list("services in a path", path.get_ref(), 100, |hop| hop.span())?;
    }
    list("roles", &file.role, 100, |role| role.name.span())?;
    list("faults", &file.fault, 100, |fault| fault.name.span())?;
    list("acts", &file.act, 1000, |act| act.name.span())?;
    list("steps", &file.step, STEPS_MAX, |step| step.action.span())?;
    list("factors", &file.factor, STEPS_MAX, |factor| factor.name.span())?;
    for factor in &file.factor {
        list("levels of a factor", factor.levels.get_ref(), 1000, |level| level.span())?;
    }
    list("constraints", &file.constraint, 1000, |constraint| constraint.forbid.span())?;
    list("references", &file.reference, 1000, |reference| reference.at.span())
}

fn list<T>(
    what: &str,
    items: &[T],
    max: usize,
    span: impl Fn(&T) -> Range<usize>,
) -> Result<(), Problem> {
    sum(what, items.iter().map(|item| (1.0, span(item))), max as f64)
}

/// Checks the sizes that follow from several values.
pub(super) fn check_totals(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    let steps = file.step.iter().map(|step| match &step.times {
        Some(times) => (f64::from(*times.get_ref()), times.span()),
        None => (1.0, step.action.span()),
    });
    sum("steps and repetitions", steps, REPETITIONS_MAX)?;
    let clients =
        || scenario.clients.iter().zip(file.client.iter().filter(|it| it.command.is_none()));
    let counts = clients().map(|(client, written)| (client.count.into(), written.count.span()));
    sum("clients", counts, CLIENTS_MAX)?;

    let acts = scenario.acts.iter().map(|act| match act.end {
        End::At(_) => act.lasts_at_most().as_secs_f64(),
        End::Settled { quiet, limit } => {
            let last = act.steps.last().map_or(Duration::ZERO, |step| step.at);
            (last + quiet).min(limit).as_secs_f64()
        }
    });
    let days = acts.clone().zip(&file.act).map(|(time, act)| (time / 86_400.0, act.starts.span()));
    sum("simulated days", days, DAYS_MAX)?;
    let seconds: f64 = acts.sum();
    let rates = file.workload.journey.iter().map(|one| (*one.rate.get_ref(), one.rate.span()));
    // An operation takes about a millisecond even without a pause.
    let client_rates = clients().map(|(client, written)| {
        (f64::from(client.count) / client.pause.as_secs_f64().max(0.001), written.pause.span())
    });
    let requests = rates.chain(client_rates).map(|(rate, span)| (rate * seconds, span));
    let surges = file.step.iter().filter_map(|step| {
        let (rate, lasts) =
            (step.rate.as_ref()?, crate::parse_duration(step.duration.as_ref()?.get_ref())?);
        Some((rate.get_ref() * lasts.as_secs_f64().min(seconds), rate.span()))
    });
    let requests = requests.chain(surges);
    sum("requests in a run (the rates times the length of all acts)", requests, REQUESTS_MAX)
}

/// Reports the part with which a sum passes its limit.
fn sum(
    what: &str,
    mut parts: impl Iterator<Item = (f64, Range<usize>)>,
    max: f64,
) -> Result<(), Problem> {
    let mut total = 0.0;
    while let Some((part, span)) = parts.next() {
        total += part;
        if total > max {
            let total = (total + parts.map(|(part, _)| part).sum::<f64>()).ceil();
            return Err(problem(span, format!("too many {what}: {total}; the limit is {max}")));
        }
    }
    Ok(())
}
