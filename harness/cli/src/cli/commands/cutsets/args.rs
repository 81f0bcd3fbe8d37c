//! The arguments of `anatomy cutsets`.

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers;
use harness_analysis::cutsets::BarrierSearch;
use harness_scenario::outcome::Severity;

const NOTES: &str = "\
Runs combinations of levels (cells) with several seeds each. A minimal cut set is a set of \
conditions that together cause the outage, and that are all necessary. A fix is a set of changes \
that breaks every cut set. See docs/outages/analyses.md.";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct CutsetsArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The severity that counts as a failure: degraded, partial, total or data-loss
    #[arg(long, value_name = "SEVERITY", default_value = "total",
          value_parser = value_parsers::target)]
    pub target: Severity,
    /// Find the causes of one outage instead of a severity. N is its number in the verdict of
    /// `anatomy run` with the same settings
    #[arg(long, value_name = "N", conflicts_with = "target")]
    pub outage: Option<usize>,
    /// The factors to vary; `step.3` is the third step in the file [default: all factors with two
    /// or more levels, or all steps if there is no such factor]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',')]
    pub factors: Option<Vec<String>>,
    /// In a second search, run these factors' steps even if responders see no symptom. This shows
    /// what makes the steps themselves harmful [default: the `human` factors in the first search's
    /// cut sets]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',')]
    pub force_steps: Option<Vec<String>>,
    /// Set a factor's level or a number's value; `anatomy list SCENARIO` shows both. If the search
    /// varies the factor, this level is used wherever the factor is present. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Count a combination as failing even if only one seed in five fails; this needs about nine
    /// times as many runs
    #[arg(long)]
    pub strict: bool,
    /// The maximum number of combinations that each search evaluates
    #[arg(long, default_value_t = 200, value_name = "N")]
    pub budget: usize,
    /// How thoroughly to search for factors that prevent the outage (barriers): minimal,
    /// cut-sets, safe-sets or exhaustive
    #[arg(long, value_name = "HOW", default_value = "cut-sets",
          value_parser = value_parsers::barrier_search)]
    pub barrier_search: BarrierSearch,
    /// The minimum number of new seeds that confirm each result; more seeds narrow the printed
    /// bounds
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub confirm_seeds: usize,
    /// The cost of changing a factor, used to rank fixes: an integer, or `never` if the factor
    /// cannot be changed. Can be repeated [default: 1]
    #[arg(long, value_name = "FACTOR=N")]
    pub cost: Vec<String>,
    /// For each cut set, also find the times at which the steps lead to the outage (needs many
    /// runs)
    #[arg(long)]
    pub time_windows: bool,
    /// Reseed each run until the scenario's rare event (a chance event that the outage needs)
    /// occurs. A seed is skipped after TRIES attempts [default: 10]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
