//! The causes of a run: steps and factors whose removal prevents its severity.
//!
//! Any change can shift a race, so one pair of runs may differ by chance. Each removal is therefore
//! repeated with a few other seeds. If they all agree, it is a cause. If they do not, more seeds
//! follow, and McNemar's test must show that the removal prevents the severity more often than it
//! leads to it. Otherwise it is undecided.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::but_for::{ButFor, is_less};
use super::redundancy::apply;
use crate::runs::{Extent, PairedSeeds, RunQuery, RunSummary, Runs};
use harness_analysis::stats::{Interval, Pairs};
use harness_scenario::Settings;
use harness_scenario::outcome::Severity;

/// The numbers of other seeds after which a removal can be decided.
const SEED_COUNTS: [usize; 3] = [3, 16, 32];
/// The one-sided level of the test. It is applied to the two larger counts, so the total is 5 %.
const SIGNIFICANCE: f64 = 0.025;

/// A removal that prevents the severity in this run, or a step that could not be removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Cause {
    /// The factor or step. Several are redundant: the severity remains unless all are removed.
    pub conditions: Vec<String>,
    /// Whether a run has removed them. If not, they are only candidates.
    pub tested: bool,
    /// Whether the other seeds contradict the effect too often to exclude chance.
    pub undecided: bool,
    /// The severity without them; none if they are untested.
    pub severity: Option<Severity>,
    /// Whether the rare event occurs in only one of the two runs.
    pub rare_event_differs: bool,
    /// The requests that still fail without them in the period of the outage, if these are more than a tenth of its
    /// failed requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u64>,
    /// For a step: the factor that only sets a value of this step, if that factor is listed too.
    /// The two entries are one cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub same_as: Option<String>,
    /// The other seeds, except those with an inconclusive run.
    pub seeds: Vec<u64>,
    /// Their results with and without the conditions.
    pub pairs: Pairs,
    /// The share of the other seeds with the severity for which the removal prevents it.
    pub necessity: Interval,
    /// The command that repeats the run without them; empty if they are untested.
    pub replay: String,
}

impl Cause {
    /// Returns a step that no run has removed.
    pub(crate) fn untested(step: String) -> Self {
        Cause {
            conditions: vec![step],
            tested: false,
            undecided: false,
            severity: None,
            rare_event_differs: false,
            remaining: None,
            same_as: None,
            seeds: Vec::new(),
            pairs: Pairs::default(),
            necessity: Pairs::default().averted(),
            replay: String::new(),
        }
    }

    /// Returns a change that prevents the severity alone.
    pub(crate) fn single(change: &ButFor) -> Self {
        Cause {
            tested: true,
            severity: Some(change.severity),
            rare_event_differs: change.rare_event_differs,
            replay: change.replay.clone(),
            ..Cause::untested(change.factor.clone())
        }
    }

    /// Returns whether it may be called a cause.
    pub fn is_established(&self) -> bool {
        self.tested && !self.undecided
    }

    /// Describes what the runs show, in one sentence without a full stop.
    pub fn describe_evidence(&self, target: Severity) -> String {
        self.describe_evidence_for(target.noun())
    }

    /// As [`Cause::describe_evidence`], for a target with another name: `this outage`.
    pub fn describe_evidence_for(&self, target: &str) -> String {
        let Some(severity) = self.severity.map(Severity::name) else {
            return "untested: a constraint forbids the run without it".to_owned();
        };
        let is_severity = Severity::ALL.iter().any(|it| [it.name(), it.noun()].contains(&target));
        let mut text = match self.conditions.len() {
            1 if !is_severity => match self.remaining {
                Some(count) => format!(
                    "without it {count} requests still fail in that time, and the run is {severity}"
                ),
                None => format!("without it {target} does not happen, and the run is {severity}"),
            },
            1 => format!("without it the run is {severity}"),
            n => format!(
                "redundant: if nothing else changes, {target} remains as long as one of these {n} \
                 is left; without all {n} the run is {severity}"
            ),
        };
        if self.undecided {
            text = format!("undecided, may be chance; {text}");
        }
        match (self.seeds.len(), self.necessity.runs) {
            (0, _) => text += "; tested with this seed only",
            (seeds, 0) => text += &format!("; none of {seeds} other seeds reaches {target}"),
            (seeds, reaching) => {
                let share = self.necessity;
                text += &format!("; {reaching} of {seeds} other seeds reach {target}, ");
                // An outage is known by its beginning, and a later cause can fill most of its time.
                let what = if self.remaining.is_some() { "its beginning" } else { "it" };
                text += &match share.hits == reaching {
                    true => format!("and the removal prevents {what} for each of them"),
                    false => format!("and the removal prevents {what} for {share}"),
                };
            }
        }
        if self.pairs.after_only > 0 {
            text += &format!("; it leads to {target} for {}", self.pairs.after_only);
        }
        if self.rare_event_differs {
            text += "; the rare event differs between the two runs, which may be chance";
        }
        text
    }

