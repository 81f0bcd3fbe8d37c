//! The stored result of explaining a run.

use serde::{Deserialize, Serialize};

use super::but_for::ButFor;
use super::causes::Cause;
use super::latent_timeline::LatentCondition;
use super::necessity::Necessity;
use super::step_order::Swap;
use super::windows::Window;
use crate::runs::summary::Impact;
use crate::runs::{RunStats, Seeds};
use crate::wording::Sentence;
use harness_scenario::Settings;
use harness_scenario::outcome::{OutagePeriod, Severity, Violation};

/// The limit of a list of causes whose search for redundant ones has used its budget.
pub(super) const REDUNDANCY_OPEN: &str =
    "Not all sets of steps and factors were removed, so redundant causes may be missing.";

/// The explanation of a run. Times are seconds from the scenario's zero.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explanation {
    /// The scenario's name.
    pub scenario: String,
    /// A hash of its text.
    pub text: String,
    /// A hash of the program that executed the runs.
    pub build: String,
    /// The seed.
    pub seed: u64,
    /// Every setting.
    pub settings: Settings,
    /// The severity of the run.
    pub severity: Severity,
    /// The severity to explain.
    pub target: Severity,
    /// Whether the run reaches `target`.
    pub reaches: bool,
    /// When the run first reached it.
    pub since: Option<i64>,
    /// The run's digest.
    pub digest: String,
    /// The command that repeats the run.
    pub replay: String,
    /// The impact on each journey.
    pub impact: Vec<Impact>,
    /// What the runs assume, although no source documents it.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The story of the run in a few sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub story: Vec<Sentence>,
    /// The causes of each outage, the largest loss first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<OutageCauses>,
    /// The causes of the violations, unless `target` is their lost data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<ViolationCauses>,
    /// The removals that prevent `target`, and the steps that could not be removed.
    #[serde(default)]
    pub causes: Vec<Cause>,
    /// Whether the search for redundant causes was complete.
    #[serde(default)]
    pub redundancy_searched: bool,
    /// The latent conditions.
    #[serde(rename = "armed")]
    pub latent_conditions: Vec<LatentCondition>,
    /// The effect of changing each factor alone.
    pub but_for: Vec<ButFor>,
    /// The effect of leaving out each step alone, unless its factor does the same.
    #[serde(default)]
    pub steps: Vec<ButFor>,
    /// The effect of swapping two steps.
    pub order: Vec<Swap>,
    /// The time windows of steps.
    pub windows: Vec<Window>,
    /// The seeds of `necessity`.
    pub seeds: Option<Seeds>,
    /// Necessity and sufficiency of each factor.
    pub necessity: Vec<Necessity>,
    /// Runs that the scenario's constraints forbid, with the constraint.
    #[serde(rename = "left_out", default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The number and the cost of the runs.
    #[serde(rename = "tally")]
    pub stats: RunStats,
}

/// One outage with its causes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutageCauses {
    /// The outage.
    #[serde(flatten)]
    pub outage: OutagePeriod,
    /// The removals that prevent it, and the earlier steps that could not be removed.
    pub causes: Vec<Cause>,
    /// Whether the search for redundant causes was complete.
    pub redundancy_searched: bool,
    /// The factors that the run lacks and that prevent it, with this seed.
    pub barriers: Vec<String>,
    /// The steps and factors without which it lasts longer, with this seed.
    pub ended_by: Vec<String>,
    /// The steps and factors that are none of its causes, and without which it loses less time, with this seed.
    #[serde(default)]
    pub worsened_by: Vec<String>,
}

impl OutageCauses {
    /// Returns the sentences that limit the list of causes, or explain why it is empty.
    pub fn describe_limits(&self) -> impl Iterator<Item = &'static str> {
        let none = "No tested removal of earlier steps or of factors prevents this outage.";
        let open = REDUNDANCY_OPEN;
        let none = self.causes.iter().all(|cause| !cause.tested).then_some(none);
        none.into_iter().chain((!self.redundancy_searched).then_some(open))
    }

    /// Whether a factor or the switch of a step is an established cause.
    pub fn has_cause(&self, name: &str) -> bool {
        let established = self.causes.iter().filter(|cause| cause.is_established());
        established.flat_map(|cause| &cause.conditions).any(|condition| condition == name)
    }
}

/// The violations of one checker, with their causes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ViolationCauses {
    /// The first violation that the checker found.
    #[serde(flatten)]
    pub first: Violation,
    /// The removals after which the checker finds none, and the steps that could not be removed.
    pub causes: Vec<Cause>,
    /// Whether the search for redundant causes was complete.
    pub redundancy_searched: bool,
}

impl ViolationCauses {
    /// Returns the sentences that limit the list of causes, or explain why it is empty.
    pub fn describe_limits(&self) -> impl Iterator<Item = &'static str> {
        let none = "No tested removal of steps or factors prevents this violation.";
        let none = self.causes.iter().all(|cause| !cause.tested).then_some(none);
        none.into_iter().chain((!self.redundancy_searched).then_some(REDUNDANCY_OPEN))
    }
}
