//! Finds the latent conditions of a run: when each started, had its first effect and was noticed.
//!
//! A condition is *latent* if it starts a substantial time before the outage, still exists when that
//! begins, and users see no symptom in that time. In a run without failures it must last until the
//! end. A step is none if the run without it is no better.
//!
//! The conditions are a view of the cause graph: any linked step that leaves a state can be latent,
//! as can a configuration change that is a tested cause, but nothing that an experiment has refuted.
//! [`super::latent_kind`] adds the faults and defects that no failure is linked to, and knows which
//! timeline entries reveal and end them.
//!
//! An event counts as a tested effect of a step only if the run without that step alone lacks it.

use serde::{Deserialize, Serialize};

use super::latent_kind::LatentKind;
use super::role::Role;
use crate::runs::RunSummary;
use harness_scenario::causes::{Graph, Records, recorded};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::event_kind::{ALARM_RAISED, ETCD_LEADER, JOURNEY_FAILS};
use harness_scenario::outcome::{
    Outage, Reached, Reference, State, StateKind, StepOutcome, TimelineEntry,
};
use harness_scenario::{Action, ChangeAction, ObjectAction, Outcome, Scenario};

/// A latent condition of a run. Times are seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LatentCondition {
    /// The timeline entry that started it.
    pub what: String,
    /// The actor of that entry.
    pub on: String,
    /// When it started.
    #[serde(rename = "armed")]
    pub since: f64,
    /// When users saw the first symptom after that, if they did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_symptom: Option<f64>,
    /// The role of its step; none if no run has removed the condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Whether the run without its step lacks `revealed`.
    #[serde(default)]
    pub tested: bool,
    /// Its first effect or, if that is untested, the first event that may be one.
    #[serde(rename = "showed")]
    pub revealed: Option<(f64, String)>,
    /// The first evidence that an operator observed.
    pub noticed: Option<(f64, String)>,
    /// Its end; none if the run recorded none.
    pub ended: Option<(f64, String)>,
}

impl LatentCondition {
    /// Returns the word for [`LatentCondition::revealed`]: `effect` only if it was tested.
    pub fn relation(&self) -> &'static str {
        if self.tested { "effect" } else { "followed by" }
    }

    /// Returns the remark for a condition that no run has shown to matter, with a space before it.
    pub fn caveat(&self) -> &'static str {
        match self.role {
            None => " (untested)",
            Some(Role::Undecided) => " (undecided)",
            Some(Role::Inconclusive) => " (inconclusive)",
            Some(_) => "",
        }
    }

    /// Returns when it ceased to be latent, if it did. Files of earlier releases have only its
    /// first effect.
    pub fn latent_until(&self) -> Option<f64> {
        self.first_symptom.or(self.revealed.as_ref().map(|(at, _)| *at))
    }
}

/// The run without one step.
pub(crate) struct Removal {
    pub timeline: Vec<TimelineEntry>,
    /// The role of the step.
    pub role: Role,
}

/// The shortest time without symptoms that makes a condition latent, in seconds.
const LATENT_MIN: f64 = 15.0;

/// How far an event can move between two runs and still be the same, in seconds.
const SHIFT_MAX: f64 = 30.0;

impl Removal {
    /// Returns whether the run lacks an entry.
    fn prevents(&self, entry: &TimelineEntry) -> bool {
        let is_same = |other: &TimelineEntry| {
            other.kind == entry.kind
                && other.field("journey") == entry.field("journey")
                && (other.at - entry.at).abs() <= SHIFT_MAX
        };
        !self.timeline.iter().any(is_same)
    }
}

/// The end of a condition with a limited duration.
const EXPIRED: &str = "its duration ended";

/// When the requests of a run began to fail. The timeline shows that late, or not at all.
struct Failures {
    /// When the run first reached each severity.
    reached: Vec<f64>,
    /// The start of the outage or, if the run is only degraded, that of its failures.
    began: Option<f64>,
}

impl Failures {
    fn of(reached: &[Reached], outage: Option<Outage>) -> Self {
        let reached: Vec<f64> = reached.iter().filter_map(|one| Some(one.at? as f64)).collect();
        let first = reached.iter().copied().reduce(f64::min);
        Failures { began: outage.map(|outage| outage.began as f64).or(first), reached }
    }
}

/// Returns the untested latent conditions of a run, in the order of their start.
pub fn untested_latent_conditions(scenario: &Scenario, outcome: &Outcome) -> Vec<LatentCondition> {
    let outages = outcome.outages_or_degradation(scenario);
    let records = Records::of(outcome, &outages);
    let graph = recorded::graph(scenario, &outcome.settings, records);
    let until = outcome.acts.last().map_or(0.0, |act| act.end);
    let failures = Failures::of(&outcome.reached, outcome.outage());
    let (timeline, steps) = (&outcome.timeline, &outcome.steps);
    Run { scenario, timeline, steps, until, removals: &[] }.latent(&graph, records, &failures)
}

