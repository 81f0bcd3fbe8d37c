//! The arguments of `anatomy list`.

use clap::Args;

use crate::cli::args::JsonArgs;

#[derive(Args)]
pub struct ListArgs {
    /// Show only this scenario: the name of a built-in one, or the path of a file
    pub scenario: Option<String>,
    #[command(flatten)]
    pub json: JsonArgs,
}
