//! The arguments of `anatomy check`.

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions};

#[derive(Args)]
pub struct CheckArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    #[command(flatten)]
    pub options: RunOptions,
    #[command(flatten)]
    pub json: JsonArgs,
}
