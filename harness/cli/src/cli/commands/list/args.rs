//! The arguments of `anatomy list`.

use clap::Args;

use crate::cli::args::JsonArgs;

#[derive(Args)]
pub struct ListArgs {
    /// Show only this scenario (a built-in name or a file path)
    pub scenario: Option<String>,
    #[command(flatten)]
    pub json: JsonArgs,
}
