//! The arguments of `anatomy compare`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;

#[derive(Args)]
pub struct CompareArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// A file with [[policy]] tables, or a folder of such files, in place of the built-in policies.
    /// The first policy is the reference for the others
    #[arg(long, value_name = "PATH")]
    pub policies: Option<PathBuf>,
    /// The first N seeds, or those from A up to, but not including, B. If the scenario has a rare
    /// event, the seeds for which it does not occur are skipped
    #[arg(long, value_name = "N|A..B", default_value = "0..40",
          value_parser = value_parsers::count_or_range)]
    pub seeds: Range<u64>,
    /// Also try mistakes in each step of the staff (left out, on the wrong target, at the wrong
    /// time, too short or too long), each with this many seeds
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub variants: usize,
    /// Set the level of a factor or the value of a number for all policies. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// For each seed, try other random numbers (luck) until the scenario's rare event occurs, which
    /// is a chance event that the outage needs. A seed is skipped after TRIES tries [default: 10]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
