//! The arguments of `anatomy check`.

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions};

#[derive(Args)]
pub struct CheckArgs {
    /// Built-in scenario name, or path to a scenario file
    pub scenario: String,
    #[command(flatten)]
    pub options: RunOptions,
    #[command(flatten)]
    pub json: JsonArgs,
}
