//! `anatomy explain`.

use super::args::{ExplainArgs, RunOptions};
use super::engine::Engine;
use super::error::CliError;
use super::{analysis, request};
use harness_explore::counterfactual::{Plan, explain};
use harness_explore::formats;
use harness_report::terminal;

/// Explains one run.
pub fn run(args: &ExplainArgs, engine: &Engine) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let options = RunOptions { set: args.set.clone(), ..RunOptions::default() };
    let request = request::request(&scenario, &options, args.seed)?;
    let plan = Plan {
        settings: request.settings,
        seed: request.seed,
        target: args.target,
        pairs: args.necessity_seeds,
        timing: args.time_windows,
    };
    analysis::run(
        &scenario,
        &args.analysis,
        engine,
        ("explanation.json", formats::EXPLANATION),
        |runs, _| explain(runs, &plan),
        |explanation| terminal::explained(&scenario, explanation),
    )
}
