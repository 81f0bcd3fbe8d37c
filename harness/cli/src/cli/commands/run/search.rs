//! The options `--search-luck` and `--search-seed`.

use super::args::RunArgs;
use crate::cli::analysis::{self, Bar, Clock};
use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::search_luck::rare_event;
use crate::cli::{output, request};
use harness_explore::runs::{RunCache, luck_search, seed_search};
use harness_scenario::{Request, Settings, escape};

/// Returns the settings of the first try with the rare event, and prints the number of tries.
pub fn search(
    args: &RunArgs,
    request: &Request,
    tries_max: usize,
    engine: &Engine,
) -> Result<Settings, CliError> {
    let event = rare_event(&request.scenario)?;
    let (progress, clock) = (Bar::default(), Clock::start());
    let runs = engine.runs(open_cache(args, request)?, args.workers.jobs(), &progress);
    let found = luck_search::search(&runs, &[(&request.settings, request.seed)], tries_max);
    let Some(found) = found.map_err(CliError::Failed)?.remove(0) else {
        let message =
            format!("the rare event did not occur in {tries_max} attempts: {}", event.doc);
        return Err(CliError::Failed(message));
    };
    let is_new = |change: &&str| !request.settings.recipe_texts().any(|known| known == *change);
    let luck = match found.settings.recipe_texts().find(is_new) {
        Some(change) => format!("--then {}", escape::terminal(&escape::shell(change))),
        None => "no reseeding".to_owned(),
    };
    let tries = format!("the rare event occurs on attempt {}, with {luck}", found.tries);
    output::print_message(&analysis::rate(&tries, runs.stats().executed, clock.seconds()));
    Ok(found.settings)
}

/// Returns the first seed from that of the request on with the recorded phases, and prints it.
pub fn search_seed(
    args: &RunArgs,
    request: &Request,
    tries: usize,
    engine: &Engine,
) -> Result<u64, CliError> {
    if request.scenario.phases.is_empty() {
        let name = &request.scenario.name;
        return Err(CliError::Usage(format!("--search-seed: `{name}` has no [[phase]]")));
    }
    let (progress, clock) = (Bar::default(), Clock::start());
    let runs = engine.runs(open_cache(args, request)?, args.workers.jobs(), &progress);
    let seeds = request.seed..request.seed.saturating_add(tries as u64);
    let missing =
        format!("no seed from {} to {} matches the recorded phases", seeds.start, seeds.end - 1);
    let seed = seed_search::search(&runs, &request.settings, seeds)?.ok_or(missing)?;
    let text = format!("seed {seed} matches the recorded phases");
    output::print_message(&analysis::rate(&text, runs.stats().executed, clock.seconds()));
    Ok(seed)
}

fn open_cache(args: &RunArgs, request: &Request) -> Result<RunCache, CliError> {
    let folder = args.cache.clone().unwrap_or_else(|| analysis::FOLDER.into());
    RunCache::open(&folder, &request.scenario, &request::program_hash())
        .map_err(|error| CliError::Usage(error.to_string()))
}
