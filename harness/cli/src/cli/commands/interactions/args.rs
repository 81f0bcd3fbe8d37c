//! The arguments of `anatomy interactions`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::gate::FailOn;
use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;

#[derive(Args)]
pub struct InteractionsArgs {
    /// Built-in scenario name, or path to a scenario file. It must meet its objectives without
    /// injected faults
    pub scenario: String,
    /// List the candidates (the faults and routine operations to try) without running them
    #[arg(long, conflicts_with_all = ["html", "against", "fail_on", "junit", "markdown"])]
    pub list: bool,
    /// Try only the candidates that match a kind (`drain`), a target (`node-1`) or both
    /// (`drain:node-1`). Takes a comma-separated list, and can be repeated
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Skip matching candidates. Takes the same patterns as --only
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    pub skip: Vec<String>,
    /// The maximum number of targets for each kind of candidate
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = value_parsers::tries)]
    pub targets: usize,
    /// The maximum number of pairs to run, counting each order; 0 tries only single faults [default:
    /// the scenario's `pair-budget`, or every pair of kinds plus 100]
    #[arg(long, value_name = "N")]
    pub budget: Option<u32>,
    /// The time between the starts of the two candidates in a pair
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = seconds::<0>)]
    pub gap: u64,
    /// How long a run continues after the second candidate starts
    #[arg(long, value_name = "DURATION", default_value = "80s", value_parser = seconds::<10>)]
    pub window: u64,
    /// The smallest excess loss (the lost time with both, minus each alone) that counts as an
    /// interaction, and the smallest loss that counts for a single fault
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = value_parsers::timeout)]
    pub min_excess: Duration,
    /// The number of top pairs to confirm, explain and fix, and likewise of single faults
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parsers::tries)]
    pub top: usize,
    /// The number of fresh seeds for each finding and fix. More than half must show the finding
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parsers::tries)]
    pub confirm: usize,
    /// Random seed for the search. Confirmation runs use the following seeds [default: the
    /// scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Set a factor's level or a number's value; `anatomy list SCENARIO` shows both. Can be
    /// repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Write the HTML report with the heat map to this file [default: report.html beside the saved
    /// pairs]
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Do not test manifest edits for the findings
    #[arg(long)]
    pub no_fixes: bool,
    /// The version to compare with: its manifests (a file or directory), its scenario file, or its
    /// --json result. A search then labels each finding fixed, still failing or new
    #[arg(long, value_name = "FILE", required_if_eq("fail_on", "worse"))]
    pub against: Option<PathBuf>,
    /// Exit with status 1 on `any` finding, or if a change of the manifests is `worse`: its deploy fails or loses
    /// requests, or a workload tolerates a rollout, a crash, a drain or a node loss worse than before.
    /// `worse` runs no search, and needs --against
    #[arg(long, value_name = "WHICH")]
    pub fail_on: Option<FailOn>,
    /// Write the findings or the comparison to this file as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// With `--fail-on worse`, write the comparison to this file as Markdown for a pull request
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

fn seconds<const MIN: u64>(text: &str) -> Result<u64, String> {
    let time = harness_scenario::parse_duration(text).filter(|it| it.subsec_nanos() == 0);
    let seconds = time.map(|it| it.as_secs()).filter(|it| (MIN..=3600).contains(it));
    seconds.ok_or_else(|| format!("expected whole seconds from {MIN}s to 1h, for example 90s"))
}
