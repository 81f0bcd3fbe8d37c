//! A line in the file of a sweep.

use serde::{Deserialize, Serialize};

use crate::ending::final_severity;
use harness_scenario::outcome::{Phase, PoolState, Severity, Violation};
use harness_scenario::{Outcome, Request, Scenario, Settings};

/// Everything that determines a run, except its seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunKey {
    /// The scenario's name.
    pub scenario: String,
    /// A hash of the scenario's text.
    pub text: String,
    /// A hash of the program.
    pub build: String,
    /// The act after which it stopped.
    pub until: Option<String>,
    /// Every setting.
    pub settings: Settings,
}

impl RunKey {
    /// Returns the key of a request. `build` is the hash of the program.
    pub fn of(request: &Request, build: &str) -> Self {
        RunKey {
            scenario: request.scenario.name.clone(),
            text: request.scenario.text(),
            build: build.to_owned(),
            until: request.until.clone(),
            settings: request.settings.clone(),
        }
    }
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SweepLine {
    /// The seed.
    pub seed: u64,
    /// The severity.
    pub severity: Severity,
    /// The severity in the last minute. Earlier releases did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_severity: Option<Severity>,
    /// The run's digest.
    pub digest: String,
    /// Its simulated duration in seconds.
    pub sim_seconds: f64,
    /// Its duration in real seconds.
    pub wall_seconds: f64,
    /// Every journey, without its buckets.
    pub journeys: Vec<JourneyLine>,
    /// The phases of the incident.
    pub phases: Vec<Phase>,
    /// The stream-quota pools that had lost their quota at the end of an act.
    pub stuck: Vec<PoolState>,
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// The key of the run.
    #[serde(flatten)]
    pub key: RunKey,
    /// Why the run is inconclusive. Releases up to 0.4.0 did not store it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inconclusive: Vec<String>,
}

/// The result of a journey, without its buckets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JourneyLine {
    /// Its name.
    pub name: String,
    /// The number of requests.
    pub requests: u64,
    /// The success ratio.
    pub success_ratio: f64,
    /// The success ratio of the worst 10-second bucket.
    pub worst_bucket: f64,
}

impl SweepLine {
    /// Whether it is unknown if the run violates an invariant.
    pub fn is_unchecked(&self) -> bool {
        self.violations.is_empty() && !self.inconclusive.is_empty()
    }

    /// Whether the run neither passes nor shows any failure.
    pub fn shows_nothing(&self) -> bool {
        self.is_unchecked() && self.severity == Severity::Ok
    }

    /// Returns the line of a run of `scenario`.
    pub fn of_run(scenario: &Scenario, key: RunKey, outcome: &Outcome) -> Self {
        let final_severity = Some(final_severity(scenario, outcome));
        SweepLine { final_severity, ..SweepLine::of(key, outcome) }
    }

    /// Returns the line of an outcome, without the final severity, which needs the objectives.
    pub fn of(key: RunKey, outcome: &Outcome) -> Self {
        let journey = |journey: &harness_scenario::outcome::JourneyOutcome| JourneyLine {
            name: journey.name.clone(),
            requests: journey.requests,
            success_ratio: journey.success_ratio,
            worst_bucket: journey.worst_bucket,
        };
        SweepLine {
            seed: outcome.seed,
            severity: outcome.severity,
            final_severity: None,
            digest: outcome.digest.clone(),
            sim_seconds: outcome.sim_seconds,
            wall_seconds: outcome.wall_seconds,
            journeys: outcome.journeys.iter().map(journey).collect(),
            phases: outcome.phases.clone(),
            stuck: outcome.stuck_pools().cloned().collect(),
            violations: outcome.violations.clone(),
            key,
            inconclusive: outcome.inconclusive.clone(),
        }
    }
}
