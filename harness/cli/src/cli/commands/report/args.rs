//! The arguments of `anatomy report`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{JsonArgs, RunOptions};
use crate::cli::value_parsers;

#[derive(Args)]
pub struct ReportArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Alternative to the SCENARIO argument
    #[arg(long, value_name = "SCENARIO", conflicts_with = "scenario")]
    pub run: Option<String>,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// Output file. With --open, defaults to a temporary file
    #[arg(long, short, value_name = "FILE.html", required_unless_present = "open")]
    pub out: Option<PathBuf>,
    /// Open the report in the browser
    #[arg(long)]
    pub open: bool,
    /// Include the `anatomy explain` result from this cache directory
    #[arg(long, value_name = "DIR")]
    pub explanation: Option<PathBuf>,
    /// Include all `anatomy cutsets` results from this cache directory
    #[arg(long, value_name = "DIR")]
    pub cutsets: Option<PathBuf>,
    /// Include the `anatomy compare` result from this cache directory
    #[arg(long, value_name = "DIR")]
    pub comparison: Option<PathBuf>,
    /// Include the recovery map from this `anatomy sweep --range` output file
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
