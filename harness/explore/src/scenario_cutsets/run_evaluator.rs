//! Evaluates cells by runs over seeds.
//!
//! With [`DEFAULT_TEST`], a cell that always or never fails takes two runs. That is enough for cells
//! that are almost certain, and it shows little about others: a cell that fails with every second
//! seed passes as safe once in four times. So new seeds check the result
//! ([`super::confirmation`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::factors::FactorSpace;
use crate::runs::{Extent, RunQuery, RunSummary, Runs, Seeds, conditioned_seeds};
use harness_analysis::cutsets::{
    CellEvaluator, CutSetSearchResult, Forecast, Options, SampledEvaluator, Sampler, Sampling, Set,
    StopReason, search,
};
use harness_analysis::stats::{Finding, Interval, Sprt, Verdict};
use harness_scenario::outcome::Severity;

/// Tells a share of failures of at most 10 % from one of at least 90 %, with at most 12 runs.
pub const DEFAULT_TEST: Sprt = Sprt { p0: 0.1, p1: 0.9, alpha: 0.05, beta: 0.05, cap: 12 };
/// How many seeds of the cell with all factors are tried first for every other cell.
const LIKELY: usize = 2;

/// Evaluates the cells of a scenario.
pub struct RunEvaluator<'r, 'm> {
    runs: &'r Runs<'m>,
    space: &'r FactorSpace,
    target: Severity,
    test: Sprt,
    /// Whether to use only seeds for which the rare event occurs.
    conditioned: bool,
    seeds: BTreeMap<Set, Seeds>,
    /// The number of seeds that the search has used for each cell.
    used: BTreeMap<Set, usize>,
    /// The runs of the current search, including those that only filled idle cores.
    sampled: BTreeMap<Set, Vec<Arc<RunSummary>>>,
    /// The cells that had an inconclusive run.
    inconclusive: BTreeSet<Set>,
    /// Results that include new seeds. They replace those of the sequential test.
    revised: BTreeMap<Set, Finding>,
    /// Whether a search stops at the first cell that its runs leave undetermined.
    stops_if_undetermined: bool,
    /// The error that stopped the search.
    error: Option<String>,
}

impl<'r, 'm> RunEvaluator<'r, 'm> {
    /// Creates an evaluator. A run fails if it reaches the severity `target`.
    pub fn new(
        runs: &'r Runs<'m>,
        space: &'r FactorSpace,
        target: Severity,
        test: Sprt,
        conditioned: bool,
    ) -> Self {
        RunEvaluator {
            runs,
            space,
            target,
            test,
            conditioned,
            seeds: BTreeMap::new(),
            used: BTreeMap::new(),
            sampled: BTreeMap::new(),
            inconclusive: BTreeSet::new(),
            revised: BTreeMap::new(),
            stops_if_undetermined: false,
            error: None,
        }
    }

    /// Returns the test of the cells.
    pub(super) fn test(&self) -> Sprt {
        self.test
    }

    /// Makes a search end as interrupted at the first cell that its runs leave undetermined.
    pub(super) fn stop_if_undetermined(self) -> Self {
        RunEvaluator { stops_if_undetermined: true, ..self }
    }

    /// Sets the result of a cell for the next searches.
    pub(super) fn revise(&mut self, cell: Set, finding: Finding) {
        self.revised.insert(cell, finding);
    }

    /// Returns whether new seeds have changed the result of a cell.
    pub(super) fn is_revised(&self, cell: Set) -> bool {
        self.revised.contains_key(&cell)
    }

    /// Returns the cells that had an inconclusive run.
    pub(super) fn inconclusive_cells(&self) -> &BTreeSet<Set> {
        &self.inconclusive
    }

    /// Returns how many seeds of a cell it took to get `counted` conclusive runs.
    pub(super) fn tried_seeds(&self, cell: Set, counted: usize) -> usize {
        let used = self.used.get(&cell).filter(|_| self.inconclusive.contains(&cell));
        used.map_or(counted, |used| counted.max(*used))
    }

