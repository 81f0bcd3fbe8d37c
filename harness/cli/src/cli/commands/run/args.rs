//! The arguments of `anatomy run`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::{OutputArgs, RunOptions, WorkerArgs};
use crate::cli::{inspection, value_parsers};
use harness_report::export::Period;

const NOTES: &str = "\
Prints a one-screen summary with the severity: ok, degraded, partial, \
total or data-loss. The exit status is 0 however severe the outage is, and 1 if the run violates \
an invariant or is inconclusive.

See docs/outages/verdict.md for the output, docs/outages/analyses.md for --then and the searches, \
and docs/real-programs/debugging.md for --artifacts, --exec and --attach.";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct RunArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// Write the outcome as JSON to this file; `-` prints the JSON instead of the usual output
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write every event to this file, one JSON line each
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Write the clients' operation history to this file, as JSON for elle-cli
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// When the run stops, run a shell command on a machine or in a pod, and print its output
    /// instead of the verdict. Needs real programs. Can be repeated
    #[arg(long, value_name = "MACHINE=COMMAND", value_parser = inspection::parse_exec,
          conflicts_with_all = ["json", "history", "open", "success_ratio"])]
    pub exec: Vec<(String, String)>,
    /// When the run stops, print the stacks of a machine's or pod's processes with gdb, instead of
    /// the verdict. A COMMAND replaces gdb, and runs on the host with each process in `$PID`. Can
    /// be repeated
    #[arg(long, value_name = "MACHINE[=COMMAND]", value_parser = inspection::parse_attach,
          conflicts_with_all = ["json", "history", "open", "success_ratio"])]
    pub attach: Vec<(String, String)>,
    /// Write a report to a temporary file and open it in the browser
    #[arg(long)]
    pub open: bool,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Print only the success ratio of a journey (a kind of user request). PERIOD is `worst` (its
    /// worst ten seconds, the default), `first-minute` or `last-minute`
    #[arg(long, value_name = "JOURNEY[@PERIOD]", conflicts_with_all = ["quiet", "json"],
          value_parser = value_parsers::journey_period)]
    pub success_ratio: Option<(String, Period)>,
    /// Reseed the run until the scenario's rare event occurs, and show that run. The rare event is
    /// a chance event that the outage needs, such as a lost race. Fails after TRIES attempts
    /// [default: 100]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "100", value_parser = value_parsers::tries, group = "search")]
    pub search_luck: Option<usize>,
    /// Try successive seeds until a run matches the scenario's recorded phases, and show that run.
    /// Starts at --seed, and fails after TRIES seeds [default: 1000]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "1000", value_parser = value_parsers::tries, group = "search")]
    pub search_seed: Option<usize>,
    /// Cache directory for the search's runs [default: .anatomy]
    #[arg(long, value_name = "DIR", requires = "search")]
    pub cache: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Search workers")]
    pub workers: WorkerArgs,
}
