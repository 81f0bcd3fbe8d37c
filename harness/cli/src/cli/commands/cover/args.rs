//! The arguments of `anatomy cover`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::args::AnalysisArgs;
use crate::cli::value_parsers::{self, Shard};

#[derive(Args)]
pub struct CoverArgs {
    /// Built-in scenario name, or path to a scenario file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Coverage strength: 2 covers all pairs of levels, and 3 all triples
    #[arg(short = 't', long, value_name = "2|3", default_value_t = 2,
          value_parser = clap::value_parser!(u8).range(2..=3))]
    pub strength: u8,
    /// Levels that must not occur together, in addition to the scenario's constraints, as in
    /// `linkerd=1.0.0,kubernetes=1.5`. Can be repeated
    #[arg(long, value_name = "FACTOR=LEVEL,..")]
    pub forbid: Vec<String>,
    /// Random seed for every run [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Split the runs into N shards and run only shard I, counting from 0. Combine the results with
    /// `anatomy merge`
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    /// Output file, with one JSON line per run
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}
