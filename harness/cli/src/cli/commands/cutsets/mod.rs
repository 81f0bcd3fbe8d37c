//! `anatomy cutsets`: finds the minimal cut sets of an outage.

pub mod args;

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::{analysis, request, search_luck};
use args::CutsetsArgs;
use harness_analysis::stats::Sprt;
use harness_explore::formats;
use harness_explore::scenario_cutsets::run_evaluator::DEFAULT_TEST;
use harness_explore::scenario_cutsets::{Plan, analyze_cut_sets};
use harness_report::terminal;
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, suggest};

/// Finds the minimal cut sets of a scenario.
pub fn run(args: &CutsetsArgs, engine: Engine) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let engine = &search_luck::apply(&scenario, args.search_luck, engine)?;
    let settings = request::settings(&scenario, &args.set)?;
    check_factors(&scenario, "--factors", args.factors.as_deref())?;
    check_factors(&scenario, "--force-steps", args.force_steps.as_deref())?;
    check_forced_level(&scenario, args.force_steps.as_deref())?;
    let plan = Plan {
        settings,
        // Any outage has at least this severity.
        target: if args.outage.is_some() { Severity::Degraded } else { args.target },
        factors: args.factors.clone(),
        force: args.force_steps.clone(),
        test: if args.strict { Sprt::default() } else { DEFAULT_TEST },
        budget: args.budget,
        barrier_search: args.barrier_search,
        fresh: args.confirm_seeds,
        costs: costs(&scenario, &args.cost)?,
        timing: args.time_windows,
    };
    analysis::run(
        &scenario,
        &args.analysis,
        engine,
        (&file(args), formats::CUT_SETS),
        |runs, _| {
            let run = (&plan.settings, scenario.seed);
            analysis::of_outage(runs, run, args.outage, || analyze_cut_sets(runs, &plan))
        },
        |found| terminal::cut_sets(&scenario, found),
    )
}

/// Returns the name of the result file: one for each target and each other combination of
/// arguments.
fn file(args: &CutsetsArgs) -> String {
    let CutsetsArgs { factors, force_steps: force, set, .. } = args;
    let target = args.outage.map_or(args.target.name().to_owned(), |n| format!("outage-{n}"));
    if factors.is_none() && force.is_none() && set.is_empty() {
        return format!("lattice-{target}.json");
    }
    let other = xxh3_64(format!("{factors:?} {force:?} {set:?}").as_bytes());
    format!("lattice-{target}-{:08x}.json", other as u32)
}

/// Parses `--cost`. `None` means that the factor cannot be changed.
fn costs(scenario: &Scenario, given: &[String]) -> Result<BTreeMap<String, Option<u64>>, CliError> {
    let one = |given: &String| {
        let expected = "expected FACTOR=N or FACTOR=never";
        let invalid = || CliError::Usage(format!("--cost {given}: {expected}"));
        let (name, cost) = given.split_once('=').ok_or_else(invalid)?;
        check_factors(scenario, "--cost", Some(&[name.to_owned()]))?;
        let cost = match cost {
            "never" => None,
            number => Some(number.parse::<u32>().map_err(|_| invalid())?.into()),
        };
        Ok((name.to_owned(), cost))
    };
    given.iter().map(one).collect()
}

/// Checks that the scenario has the factors or steps in `names`.
fn check_factors(
    scenario: &Scenario,
    option: &str,
    names: Option<&[String]>,
) -> Result<(), CliError> {
    let known = || scenario.factors.iter().map(|factor| factor.name.as_str());
    for name in names.into_iter().flatten() {
        let is_step = scenario.switched_step(name).is_some_and(|(_, step)| step.switch() == *name);
        if !is_step && !known().any(|factor| factor == name) {
            let help = suggest::allowed(name, known());
            let message =
                format!("{option} {name}: `{}` has no such factor; {help}", scenario.name);
            return Err(CliError::Usage(message));
        }
    }
    Ok(())
}

/// Checks that the factors in `names` have the level `forced`.
fn check_forced_level(scenario: &Scenario, names: Option<&[String]>) -> Result<(), CliError> {
    let has_level = |name: &str| {
        let factor = scenario.factors.iter().find(|factor| factor.name == name);
        factor.is_some_and(|factor| factor.levels.iter().any(|level| level == "forced"))
    };
    let allowed = scenario.factors.iter().map(|f| f.name.as_str()).filter(|name| has_level(name));
    match names.into_iter().flatten().find(|name| !has_level(name)) {
        Some(name) => {
            let help = suggest::allowed(name, allowed);
            let message = format!("--force-steps {name}: the factor has no level `forced`; {help}");
            Err(CliError::Usage(message))
        }
        None => Ok(()),
    }
}
