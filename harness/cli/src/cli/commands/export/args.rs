//! The arguments of `anatomy export`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::args::{JsonArgs, RunOptions};
use crate::cli::value_parsers;

#[derive(Subcommand)]
pub enum ExportCommand {
    /// Write a trace for Perfetto (FILE.pftrace) or Chrome's trace viewer (FILE.json)
    Trace(ExportArgs),
    /// Write the run as a Chaos Toolkit journal (FILE.json)
    Ctk(ExportArgs),
    /// Write the scenario as an experiment for Chaos Toolkit's `chaos run` (FILE.json)
    CtkExperiment(ExportArgs),
}

#[derive(Args)]
pub struct ExportArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// Output file. For a trace, the extension selects the format
    #[arg(long, short, value_name = "FILE")]
    pub out: PathBuf,
    #[command(flatten)]
    pub json: JsonArgs,
}
