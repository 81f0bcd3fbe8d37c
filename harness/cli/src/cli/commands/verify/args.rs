//! The arguments of `anatomy verify`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions, WorkerArgs};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct VerifyArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The seeds to check: the first N, or those from A up to, but not including, B. Required,
    /// except with --random and with --against, whose default is 0..5
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B", required_unless_present_any = ["random", "against"],
          value_parser = value_parsers::count_or_range)]
    pub seeds: Option<Range<u64>>,
    /// Test anatomy itself: generate the first N random scenarios, or those with the numbers from A
    /// up to B, and check the laws that must hold for every run
    #[arg(long, value_name = "N|A..B", conflicts_with_all = ["scenario", "set", "then", "until"],
          value_parser = value_parsers::count_or_range)]
    pub random: Option<Range<u64>>,
    /// Compare a simulated part with the real one, given as `etcd=PATH` or `kubernetes=FOLDER`: run
    /// each seed on both, and show what the clients saw
    #[arg(long, value_name = "NAME=PATH", conflicts_with = "random")]
    pub against: Option<String>,
    /// Check only the stories of planted steps, and save the scenarios with incomplete stories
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
