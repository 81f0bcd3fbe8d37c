//! The arguments of `anatomy sweep`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions, WorkerArgs};
use crate::cli::value_parsers::{self, Shard};

#[derive(Args)]
pub struct SweepArgs {
    /// Built-in scenario name, or path to a scenario file
    pub scenario: String,
    /// Seeds to run: the first N, or the range A..B (B excluded)
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B",
          value_parser = value_parsers::count_or_range)]
    pub seeds: Range<u64>,
    /// Vary one of the scenario's numbers, run every seed with each value, and print a map of where
    /// the system recovers. `workers=3..9:2` means 3, 5, 7 and 9, and `workers=3,4,8` is a list.
    /// Can be repeated, for up to 10,000 combinations
    #[arg(long, value_name = "NAME=FROM..TO:STEP")]
    pub range: Vec<String>,
    /// Split the runs into N shards and run only shard I, counting from 0. Combine the results with
    /// `anatomy merge`
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
    /// Output file. Runs that it already contains are skipped, so you can resume an interrupted
    /// sweep
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
    #[command(flatten)]
    pub json: JsonArgs,
}
