//! `anatomy fuzz`: injects random faults and shrinks failing schedules. `odds` implements `--odds`.

pub mod args;
pub mod odds;
mod results;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness_env::Lock;

use crate::cli::args::JsonArgs;
use crate::cli::error::CliError;
use crate::cli::{analysis, output, request};
use args::FuzzArgs;
use harness_explore::formats;
use harness_explore::fuzz::{
    ExpectedExits, LastingSearch, Plan, Search, check_baseline, fuzz_seed, fuzz_simple,
    simple_schedules,
};
use harness_explore::runs::{Execute, RunCache, RunCounter, Runs};
use harness_report::terminal::counted;
use harness_scenario as scenario;
use harness_scenario::{Request, Scenario};
use results::Results;

/// Fuzzes a scenario with many seeds.
pub fn run(args: &FuzzArgs, execute: &Execute<'_>) -> Result<u8, CliError> {
    let source = scenario::source(&args.scenario)?;
    let scenario = request::scenario(&args.scenario)?;
    let settings = request::settings(&scenario, &args.set)?;
    let plan = Plan {
        source,
        scenario: Arc::clone(&scenario),
        settings,
        target: args.target,
        budget: args.budget,
    };
    let wrong = |why| CliError::Usage(format!("--lasting: {why}"));
    let lasting =
        args.lasting.map(|quiet| LastingSearch::new(&plan, quiet).map_err(wrong)).transpose()?;
    let mut folder =
        args.analysis.cache.clone().unwrap_or_else(|| Path::new(analysis::FOLDER).join("hunt"));
    if lasting.is_some() {
        // Both kinds of search name their finds by scenario and seed.
        folder.push("lasting");
    }
    let file = format!("{}.json", scenario.name);
    analysis::check_cached(formats::FUZZ_RESULT, &folder.join(&file), |result| {
        result[0]["seed"].is_u64() && result[0]["drawn"].is_u64()
    })?;
    args.analysis.json.check(formats::FUZZ_RESULT)?;
    // A directory that the user names can contain other files.
    if args.analysis.cache.is_none() {
        analysis::protect_secrets(&folder, &scenario)?;
    }
    // A run stops at the target severity, so another target needs other runs. Seeds are searched in
    // parallel and may generate the same text, so each has its own cache.
    let kept = folder.join(args.target.name());
    let (build, counter, clock) =
        (request::program_hash(), RunCounter::default(), analysis::Clock::start());
    // Held to the end: the lock keeps another process from fuzzing the same scenario.
    let cache = RunCache::open(&kept, &scenario, &build)
        .map_err(|error| CliError::Usage(error.to_string()))?;
    let itself = Runs::new(cache, execute, 1, &counter);
    let seeds = args.seeds();
    check_baseline(&plan, seeds.start, &itself).map_err(|why| {
        CliError::Failed(format!(
            "cannot fuzz `{}`: it fails without injected faults: {why}",
            scenario.name
        ))
    })?;
    if let Some(lasting) = lasting {
        lasting.check_quiet_time(seeds.start, &itself).map_err(wrong)?;
    }
    let expected_exits = ExpectedExits::of_baseline(&plan, seeds.start, &itself)?;
    let execute = |request: &Request| execute(request).map(|it| expected_exits.judge(it));
    let open = |changed: &Arc<Scenario>, seed: u64| {
        RunCache::open(&kept.join(seed.to_string()), changed, &build)
            .map(|cache| Runs::new(cache, execute, 1, &counter))
            .map_err(|error| error.to_string())
    };
    let inconclusive_baseline = itself.inconclusive_runs().pop();
    if let Some(baseline) = &inconclusive_baseline {
        let text = format!("the baseline is inconclusive: {}", baseline.reasons.join("; "));
        output::print_labelled("warning", &text);
    }

    let simple = match (&args.seeds, lasting) {
        (None, None) => simple_schedules(&scenario, &plan.settings),
        _ => Vec::new(),
    };
    let schedules = simple.len() + seeds.clone().count();
    analysis::announce(&scenario, "about", schedules, args.analysis.workers.jobs());
    let results = Arc::new(Results {
        plan: plan.clone(),
        folder,
        file,
        json: JsonArgs { path: args.analysis.json.path.clone() },
        quiet: lasting.map(|it| it.quiet()),
        planned: schedules,
        bar: output::uneven_bar(schedules, "fuzzing"),
        shrinking: Lock::default(),
        finished: Lock::new(Some(BTreeMap::new())),
    });
    Arc::clone(&results).report_on_signal()?;
    let progress = Progress { args, results: &results, clock: &clock };
    let mut searches = progress.search(0, simple.iter(), |schedule| {
        let mut search = fuzz_simple(&plan, seeds.start, schedule, &open)?;
        // Only a passing baseline shows that a single fault is needed.
        search.found.iter_mut().for_each(|it| it.minimal &= inconclusive_baseline.is_none());
        Ok(search)
    })?;
    if !progress.must_stop(&searches) {
        let random = progress.search(simple.len(), seeds, |seed| {
            let stops_shrinking = || {
                results.shrinking.lock().insert(seed);
                progress.is_late()
            };
            match lasting {
                Some(lasting) => lasting.fuzz_seed(seed, &open, &stops_shrinking),
                None => fuzz_seed(&plan, seed, &searches, &open, &stops_shrinking),
            }
        })?;
        searches.extend(random);
    }
    results.bar.finish_and_clear();
    let count = counted(searches.len(), "schedule");
    output::print_message(&analysis::rate(&count, counter.executed(), clock.seconds()));
    let has_failed = progress.must_stop(&searches);
    let is_cut_short = !has_failed && searches.len() < schedules;
    results.finish(&searches, is_cut_short.then_some("--max-time"))?;
    Ok(u8::from(has_failed))
}

