//! `anatomy verify`: checks that a run depends only on its seed.
//!
//! Each seed runs once in this process, beside other runs on other threads, and once in its own
//! process. Addresses, hash keys, the clock and the load differ between the two, so a dependency on
//! one of them changes the digest.

mod against;
pub mod args;
mod calls;
mod random;

use std::collections::BTreeMap;

use super::replay::describe;
use crate::cli::engine::Runner;
use crate::cli::error::CliError;
use crate::cli::{output, request};
use args::VerifyArgs;
use harness_explore::runs::Execute;
use harness_scenario::outcome::digest_trace;
use harness_scenario::{Outcome, Request};

/// The process of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ProcessKind {
    SameProcess,
    OwnProcess,
}

/// Runs each seed twice and compares the runs. `spawn` executes a run in its own process.
pub fn verify(args: &VerifyArgs, runner: Runner, spawn: &Execute<'_>) -> Result<u8, CliError> {
    args.json.check_summary()?;
    if let Some(numbers) = &args.random {
        return random::verify(args, numbers.clone(), spawn);
    }
    if let Some(program) = &args.against {
        return against::verify(args, program, spawn);
    }
    let scenario = request::scenario(&args.scenario)?;
    let request = request::request(&scenario, &args.options, None)?;
    let (seeds, jobs) =
        (args.seeds.clone().unwrap_or_default().collect(), args.workers.jobs().max(2));
    let mut pairs = compare(&request, seeds, jobs, runner, spawn);
    if let Some(pair) = pairs.iter_mut().find(|pair| pair.needs_calls) {
        let request = Request { seed: pair.seed, ..request };
        pair.text += &calls::difference(&request, args.workers.timeout());
    }
    let page = || pairs.iter().map(|pair| pair.text.as_str()).collect();
    args.json.print_summary(&serde_json::json!({ "seeds": pairs }), page)?;
    Ok(u8::from(pairs.iter().any(|pair| !pair.equal)))
}

/// The two runs of a seed.
#[derive(Debug, serde::Serialize)]
pub struct Pair {
    seed: u64,
    pub equal: bool,
    /// That of the run in this process, unless it has failed.
    digest: Option<String>,
    pub text: String,
    /// Whether real programs have made the runs differ for an unknown reason.
    #[serde(skip)]
    needs_calls: bool,
}

/// Compares the two runs of every seed.
pub fn compare(
    request: &Request,
    seeds: Vec<u64>,
    jobs: usize,
    runner: Runner,
    spawn: &Execute<'_>,
) -> Vec<Pair> {
    let bar = output::bar(seeds.len() * 2, &format!("verifying {}", request.scenario.name));
    let work = |(seed, process): (u64, ProcessKind)| {
        let request = Request { seed, ..request.clone() };
        (seed, process, execute(&request, process, runner, spawn))
    };
    let items: Vec<_> = seeds
        .iter()
        .flat_map(|seed| [(*seed, ProcessKind::SameProcess), (*seed, ProcessKind::OwnProcess)])
        .collect();
    let mut outcomes: BTreeMap<(u64, ProcessKind), Result<Outcome, String>> = BTreeMap::new();
    harness_env::run_parallel(jobs, items, work, |(seed, process, result)| {
        output::advance(&bar);
        outcomes.insert((seed, process), result);
    });
    bar.finish_and_clear();

    let mut pairs = Vec::new();
    for seed in seeds {
        let (mut page, mut equal, mut needs_calls) = (String::new(), false, false);
        let here =
            outcomes.remove(&(seed, ProcessKind::SameProcess)).expect("every run has a result");
        let there =
            outcomes.remove(&(seed, ProcessKind::OwnProcess)).expect("every run has a result");
        let digest = here.as_ref().ok().map(|outcome| outcome.digest.clone());
        match (here, there) {
            (Ok(here), Ok(there))
                if (&here.digest, &here.digest_trace) == (&there.digest, &there.digest_trace) =>
            {
                equal = true;
                page += &format!("seed {seed}: equal runs, digest {}\n", here.digest);
            }
            (Ok(here), Ok(there)) if here.not_exact().or(there.not_exact()).is_some() => {
                let why = here.not_exact().or(there.not_exact()).unwrap_or_default();
                page += &format!("seed {seed}: different runs, which are not exact: {why}\n");
            }
            (Ok(here), Ok(there)) => {
                page += &format!("seed {seed}: different runs\n");
                page += &format!(
                    "  digest {} in this process, {} in a subprocess\n",
                    here.digest, there.digest
                );
                let request = Request { seed, ..request.clone() };
                needs_calls = request::runs_real_programs(&request);
                if !needs_calls {
                    page += &difference(&request, &here, &there, runner, spawn);
                }
            }
            (here, there) => {
                for error in [here.err(), there.err()].into_iter().flatten() {
                    page += &format!("seed {seed}: {error}\n");
                }
            }
        }
        pairs.push(Pair { seed, equal, digest, text: page, needs_calls });
    }
    pairs
}

fn execute(
    request: &Request,
    process: ProcessKind,
    runner: Runner,
    spawn: &Execute<'_>,
) -> Result<Outcome, String> {
    match process {
        ProcessKind::SameProcess => runner.execute(request.clone()).map_err(|it| it.to_string()),
        ProcessKind::OwnProcess => spawn(request),
    }
}

/// Describes the first event that differs, in both processes.
fn difference(
    request: &Request,
    here: &Outcome,
    there: &Outcome,
    runner: Runner,
    spawn: &Execute<'_>,
) -> String {
    let Some(index) = digest_trace::first_difference(&here.digest_trace, &there.digest_trace)
    else {
        return "  no event differs: the difference is after the last event\n".to_owned();
    };
    let mut page = format!("  first different event: number {index}\n");
    for (name, process, other) in [
        ("this process", ProcessKind::SameProcess, there),
        ("subprocess", ProcessKind::OwnProcess, here),
    ] {
        let against = Some(other.digest_trace.as_slice().into());
        let event = match execute(&Request { against, ..request.clone() }, process, runner, spawn) {
            Ok(Outcome { diverged: Some(event), .. }) => {
                describe(&request.scenario.calendar, &event)
            }
            Ok(_) => "no event differs when the run is repeated".to_owned(),
            Err(error) => error,
        };
        page += &format!("  {name}: {event}\n");
    }
    page
}