/// Returns the conditions of a run that ended at `until`, latent or not, in the order of their
/// start. Those that ended without an effect and without being noticed are left out.
pub fn lasting_conditions(
    scenario: &Scenario,
    timeline: &[TimelineEntry],
    steps: &[StepOutcome],
    until: f64,
) -> Vec<LatentCondition> {
    lasting_entries(scenario, timeline, steps, until).into_iter().map(|it| it.1).collect()
}

/// As [`lasting_conditions`], with the entry that starts each condition.
pub fn lasting_entries<'t>(
    scenario: &Scenario,
    timeline: &'t [TimelineEntry],
    steps: &[StepOutcome],
    until: f64,
) -> Vec<(&'t TimelineEntry, LatentCondition)> {
    let run = Run { scenario, timeline, steps, until, removals: &[] };
    let all = timeline.iter().enumerate().filter_map(|(n, entry)| Some((entry, run.track(n)?)));
    all.filter(|(_, it)| it.revealed.is_some() || it.ended.is_none() || it.noticed.is_some())
        .collect()
}

/// As [`untested_latent_conditions`], with the tested graph and the run without each step of `base`.
pub(crate) fn tested_latent_conditions(
    scenario: &Scenario,
    base: &RunSummary,
    graph: &Graph,
    removals: &[Option<Removal>],
) -> Vec<LatentCondition> {
    let (timeline, steps) = (&base.timeline, &base.steps);
    let failures = Failures::of(&base.reached, base.outage);
    let run = Run { scenario, timeline, steps, until: base.ended(), removals };
    run.latent(graph, base.records(), &failures)
}

struct Run<'a> {
    scenario: &'a Scenario,
    timeline: &'a [TimelineEntry],
    steps: &'a [StepOutcome],
    until: f64,
    /// By the index of the step.
    removals: &'a [Option<Removal>],
}