    fn judge(&mut self, cell: Set, rows: &[Arc<RunSummary>]) -> Interval {
        let share = self.runs.share(rows, self.target);
        if share.runs < rows.len() as u64 {
            self.inconclusive.insert(cell);
        }
        share
    }

    /// Searches for cut sets. `runs_after` estimates how many runs follow a search with this result.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub fn search(
        &mut self,
        options: &Options,
        runs_after: &dyn Fn(&CutSetSearchResult) -> usize,
    ) -> Result<CutSetSearchResult, String> {
        let (factors, test, runs) = (self.space.factors.len(), self.test, self.runs);
        let (revised, stops_if_undetermined) = (self.revised.clone(), self.stops_if_undetermined);
        let sampled = SampledEvaluator::new(self, test, runs.jobs());
        let (forecast, before) = (Forecast::new(factors, options), runs.stats().executed);
        let after = forecast.as_ref().map_or(0, |forecast| runs_after(forecast.result()));
        let mut observed = ObservedEvaluator {
            sampled,
            revised,
            stops_if_undetermined,
            runs,
            forecast,
            runs_after,
            after,
            each: runs_of_cell(&test) as f64,
            before,
            evaluated: 0,
        };
        let result = search(factors, &mut observed, options);
        let used = observed.sampled.into_used();
        // Unused runs are not listed as inconclusive, because they depend on the number of jobs.
        for (cell, rows) in std::mem::take(&mut self.sampled) {
            self.judge(cell, &rows[..used.get(&cell).copied().unwrap_or(0)]);
        }
        self.used.extend(used);
        runs.expect_runs(runs_after(&result));
        self.error.take().map_or(Ok(result), Err)
    }

    /// Returns the first `count` seeds of a cell, or none if the scenario forbids the cell.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub(crate) fn select_seeds(&mut self, cell: Set, count: usize) -> Result<Seeds, String> {
        if self.is_forbidden(cell) {
            return Ok(Seeds::any(0));
        }
        if let Some(known) = self.seeds.get(&cell).filter(|known| known.seeds.len() >= count) {
            let seeds = known.seeds.iter().take(count).copied().collect();
            return Ok(Seeds { seeds, ..known.clone() });
        }
        let found = if self.conditioned {
            // Most cells have the same earlier acts as the cell with all factors, so the same
            // seeds.
            let all = Set::below(self.space.factors.len());
            let likely = match cell == all {
                true => Vec::new(),
                false => self.select_seeds(all, LIKELY)?.seeds,
            };
            let settings = self.space.settings(self.runs.scenario(), cell);
            conditioned_seeds::select(self.runs, &settings, count, &likely)?
        } else {
            Seeds::any(count)
        };
        self.seeds.insert(cell, found.clone());
        Ok(found)
    }

    /// Executes a cell with each seed.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub fn execute(
        &self,
        what: &str,
        cell: Set,
        seeds: &[u64],
    ) -> Result<Vec<Arc<RunSummary>>, String> {
        let queries: Vec<RunQuery> = seeds.iter().map(|seed| self.query(cell, *seed)).collect();
        self.runs.execute(what, &queries)
    }

    fn query(&self, cell: Set, seed: u64) -> RunQuery {
        let settings = self.space.settings(self.runs.scenario(), cell);
        RunQuery::new(settings, seed, Extent::UntilSeverity(self.target))
    }

    fn is_forbidden(&self, cell: Set) -> bool {
        let scenario = self.runs.scenario();
        scenario.forbidden(&self.space.settings(scenario, cell)).is_some()
    }

    /// Evaluates a cell with at least `min_seeds` seeds that the search has not used, and with more
    /// until the test gives a verdict.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub fn confirm(&mut self, cell: Set, min_seeds: usize) -> Result<Finding, String> {
        let used = self.used.get(&cell).copied().unwrap_or(0);
        let rare = self.select_seeds(cell, used.max(1))?.conditioned;
        // Seeds with the rare event differ between cells, and each costs several runs: take the
        // next ones. Otherwise all cells share their seeds, so skip the most that any cell can have
        // used.
        let from = if rare { used } else { used.max(self.test.stricter().cap as usize) };
        let mut count = min_seeds;
        loop {
            let seeds = self.select_seeds(cell, from + count)?.seeds;
            let fresh: Vec<u64> = seeds.into_iter().skip(from).collect();
            let rows = self.execute("confirmation with new seeds", cell, &fresh)?;
            let Interval { hits, runs, .. } = self.judge(cell, &rows);
            let verdict = self.test.verdict(hits, runs).unwrap_or(Verdict::Undetermined);
            let is_last = count as u64 >= self.test.cap || fresh.len() < count;
            if verdict != Verdict::Undetermined || is_last {
                return Ok(Finding { verdict, hits, runs });
            }
            count += 1;
        }
    }

    /// Keeps the first error, because a [`StopReason`] has no text.
    fn or_stop<T>(&mut self, result: Result<T, String>) -> Result<T, StopReason> {
        result.map_err(|error| {
            self.error.get_or_insert(error);
            StopReason::Interrupted
        })
    }
}

