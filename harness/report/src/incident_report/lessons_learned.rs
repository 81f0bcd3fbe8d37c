//! The lessons learned from a run, derived from its impact and from the analyses.

use super::impact::Impact;
use super::{Report, cause_text, latent_bands};
use crate::terminal::{SPED_UP, duration, thousands};
use harness_scenario::Kind;
use harness_scenario::outcome::Severity;

/// The number of latent conditions in the list. The earliest ones are listed.
const LATENT_MAX: usize = 6;

/// The sections of a post-mortem.
#[derive(Default)]
pub struct LessonsLearned {
    pub went_well: Vec<String>,
    pub went_wrong: Vec<String>,
    pub luck: Vec<String>,
}

/// Returns the lessons of a run. They are empty if the severity is `ok`.
pub fn lessons_learned(report: &Report, impact: &Impact) -> LessonsLearned {
    if report.outcome.severity == Severity::Ok {
        return LessonsLearned::default();
    }
    let rare_events = report.scenario.rare_event.iter();
    LessonsLearned {
        went_well: went_well(report, impact),
        went_wrong: went_wrong(report, impact),
        luck: rare_events.map(|event| rare_event(report, &event.doc)).collect(),
    }
}

fn went_well(report: &Report, impact: &Impact) -> Vec<String> {
    let mut lessons = Vec::new();
    if let Some(after) = impact.detected_after {
        lessons.push(format!("An alert detected the outage after {}.", duration(after)));
    }
    for one in impact.journeys.iter().filter(|one| one.critical && one.success >= one.objective) {
        let (name, success) = (&one.name, one.success * 100.0);
        lessons.push(format!("{name} met its objective over the whole run: {success:.1} %."));
    }
    if let Some(payments) = impact.replayed_payments.filter(|payments| *payments > 0) {
        let payments = thousands(payments);
        lessons.push(format!("Stand-in accepted {payments} payments, which were booked later."));
    }
    let scenario = report.scenario;
    let has_writes = !scenario.clients.is_empty()
        || report
            .outcome
            .real_programs
            .as_ref()
            .is_some_and(|it| !it.history.operations.is_empty() && it.unchecked.is_none());
    let checked = match (has_writes, scenario.has_database()) {
        (true, true) => Some("write or payment"),
        (true, false) => Some("write"),
        (false, true) => Some("payment"),
        (false, false) => None,
    };
    if let Some(what) =
        checked.filter(|_| impact.data_errors == Some(0) && report.outcome.has_passed())
    {
        lessons.push(format!("No acknowledged {what} was lost or repeated."));
    }
    lessons
}

fn went_wrong(report: &Report, impact: &Impact) -> Vec<String> {
    let mut lessons = Vec::new();
    if impact.span > 0.0 && impact.undetected.is_some() && impact.detected_after.is_none() {
        lessons.push("No alert detected the outage.".to_owned());
    }
    if let Some(undetected) = impact.undetected.filter(|undetected| *undetected > 0.0) {
        lessons.push(format!("No alert fired for {} of the outage.", duration(undetected)));
    }
    for one in latent_bands::latent(report).into_iter().take(LATENT_MAX) {
        let Some(until) = one.latent_until() else { continue };
        let (latent, caveat) = (duration(until - one.since), one.caveat());
        lessons.push(format!("Latent for {latent}{caveat}: {}: {}", one.on, one.what));
    }
    if let Some(found) = cause_text::explanation(report) {
        for one in found.changes().filter(|one| one.role.is_cause() && one.kind == Kind::Human) {
            let (factor, target) = (&one.factor, found.target.noun());
            lessons.push(format!("The response step {factor} was a cause of {target}."));
        }
    }
    let escalation = report.analyses.comparison.as_ref().and_then(|comparison| {
        let real = comparison.standings.iter().find(|one| report.analyses.is_real(report, one))?;
        real.escalation_interval.filter(|(low, _)| *low > 1.0)?;
        let (ratio, against) = (real.describe_escalation()?, &comparison.against);
        let seeds = comparison.seeds.len();
        Some(format!("Over {seeds} seeds, the response lost {ratio} times as much as “{against}”."))
    });
    lessons.extend(escalation);
    lessons
}

/// Describes the rare event and, if the policies were compared, its probability.
fn rare_event(report: &Report, doc: &str) -> String {
    // Another version of the scenario can have another rare event.
    let comparison =
        report.analyses.comparison.as_ref().filter(|it| it.text == report.scenario.text());
    let event = comparison.map_or(doc, |it| &it.chosen);
    match report.outcome.stuck_pools().next() {
        Some(_) => format!("Rare event before the outage: {event}. In the simulation, {SPED_UP}."),
        None => format!("Rare event before the outage: {event}."),
    }
}
