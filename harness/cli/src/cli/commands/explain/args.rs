//! The arguments of `anatomy explain`.

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;
use harness_scenario::outcome::Severity;

const NOTES: &str = "\
The command repeats the run without each step, and with each factor at another level. It then \
tests the changes that prevent the outage with other seeds, to rule out chance. Further runs show \
how two causes interact, which feedback loop sustains the outage, and what ends it.

See docs/outages/analyses.md, and docs/outages/what-if.md for --then and --sealed.";

#[derive(Args)]
#[command(after_help = NOTES)]
#[command(mut_arg("cache", |arg| arg.alias("out")))]
pub struct ExplainArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Set the level of a factor or the value of a number; `anatomy list SCENARIO` shows both.
    /// `FACTOR=LEVEL@14:40` also moves the factor's steps to that time. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Explain the run that switches to other random numbers (luck) at this time, as in
    /// `14:26=luck:3`. Can be repeated
    #[arg(long, value_name = "TIME=luck:N")]
    pub then: Vec<String>,
    /// The severity to explain: degraded, partial, total or data-loss [default: that of the run]
    #[arg(long, value_name = "SEVERITY", value_parser = value_parsers::target)]
    pub target: Option<Severity>,
    /// Also run this many seeds with and without each factor, to count how often the factor is
    /// necessary for the outage and how often it is sufficient
    #[arg(long, alias = "pairs", default_value_t = 0, value_name = "N")]
    pub necessity_seeds: usize,
    /// Also move each step that has a factor to other times, to find the times at which it leads to
    /// the outage (needs many runs)
    #[arg(long, alias = "timing")]
    pub time_windows: bool,
    /// Also find when the outage was sealed (became unavoidable), whose random numbers decided it,
    /// and until when each action would have helped (needs many runs). A future is a continuation
    /// of the run with other random numbers, and each conclusion rests on FUTURES of them [default:
    /// 10]
    #[arg(long, value_name = "FUTURES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub sealed: Option<usize>,
    /// With --sealed: study one outage in place of a severity. N is its number in the verdict of
    /// `anatomy run` with the same seed and settings
    #[arg(long, value_name = "N", requires = "sealed", conflicts_with = "target")]
    pub outage: Option<usize>,
    /// Print the long page, with every experiment and its replay command
    #[arg(long, short)]
    pub verbose: bool,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
