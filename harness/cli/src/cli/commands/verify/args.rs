//! The arguments of `anatomy verify`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions, WorkerArgs};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct VerifyArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Seeds to check: the first N, or the range A..B (B excluded). Required unless you pass
    /// --random or --against, which defaults to 0..5
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B", required_unless_present_any = ["random", "against"],
          value_parser = value_parsers::limited_seeds)]
    pub seeds: Option<Range<u64>>,
    /// Test anatomy itself: generate random scenarios (the first N, or the range A..B) and check
    /// the properties (laws) that must hold for every run
    #[arg(long, value_name = "N|A..B", conflicts_with_all = ["scenario", "set", "then", "until"],
          value_parser = value_parsers::count_or_range)]
    pub random: Option<Range<u64>>,
    /// Compare a simulated component with the real one, given as `etcd=PATH` or `kubernetes=DIR`:
    /// run each seed on both, and show what the clients saw
    #[arg(long, value_name = "NAME=PATH", conflicts_with = "random")]
    pub against: Option<String>,
    /// Check only that stories mention the planted causes, and save the scenarios where they do not
    #[arg(long, requires = "random")]
    pub stories: bool,
    /// Like --stories, but plant a pair of causes in every scenario and check `explain` on it
    #[arg(long, requires = "random", conflicts_with = "stories")]
    pub pairs: bool,
    /// Directory for the random scenarios that break a law
    #[arg(long, value_name = "DIR", default_value = ".anatomy/laws", requires = "random")]
    pub out: PathBuf,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
    #[command(flatten)]
    pub json: JsonArgs,
}
