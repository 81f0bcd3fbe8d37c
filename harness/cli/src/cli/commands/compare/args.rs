//! The arguments of `anatomy compare`.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;

#[derive(Args)]
pub struct CompareArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Use the [[policy]] tables in this file or directory instead of the built-in policies. The
    /// first policy is the reference for the others
    #[arg(long, value_name = "PATH")]
    pub policies: Option<PathBuf>,
    /// Seeds to run: the first N, or the range A..B (B excluded). If the scenario has a rare event,
    /// seeds without it are skipped
    #[arg(long, value_name = "N|A..B", default_value = "0..40",
          value_parser = value_parsers::limited_seeds)]
    pub seeds: Range<u64>,
    /// Also try mistakes in each responder step (skipped, wrong target, wrong time, too short or
    /// too long), with this many seeds each
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub variants: usize,
    /// Set a factor's level or a number's value for all policies. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Reseed each run until the scenario's rare event (a chance event that the outage needs)
    /// occurs. A seed is skipped after TRIES attempts [default: 10]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
