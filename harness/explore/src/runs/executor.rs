//! Answers queries from the cache and executes the missing runs in parallel.
//!
//! A result can answer several queries. So the cache is read again right before a run starts, and
//! the queue delays queries that a current run may answer. The order of the queries changes only
//! the number of executed runs.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};

use serde::{Deserialize, Serialize};

use super::equivalence;
use super::progress::ProgressReporter;
use super::query::{Extent, RunQuery};
use super::run_cache::RunCache;
use super::summary::RunSummary;
use crate::sweep::RunKey;
use harness_env::Lock;
use harness_scenario::Constraint;
use harness_scenario::{Outcome, Request, Scenario, Settings};

/// The cost of an analysis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunStats {
    /// The number of queries.
    #[serde(rename = "questions")]
    pub queries: u64,
    /// The number of executed runs.
    #[serde(rename = "played")]
    pub executed: u64,
    /// The total time of the runs in seconds.
    pub run_seconds: f64,
    /// The number of rounds with executed runs. Each round needs the results of the previous one, so
    /// this is the length of the longest chain of dependent runs.
    #[serde(default)]
    pub rounds: u64,
}

/// Executes a run: usually [`Workers::execute`](crate::workers::Workers::execute).
pub type Execute<'a> = dyn Fn(&Request) -> Result<Outcome, String> + Sync + 'a;

/// The runs of a scenario: cached ones, and new ones as needed.
pub struct Runs<'a> {
    cache: Lock<RunCache>,
    scenario: Arc<Scenario>,
    run: Box<Execute<'a>>,
    jobs: usize,
    progress: &'a dyn ProgressReporter,
    stats: Lock<RunStats>,
    skipped: Lock<BTreeSet<String>>,
}

impl<'a> Runs<'a> {
    /// Creates an executor that calls `run` for up to `jobs` runs at a time.
    pub fn new(
        cache: RunCache,
        run: impl Fn(&Request) -> Result<Outcome, String> + Sync + 'a,
        jobs: usize,
        progress: &'a dyn ProgressReporter,
    ) -> Self {
        let scenario = cache.scenario().clone();
        let (cache, stats, skipped) = (Lock::new(cache), Lock::default(), Lock::default());
        Runs { cache, scenario, run: Box::new(run), jobs, progress, stats, skipped }
    }

    /// Returns the scenario.
    pub fn scenario(&self) -> &Arc<Scenario> {
        &self.scenario
    }

    /// Returns the hash of the program that executes the runs.
    pub fn build(&self) -> String {
        self.cache().build().to_owned()
    }

    /// Returns the maximal number of concurrent runs.
    pub fn jobs(&self) -> usize {
        self.jobs
    }

    /// Reports about how many runs the analysis still needs.
    pub fn expect_runs(&self, remaining: usize) {
        self.progress.expect_runs(remaining);
    }

    /// Returns the cost so far.
    pub fn stats(&self) -> RunStats {
        *self.stats.lock()
    }

    /// Whether the scenario allows a run with `settings`. If not, records the purpose of the run
    /// for [`Runs::skipped`]. The caller must not query a forbidden run.
    pub fn allows(&self, what: &str, settings: &Settings) -> bool {
        let forbidden = self.scenario.forbidden(settings);
        if let Some(constraint) = forbidden {
            self.record_skipped(what, constraint);
        }
        forbidden.is_none()
    }

    /// Records a query that a constraint forbids.
    pub fn record_skipped(&self, what: &str, constraint: &Constraint) {
        self.skipped.lock().insert(format!("{what}: {}", constraint.describe()));
    }

    /// Returns the purposes of the skipped queries, each with its constraint.
    pub fn skipped(&self) -> Vec<String> {
        self.skipped.lock().iter().cloned().collect()
    }

