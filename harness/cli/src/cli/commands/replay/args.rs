//! The arguments of `anatomy replay`.

use clap::Args;

use crate::cli::args::{JsonArgs, OutputArgs, RunOptions};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct ReplayArgs {
    /// Built-in scenario name, or path to a scenario file
    pub scenario: String,
    /// The original run's seed
    #[arg(long, value_name = "N", value_parser = value_parsers::seed)]
    pub seed: u64,
    /// The digest (hash) that the run printed: 32 hexadecimal digits, or at least the first 8. It
    /// is valid only for the build that printed it. Without it, the run is repeated but not compared
    #[arg(long, value_name = "DIGEST", value_parser = value_parsers::digest)]
    pub digest: Option<String>,
    #[command(flatten)]
    pub options: RunOptions,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub json: JsonArgs,
}
