//! The arguments of `anatomy merge`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::JsonArgs;

#[derive(Args)]
pub struct MergeArgs {
    /// Result files from `sweep` or `cover`
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Output file. Duplicate runs are written once
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
    #[command(flatten)]
    pub json: JsonArgs,
}
