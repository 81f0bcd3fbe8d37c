//! The arguments of `anatomy explain`.

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;
use harness_scenario::outcome::Severity;

const NOTES: &str = "\
Repeats the run without each step, and with each factor at another level. It then tests the \
changes that prevent the outage with other seeds, to rule out chance. Further runs show how two \
causes interact, which feedback loop sustains the outage, and what ends it.

See docs/outages/analyses.md.";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct ExplainArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Set a factor's level or a number's value; `anatomy list SCENARIO` shows both.
    /// `FACTOR=LEVEL@14:40` also moves the factor's steps to that time. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Explain a run that is reseeded at this time, as in `14:26=luck:3`. Can be repeated
    #[arg(long, value_name = "TIME=luck:N")]
    pub then: Vec<String>,
    /// The severity to explain: degraded, partial, total or data-loss [default: the run's severity]
    #[arg(long, value_name = "SEVERITY", value_parser = value_parsers::target)]
    pub target: Option<Severity>,
    /// Also run this many seeds with and without each factor, to count how often the factor is
    /// necessary for the outage and how often it is sufficient
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub necessity_seeds: usize,
    /// Also reschedule each step that has a factor, to find the time window in which it causes the
    /// outage (needs many runs)
    #[arg(long)]
    pub time_windows: bool,
    /// Also find when the outage became unavoidable (sealed), which actor's randomness decided it,
    /// and the last moment at which each action would have helped (needs many runs). Each
    /// conclusion is based on FUTURES reseeded continuations of the run [default: 10]
    #[arg(long, value_name = "FUTURES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub sealed: Option<usize>,
    /// With --sealed: analyse one outage instead of a severity. N is its number in the verdict of
    /// `anatomy run` with the same seed and settings
    #[arg(long, value_name = "N", requires = "sealed", conflicts_with = "target")]
    pub outage: Option<usize>,
    /// Print the full report, with every experiment and its replay command
    #[arg(long, short)]
    pub verbose: bool,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
