//! The outcome of a run.
//!
//! The simulated world returns a [`RunRecord`], and [`Outcome::of`] computes severities, phases and
//! summaries from it. These are pure functions of requests, so tests need no simulation.

mod account;
pub mod buckets;
mod classification;
mod component;
mod course;
pub mod digest_trace;
mod downtime;
mod edges;
mod event;
pub mod event_kind;
mod failing;
mod failure;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod history;
mod journeys;
pub mod meta;
pub mod migration;
mod outages;
mod periods;
mod phases;
mod real_programs;
mod service;
mod severity;
mod state;
mod step_result;

use serde::{Deserialize, Serialize};

use crate::{Format, Request, Scenario, Settings, escape};

pub use account::{Account, Chain, Link};
pub use buckets::Sample;
pub use classification::{Classification, DowntimeKind, DowntimeReason};
pub use component::{ComponentState, Machine, StateChange};
pub use course::{Aftermath, Period};
pub use downtime::{ControlPlanePart, Downtime, LeftoverSocket};
pub use edges::{Edge, Edges};
pub use event::{
    ActSpan, Event, Evidence, FaultRecord, PoolState, StepOutcome, TimelineEntry, Violation,
    pod_service,
};
pub use event_kind::EventKind;
pub use failure::{
    Failure, FailureCount, FailurePlace, FailureReason, FailureSeries, FailureTotal, failure_totals,
};
pub use journeys::{JourneyOutcome, MissedObjectives};
pub use outages::Tally;
pub use outages::{FailingJourney, OutagePeriod};
pub use phases::{Outage, Phase};
pub use real_programs::{DownServer, Gap, GapKind, Goal, OperationSummary};
pub use real_programs::{ProgramLog, RealPrograms};
pub use service::{ServiceFigures, ServiceOutcome};
pub use severity::{Reached, Severity, reached};
pub use state::{CpuWait, Reference, State, StateClass, StateKind};
pub use step_result::{StepId, StepResult};

/// The results of the simulated world.
#[derive(Clone, Debug, Default)]
pub struct RunRecord {
    /// All requests of journeys, in any order.
    pub samples: Vec<Sample>,
    /// The acts, in order.
    pub acts: Vec<ActSpan>,
    /// The relevant events, in order of time.
    pub timeline: Vec<TimelineEntry>,
    /// The injected faults.
    pub faults: Vec<FaultRecord>,
    /// The machines, in the order of declaration.
    pub machines: Vec<Machine>,
    /// The starts and ends of processes and power losses, in order of time.
    pub state_changes: Vec<StateChange>,
    /// The steps that were due, in the order of their decisions.
    pub steps: Vec<StepOutcome>,
    /// The factors whose level had no influence on the run.
    pub irrelevant_factors: Vec<String>,
    /// The violations that the checkers found.
    pub violations: Vec<Violation>,
    /// The stream-quota pools of the apiservers' etcd clients at the end of every act.
    pub pools: Vec<PoolState>,
    /// The periods in which the control plane was down, in order of time.
    pub downtimes: Vec<Downtime>,
    /// The leftover sockets after the last act, before the remaining faults end.
    pub leftover_sockets: Vec<LeftoverSocket>,
    /// The digest of the run.
    pub digest: u128,
    /// The simulated time in seconds.
    pub sim_seconds: f64,
    /// Two bytes of the rolling digest after every event.
    pub digest_trace: Vec<u16>,
    /// The first event that differs from [`Request::against`].
    pub diverged: Option<Event>,
    /// Whether the run stopped early because it reached [`Request::goal`].
    pub stopped: bool,
}

