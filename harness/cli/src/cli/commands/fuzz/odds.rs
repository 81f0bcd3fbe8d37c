//! `anatomy fuzz --odds`.

use super::args::FuzzArgs;
use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::value_parsers::check_run_count;
use crate::cli::{analysis, request};
use harness_explore::formats;
use harness_explore::fuzz::odds::{self, POPULATIONS, SEEDS_MIN};
use harness_report::terminal;

/// Estimates the probability that a scenario fails.
pub fn run(args: &FuzzArgs, engine: &Engine) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let settings = request::settings(&scenario, &args.set)?;
    if settings.recipe_texts().next().is_some() {
        return Err(CliError::Usage(
            "--odds reseeds runs itself, so it cannot be combined with a recipe".to_owned(),
        ));
    }
    let count = args.seeds().end - args.seeds().start;
    check_run_count(count).map_err(|why| CliError::Usage(format!("--seeds: {why}")))?;
    if count < SEEDS_MIN {
        let why = format!(
            "--seeds: --odds needs at least {SEEDS_MIN} seeds for its {POPULATIONS} populations"
        );
        return Err(CliError::Usage(why));
    }
    analysis::run(
        &scenario,
        &args.analysis,
        engine,
        ("odds.json", formats::ODDS),
        |runs, _| odds::estimate(runs, &settings, args.target, args.seeds()),
        terminal::odds,
    )
}