    /// Says for how many other seeds the failure remains after the removal: `7 of 15 other seeds`.
    pub(crate) fn failing_seeds(&self) -> Option<String> {
        let failing = self.necessity.runs - self.necessity.hits + self.pairs.after_only;
        let all = self.necessity.runs + self.pairs.after_only;
        (failing > 0).then(|| format!("{failing} of {all} other seeds"))
    }

    /// Returns the remark that a claim needs if other seeds do not all confirm it.
    pub(crate) fn describe_exceptions(&self) -> Option<String> {
        let doubt = if self.undecided { "may be chance: " } else { "" };
        let (reaching, seeds) = (self.necessity.runs, self.seeds.len() as u64);
        match self.failing_seeds() {
            Some(seeds) => Some(format!("{doubt}{seeds} fail without it too")),
            None => (reaching < seeds)
                .then(|| format!("{doubt}only {reaching} of {seeds} other seeds fail this badly")),
        }
    }

    fn record(&mut self, tried: usize, PairedSeeds { seeds, pairs }: PairedSeeds) {
        let is_unanimous =
            pairs.before_only == pairs.seeds() && seeds.len() >= tried.min(SEED_COUNTS[0]);
        let is_significant =
            pairs.before_only > pairs.after_only && pairs.p_value() / 2.0 <= SIGNIFICANCE;
        (self.seeds, self.pairs, self.necessity) = (seeds, pairs, pairs.averted());
        self.undecided = !is_unanimous && !is_significant;
    }
}

/// Returns the batches of seeds with which removals are repeated, each longer than the one before.
/// Seeds with a rare event cost many runs, so such a scenario has only those in `selected`.
pub(crate) fn other_seeds(runs: &Runs, own: u64, selected: &[u64]) -> Vec<Vec<u64>> {
    if runs.scenario().rare_event.is_some() {
        return vec![selected.iter().copied().filter(|seed| *seed != own).collect()];
    }
    SEED_COUNTS.map(|count| (0..).filter(|seed| *seed != own).take(count).collect()).into()
}

/// Whether a run loses as much time as `base`, even if it misses the threshold of an outage's label.
fn is_as_bad(run: &RunSummary, base: &RunSummary, target: Severity) -> bool {
    run.focus.is_none()
        && matches!(target, Severity::Partial | Severity::Total)
        && !is_less(run.lost_seconds(), base.lost_seconds())
}

/// Repeats each removal with batches of other seeds, until it is decided.
pub(crate) fn repeat_with_other_seeds(
    runs: &Runs,
    base: &RunSummary,
    target: Severity,
    batches: &[Vec<u64>],
    causes: &mut [(Cause, Vec<&ButFor>)],
) -> Result<(), String> {
    let mut open: Vec<&mut (Cause, Vec<&ButFor>)> = causes.iter_mut().collect();
    for seeds in batches.iter().filter(|seeds| !seeds.is_empty()) {
        if open.is_empty() {
            break;
        }
        let without = open.iter().map(|one| apply(runs.scenario(), &base.key.settings, &one.1));
        let of_settings = |settings: Settings| {
            let extent = Extent::UntilSeverity(target);
            seeds.iter().map(move |seed| RunQuery::new(settings.clone(), *seed, extent.clone()))
        };
        let all = std::iter::once(base.key.settings.clone()).chain(without);
        let queries: Vec<RunQuery> = all.flat_map(of_settings).collect();
        let rows: Vec<Arc<RunSummary>> = runs.execute("causes with other seeds", &queries)?;
        let (before, after) = rows.split_at(seeds.len());
        for (one, after) in open.iter_mut().zip(after.chunks(seeds.len())) {
            let (cause, changes) = &mut **one;
            let saves_time = changes.iter().any(|it| is_less(it.lost_seconds, base.lost_seconds()));
            let fails = |run: &RunSummary| {
                run.reaches(target) || (saves_time && is_as_bad(run, base, target))
            };
            cause.record(seeds.len(), runs.pair_by(before, after, fails));
        }
        open.retain(|one| one.0.undecided);
    }
    Ok(())
}