    fn cache(&self) -> MutexGuard<'_, RunCache> {
        self.cache.lock()
    }

    /// Returns the summary for each query.
    ///
    /// # Errors
    /// If a run fails or the cache cannot be written.
    pub fn execute(
        &self,
        what: &str,
        queries: &[RunQuery],
    ) -> Result<Vec<Arc<RunSummary>>, String> {
        self.stats.lock().queries += queries.len() as u64;
        let mut results: Vec<Option<Arc<RunSummary>>> = {
            let cache = self.cache();
            queries.iter().map(|query| cache.find(query)).collect()
        };
        let waiting: Vec<usize> = (0..queries.len()).filter(|n| results[*n].is_none()).collect();
        if !waiting.is_empty() {
            self.progress.begin(waiting.len(), what);
        }
        let (mut failures, mut any_executed) = (Vec::new(), false);
        let state = Lock::new(QueueState { waiting, running: Vec::new() });
        let queue = Queue { scenario: &self.scenario, queries, state };
        let work = |n: usize| {
            let result = self.execute_one(&queries[n]);
            queue.finish(n);
            (n, result)
        };
        harness_env::run_parallel(
            self.jobs,
            std::iter::from_fn(|| queue.next()),
            work,
            |(n, result)| match result {
                Ok((row, is_new)) => {
                    any_executed |= is_new;
                    self.progress.answered(is_new.then_some(&*row));
                    results[n] = Some(row);
                }
                Err(error) => failures.push(format!("seed {}: {error}", queries[n].seed)),
            },
        );
        self.progress.end();
        self.stats.lock().rounds += u64::from(any_executed);
        failures.sort();
        match failures.first() {
            Some(_) => Err(failures.join("\n")),
            None => Ok(results.into_iter().flatten().collect()),
        }
    }

    /// Returns the summary for a query, and whether a run was executed for it.
    fn execute_one(&self, query: &RunQuery) -> Result<(Arc<RunSummary>, bool), String> {
        if let Some(row) = self.cache().find(query) {
            return Ok((row, false));
        }
        let mut request = query.request(&self.scenario);
        if let Some(digest) = &query.against {
            let trace = self.cache().read_trace(digest)?;
            request.against =
                Some(trace.ok_or("the cache has no digest trace of the run to compare with")?);
        }
        let outcome = (self.run)(&request)?;
        let events = request.against.as_ref().map_or(0, |trace| trace.len());
        let compared = query.against.as_deref().map(|digest| (digest, events));
        let mut cache = self.cache();
        let key = RunKey::of(&request, cache.build());
        let row = cache.add(RunSummary::of(&self.scenario, key, &outcome, compared))?;
        let mut stats = self.stats.lock();
        stats.executed += 1;
        stats.run_seconds += outcome.wall_seconds;
        Ok((row, true))
    }

    /// Returns the summary of a complete run and keeps its digest trace, so that others can be
    /// compared with it.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub fn reference(&self, what: &str, query: &RunQuery) -> Result<Arc<RunSummary>, String> {
        let known = self.cache().find(query);
        if let Some(row) = known
            && self.cache().read_trace(&row.digest)?.is_some()
        {
            return Ok(row);
        }
        self.progress.begin(1, what);
        let request = RunQuery { extent: Extent::FullRun, ..query.clone() }.request(&self.scenario);
        let outcome = (self.run)(&request)?;
        let mut cache = self.cache();
        // Other builds share the traces, so the file may exist and have a newer format.
        if cache.read_trace(&outcome.digest)?.is_none() {
            cache.save_trace(&outcome.digest, &outcome.digest_trace)?;
        }
        let key = RunKey::of(&request, cache.build());
        let row = cache.add(RunSummary::of(&self.scenario, key, &outcome, None))?;
        let mut stats = self.stats.lock();
        stats.queries += 1;
        stats.executed += 1;
        stats.rounds += 1;
        stats.run_seconds += outcome.wall_seconds;
        self.progress.answered(Some(&row));
        self.progress.end();
        Ok(row)
    }
}

/// Distributes queries to the jobs.
struct Queue<'q> {
    scenario: &'q Scenario,
    queries: &'q [RunQuery],
    state: Lock<QueueState>,
}

/// The queries without a result, by index.
struct QueueState {
    waiting: Vec<usize>,
    running: Vec<usize>,
}

impl Queue<'_> {
    /// Returns the next query, if possible one that no current run may answer.
    fn next(&self) -> Option<usize> {
        let QueueState { waiting, running } = &mut *self.state.lock();
        let may_answer = |running: &usize, n: usize| {
            let (one, other) = (&self.queries[*running], &self.queries[n]);
            one.seed == other.seed
                && equivalence::may_be_equivalent(self.scenario, &one.settings, &other.settings)
        };
        let alone = waiting.iter().position(|n| !running.iter().any(|other| may_answer(other, *n)));
        let next = (!waiting.is_empty()).then(|| waiting.remove(alone.unwrap_or(0)))?;
        running.push(next);
        Some(next)
    }

    fn finish(&self, n: usize) {
        self.state.lock().running.retain(|other| *other != n);
    }
}
