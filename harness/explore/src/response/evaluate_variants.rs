//! Runs the variants of operator steps and compares them with the original steps.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::unsafe_action::UnsafeControlAction;
use super::variants::{Variant, variants};
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_analysis::stats::{Interval, describe_ratio, ratio_interval, wilson};
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, Settings, Source, escape};

/// A variant of an operator step and its effect.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VariantResult {
    /// The factor of the step.
    pub factor: String,
    /// The way in which it is unsafe.
    #[serde(rename = "unsafely")]
    pub control_action: UnsafeControlAction,
    /// A description.
    pub what: String,
    /// The share of runs with a total outage or worse.
    pub total: Interval,
    /// The mean loss: the integral of the failure ratio over all journeys, in seconds.
    pub lost_seconds: f64,
    /// The loss divided by that of the original steps.
    pub ratio: Option<f64>,
    /// Its 95 % confidence interval; none if the seeds do not bound it.
    #[serde(default)]
    pub ratio_interval: Option<(f64, f64)>,
    /// Other variants with the same runs.
    pub same_as: Vec<String>,
    /// The command that runs it with the first seed.
    pub replay: String,
}

impl VariantResult {
    /// Describes the ratio of the losses with its interval.
    pub fn describe_ratio(&self) -> Option<String> {
        self.ratio.map(|ratio| describe_ratio(ratio, self.ratio_interval))
    }
}

/// Opens the run cache of a changed scenario.
pub type OpenRuns<'o, 'm> = &'o dyn Fn(&Arc<Scenario>) -> Result<Runs<'m>, String>;

/// Runs every variant with `seeds` and sorts the results by loss, the largest first. Saves changed
/// scenarios in `folder`. Skips variants with forbidden settings, and seeds with an inconclusive run.
///
/// # Errors
/// As [`Runs::execute`], or a file cannot be written.
pub fn evaluate_variants<'m>(
    runs: &Runs<'m>,
    open: OpenRuns<'_, 'm>,
    source: &Source,
    base: &Settings,
    seeds: &[u64],
    folder: &Path,
) -> Result<Vec<VariantResult>, String> {
    let scenario = runs.scenario().clone();
    let queries = |settings: &Settings| -> Vec<RunQuery> {
        seeds.iter().map(|s| RunQuery::new(settings.clone(), *s, Extent::FullRun)).collect()
    };
    let original = runs.execute("the original steps", &queries(base))?;
    let lost =
        |rows: &[Arc<RunSummary>]| -> f64 { rows.iter().map(|row| row.lost_seconds()).sum() };
    let digests = |rows: &[Arc<RunSummary>]| -> Vec<String> {
        rows.iter().map(|row| row.digest.clone()).collect()
    };
    // Variants with the same digests are the same response.
    let mut results: BTreeMap<Vec<String>, VariantResult> = BTreeMap::new();
    for variant in variants(source, &scenario, base) {
        // A changed text has the same constraints.
        if !runs.allows(&describe(&variant), &variant.settings) {
            continue;
        }
        let (rows, replay) = match &variant.changed {
            None => {
                let rows = runs.execute(&describe(&variant), &queries(&variant.settings))?;
                let replay = rows.first().map_or_default(|row| row.replay.clone());
                (rows, replay)
            }
            Some((source, changed)) => {
                let path =
                    folder.join(format!("{}-{:08x}.toml", scenario.name, changed.hash as u32));
                let path = crate::saved_scenario::save(&path, &source.text)
                    .map_err(|error| format!("{}: {error}", path.display()))?;
                let rows =
                    open(changed)?.execute(&describe(&variant), &queries(&variant.settings))?;
                let set = variant.settings.to_arguments(changed);
                let file = escape::shell(&path.to_string_lossy());
                let replay = |seed: u64| format!("anatomy run {file} --seed {seed}{set}");
                let rows = rows.iter().map(|row| {
                    Arc::new(RunSummary { replay: replay(row.seed), ..RunSummary::clone(row) })
                });
                (rows.collect(), replay(seeds.first().copied().unwrap_or_default()))
            }
        };
        let key = digests(&rows);
        if key == digests(&original) {
            continue;
        }
        if let Some(same) = results.get_mut(&key) {
            same.same_as.push(describe(&variant));
            continue;
        }
        let paired = runs.pair(&original, &rows, Severity::Total);
        if paired.seeds.is_empty() {
            continue;
        }
        let [original, rows] = [&original, &rows].map(|all| paired.select(all));
        let total = rows.iter().filter(|row| row.reaches(Severity::Total)).count() as u64;
        results.insert(
            key,
            VariantResult {
                factor: variant.factor,
                control_action: variant.control_action,
                what: variant.what,
                total: wilson(total, rows.len() as u64),
                lost_seconds: lost(&rows) / rows.len().max(1) as f64,
                ratio: Some(lost(&rows) / lost(&original)).filter(|ratio| ratio.is_finite()),
                ratio_interval: loss_interval(&rows, &original),
                same_as: Vec::new(),
                replay,
            },
        );
    }
    let mut results: Vec<VariantResult> = results.into_values().collect();
    results.sort_by(|a, b| b.lost_seconds.total_cmp(&a.lost_seconds));
    Ok(results)
}

fn describe(variant: &Variant) -> String {
    format!("{} {}: {}", variant.factor, variant.control_action.name(), variant.what)
}

/// Returns the confidence interval of the ratio of the losses, over the same seeds.
pub(super) fn loss_interval(
    rows: &[Arc<RunSummary>],
    reference: &[Arc<RunSummary>],
) -> Option<(f64, f64)> {
    let pairs = rows.iter().zip(reference).map(|(a, b)| (a.lost_seconds(), b.lost_seconds()));
    ratio_interval(&pairs.collect::<Vec<_>>())
}
