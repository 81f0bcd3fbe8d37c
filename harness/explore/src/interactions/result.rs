//! The result of a search, as `--json` prints it.
//!
//! A *loss* is lost time in seconds, summed over the journeys, less that of the baseline. Unlike the number
//! of failed requests, it does not grow merely because a surge sends more requests into a failure.

use std::path::PathBuf;

use harness_scenario::lists::distinct;
use harness_scenario::outcome::Severity;
use serde::{Deserialize, Serialize};

use super::candidates::Candidate;
use super::check::{Input, Recheck, Status};
use super::fixes::Combination;
use super::stage::Timing;
use super::weakness::Weakness;
use crate::causes::mechanism::Mechanism;
use crate::runs::RunSummary;

/// The share of the single losses that an excess must reach. Large losses vary this much by chance.
const EXCESS_SHARE_MIN: f64 = 0.25;

/// The result of a search.
#[derive(Clone, Debug, Serialize)]
pub struct Interactions {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of all cells.
    pub seed: u64,
    /// The times of each run.
    #[serde(flatten)]
    pub timing: Timing,
    /// The smallest excess loss that counts.
    pub min_excess: f64,
    /// Why the application would not come back if all its pods were replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_hazard: Option<String>,
    /// The confirmed single faults and pairs: violations first, then by descending loss.
    pub weaknesses: Vec<Weakness>,
    /// The findings of the earlier result, if one was given.
    pub rechecked: Option<Vec<Recheck>>,
    /// The directory with all fixes that block no operation, unless they fail together.
    pub all_fixes: Option<PathBuf>,
    /// What those fixes achieve together.
    pub combination: Option<Combination>,
    /// What failed with the search's seed, but belongs to no weakness.
    pub unreported: Vec<String>,
    /// The confirmed pairs, the worst first.
    pub findings: Vec<Finding>,
    /// The top pairs that fresh seeds did not confirm.
    pub unconfirmed: Vec<Finding>,
    /// Each candidate, run alone.
    pub candidates: Vec<Single>,
    /// Every pair that was run, the worst first.
    pub cells: Vec<Cell>,
    /// What was not run.
    pub not_tried: Coverage,
    /// The scenario and its manifests, for a later `--against`.
    pub input: Input,
}

impl Interactions {
    /// Returns the earlier findings that this search does not report again.
    pub fn earlier_only(&self) -> impl Iterator<Item = &Recheck> {
        let all = self.rechecked.iter().flatten();
        all.filter(|old| self.weaknesses.iter().all(|it| it.case.title != old.case.title))
    }

    /// Returns why a candidate or pair could not be checked, if there is one.
    pub fn inconclusive(&self) -> Option<&String> {
        let singles = self.candidates.iter().flat_map(|it| &it.inconclusive);
        singles.chain(self.cells.iter().flat_map(|it| &it.trial.inconclusive)).next()
    }

    /// Returns the status of each current and earlier finding.
    pub fn statuses(&self) -> impl Iterator<Item = Option<Status>> {
        let current = self.weaknesses.iter().map(|it| it.status);
        current.chain(self.earlier_only().map(|it| Some(it.status)))
    }
}

/// The loss at which a run of a finding fails.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Threshold {
    /// What the two halves of a pair lose alone, in total. Zero for a single fault.
    pub loss_alone: f64,
    /// The smallest loss that fails.
    pub limit: f64,
}

impl Threshold {
    pub(super) fn above(loss_alone: f64, min_excess: f64) -> Self {
        Threshold { loss_alone, limit: loss_alone + min_excess.max(loss_alone * EXCESS_SHARE_MIN) }
    }
}

/// A candidate that was run alone, in the first position.
#[derive(Clone, Debug, Serialize)]
pub struct Single {
    /// The candidate.
    #[serde(flatten)]
    pub candidate: Candidate,
    /// Its loss.
    pub loss: f64,
    /// The severity of its run.
    pub severity: Severity,
    /// Whether it changed the system.
    pub has_effect: bool,
    /// Whether it causes an outage or a violation. Such a candidate is not paired.
    pub is_outage: bool,
    /// Whether it fails by definition, such as scaling a required service to zero. That is not a finding.
    pub is_expected: bool,
    /// Why a check of its run has no result.
    pub inconclusive: Vec<String>,
}

/// The comparison of the four runs of a pair with one seed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Trial {
    /// The seed.
    pub seed: u64,
    /// The loss with only the first candidate.
    pub loss_first: f64,
    /// The loss with only the second candidate, at the same time as in the pair.
    pub loss_second: f64,
    /// The loss with both.
    pub loss_both: f64,
    /// The loss with both, minus each alone.
    pub excess: f64,
    /// The severity with both.
    pub severity: Severity,
    /// The checkers that fail only with both.
    pub violations: Vec<String>,
    /// The checkers that fail with both, if a run that lacks a candidate is inconclusive.
    pub unattributed_violations: Vec<String>,
    /// Why a check in one of the four runs has no result.
    pub inconclusive: Vec<String>,
    /// Whether the excess is large enough, or there is such a violation.
    pub interacts: bool,
}

