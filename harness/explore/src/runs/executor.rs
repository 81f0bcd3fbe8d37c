//! Answers queries from the cache and executes the missing runs in parallel.
//!
//! A result can answer several queries. So the cache is read again right before a run starts, and
//! the queue delays queries that a current run may answer. The order of the queries changes only
//! the number of executed runs.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::{Arc, MutexGuard};

use serde::{Deserialize, Serialize};

use super::focus::{Focus, Subject};
use super::progress::{Estimate, ProgressReporter};
use super::query::{Extent, RunQuery};
use super::run_cache::RunCache;
use super::summary::RunSummary;
use super::verdict::InconclusiveRun;
use super::{equivalence, families, luck_search};
use crate::sweep::RunKey;
use harness_env::Lock;
use harness_scenario::outcome::OutagePeriod;
use harness_scenario::{Constraint, Outcome, Request, Scenario, Settings};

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

/// Executes runs with a common beginning, or some of them: usually
/// [`Workers::execute_family`](crate::workers::Workers::execute_family).
pub type ExecuteFamily<'a> =
    dyn Fn(&[Request], &mut dyn FnMut(usize, Outcome) -> ControlFlow<()>) + Sync + 'a;

/// The summary for each query that has one so far.
type Rows = [Option<Arc<RunSummary>>];