/// Returns how many runs a cell takes that never fails.
pub(crate) fn runs_of_cell(test: &Sprt) -> u64 {
    test.evaluate(std::iter::repeat(false)).map_or(test.cap, |finding| finding.runs)
}

/// Prefers revised results, and forecasts the remaining runs before each evaluation.
struct ObservedEvaluator<'s, 'r, 'm, S> {
    sampled: SampledEvaluator<'s, S>,
    revised: BTreeMap<Set, Finding>,
    stops_if_undetermined: bool,
    runs: &'r Runs<'m>,
    forecast: Option<Forecast<'r>>,
    runs_after: &'r dyn Fn(&CutSetSearchResult) -> usize,
    /// The runs after the search, if it has the predicted result.
    after: usize,
    /// The mean number of runs for a cell: at first that of the test, then the measured one, because
    /// one run can answer for several cells.
    each: f64,
    /// The number of runs before the search.
    before: u64,
    /// The number of evaluated cells.
    evaluated: u64,
}

impl<S: Sampler> CellEvaluator for ObservedEvaluator<'_, '_, '_, S> {
    fn test(&mut self, cell: Set, sampling: Sampling, next: &[Set]) -> Result<Finding, StopReason> {
        if let Some(forecast) = &self.forecast {
            let cells = (forecast.remaining() as f64 * self.each).ceil() as usize;
            self.runs.expect_runs(cells + self.after);
        }
        let finding = match self.revised.get(&cell) {
            Some(finding) => *finding,
            None => self.sampled.test(cell, sampling, next)?,
        };
        // A forbidden or inconclusive cell is undetermined without runs.
        if self.stops_if_undetermined
            && finding.verdict == Verdict::Undetermined
            && finding.runs > 0
        {
            return Err(StopReason::Interrupted);
        }
        self.evaluated += 1;
        self.each = (self.runs.stats().executed - self.before) as f64 / self.evaluated as f64;
        if let Some(forecast) = &mut self.forecast
            && forecast.record(cell, finding)
        {
            self.after = (self.runs_after)(forecast.result());
        }
        Ok(finding)
    }
}

impl Sampler for RunEvaluator<'_, '_> {
    fn seeds(&mut self, cell: Set, count: usize) -> Result<Vec<u64>, StopReason> {
        let found = self.select_seeds(cell, count);
        self.or_stop(found.map(|found| found.seeds))
    }

    fn run(&mut self, batch: &[(Set, u64)]) -> Result<Vec<bool>, StopReason> {
        Ok(self.verdicts(batch)?.into_iter().map(|verdict| verdict == Verdict::Fail).collect())
    }

    fn verdicts(&mut self, batch: &[(Set, u64)]) -> Result<Vec<Verdict>, StopReason> {
        let queries: Vec<RunQuery> =
            batch.iter().map(|(cell, seed)| self.query(*cell, *seed)).collect();
        let rows = self.or_stop(self.runs.execute("search cells", &queries))?;
        for ((cell, _), row) in batch.iter().zip(&rows) {
            self.sampled.entry(*cell).or_default().push(Arc::clone(row));
        }
        Ok(rows.iter().map(|row| row.verdict(row.reaches(self.target))).collect())
    }
}
