//! The arguments of `anatomy sweep`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions, WorkerArgs};
use crate::cli::value_parsers::{self, Shard};

#[derive(Args)]
pub struct SweepArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    /// The first N seeds, or those from A up to, but not including, B
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B",
          value_parser = value_parsers::count_or_range)]
    pub seeds: Range<u64>,
    /// Run every seed with each of these values of one of the scenario's numbers, and print a map
    /// that shows where the system recovers. `workers=3..9:2` means 3, 5, 7 and 9, and
    /// `workers=3,4,8` is a list. Can be repeated, for up to 10,000 combinations
    #[arg(long, value_name = "NAME=FROM..TO:STEP")]
    pub range: Vec<String>,
    /// Divide the runs into N parts and execute only part I, counted from 0; `anatomy merge` joins
    /// the files of the parts
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file for the results. Runs that it already contains are skipped, so you can continue an
    /// interrupted sweep
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
    #[command(flatten)]
    pub json: JsonArgs,
}