/// The runs of a scenario: cached ones, and new ones as needed.
pub struct Runs<'a> {
    cache: Lock<RunCache>,
    scenario: Arc<Scenario>,
    run: Box<Execute<'a>>,
    run_family: Option<&'a ExecuteFamily<'a>>,
    /// The most tries for the rare event before each run, if its luck is searched.
    luck_tries: Option<usize>,
    jobs: usize,
    progress: &'a dyn ProgressReporter,
    stats: Lock<RunStats>,
    skipped: Lock<BTreeSet<String>>,
    pub(super) inconclusive: Lock<BTreeSet<InconclusiveRun>>,
    focus: Lock<Option<Subject>>,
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
        let (run, run_family, luck_tries) = (Box::new(run), None, None);
        let focus = Lock::default();
        Runs {
            cache,
            scenario,
            run,
            run_family,
            luck_tries,
            jobs,
            progress,
            stats,
            skipped,
            inconclusive: Lock::default(),
            focus,
        }
    }

    /// Executes runs with a common beginning with `run_family`. This changes no result.
    #[must_use]
    pub fn with_families(self, run_family: &'a ExecuteFamily<'a>) -> Self {
        Runs { run_family: Some(run_family), ..self }
    }

    /// Lets [`Runs::execute`] answer each query without a recipe by a run in which the scenario's rare event
    /// occurs, if one of `tries` has it ([`luck_search`]).
    #[must_use]
    pub fn with_luck_search(self, tries: Option<usize>) -> Self {
        Runs { luck_tries: tries, ..self }
    }

    /// Executes an analysis for which a run reaches any severity if, and only if, it has one outage.
    pub fn with_focus<T>(&self, focus: &Focus, analyse: impl FnOnce() -> T) -> T {
        self.with_subject(Subject::Outage(Box::new(focus.clone())), analyse)
    }

    /// As [`Runs::with_focus`], for any subject.
    pub(crate) fn with_subject<T>(&self, subject: Subject, analyse: impl FnOnce() -> T) -> T {
        let before = self.focus.lock().replace(subject);
        let result = analyse();
        *self.focus.lock() = before;
        result
    }

    /// Returns the outage of [`Runs::with_focus`].
    pub(crate) fn focused_outage(&self) -> Option<OutagePeriod> {
        match &*self.focus.lock() {
            Some(Subject::Outage(focus)) => Some(focus.outage.clone()),
            _ => None,
        }
    }

    /// Returns how often a query tries for the rare event.
    pub(crate) fn tries_per_seed(&self) -> usize {
        self.luck_tries.unwrap_or(1).max(1)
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

    /// Reports how many runs the whole analysis needs.
    pub(crate) fn expect_bounded_runs(&self, estimate: Estimate) {
        self.progress.expect_bounded_runs(estimate);
    }

    /// Reports a result that is known before the analysis ends.
    pub(crate) fn report_early(&self, text: &str) {
        self.progress.report_early(text);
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
    pub(crate) fn record_skipped(&self, what: &str, constraint: &Constraint) {
        self.skipped.lock().insert(format!("{what}: {}", constraint.describe()));
    }

    /// Records an experiment that the scenario cannot express.
    pub(crate) fn record_impossible(&self, what: &str) {
        self.skipped.lock().insert(format!("{what}: the edited scenario would be invalid"));
    }

    /// Returns the summary of a run of an edited copy of the scenario.
    pub(crate) fn execute_variant(
        &self,
        what: &str,
        scenario: Scenario,
        query: RunQuery,
    ) -> Result<Arc<RunSummary>, String> {
        let cache = self.cache().open_variant(scenario).map_err(|error| error.to_string())?;
        let variant = Runs::new(cache, &*self.run, 1, self.progress);
        *variant.stats.lock() = self.stats();
        let row = variant.execute(what, &[query])?.remove(0);
        *self.stats.lock() = variant.stats();
        Ok(row)
    }

    /// Returns the purposes of the skipped queries, each with its constraint.
    pub fn skipped(&self) -> Vec<String> {
        self.skipped.lock().iter().cloned().collect()
    }

    /// Whether a query needs no new run.
    pub(crate) fn is_cached(&self, query: &RunQuery) -> bool {
        self.cache().find(query).is_some()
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
        let Some(focus) = self.focus.lock().clone() else { return self.answer(what, queries) };
        // Another outage can reach the severity first.
        let whole = |query: &RunQuery| match query.extent {
            Extent::UntilSeverity(_) => RunQuery { extent: Extent::FullRun, ..query.clone() },
            _ => query.clone(),
        };
        let judge = |row: &Arc<RunSummary>| {
            Arc::new(RunSummary { focus: Some(focus.since_in(row)), ..RunSummary::clone(row) })
        };
        let rows = self.answer(what, &queries.iter().map(whole).collect::<Vec<_>>())?;
        Ok(rows.iter().map(judge).collect())
    }

    fn answer(&self, what: &str, queries: &[RunQuery]) -> Result<Vec<Arc<RunSummary>>, String> {
        let conditioned = self.luck_tries.map(|tries| luck_search::condition(self, queries, tries));
        let conditioned = conditioned.transpose()?;
        let queries = conditioned.as_deref().unwrap_or(queries);
        let group =
            |waiting: &[usize]| families::group(&self.scenario, queries, waiting, self.jobs);
        Ok(self
            .execute_needed(what, queries, &group, &|_, _| true)?
            .into_iter()
            .flatten()
            .collect())
    }

    /// Returns for each list the index of its first query whose summary is wanted. The queries of a list must
    /// have a common beginning. Later queries are executed only if they have already begun.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub(crate) fn find_first(
        &self,
        what: &str,
        lists: &[Vec<RunQuery>],
        is_wanted: &(dyn Fn(&RunSummary) -> bool + Sync),
    ) -> Result<Vec<Option<usize>>, String> {
        // For each query, the index of the first one of its list.
        let mut starts = Vec::new();
        for list in lists {
            starts.resize(starts.len() + list.len(), starts.len());
        }
        let first = |rows: &Rows| rows.iter().position(|row| row.as_deref().is_some_and(is_wanted));
        let group = |waiting: &[usize]| {
            let lists: Vec<_> = waiting.chunk_by(|a, b| starts[*a] == starts[*b]).collect();
            lists.iter().flat_map(|list| families::deal(list, self.jobs / lists.len())).collect()
        };
        let is_needed = |n: usize, rows: &Rows| first(&rows[starts[n]..n]).is_none();
        let rows = self.execute_needed(what, &lists.concat(), &group, &is_needed)?;
        let mut rest = &rows[..];
        Ok(lists.iter().map(|list| rest.split_off(..list.len()).and_then(first)).collect())
    }

    /// Executes the queries that are needed in view of the results so far. `group` forms families.
    fn execute_needed(
        &self,
        what: &str,
        queries: &[RunQuery],
        group: &dyn Fn(&[usize]) -> Vec<Vec<usize>>,
        is_needed: &(dyn Fn(usize, &Rows) -> bool + Sync),
    ) -> Result<Vec<Option<Arc<RunSummary>>>, String> {
        let rows: Vec<_> = {
            let cache = self.cache();
            queries.iter().map(|query| cache.find(query)).collect()
        };
        let round = Round { runs: self, queries, is_needed, rows: Lock::new(rows) };
        let waiting: Vec<usize> = (0..queries.len()).filter(|n| round.is_open(*n)).collect();
        if !waiting.is_empty() {
            self.progress.begin(waiting.len(), what);
        }
        let families = match self.run_family {
            // Real programs cannot fork with their run.
            Some(_) if !queries.iter().any(|it| self.scenario.has_real_programs(&it.settings)) => {
                group(&waiting)
            }
            _ => waiting.iter().map(|n| vec![*n]).collect(),
        };
        let state = QueueState { waiting: (0..families.len()).collect(), running: Vec::new() };
        let firsts = families.iter().map(|family| &queries[family[0]]).collect();
        let queue = Queue { scenario: &self.scenario, queries: firsts, state: Lock::new(state) };
        let work = |n: usize| {
            let failures = round.execute(&families[n]);
            queue.finish(n);
            failures
        };
        let (mut failures, before) = (Vec::new(), self.stats().executed);
        let next = std::iter::from_fn(|| queue.next());
        harness_env::run_parallel(self.jobs, next, work, |some| failures.extend(some));
        self.progress.end();
        let rows = std::mem::take(&mut *round.rows.lock());
        let mut stats = self.stats.lock();
        stats.queries += (0..queries.len()).filter(|n| is_needed(*n, &rows)).count() as u64;
        stats.rounds += u64::from(stats.executed > before);
        let describe = |(n, error): (usize, String)| {
            is_needed(n, &rows).then(|| format!("seed {}: {error}", queries[n].seed))
        };
        let mut failures: Vec<String> = failures.into_iter().filter_map(describe).collect();
        failures.sort();
        if failures.is_empty() { Ok(rows) } else { Err(failures.join("\n")) }
    }

    fn request(&self, query: &RunQuery) -> Result<Request, String> {
        let mut request = query.request(&self.scenario);
        if let Some(digest) = &query.against {
            let trace = self.cache().trace(digest);
            request.against =
                Some(trace.ok_or("the cache has no digest trace for the reference run")?);
        }
        Ok(request)
    }

    /// Adds the outcome of a query's request to the cache.
    fn store(
        &self,
        query: &RunQuery,
        request: &Request,
        outcome: &Outcome,
    ) -> Result<Arc<RunSummary>, String> {
        let events = request.against.as_ref().map_or(0, |trace| trace.len());
        let compared = query.against.as_deref().map(|digest| (digest, events));
        let mut cache = self.cache();
        let key = RunKey::of(request, cache.build());
        let row = cache.add(RunSummary::of(&self.scenario, key, outcome, compared))?;
        let mut stats = self.stats.lock();
        stats.executed += 1;
        stats.run_seconds += outcome.wall_seconds;
        Ok(row)
    }

    /// Returns the summary of a complete run and keeps its digest trace, so that others can be
    /// compared with it.
    ///
    /// # Errors
    /// See [`Runs::execute`].
    pub fn reference(&self, what: &str, query: &RunQuery) -> Result<Arc<RunSummary>, String> {
        let known = self.cache().find(query);
        if let Some(row) = known
            && self.cache().trace(&row.digest).is_some()
        {
            return Ok(row);
        }
        self.progress.begin(1, what);
        let request = RunQuery { extent: Extent::FullRun, ..query.clone() }.request(&self.scenario);
        let outcome = (self.run)(&request)?;
        let mut cache = self.cache();
        cache.save_trace(&outcome.digest, &outcome.digest_trace)?;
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

/// The queries of one call, and their results.
struct Round<'q, 'a> {
    runs: &'q Runs<'a>,
    queries: &'q [RunQuery],
    is_needed: &'q (dyn Fn(usize, &Rows) -> bool + Sync),
    rows: Lock<Vec<Option<Arc<RunSummary>>>>,
}

impl Round<'_, '_> {
    /// Whether a query is needed and has no result.
    fn is_open(&self, n: usize) -> bool {
        let rows = self.rows.lock();
        rows[n].is_none() && (self.is_needed)(n, &rows)
    }

    /// Whether an open query needs a run. If the cache has an answer by now, takes that.
    fn needs_run(&self, n: usize) -> bool {
        if !self.is_open(n) {
            return false;
        }
        let Some(row) = self.runs.cache().find(&self.queries[n]) else { return true };
        self.runs.progress.answered(None);
        self.rows.lock()[n] = Some(row);
        false
    }

    fn store(&self, n: usize, request: &Request, outcome: &Outcome) -> Result<(), String> {
        let row = self.runs.store(&self.queries[n], request, outcome)?;
        self.runs.progress.answered(Some(&row));
        self.rows.lock()[n] = Some(row);
        Ok(())
    }

    /// Executes a family, and then from their start the runs that are still missing. Returns the failures.
    fn execute(&self, family: &[usize]) -> Vec<(usize, String)> {
        let open: Vec<usize> = family.iter().copied().filter(|n| self.needs_run(*n)).collect();
        if let (Some(run_family), [first, _, ..]) = (self.runs.run_family, &open[..])
            && let Ok(first) = self.runs.request(&self.queries[*first])
        {
            let request = |n: &usize| Request {
                settings: self.queries[*n].settings.clone(),
                ..first.clone()
            };
            let requests: Vec<Request> = open.iter().map(request).collect();
            run_family(&requests, &mut |index, outcome| {
                let is_stored = self.store(open[index], &requests[index], &outcome).is_ok();
                match is_stored && open.iter().any(|n| self.is_open(*n)) {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            });
        }
        let execute = |n: usize| {
            let request = self.runs.request(&self.queries[n])?;
            self.store(n, &request, &(self.runs.run)(&request)?)
        };
        let missing = open.into_iter().filter(|n| self.needs_run(*n));
        missing.filter_map(|n| Some((n, execute(n).err()?))).collect()
    }
}

/// Distributes families to the jobs.
struct Queue<'q> {
    scenario: &'q Scenario,
    /// The first query of each family.
    queries: Vec<&'q RunQuery>,
    state: Lock<QueueState>,
}

/// The families that are not finished, by index.
struct QueueState {
    waiting: Vec<usize>,
    running: Vec<usize>,
}

impl Queue<'_> {
    /// Returns the next family, if possible one that no current run may answer.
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
