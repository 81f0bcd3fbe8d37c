//! Builds the request for each cell of a sweep. All cells are checked before the first run.

use std::sync::Arc;

use super::args::SweepArgs;
use crate::cli::args::RunOptions;
use crate::cli::error::CliError;
use crate::cli::request;
use crate::cli::value_parsers::{Shard, check_run_count};
use harness_explore::sweep::{self, NumberRange, RunKey};
use harness_scenario::{Request, Scenario};

/// One combination of values.
pub struct Cell {
    /// The values, each after a space: ` workers=3 reaction=60`.
    pub values: String,
    pub request: Request,
    pub key: RunKey,
}

/// Parses the arguments of `--range`.
pub fn ranges(scenario: &Scenario, args: &SweepArgs) -> Result<Vec<NumberRange>, CliError> {
    let parse = |text: &String| {
        let wrong = |why| CliError::Usage(format!("--range {text}: {why}"));
        let range = NumberRange::parse(scenario, text).map_err(wrong)?;
        match args.options.set.iter().find(|given| range.is_set_by(given)) {
            Some(given) => Err(wrong(format!("--set {given} sets the same number; remove one"))),
            None => Ok(range),
        }
    };
    args.range.iter().map(parse).collect()
}

/// Returns the cells. A sweep without ranges has one.
pub fn cells(
    scenario: &Arc<Scenario>,
    ranges: &[NumberRange],
    args: &SweepArgs,
) -> Result<Vec<Cell>, CliError> {
    let wrong = |why| CliError::Usage(format!("--range: {why}"));
    let cells = sweep::cells(ranges).map_err(wrong)?;
    let (count, seeds) = (cells.len() as u64, args.seeds.end - args.seeds.start);
    check_run_count(Shard::size(args.shard, count.saturating_mul(seeds))).map_err(|why| {
        let cells = if ranges.is_empty() { String::new() } else { format!("{count} cells × ") };
        CliError::Usage(format!("--seeds: {cells}{seeds} seeds: {why}; split it with --shard"))
    })?;
    let without_ranges =
        request::request(scenario, &args.options, None).err().map(|one| one.text());
    let build = request::program_hash();
    let cell = |set: Vec<String>| {
        let values: String = set.iter().flat_map(|given| [" ", given]).collect();
        let set = [args.options.set.clone(), set].concat();
        match request::request(scenario, &RunOptions { set, ..args.options.clone() }, None) {
            Ok(request) => Ok(Cell { values, key: RunKey::of(&request, &build), request }),
            Err(error) if without_ranges == Some(error.text()) => Err(error),
            Err(CliError::Combination { why, .. }) => Err(wrong(format!("with{values}: {why}"))),
            Err(error) => Err(wrong(format!("with{values}: {}", error.text()))),
        }
    };
    cells.into_iter().map(cell).collect()
}
