//! The subcommands. Each is one module, with its arguments in `args.rs` if it has any.
//!
//! The doc comments of arguments become the help and the manual's option tables.

pub mod answer;
pub mod check;
pub mod compare;
pub mod completions;
pub mod cover;
pub mod cutsets;
pub mod explain;
pub mod export;
pub mod fuzz;
pub mod interactions;
mod junit;
pub mod list;
pub mod merge;
pub mod new;
pub mod replay;
pub mod report;
pub mod run;
pub mod schema;
pub mod search;
pub mod sweep;
pub mod test;
pub mod verify;

use clap::{Parser, Subcommand};

use check::args::CheckArgs;
use compare::args::CompareArgs;
use completions::args::CompletionsArgs;
use cover::args::CoverArgs;
use cutsets::args::CutsetsArgs;
use explain::args::ExplainArgs;
use export::args::ExportCommand;
use fuzz::args::FuzzArgs;
use interactions::args::InteractionsArgs;
use list::args::ListArgs;
use merge::args::MergeArgs;
use new::args::NewArgs;
use replay::args::ReplayArgs;
use report::args::ReportArgs;
use run::args::RunArgs;
use schema::args::SchemaArgs;
use search::args::SearchArgs;
use sweep::args::SweepArgs;
use test::args::TestArgs;
use verify::args::VerifyArgs;

const ANSWER_NOTES: &str = "\
This command lets another job system execute runs. Only the `scenario` key is required:

  echo '{\"scenario\": \"quiet-etcd\", \"seed\": 1, \"set\": [\"etcd=3.4\"]}' | anatomy answer

The exit status is 0 for a complete outcome, and 2 if the input is invalid or the run panics. \
After any other status, retry the run. See docs/outages/analyses.md.";

/// Runs your unchanged services in a deterministic simulation, and finds the faults that break them
#[derive(Parser)]
#[command(name = "anatomy", version, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Subcommand)]
pub enum Command {
    /// Search your services for faults that break them, with your own tests as the workload
    Search(Box<SearchArgs>),
    /// Test an unchanged Kubernetes operator, in any language, under injected faults
    Test(Box<TestArgs>),
    /// List the built-in scenarios with their acts, factors and levels
    List(ListArgs),
    /// Create a scenario file from a template
    New(NewArgs),
    /// Check a scenario file and its settings without running it
    Check(CheckArgs),
    /// Run a scenario and print what happened (the default command)
    Run(RunArgs),
    /// Repeat an earlier run and check that it is identical, or print the first event that differs
    Replay(ReplayArgs),
    /// Run a scenario with many seeds and write one JSON line per run
    Sweep(SweepArgs),
    /// Check that runs are deterministic: run each seed in two processes and compare the runs
    Verify(VerifyArgs),
    /// Find the single changes that would have prevented the outage of one run
    Explain(ExplainArgs),
    /// Find the minimal sets of conditions that cause the outage, and the fixes that prevent it
    Cutsets(CutsetsArgs),
    /// Compare incident response policies on the same seeds
    Compare(CompareArgs),
    /// Run a scenario with a small set of settings that contains every pair or triple of levels
    Cover(CoverArgs),
    /// Inject random faults into a healthy scenario, and shrink each failure to the faults it needs
    Fuzz(FuzzArgs),
    /// Find the faults and routine operations that cause an outage, alone or in pairs, and test fixes
    Interactions(InteractionsArgs),
    /// Run a scenario and write a report as one self-contained HTML file
    Report(ReportArgs),
    /// Run a scenario and export the run in another tool's format
    #[command(subcommand)]
    Export(ExportCommand),
    /// Print the JSON Schema for scenario files or anatomy.toml
    Schema(SchemaArgs),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Merge result files from `sweep` or `cover`, and fail if they disagree about a run
    Merge(MergeArgs),
    /// Read one run's settings as JSON from standard input, and print its outcome as JSON
    #[command(after_help = ANSWER_NOTES)]
    Answer,
    /// Execute an analysis's runs that share a prefix
    #[command(hide = true)]
    AnswerFamily,
    /// Execute schedules for `anatomy test --through`
    #[command(hide = true)]
    TestWorker,
}
