//! `anatomy verify --against`: the simulated etcd or control plane beside a real one.

use std::ops::Range;

use super::args::VerifyArgs;
use crate::cli::args::RunOptions;
use crate::cli::error::CliError;
use crate::cli::{output, request};
use harness_explore::fidelity;
use harness_explore::runs::Execute;
use harness_report::terminal;
use harness_scenario::given_programs::{ETCD, KUBERNETES, PREFIX};
use harness_scenario::{Outcome, Request};

const SEEDS: Range<u64> = 0..5;

/// Runs each seed on both, and prints the comparison. The status is 1 if they differ.
pub fn verify(args: &VerifyArgs, program: &str, spawn: &Execute<'_>) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let model = request::request(&scenario, &args.options, None)?;
    let name = program.split_once('=').map(|(name, _)| name);
    let part = match name.filter(|name| model.settings.program(name).is_none()) {
        Some(ETCD) => ETCD,
        Some(KUBERNETES) => "control plane",
        _ => {
            return Err(CliError::Usage(format!(
                "--against {program}: expected {ETCD}=PATH or {KUBERNETES}=DIR, without a \
                 --program for the same name"
            )));
        }
    };
    let set = args.options.set.iter().cloned().chain([format!("{PREFIX}{program}")]).collect();
    let real = request::request(&scenario, &RunOptions { set, ..args.options.clone() }, None)
        .map_err(|error| match error {
            CliError::Setting(it) => {
                CliError::Usage(format!("--against {program}: {}; {}", it.message, it.help))
            }
            other => other,
        })?;
    let seeds = args.seeds.clone().unwrap_or(SEEDS);
    let runs: Vec<_> = seeds.clone().flat_map(|seed| [(1, seed), (0, seed)]).collect();
    let bar = output::bar(runs.len(), &format!("comparing {}", scenario.name));
    let (mut outcomes, mut errors): ([Vec<Outcome>; 2], Vec<String>) = Default::default();
    let run = |(side, seed): (usize, u64)| {
        (side, spawn(&Request { seed, ..[&model, &real][side].clone() }))
    };
    harness_env::run_parallel(args.workers.jobs(), runs, run, |(side, result)| {
        output::advance(&bar);
        match result {
            Ok(outcome) => outcomes[side].push(outcome),
            Err(error) => errors.push(error),
        }
    });
    bar.finish_and_clear();
    if let Some(error) = errors.into_iter().min() {
        return Err(CliError::Failed(error));
    }
    let rows = fidelity::compare(&scenario, &outcomes[0], &outcomes[1]);
    let observations = rows.iter().map(|fidelity::Row { what, sides: [model, real], agrees }| {
        serde_json::json!({ "what": what, "simulated": model, "real": real, "agrees": agrees })
    });
    args.json.print_summary(
        &serde_json::json!({ "observations": Vec::from_iter(observations) }),
        || terminal::fidelity_table(part, &scenario, &Vec::from_iter(seeds), &rows),
    )?;
    Ok(u8::from(rows.iter().any(|row| !row.agrees)))
}