/// The outcome of a run. Times are seconds from the scenario's zero, on the scenario's wall clock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The scenario's name.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// Every setting.
    pub settings: Settings,
    /// The settings that the public reports do not confirm.
    pub assumptions: Vec<String>,
    /// The act after which the request stopped the run, if any.
    pub until: Option<String>,
    /// The severity at which the run stopped early, if it did.
    #[serde(default)]
    pub stopped_at: Option<Severity>,
    /// The severity.
    pub severity: Severity,
    /// The first time of each severity above `ok`.
    #[serde(default)]
    pub reached: Vec<Reached>,
    /// The reasons for the severity, then the journeys with too few requests to judge, and the
    /// failures on both sides of a gap between acts.
    pub reasons: Vec<String>,
    /// The steps that may have led to the outage, and the first and the linked failures, in order of
    /// time. One run cannot show which of them are causes: see [`TimelineEntry::tested`].
    #[serde(rename = "chain")]
    pub causal_chain: Vec<TimelineEntry>,
    /// The digest in 32 hexadecimal digits. It is a function of the request.
    pub digest: String,
    /// The simulated time in seconds.
    pub sim_seconds: f64,
    /// The duration of the simulation in seconds.
    pub wall_seconds: f64,
    /// The results of each journey.
    pub journeys: Vec<JourneyOutcome>,
    /// The reason and the place of the failed requests. Earlier releases did not record them.
    #[serde(default)]
    pub failures: Vec<FailureSeries>,
    /// The figures of each service. Earlier releases did not record them.
    #[serde(default)]
    pub services: Vec<ServiceOutcome>,
    /// The states behind the failed requests of the largest outages. Earlier releases did not record them.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<Account>,
    /// The recorded states in order of their start, or `None` if an earlier release stored the outcome.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub states: Option<Vec<State>>,
    /// The kinds of `downtimes` and `failures`. Earlier releases did not record them.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub classification: Option<Classification>,
    /// The exact times of the outages. Earlier releases did not record them.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Edges::is_empty")]
    pub edges: Edges,
    /// The phases of the outage.
    pub phases: Vec<Phase>,
    /// The acts, in order.
    pub acts: Vec<ActSpan>,
    /// The relevant events, in order of time.
    pub timeline: Vec<TimelineEntry>,
    /// The steps that were due, in the order of their decisions.
    #[serde(default)]
    pub steps: Vec<StepOutcome>,
    /// The factors whose level had no influence on the run.
    #[serde(default, rename = "idle")]
    pub irrelevant_factors: Vec<String>,
    /// The injected faults and their effects.
    pub faults: Vec<FaultRecord>,
    /// The machines, in the order of declaration.
    #[serde(default)]
    pub machines: Vec<Machine>,
    /// The starts and ends of processes and power losses, in order of time.
    #[serde(default)]
    pub state_changes: Vec<StateChange>,
    /// The violations that the checkers found.
    pub violations: Vec<Violation>,
    /// Why a check that should have run has no result. Unless this is empty, the run has not passed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inconclusive: Vec<String>,
    /// The real programs, if the run has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_programs: Option<RealPrograms>,
    /// The stream-quota pools at the end of every act.
    pub pools: Vec<PoolState>,
    /// The periods in which the control plane was down, in order of time.
    #[serde(default)]
    pub downtimes: Vec<Downtime>,
    /// The leftover sockets after the last act, before the remaining faults end.
    #[serde(default)]
    pub leftover_sockets: Vec<LeftoverSocket>,
    /// Two bytes of the rolling digest after every event.
    #[serde(skip)]
    pub digest_trace: Vec<u16>,
    /// The first event that differs from [`Request::against`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diverged: Option<Event>,
}

impl Outcome {
    /// Reads an outcome that `anatomy run --json` of this or an earlier release wrote.
    ///
    /// # Errors
    /// The text has a newer format, or it is no outcome.
    pub fn from_json(text: &str) -> Result<Self, String> {
        Format::OUTCOME.of_json(text).map_err(|error| error.to_string())?;
        let outcome = serde_json::from_slice(text.as_bytes());
        outcome.map(migration::upgrade).map_err(|error| format!("expected an outcome: {error}"))
    }

    /// Reads the answer of a worker: an outcome with its digest trace. It is here, and both readers
    /// take bytes, so that the parser of outcomes is compiled once.
    ///
    /// # Errors
    /// The bytes are incomplete.
    #[doc(hidden)]
    pub fn from_row(row: &[u8]) -> std::io::Result<Self> {
        let digest_trace::TraceFile { header, trace } = digest_trace::TraceFile::from_bytes(row)?;
        Ok(migration::upgrade(Outcome { digest_trace: trace, ..header }))
    }

