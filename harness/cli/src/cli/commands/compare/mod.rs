//! `anatomy compare`: compares response policies over the same seeds.

pub mod args;

use std::sync::Arc;

use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::{analysis, request, search_luck};
use args::CompareArgs;
use harness_explore::formats;
use harness_explore::response::{compare_policies, evaluate_variants, policy};
use harness_explore::runs::{ProgressReporter, Runs};
use harness_report::terminal;
use harness_scenario as scenario;
use harness_scenario::Scenario;

/// Compares policies for operators.
pub fn run(args: &CompareArgs, engine: Engine) -> Result<u8, CliError> {
    let source = scenario::source(&args.scenario)?;
    let scenario = request::scenario(&args.scenario)?;
    let engine = &search_luck::apply(&scenario, args.search_luck, engine)?;
    let settings = request::settings(&scenario, &args.set)?;
    let policies = match &args.policies {
        Some(folder) => policy::of_folder(folder).map_err(|e| CliError::Usage(e.to_string()))?,
        None => policy::built_in(&scenario),
    };
    for policy in &policies {
        let settings = policy.settings(&scenario, &settings).map_err(CliError::Usage)?;
        request::check_constraints(&scenario, &settings, &format!("policy `{}`", policy.name))?;
    }
    let folder = analysis::folder(&args.analysis).join("variants");
    if args.variants > 0 {
        analysis::protect_secrets(&folder, &scenario)?;
    }
    let analyse = |runs: &Runs<'_>, progress: &dyn ProgressReporter| {
        let mut found = compare_policies(runs, &settings, &policies, args.seeds.clone())?;
        if args.variants > 0 {
            let open = |changed: &Arc<Scenario>| {
                analysis::runs(changed, &args.analysis, engine, progress)
                    .map_err(|error| error.text())
            };
            let seeds: Vec<u64> = found.seeds.iter().copied().take(args.variants).collect();
            found.variants = evaluate_variants(runs, &open, &source, &settings, &seeds, &folder)?;
        }
        found.skipped = runs.skipped();
        Ok::<_, String>(found)
    };
    analysis::run(
        &scenario,
        &args.analysis,
        engine,
        ("league.json", formats::COMPARISON),
        analyse,
        terminal::comparison,
    )
}
