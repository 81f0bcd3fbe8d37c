//! The arguments of `anatomy report`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct ReportArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Another way to give the scenario
    #[arg(long, value_name = "SCENARIO", conflicts_with = "scenario")]
    pub run: Option<String>,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file for the report; with --open, the default is a temporary file
    #[arg(long, short, value_name = "FILE.html", required_unless_present = "open")]
    pub out: Option<PathBuf>,
    /// Open the report in the browser
    #[arg(long)]
    pub open: bool,
    /// Include the result of `anatomy explain` from this folder (its --cache)
    #[arg(long, value_name = "DIR")]
    pub explanation: Option<PathBuf>,
    /// Include all results of `anatomy cutsets` from this folder (its --cache)
    #[arg(long, alias = "lattice", value_name = "DIR")]
    pub cutsets: Option<PathBuf>,
    /// Include the result of `anatomy compare` from this folder (its --cache)
    #[arg(long, alias = "league", value_name = "DIR")]
    pub comparison: Option<PathBuf>,
    /// Include the map of `anatomy sweep --range` from this file (its --out)
    #[arg(long, value_name = "FILE.jsonl")]
    pub sweep: Option<PathBuf>,
    /// Also write a picture of the cluster in the middle of the outage
    #[arg(long, value_name = "FILE.svg")]
    pub picture: Option<PathBuf>,
    /// Also write a post-mortem in Markdown
    #[arg(long, value_name = "FILE.md")]
    pub markdown: Option<PathBuf>,
    #[command(flatten)]
    pub json: JsonArgs,
}
