//! `anatomy explain`: finds the single changes that would have prevented an outage.

pub mod args;

use std::sync::Arc;

use serde::Serialize;

use crate::cli::args::RunOptions;
use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::{analysis, request};
use args::ExplainArgs;
use harness_explore::counterfactual::Explanation;
use harness_explore::explain::{Plan, explain};
use harness_explore::formats;
use harness_explore::runs::{Extent, ProgressReporter, RunQuery, RunSummary, Runs};
use harness_explore::sealing::{self, Sealing};
use harness_report::terminal;

/// The content of `explanation.json`.
#[derive(Serialize)]
struct Explained {
    #[serde(flatten)]
    explanation: Explanation,
    #[serde(skip_serializing_if = "Option::is_none")]
    sealing: Option<Sealing>,
    #[serde(skip)]
    base: Arc<RunSummary>,
}

/// Explains one run.
pub fn run(args: &ExplainArgs, engine: &Engine) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let options = RunOptions { set: args.set.clone(), then: args.then.clone(), until: None };
    let request = request::request(&scenario, &options, args.seed)?;
    // A level of the recipe would replace that of each counterfactual.
    let mut recipe = request.settings.recipe(&scenario).into_iter().flatten();
    if let Some(change) = recipe.find(|change| !change.is_luck()) {
        let given = change.text(&scenario);
        let message =
            format!("--then {given}: `explain` supports only reseeding (TIME=luck:N); use --set");
        return Err(CliError::Usage(message));
    }
    let actors = harness_world::actors::groups(&request);
    let plan = Plan {
        settings: request.settings,
        seed: request.seed,
        target: args.target,
        pairs: args.necessity_seeds,
        timing: args.time_windows,
    };
    let analyse = |runs: &Runs<'_>, _: &dyn ProgressReporter| {
        let found = explain(runs, &plan)?;
        let run = (&plan.settings, plan.seed);
        let find = |futures| {
            let find = || sealing::find(runs, run, found.target, futures, &actors);
            analysis::of_outage(runs, run, args.outage, find)
        };
        let sealing = args.sealed.map_or(Ok(None), find)?;
        let explanation = Explanation { skipped: runs.skipped(), stats: runs.stats(), ..found };
        let query = RunQuery::new(plan.settings.clone(), plan.seed, Extent::FullRun);
        let base = runs.reference("original run", &query)?;
        Ok::<_, CliError>(Explained { explanation, sealing, base })
    };
    let render = |Explained { explanation, sealing, base }: &Explained| {
        let cache = analysis::folder(&args.analysis);
        let page = match args.verbose && !base.shows_nothing() {
            true => terminal::explained(&scenario, explanation),
            false => {
                terminal::explanation_screen(&scenario, base, explanation, &cache.to_string_lossy())
            }
        };
        let more = sealing.as_ref().map(|found| terminal::sealing(&scenario, found));
        [Some(page), more].into_iter().flatten().collect::<Vec<_>>().join("\n")
    };
    let file = ("explanation.json", formats::EXPLANATION);
    analysis::run(&scenario, &args.analysis, engine, file, analyse, render)
}