impl Run<'_> {
    /// Returns the conditions in order of time, and a cause before its simultaneous effect.
    fn conditions(&self, graph: &Graph, records: Records, began: f64) -> Vec<LatentCondition> {
        let (linked, refuted) = (graph.entries(records), graph.refuted_entries(records));
        let mut found = Vec::new();
        for n in (0..self.timeline.len()).filter(|n| !refuted.contains(n)) {
            let link = linked.iter().find(|it| it.entry == n);
            // The graph has only the two largest outages, and no states if a check failed.
            let is_cause = link.is_some() || self.removal(n).is_some_and(|it| it.role.is_cause());
            let states = records.states.filter(|_| is_cause);
            let condition = self.track(n).or_else(|| self.of_states(n, states?, began));
            found.extend(condition.map(|it| (it, link.map_or(0, |it| it.rank))));
        }
        found.sort_by(|one, other| one.0.since.total_cmp(&other.0.since).then(one.1.cmp(&other.1)));
        found.into_iter().map(|it| it.0).collect()
    }

    /// Returns the run without the step of entry `n`.
    fn removal(&self, n: usize) -> Option<&Removal> {
        self.removals.get(self.timeline[n].step?)?.as_ref()
    }

    /// Returns the condition of a step that leaves a recorded state, whatever its action.
    /// The failures start at `began`.
    fn of_states(&self, n: usize, states: &[State], began: f64) -> Option<LatentCondition> {
        let entry = &self.timeline[n];
        let (action, _) = entry.announced_step(self.scenario, self.steps)?;
        let step = Reference::Step(entry.step?);
        let own = states.iter().filter(|it| it.references.contains(&step));
        // Deleted pods stay deleted, but their replacements end the condition.
        let lasting =
            own.filter(|it| !matches!(it.kind, StateKind::InForce | StateKind::PodsDeleted));
        let end = lasting.map(|it| it.end.unwrap_or(f64::INFINITY)).reduce(f64::max);
        // Most settings have no state of their own, and they outlast the rollout that applies them.
        let is_tested_setting =
            changes_configuration(action) && self.removal(n).is_some_and(|it| it.role.is_cause());
        let end = end.filter(|end| *end > began).or(is_tested_setting.then_some(f64::INFINITY))?;
        let effect = self.prevented_symptom(n);
        Some(LatentCondition {
            what: entry.text.clone(),
            on: entry.actor.clone(),
            since: entry.at,
            first_symptom: None,
            role: self.removal(n).map(|it| it.role),
            tested: effect.is_some(),
            revealed: effect.map(|it| (it.at, it.text.clone())),
            noticed: None,
            ended: end.is_finite().then(|| (end, "its last state ended".to_owned())),
        })
    }

    /// Returns the first symptom that the run without the cause in entry `n` lacks.
    fn prevented_symptom(&self, n: usize) -> Option<&TimelineEntry> {
        let removal = self.removal(n).filter(|it| it.role.is_cause())?;
        self.timeline[n..].iter().find(|it| is_symptom(it) && removal.prevents(it))
    }

    /// Returns the conditions that meet the definition of this module.
    fn latent(&self, graph: &Graph, records: Records, failures: &Failures) -> Vec<LatentCondition> {
        let began = failures.began.unwrap_or(self.until);
        // A request that gets no answer is logged only after the patience.
        let shortest = LATENT_MIN + self.scenario.workload.patience.as_secs_f64();
        let if_latent = |one: LatentCondition| {
            let logged = self.timeline.iter().filter(|entry| is_symptom(entry));
            let logged = logged.map(|entry| entry.at).filter(|at| *at >= one.since);
            // These times are rounded down.
            let measured = failures.reached.iter().filter(|at| **at + WIDTH as f64 > one.since);
            let first_symptom = logged.chain(measured.copied()).chain(failures.began);
            let first_symptom = first_symptom.reduce(f64::min);
            let is_latent = first_symptom.unwrap_or(self.until) - one.since >= shortest
                && one.ended.as_ref().is_none_or(|(at, _)| *at > began)
                && !matches!(one.role, Some(Role::Unchanged | Role::Worsens));
            is_latent.then_some(LatentCondition { first_symptom, ..one })
        };
        self.conditions(graph, records, began).into_iter().filter_map(if_latent).collect()
    }

    /// Follows the condition that entry `n` starts, if any.
    fn track(&self, n: usize) -> Option<LatentCondition> {
        let entry = &self.timeline[n];
        let kind = LatentKind::from_entry(entry, entry.announced_step(self.scenario, self.steps))?;
        let removal = self.removal(n);
        let expires = kind.duration().map(|duration| entry.at + duration.as_secs_f64());
        let expires = expires.filter(|end| *end <= self.until);
        let mut ended = expires.map(|end| (end, EXPIRED.to_owned()));
        let (mut active, mut next, mut effect) = (kind.clone(), None, None);
        for (m, later) in self.timeline.iter().enumerate().skip(n + 1) {
            if ended.as_ref().is_some_and(|(end, _)| later.at > *end) {
                break;
            }
            if active.apply_and_check_end(later, later.announced_step(self.scenario, self.steps)) {
                ended = Some((later.at, later.text.clone()));
                break;
            }
            if effect.is_none() && active.is_revealed_by(later, leader(&self.timeline[..m])) {
                next = next.or(Some(later));
                effect = removal.is_some_and(|removal| removal.prevents(later)).then_some(later);
            }
        }
        if next.is_none() {
            effect = self.prevented_symptom(n);
        }
        let revealed = effect.or(next).map(|later| (later.at, later.text.clone()));
        let reported = effect.or(next).and_then(report);
        let end = ended.as_ref().map_or(f64::INFINITY, |(end, _)| *end);
        let mut due =
            self.steps.iter().filter(|step| (entry.at..=end).contains(&step.decided_at()));
        let seen = |step: &StepOutcome| {
            let is_revealed = revealed.as_ref().is_some_and(|(at, _)| *at <= step.decided_at());
            let mut evidence = step.evidence();
            let (text, _) =
                evidence.find(|(_, about)| kind.matches_evidence(about, is_revealed))?;
            Some((step.decided_at(), format!("{}: {text}", step.actor)))
        };
        let noticed = reported.or_else(|| due.find_map(seen));
        Some(LatentCondition {
            what: entry.text.clone(),
            on: entry.actor.clone(),
            since: entry.at,
            first_symptom: None,
            role: removal.map(|removal| removal.role),
            tested: effect.is_some(),
            revealed,
            noticed,
            ended,
        })
    }
}

/// Returns whether an action stores a configuration that stays until another step changes it.
fn changes_configuration(action: &Action) -> bool {
    matches!(
        action,
        Action::Deploy { .. }
            | Action::Rollback { .. }
            | Action::Scale { .. }
            | Action::Object(ObjectAction::Apply(_) | ObjectAction::Patch(..))
            | Action::Change(
                ChangeAction::Configure(..)
                    | ChangeAction::ConfigureControlPlane(_)
                    | ChangeAction::InstallWebhook(..)
            )
    )
}

/// Returns whether users see an entry.
fn is_symptom(entry: &TimelineEntry) -> bool {
    matches!(entry.kind.as_str(), JOURNEY_FAILS | ALARM_RAISED)
}

/// Returns what an operator reports, if an entry is a report.
fn report(entry: &TimelineEntry) -> Option<(f64, String)> {
    let text = entry.because.first().unwrap_or(&entry.text);
    let is_report = entry.kind.starts_with("step.report.");
    is_report.then(|| (entry.at, format!("{}: {text}", entry.actor)))
}

/// Returns the machine of etcd's leader after these entries, if one names it.
fn leader(timeline: &[TimelineEntry]) -> Option<&str> {
    timeline.iter().rev().find(|entry| entry.kind == ETCD_LEADER)?.field("member")
}

#[cfg(test)]
mod tests;