    /// Computes the outcome of a run, except for [`Outcome::causal_chain`], [`Outcome::failures`],
    /// [`Outcome::services`] and [`Outcome::wall_seconds`].
    pub fn of(request: &Request, record: RunRecord) -> Self {
        let scenario = &request.scenario;
        let table = buckets::Table::of(&scenario.workload.journeys, &record.samples);
        let severities = severity::severity_by_bucket(&table, &scenario.workload.journeys);
        let lost = record.violations.iter().any(|violation| violation.data_loss);
        let journeys = &scenario.workload.journeys;
        let settings = request.settings.clone();
        let assumed = scenario.factors.iter().filter(|factor| factor.assumption);
        let mut outcome = Outcome {
            scenario: scenario.name.clone(),
            seed: request.seed,
            assumptions: assumed
                .map(|factor| format!("{}={}", factor.name, settings.level(&factor.name)))
                .chain(scenario.directed_race(&settings).map(|_| "race=directed".to_owned()))
                .collect(),
            settings,
            until: request.until.clone(),
            stopped_at: request.goal.filter(|_| record.stopped),
            severity: Severity::Ok,
            reached: severity::first_reached(&table, journeys, &severities, lost),
            reasons: Vec::new(),
            causal_chain: Vec::new(),
            digest: format!("{:032x}", record.digest),
            sim_seconds: record.sim_seconds,
            wall_seconds: 0.0,
            journeys: journeys::summaries(&table, journeys),
            failures: Vec::new(),
            services: Vec::new(),
            accounts: Vec::new(),
            states: None,
            classification: Some(Classification::default()),
            edges: Edges::default(),
            phases: phases::phases(&severities),
            acts: record.acts,
            timeline: record.timeline,
            steps: record.steps,
            irrelevant_factors: record.irrelevant_factors,
            faults: record.faults,
            machines: record.machines,
            state_changes: record.state_changes,
            violations: record.violations,
            inconclusive: Vec::new(),
            real_programs: None,
            pools: record.pools,
            downtimes: record.downtimes,
            leftover_sockets: record.leftover_sockets,
            digest_trace: record.digest_trace,
            diverged: record.diverged,
        };
        outcome.set_edges(scenario, Edges::default());
        outcome
    }

    /// Sets the exact times of the outages, and judges the run. This replaces [`Outcome::reasons`].
    #[doc(hidden)]
    pub fn set_edges(&mut self, scenario: &Scenario, edges: Edges) {
        let lost = self.violations.iter().any(|violation| violation.data_loss);
        let lost = lost.then(|| if scenario.has_database() { "write or payment" } else { "write" });
        let journeys = &scenario.workload.journeys;
        let every = scenario.every_journey();
        (self.severity, self.reasons) =
            severity::judge(&self.table(), journeys, &edges, lost, &every, &scenario.calendar);
        self.reasons.extend(self.caveats(scenario));
        self.edges = edges;
    }

    /// Returns each downtime with its kind.
    #[doc(hidden)]
    pub fn classified_downtimes(&self) -> impl Iterator<Item = (&Downtime, DowntimeKind)> {
        self.downtimes.iter().zip(self.classification.iter().flat_map(|it| &it.downtimes).copied())
    }

    /// Returns whether `failures[index]` is an NXDOMAIN response.
    #[doc(hidden)]
    pub fn is_nxdomain(&self, index: usize) -> bool {
        self.classification.as_ref().is_some_and(|it| it.nxdomain_failures.contains(&index))
    }

    /// Returns the outage, if there was one.
    pub fn outage(&self) -> Option<Outage> {
        // A phase lasts a minute, so the phases lack a shorter partial outage before a total one.
        let first = self.reached.iter().find(|one| one.severity == Severity::Partial);
        let outage = Outage::of(&self.phases)?;
        let began =
            first.and_then(|first| first.at).map_or(outage.began, |at| at.min(outage.began));
        Some(Outage { began, ..outage })
    }

    /// Returns when journeys missed their objectives; none if every journey met its objective.
    pub fn missed_objectives(&self, scenario: &Scenario) -> Option<MissedObjectives> {
        MissedObjectives::of(&scenario.workload.journeys, &self.journeys)
    }

    /// Returns the last act as one with the acts that ended when the next one began.
    pub fn main_period(&self) -> Option<ActSpan> {
        let mut acts = self.acts.iter().rev().cloned();
        let last = acts.next()?;
        let is_next = |act: &ActSpan, next: &ActSpan| next.start - act.end < buckets::WIDTH as f64;
        Some(acts.fold(last, |main, act| match is_next(&act, &main) {
            true => ActSpan { end: main.end, ..act },
            false => main,
        }))
    }

