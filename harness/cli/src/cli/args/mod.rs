//! The arguments of the command line, with a file for each command. Scripts rely on them: a renamed
//! command or option keeps its old name as an alias.
//!
//! The doc comments are the help, and the tables of options in the manual.

mod check;
mod compare;
mod completions;
mod cover;
mod cutsets;
mod explain;
mod export;
mod fuzz;
mod list;
mod merge;
mod new;
mod replay;
mod report;
mod run;
mod schema;
mod shared;
mod sweep;
mod verify;

use clap::{Parser, Subcommand};

use super::test::args::TestArgs;
pub use check::CheckArgs;
pub use compare::CompareArgs;
pub use completions::CompletionsArgs;
pub use cover::CoverArgs;
pub use cutsets::CutsetsArgs;
pub use explain::ExplainArgs;
pub use export::{ExportArgs, ExportCommand};
pub use fuzz::FuzzArgs;
pub use list::ListArgs;
pub use merge::MergeArgs;
pub use new::NewArgs;
pub use replay::ReplayArgs;
pub use report::ReportArgs;
pub use run::RunArgs;
pub use schema::{FileKind, SchemaArgs};
pub use shared::{AnalysisArgs, JsonArgs, RunOptions, WorkerArgs};
pub use sweep::SweepArgs;
pub use verify::VerifyArgs;

const ANSWER_NOTES: &str = "\
This command lets another job system execute runs. Only the key `scenario` is required:

  echo '{\"scenario\": \"quiet-etcd\", \"seed\": 1, \"set\": [\"etcd=3.4\"]}' | anatomy answer

The exit status is 0 for a complete outcome, and 2 if the input is wrong or the run panics. After \
any other status, retry the run. See docs/many-machines.md.";

/// Simulates a Kubernetes cluster to explain outages, and tests operators and real systems under faults.
#[derive(Parser)]
#[command(name = "anatomy", version, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Subcommand)]
pub enum Command {
    /// Test an unchanged Kubernetes operator, in any language, under injected faults
    Test(Box<TestArgs>),
    /// List the built-in scenarios with their acts, factors and levels
    List(ListArgs),
    /// Write a scenario file to start from
    New(NewArgs),
    /// Check a scenario file and its settings without running it
    Check(CheckArgs),
    /// Run a scenario and print what happened (the default command)
    Run(RunArgs),
    /// Repeat an earlier run and check that it is the same; if not, print the first different event
    Replay(ReplayArgs),
    /// Run a scenario with many seeds and write one line of JSON for each run
    Sweep(SweepArgs),
    /// Check that runs are deterministic: run each seed in two processes and compare the runs
    Verify(VerifyArgs),
    /// Find the single changes that would have prevented the outage of one run
    Explain(ExplainArgs),
    /// Find the minimal sets of conditions that cause the outage, and the fixes that prevent it
    #[command(alias = "lattice", mut_arg("cache", |arg| arg.alias("out")))]
    Cutsets(CutsetsArgs),
    /// Compare responses of the on-call staff (policies) over the same seeds
    #[command(alias = "league", mut_arg("cache", |arg| arg.alias("out")))]
    Compare(CompareArgs),
    /// Run a scenario with a small set of settings that contains every pair or triple of levels
    #[command(mut_arg("cache", |arg| arg.alias("runs")))]
    Cover(CoverArgs),
    /// Inject random faults into a healthy scenario, and shrink each failure to the faults it needs
    #[command(alias = "hunt", mut_arg("cache", |arg| arg.alias("out")))]
    Fuzz(FuzzArgs),
    /// Run a scenario and write a report as one self-contained HTML file
    Report(ReportArgs),
    /// Run a scenario and write the run in the format of another tool
    #[command(subcommand)]
    Export(ExportCommand),
    /// Print the JSON Schema of scenario files or of anatomy.toml, for editors
    Schema(SchemaArgs),
    /// Print a script that completes commands and options in a shell
    Completions(CompletionsArgs),
    /// Join result files of `sweep` or `cover`; fail if they disagree about a run
    Merge(MergeArgs),
    /// Read the settings of one run as JSON from standard input, and print its outcome as JSON
    #[command(after_help = ANSWER_NOTES)]
    Answer,
    /// Execute runs with a common beginning for an analysis
    #[command(hide = true)]
    AnswerFamily,
    /// Execute schedules for `anatomy test --through`
    #[command(hide = true)]
    TestWorker,
}
