//! A confirmed finding with everything that its owner needs: evidence, cause, fix and status.

use std::path::PathBuf;

use harness_scenario::outcome::Severity;
use serde::{Deserialize, Serialize};

use super::candidates::Candidate;
use super::check::Status;
use super::fixes::Fix;
use super::result::Threshold;
use super::stage::Timing;

/// A candidate by its name, so that it can be looked up in other manifests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// The name that `--only` accepts.
    pub candidate: String,
    /// The target that replaces the candidate's node or zone.
    pub role: Option<String>,
}

/// What a later search needs to rerun a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    /// The faults, in words.
    pub title: String,
    /// One fault, or the two of a pair.
    pub faults: Vec<Fault>,
    /// The seed that found it.
    pub seed: u64,
    /// The times of its runs.
    #[serde(flatten)]
    pub timing: Timing,
    /// When a run fails.
    #[serde(flatten)]
    pub threshold: Threshold,
    /// Its mean loss with fresh seeds.
    pub loss: f64,
    /// Why its drain or rollout never finishes, if that is the finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
}

/// A single fault or pair that fresh seeds have confirmed.
#[derive(Clone, Debug, Serialize)]
pub struct Weakness {
    /// The faults and their loss.
    #[serde(flatten)]
    pub case: Case,
    /// The severity with the search's seed.
    pub severity: Severity,
    /// The loss with each fresh seed.
    pub losses: Vec<f64>,
    /// The number of fresh seeds that confirm it.
    pub confirmed_seeds: usize,
    /// What the runs recorded about the cause.
    pub why: Vec<String>,
    /// The affected services, the worst first.
    pub services: Vec<String>,
    /// Other candidates or pairs of the same group, which failed with the search's seed.
    pub similar: Vec<String>,
    /// The success ratio with the search's seed.
    pub curve: Vec<Point>,
    /// The result of the manifest edits, if they were tested.
    pub fix: Option<Fix>,
    /// How it compares with the earlier manifests, if they are known.
    pub status: Option<Status>,
    /// Its mean loss on the earlier manifests, if it ran on them.
    pub loss_before: Option<f64>,
    /// The path for its scenario file.
    pub file: PathBuf,
    /// The command that replays it.
    pub replay: String,
    /// The faults with their steps.
    #[serde(skip)]
    pub candidates: Vec<Candidate>,
    /// Whether a checker reports a violation.
    #[serde(skip)]
    pub(super) has_violation: bool,
}

/// The success ratio of all journeys in one interval.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Point {
    /// The start of the interval, in seconds after the first fault.
    pub at: f64,
    /// The ratio, from 0 to 1.
    pub success: f64,
}

impl Fault {
    pub(super) fn of(candidate: &Candidate) -> Self {
        Fault { candidate: candidate.name(), role: candidate.role.clone() }
    }
}