    /// Returns the steps of the causal chain.
    pub fn candidates(&self) -> impl Iterator<Item = &StepId> {
        self.causal_chain.iter().filter_map(|entry| entry.origin.as_ref())
    }

    /// Returns the steps with a result.
    pub fn steps_with(&self, result: StepResult) -> impl Iterator<Item = &StepOutcome> {
        self.steps.iter().filter(move |step| step.result == result)
    }

    /// Describes the rules that were stopped because they would act without end.
    pub fn stopped_rules(&self, calendar: &crate::Calendar) -> Vec<String> {
        let stops = self.timeline.iter().filter(|it| it.kind == event_kind::RULE_STOPPED);
        stops
            .map(|it| format!("{} at {}: {}", it.actor, calendar.time_and_day(it.at), it.text))
            .collect()
    }

    /// Returns the pools that had lost their quota at the end of an act.
    pub fn stuck_pools(&self) -> impl Iterator<Item = &PoolState> {
        self.pools.iter().filter(|pool| pool.stuck)
    }

    /// Describes the steps without effect, and the faults without effect that are no step of their
    /// own: those of `chaos`, and all in an outcome that has no results of steps.
    pub fn without_effect(&self, calendar: &crate::Calendar) -> Vec<String> {
        let is_alone = |fault: &FaultRecord| {
            let step = fault.step_index.and_then(|n| self.steps.get(n));
            step.is_none_or(|step| step.result == StepResult::Unknown || step.action == "chaos")
        };
        let faults = self.effects_of(is_alone).into_iter().filter(|(.., effects)| *effects == 0);
        let steps = self.steps_with(StepResult::NoEffect).map(|step| step.describe(calendar));
        steps.chain(faults.map(|(_, text, _)| text)).collect()
    }

    /// Returns start, description and number of effects for each step that injected faults, and for each
    /// other fault without effect. The remaining ones are ordinary stops of processes.
    pub fn effects_of_steps(&self) -> Vec<(f64, String, u64)> {
        self.effects_of(|_| true)
    }

    fn effects_of(&self, is_wanted: impl Fn(&FaultRecord) -> bool) -> Vec<(f64, String, u64)> {
        let times = |fault: &FaultRecord| self.steps.get(fault.step_index?)?.times;
        let is_of_same_step = |one: &FaultRecord, other: &FaultRecord| {
            let is_repetition = times(one).is_some() && one.step_index == other.step_index;
            is_repetition
                || (&one.step, &one.kind, one.start) == (&other.step, &other.kind, other.start)
        };
        // The first fault of each step, and the effects of all its faults.
        let mut steps: Vec<(&FaultRecord, u64)> = Vec::new();
        for fault in self.faults.iter().filter(|fault| is_wanted(fault)) {
            match steps.iter_mut().rev().find(|(first, _)| is_of_same_step(first, fault)) {
                Some((_, effects)) => *effects += fault.effects,
                None => steps.push((fault, fault.effects)),
            }
        }
        steps.retain(|(fault, effects)| !fault.step.is_empty() || *effects == 0);
        let describe = |fault: &FaultRecord| match (fault.step.as_str(), times(fault)) {
            ("", _) => format!("fault {} ({})", fault.id, fault.kind),
            (step, Some(times)) => format!("{}: {step}, {times} times", fault.kind),
            (step, None) => format!("{}: {step}", fault.kind),
        };
        steps.into_iter().map(|(fault, effects)| (fault.start, describe(fault), effects)).collect()
    }

    /// Returns whether the run has no violation and is not inconclusive.
    #[doc(hidden)]
    pub fn has_passed(&self) -> bool {
        self.violations.is_empty() && self.inconclusive.is_empty()
    }

    /// Sets [`Outcome::inconclusive`] to the gaps that are not waived.
    #[doc(hidden)]
    pub fn judge_gaps(&mut self, is_waived: impl Fn(GapKind) -> bool) {
        if let Some(programs) = &mut self.real_programs {
            programs.waive(is_waived);
            self.inconclusive = programs.gaps.iter().map(|it| it.text.clone()).collect();
        }
    }

    /// Returns the results of the operations that clients printed.
    #[doc(hidden)]
    pub fn operations(&self) -> Option<&OperationSummary> {
        self.real_programs.as_ref()?.operations.as_ref()
    }

    /// Returns why the same seed can give another run, if that is known.
    pub fn not_exact(&self) -> Option<&str> {
        self.real_programs.as_ref()?.not_exact.as_deref()
    }

