//! The arguments of `anatomy cover`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers::{self, Shard};

#[derive(Args)]
pub struct CoverArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The strength: 2 covers all pairs of levels, 3 all triples
    #[arg(short = 't', long, value_name = "2|3", default_value_t = 2,
          value_parser = clap::value_parser!(u8).range(2..=3))]
    pub strength: u8,
    /// Levels that must not occur together, in addition to the scenario's constraints, as in
    /// `linkerd=1.0.0,kubernetes=1.5`. Can be repeated
    #[arg(long, value_name = "FACTOR=LEVEL,..")]
    pub forbid: Vec<String>,
    /// Random seed of every run [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Divide the runs into N parts and execute only part I, counted from 0; `anatomy merge` joins
    /// the files of the parts
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    /// The file for the results, with one line of JSON for each run
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
