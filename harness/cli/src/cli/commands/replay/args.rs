//! The arguments of `anatomy replay`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct ReplayArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    /// The seed of the run
    #[arg(long, value_name = "N", value_parser = value_parsers::seed)]
    pub seed: u64,
    /// The digest (hash) that the run printed: 32 hexadecimal digits, or at least the first 8. It
    /// is valid only for the build that printed it
    #[arg(long, value_name = "DIGEST", value_parser = value_parsers::digest)]
    pub digest: String,
    #[command(flatten)]
    pub options: RunOptions,
    /// Save the logs, the history, the timeline and the disks in this directory. It must be new,
    /// empty, or from an earlier --artifacts
    #[arg(long, value_name = "DIR")]
    pub artifacts: Option<PathBuf>,
    /// Print only whether the run is the same, without its summary
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the long page of `run --verbose`, even if the run differs
    #[arg(long, short, conflicts_with = "quiet")]
    pub verbose: bool,
    /// Print the long page without folding similar timeline entries
    #[arg(long, conflicts_with = "quiet")]
    pub full_timeline: bool,
    #[command(flatten)]
    pub json: JsonArgs,
}