/// Runs schedules in parallel, until `--fail-fast` or `--max-time` ends the search.
struct Progress<'a> {
    args: &'a FuzzArgs,
    results: &'a Results,
    clock: &'a analysis::Clock,
}

impl Progress<'_> {
    fn is_late(&self) -> bool {
        self.args.max_time.is_some_and(|limit| self.clock.seconds() >= limit.as_secs_f64())
    }

    fn must_stop(&self, searches: &[Search]) -> bool {
        let has_failed = |it: &Search| it.found.is_some() || !it.inconclusive.is_empty();
        self.args.fail_fast && searches.iter().any(has_failed)
    }

    /// Returns the results in order, up to the first that stops the search, whatever the number of jobs.
    /// `earlier` schedules precede these.
    fn search<T: Send>(
        &self,
        earlier: usize,
        schedules: impl Iterator<Item = T> + Send,
        run: impl Fn(T) -> Result<Search, String> + Sync,
    ) -> Result<Vec<Search>, CliError> {
        let (last, mut results) = (AtomicUsize::new(usize::MAX), BTreeMap::new());
        // The first schedule always runs, because a search that tried nothing must not pass.
        let has_time = |index: usize| earlier + index == 0 || !self.is_late();
        harness_env::run_parallel(
            self.args.analysis.workers.jobs(),
            schedules.enumerate().take_while(|(index, _)| {
                *index <= last.load(Ordering::Relaxed) && has_time(*index)
            }),
            |(index, schedule)| {
                let result = run(schedule);
                if result.as_ref().is_ok_and(|it| self.must_stop(std::slice::from_ref(it))) {
                    last.fetch_min(index, Ordering::Relaxed);
                }
                (index, result)
            },
            |(index, result)| {
                output::advance(&self.results.bar);
                if let Ok(search) = &result {
                    self.results.add(earlier + index, search);
                }
                results.insert(index, result.map_err(CliError::Failed));
            },
        );
        results.into_values().take(last.into_inner().saturating_add(1)).collect()
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.results.bar.finish_and_clear();
    }
}