/// An ordered pair that was run.
#[derive(Clone, Debug, Serialize)]
pub struct Cell {
    /// The name of the first candidate.
    pub first: String,
    /// The name of the second candidate.
    pub second: String,
    /// Their indices in [`Interactions::candidates`].
    pub candidates: [usize; 2],
    /// The losses.
    #[serde(flatten)]
    pub trial: Trial,
    /// The path for the pair's scenario file.
    pub file: PathBuf,
}

/// A top pair that was repeated with fresh seeds.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// The pair, with the losses of its scenario file.
    #[serde(flatten)]
    pub cell: Cell,
    /// The results with fresh seeds.
    pub confirmations: Vec<Trial>,
    /// The states in which its four runs differ, if they have recorded any.
    pub mechanism: Option<Mechanism>,
    /// The command that replays it.
    pub replay: String,
    /// The two candidates, with the roles that its scenario file uses.
    #[serde(skip)]
    pub pair: Vec<Candidate>,
}

/// What a search has left out.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Coverage {
    /// The ordered pairs beyond the budget.
    pub pairs: Vec<[String; 2]>,
    /// The ordered pairs of kinds of which the budget allowed no pair.
    pub kind_pairs: Vec<[String; 2]>,
    /// The candidates beyond the number of targets per kind.
    pub over_limit: Vec<String>,
    /// The candidates that the user has excluded.
    pub excluded: Vec<String>,
}

pub(super) fn mean(losses: &[f64]) -> f64 {
    round(losses.iter().sum::<f64>() / losses.len() as f64)
}

pub(super) fn round(seconds: f64) -> f64 {
    // Adding zero turns -0 into 0.
    (seconds * 10.0).round() / 10.0 + 0.0
}

pub(super) fn loss(run: &RunSummary, baseline: &RunSummary) -> f64 {
    round(run.lost_seconds() - baseline.lost_seconds())
}

impl Trial {
    pub(super) fn of([baseline, first, second, both]: [&RunSummary; 4], min_excess: f64) -> Self {
        let [loss_first, loss_second, loss_both] =
            [first, second, both].map(|it| loss(it, baseline));
        // If each candidate cures a loss of the baseline, the pair is not harmful for curing it only once.
        let alone = loss_first.max(0.0) + loss_second.max(0.0);
        let excess = round(loss_both - alone);
        let known = || [baseline, first, second].into_iter().flat_map(|it| &it.violations);
        let new = both.violations.iter().filter(|it| known().all(|old| old.checker != it.checker));
        let new = distinct(new.map(|it| it.checker.to_string()));
        let controls = [baseline, first, second];
        let (violations, unattributed_violations) =
            match controls.iter().all(|it| it.inconclusive.is_empty()) {
                true => (new, Vec::new()),
                false => (Vec::new(), new),
            };
        let reasons = [both].into_iter().chain(controls).flat_map(|it| it.inconclusive.clone());
        Trial {
            seed: both.seed,
            loss_first,
            loss_second,
            loss_both,
            excess,
            severity: both.severity,
            interacts: !violations.is_empty() || excess >= min_excess.max(alone * EXCESS_SHARE_MIN),
            violations,
            unattributed_violations,
            inconclusive: distinct(reasons),
        }
    }

    pub(super) fn loss_alone(&self) -> f64 {
        round(self.loss_both - self.excess)
    }

    /// Orders trials: violations first, then by descending excess.
    pub(super) fn rank(&self, other: &Trial) -> std::cmp::Ordering {
        let by_violations = self.violations.is_empty().cmp(&other.violations.is_empty());
        by_violations.then(other.excess.total_cmp(&self.excess))
    }
}

impl Finding {
    /// Returns the number of fresh seeds with which the pair interacts.
    pub fn confirmed_seeds(&self) -> usize {
        self.confirmations.iter().filter(|it| it.interacts).count()
    }

    /// Returns the number of fresh seeds that show whether the pair interacts.
    pub fn conclusive_seeds(&self) -> usize {
        self.confirmations.iter().filter(|it| it.interacts || it.inconclusive.is_empty()).count()
    }

    /// Whether most fresh seeds agree. A violation is never noise, so it needs only to replay.
    pub(super) fn is_confirmed(&self) -> bool {
        let trial = &self.cell.trial;
        !trial.violations.is_empty()
            || trial.interacts && 2 * self.confirmed_seeds() > self.conclusive_seeds()
    }
}

#[test]
fn violation_is_no_interaction_if_one_half_alone_is_inconclusive() {
    use harness_scenario::outcome::{Violation, fixtures};

    let request = fixtures::request();
    let passed = crate::story::summarize(&request.scenario, &fixtures::outcome(&request));
    let open = RunSummary { inconclusive: vec!["no read".to_owned()], ..passed.clone() };
    let failed = RunSummary { violations: vec![Violation::default()], ..passed.clone() };
    assert!(Trial::of([&passed, &passed, &passed, &failed], 10.0).interacts);
    let trial = Trial::of([&passed, &open, &passed, &failed], 10.0);
    assert!(!trial.interacts && trial.unattributed_violations.len() == 1);
    assert_eq!(trial.inconclusive, ["no read"]);
}
