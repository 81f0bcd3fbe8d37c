//! `anatomy fuzz`: injects random faults and shrinks failing schedules. `odds` implements `--odds`.

pub mod args;
pub mod odds;

use std::path::Path;
use std::sync::Arc;

use crate::cli::error::CliError;
use crate::cli::{analysis, output, request};
use args::FuzzArgs;
use harness_explore::formats;
use harness_explore::fuzz::{LastingSearch, Plan, SavedFinding, Search, check_baseline, fuzz_seed};
use harness_explore::runs::{Execute, RunCache, RunCounter, Runs};
use harness_report::terminal;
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
    check_baseline(&plan, args.seeds.start, &itself).map_err(|why| {
        CliError::Failed(format!(
            "cannot fuzz `{}`: it fails without injected faults: {why}",
            scenario.name
        ))
    })?;
    if let Some(lasting) = lasting {
        lasting.check_quiet_time(args.seeds.start, &itself).map_err(wrong)?;
    }

    let bar = output::bar(args.seeds.clone().count(), "fuzzing");
    let (mut searches, mut failed) = (Vec::new(), None);
    harness_env::run_parallel(
        args.analysis.workers.jobs(),
        args.seeds.clone(),
        |seed| match lasting {
            Some(lasting) => lasting.fuzz_seed(seed, &open),
            None => fuzz_seed(&plan, seed, &open),
        },
        |searched| {
            output::advance(&bar);
            match searched {
                Ok(search) => searches.push(search),
                Err(why) => failed = failed.take().or(Some(why)),
            }
        },
    );
    bar.finish_and_clear();
    if let Some(why) = failed {
        return Err(CliError::Failed(why));
    }
    let seeds = format!("{} seeds", searches.len());
    output::print_message(&analysis::rate(&seeds, counter.executed(), clock.seconds()));
    searches.sort_by_key(|search: &Search| search.seed);
    let findings: Vec<SavedFinding> =
        searches.iter().map(|search| written(&plan, &folder, search)).collect::<Result<_, _>>()?;
    let stamped: Vec<_> = findings.iter().map(|one| formats::FUZZ_RESULT.stamp(one)).collect();
    let json = analysis::json(&stamped)?;
    analysis::save(&folder, &file, &json)?;
    args.analysis.json.print(&json, || match lasting {
        Some(lasting) => terminal::lasting_results(&scenario, &findings, lasting.quiet()),
        None => terminal::fuzz_results(&scenario, &findings),
    })?;
    Ok(0)
}

/// Saves the failure of a seed as a scenario file.
fn written<'s>(
    plan: &Plan,
    folder: &Path,
    search: &'s Search,
) -> Result<SavedFinding<'s>, CliError> {
    let Some(found) = &search.found else {
        return Ok(SavedFinding { search, file: None, replay: None });
    };
    let file = folder.join(format!("{}-{}.toml", plan.scenario.name, search.seed));
    if let Ok(text) = scenario::read_text(&file) {
        let newer = |error| CliError::Usage(format!("--cache {}: {error}", file.display()));
        scenario::Format::SCENARIO.of_toml(&text).map_err(newer)?;
    }
    output::write(&file, found.text.as_bytes())
        .map_err(|error| request::unwritable("--cache", &file, &error))?;
    let set = plan.settings.to_arguments(&plan.scenario);
    let replay = format!(
        "anatomy run {} --seed {}{set}",
        escape::shell(&file.to_string_lossy()),
        search.seed
    );
    Ok(SavedFinding { search, file: Some(file), replay: Some(replay) })
}
