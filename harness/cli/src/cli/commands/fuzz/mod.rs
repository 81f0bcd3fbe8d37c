//! `anatomy fuzz`: injects random faults and shrinks failing schedules. `odds` implements `--odds`.

pub mod args;
pub mod odds;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use indicatif::ProgressBar;

use crate::cli::error::CliError;
use crate::cli::{analysis, output, request};
use args::FuzzArgs;
use harness_explore::formats;
use harness_explore::fuzz::{
    LastingSearch, Plan, SavedFinding, Search, check_baseline, fuzz_seed_after, fuzz_simple,
    simple_schedules,
};
use harness_explore::runs::{Execute, RunCache, RunCounter, Runs};
use harness_explore::saved_scenario;
use harness_report::terminal::{self, counted};
use harness_scenario as scenario;
use harness_scenario::{Scenario, escape};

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
    analysis::check_replaceable("--cache", formats::FUZZ_RESULT, &folder.join(&file))?;
    args.analysis.json.check(formats::FUZZ_RESULT)?;
    // A run stops at the target severity, so another target needs other runs. Seeds are searched in
    // parallel and may generate the same text, so each has its own cache.
    let kept = folder.join(args.target.name());
    let (build, counter, clock) =
        (request::program_hash(), RunCounter::default(), analysis::Clock::start());
    let open = |changed: &Arc<Scenario>, seed: u64| {
        RunCache::open(&kept.join(seed.to_string()), changed, &build)
            .map(|cache| Runs::new(cache, execute, 1, &counter))
            .map_err(|error| error.to_string())
    };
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

    let simple = match (&args.seeds, lasting) {
        (None, None) => simple_schedules(&scenario, &plan.settings),
        _ => Vec::new(),
    };
    let schedules = simple.len() + seeds.clone().count();
    analysis::announce(&scenario, "about", schedules, args.analysis.workers.jobs());
    let bar = output::uneven_bar(schedules, "fuzzing");
    let progress = Progress { args, plan: &plan, folder: &folder, bar };
    let mut searches =
        progress.search(simple.iter(), |it| fuzz_simple(&plan, seeds.start, it, &open))?;
    if let Some(baseline) = itself.inconclusive_runs().first() {
        let text = format!("the baseline is inconclusive: {}", baseline.reasons.join("; "));
        progress.bar.suspend(|| output::print_labelled("warning", &text));
        // Only a passing baseline shows that a single fault is needed.
        searches.iter_mut().filter_map(|it| it.found.as_mut()).for_each(|it| it.minimal = false);
    }
    if !progress.must_stop(&searches) {
        let random = progress.search(seeds, |seed| match lasting {
            Some(lasting) => lasting.fuzz_seed(seed, &open),
            None => fuzz_seed_after(&plan, seed, &searches, &open),
        })?;
        searches.extend(random);
    }
    progress.bar.finish_and_clear();
    let count = counted(searches.len(), "schedule");
    output::print_message(&analysis::rate(&count, counter.executed(), clock.seconds()));
    let findings: Vec<SavedFinding> =
        searches.iter().map(|search| written(&plan, &folder, search)).collect::<Result<_, _>>()?;
    let stamped: Vec<_> = findings.iter().map(|one| formats::FUZZ_RESULT.stamp(one)).collect();
    let json = analysis::json(&stamped)?;
    analysis::save(&folder, &file, &json)?;
    args.analysis.json.print(&json, || match lasting {
        Some(lasting) => terminal::lasting_results(&scenario, &findings, lasting.quiet()),
        None => terminal::fuzz_results(&scenario, &findings),
    })?;
    Ok(u8::from(progress.must_stop(&searches)))
}

/// Runs schedules in parallel, and saves each finding at once, so that an interrupted search keeps it.
struct Progress<'a> {
    args: &'a FuzzArgs,
    plan: &'a Plan,
    folder: &'a Path,
    bar: ProgressBar,
}

impl Progress<'_> {
    fn must_stop(&self, searches: &[Search]) -> bool {
        let has_failed = |it: &Search| it.found.is_some() || !it.inconclusive.is_empty();
        self.args.fail_fast && searches.iter().any(has_failed)
    }

    /// Returns the results in order, up to the first that stops the search, whatever the number of jobs.
    fn search<T: Send>(
        &self,
        schedules: impl Iterator<Item = T> + Send,
        run: impl Fn(T) -> Result<Search, String> + Sync,
    ) -> Result<Vec<Search>, CliError> {
        let (last, mut results) = (AtomicUsize::new(usize::MAX), BTreeMap::new());
        harness_env::run_parallel(
            self.args.analysis.workers.jobs(),
            schedules.enumerate().take_while(|(index, _)| *index <= last.load(Ordering::Relaxed)),
            |(index, schedule)| {
                let result = run(schedule);
                if result.as_ref().is_ok_and(|it| self.must_stop(std::slice::from_ref(it))) {
                    last.fetch_min(index, Ordering::Relaxed);
                }
                (index, result)
            },
            |(index, result)| {
                output::advance(&self.bar);
                results.insert(
                    index,
                    result.map_err(CliError::Failed).and_then(|it| self.announce(it)),
                );
            },
        );
        results.into_values().take(last.into_inner().saturating_add(1)).collect()
    }

    fn announce(&self, search: Search) -> Result<Search, CliError> {
        if let Some(replay) = written(self.plan, self.folder, &search)?.replay {
            let line = escape::terminal(&format!("{} fails: {replay}", search.name()));
            self.bar.suspend(|| output::print_message(&format!("{line}\n")));
        }
        Ok(search)
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Saves a failing schedule as a scenario file.
fn written<'s>(
    plan: &Plan,
    folder: &Path,
    search: &'s Search,
) -> Result<SavedFinding<'s>, CliError> {
    let Some(found) = &search.found else {
        return Ok(SavedFinding { search, file: None, replay: None });
    };
    let name = match search.simple {
        Some(_) => search.name().replace(|it: char| !it.is_ascii_alphanumeric(), "-"),
        None => search.seed.to_string(),
    };
    // A target can list dozens of machines.
    let file = folder.join(format!("{}-{name:.120}.toml", plan.scenario.name));
    let file = saved_scenario::save(&file, &found.text)
        .map_err(|error| request::unwritable("--cache", &file, &error))?;
    let set = plan.settings.to_arguments(&plan.scenario);
    let replay = format!(
        "anatomy run {} --seed {}{set}",
        escape::shell(&file.to_string_lossy()),
        search.seed
    );
    Ok(SavedFinding { search, file: Some(file), replay: Some(replay) })
}
