//! Counts how necessary and how sufficient each factor is, over pairs of runs with the same seed.
//!
//! One run of a pair has the settings of the explained run, the other has the factor at its
//! opposite level. Among seeds whose first run reaches the severity, the share that the change
//! averts is the probability of necessity. Among seeds whose second run does not, the share that
//! reaches it with the factor is the probability of sufficiency (Pearl). The rare event occurs with
//! all seeds ([`crate::runs::conditioned_seeds`]).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::opposite_level;
use crate::runs::{Extent, RunQuery, RunSummary, Runs, Seeds, conditioned_seeds};
use harness_analysis::stats::{Interval, Pairs, wilson};
use harness_scenario::outcome::Severity;

/// The necessity and sufficiency of one factor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Necessity {
    /// The factor.
    pub factor: String,
    /// The opposite level.
    pub to: String,
    /// Before: the settings of the run. After: the opposite level.
    pub pairs: Pairs,
    /// The share of seeds that reach the severity only with the factor, among those that reach it.
    pub necessity: Interval,
    /// The same share among the seeds that do not reach it at the opposite level.
    pub sufficiency: Interval,
    /// The number of seeds with which the rare event occurs at the opposite level as well.
    #[serde(rename = "fell_too")]
    pub seeds_with_event: Option<u64>,
}

/// Counts every factor over `count` seeds.
///
/// # Errors
/// As [`Runs::execute`].
pub fn necessity(
    runs: &Runs,
    base: &Arc<RunSummary>,
    target: Severity,
    count: usize,
) -> Result<(Seeds, Vec<Necessity>), String> {
    let scenario = runs.scenario().clone();
    let settings = &base.key.settings;
    let seeds = conditioned_seeds::select(runs, settings, count, &[])?;
    let extent = Extent::UntilSeverity(target);
    let queries_for = |settings: &harness_scenario::Settings| -> Vec<RunQuery> {
        seeds.seeds.iter().map(|s| RunQuery::new(settings.clone(), *s, extent.clone())).collect()
    };
    let before = runs.execute("the same with other seeds", &queries_for(settings))?;
    let flips = opposite_level::flippable_factors(runs, settings);
    let queries: Vec<RunQuery> = flips
        .iter()
        .flat_map(|(factor, level)| {
            queries_for(&opposite_level::with(&scenario, settings, &factor.name, level))
        })
        .collect();
    let after = runs.execute("each factor with other seeds", &queries)?;
    let factors = flips.iter().zip(after.chunks(seeds.seeds.len().max(1))).map(|(flip, after)| {
        let paired = runs.pair(&before, after, target);
        let after = paired.select(after);
        let pairs = paired.pairs;
        let event = scenario.rare_event.as_ref().filter(|_| seeds.conditioned);
        let count = |event| {
            after.iter().filter(|row| conditioned_seeds::occurred(event, row)).count() as u64
        };
        Necessity {
            factor: flip.0.name.clone(),
            to: flip.1.to_owned(),
            pairs,
            necessity: pairs.averted(),
            sufficiency: wilson(pairs.before_only, pairs.before_only + pairs.neither),
            seeds_with_event: event.map(count),
        }
    });
    let factors = factors.collect();
    Ok((seeds, factors))
}