    /// Returns the command that repeats the run and compares the digest. For a run that is
    /// [not exact](Outcome::not_exact), it only runs the same seed again.
    pub fn replay(&self, scenario: &crate::Scenario) -> String {
        let sets = self.settings.to_arguments(scenario);
        let until = self.until.as_deref().map(|act| format!(" --until {}", escape::shell(act)));
        let (name, seed, digest) = (argument(scenario), self.seed, escape::shell(&self.digest));
        let until = until.unwrap_or_default();
        if self.not_exact().is_some() {
            return format!("anatomy run {name} --seed {seed}{sets}{until}");
        }
        format!("anatomy replay {name} --seed {seed} --digest {digest}{sets}{until}")
    }

    /// Returns the command that tests the candidates of this run.
    pub fn explain_command(&self, scenario: &Scenario) -> String {
        command("explain", scenario, &self.settings, self.seed)
    }

    /// Returns those [`Outcome::reasons`] that warn that the severity may be too low.
    #[doc(hidden)]
    pub fn caveats(&self, scenario: &Scenario) -> Vec<String> {
        let known = &scenario.workload.journeys;
        let sparse = journeys::too_sparse(known, &self.journeys, self.severity);
        [sparse, self.failing_gaps(scenario)].concat()
    }
}

/// Returns the shell command that applies the subcommand `verb` to a run.
pub fn command(verb: &str, scenario: &Scenario, settings: &Settings, seed: u64) -> String {
    let sets = settings.to_arguments(scenario);
    format!("anatomy {verb} {} --seed {seed}{sets}", argument(scenario))
}

/// Returns the word that selects a scenario in a shell command.
fn argument(scenario: &Scenario) -> String {
    match scenario.found_by.starts_with('-') {
        // It would be taken for an option.
        true => escape::shell(&format!("./{}", scenario.found_by)),
        false => escape::shell(&scenario.found_by),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_quote_the_file_and_the_act() {
        let request = fixtures::request();
        let scenario = Scenario { found_by: "-my day.toml".into(), ..(*request.scenario).clone() };
        let outcome = Outcome { until: Some("it's over".into()), ..fixtures::outcome(&request) };
        let replay = outcome.replay(&scenario);
        assert!(replay.starts_with("anatomy replay './-my day.toml' --seed 7 "), "{replay}");
        assert!(replay.ends_with(r#" --until "it's over""#), "{replay}");
        assert_eq!(outcome.explain_command(&scenario), "anatomy explain './-my day.toml' --seed 7");
    }

    #[test]
    fn step_without_effect_is_listed_once_and_only_if_none_of_its_faults_had_one() {
        let fault = |step: &str, kind: &str, start: f64, effects| FaultRecord {
            id: "f1".to_owned(),
            kind: kind.to_owned(),
            step: step.to_owned(),
            start,
            effects,
            ..FaultRecord::default()
        };
        let mut outcome = fixtures::outcome(&fixtures::request());
        outcome.faults = vec![
            fault("a cut", "partition", 1.0, 0),
            fault("a cut", "partition", 1.0, 3),
            fault("a cut", "partition", 2.0, 0),
            fault("a cut", "partition", 2.0, 0),
            fault("", "kill", 3.0, 0),
        ];
        assert_eq!(
            outcome.without_effect(&fixtures::request().scenario.calendar),
            ["partition: a cut", "fault f1 (kill)"]
        );
    }

    #[test]
    fn repeated_step_without_effect_is_listed_once() {
        let fault = |start: f64, effects| FaultRecord {
            kind: "killed".to_owned(),
            step: "etcd on etcd-1 is killed".to_owned(),
            step_index: Some(0),
            start,
            effects,
            ..FaultRecord::default()
        };
        let mut outcome = fixtures::outcome(&fixtures::request());
        outcome.steps = vec![StepOutcome { times: Some(3), ..StepOutcome::default() }];
        outcome.faults = [1.0, 2.0, 3.0].map(|start| fault(start, 0)).into();
        assert_eq!(
            outcome.without_effect(&fixtures::request().scenario.calendar),
            ["killed: etcd on etcd-1 is killed, 3 times"]
        );
        outcome.faults[1].effects = 1;
        assert_eq!(outcome.without_effect(&fixtures::request().scenario.calendar), [""; 0]);
    }
}
