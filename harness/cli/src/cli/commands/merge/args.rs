//! The arguments of `anatomy merge`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::JsonArgs;

#[derive(Args)]
pub struct MergeArgs {
    /// Result files of `sweep` or `cover`
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The file for the joined results, in which each run appears once
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
    #[command(flatten)]
    pub json: JsonArgs,
}
