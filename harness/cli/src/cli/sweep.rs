//! `anatomy sweep`.

use std::collections::BTreeSet;
use std::io::Write;

use super::args::SweepArgs;
use super::error::CliError;
use super::value_parsers::Shard;
use super::{output, request};
use harness_explore::formats;
use harness_explore::runs::Execute;
use harness_explore::sweep::{RunKey, SweepLine, open};
use harness_report::terminal::summary;
use harness_scenario::Request;

/// Runs the seeds that the file does not contain yet, then prints a summary of all.
pub fn sweep(args: &SweepArgs, execute: &Execute<'_>) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let request = request::request(&scenario, &args.options, None)?;
    let key = RunKey::of(&request, &request::program_hash());
    let mut kept = open(&args.out, &key).map_err(|error| CliError::Usage(error.to_string()))?;
    let mut seeds: BTreeSet<u64> = Shard::of(args.shard, args.seeds.clone()).collect();
    let mut lines: Vec<SweepLine> =
        kept.lines.drain(..).filter(|line| seeds.remove(&line.seed)).collect();
    print_reused(lines.len(), kept.others);

    let bar = output::bar(seeds.len(), &format!("sweeping {}", scenario.name));
    let mut failures = Vec::new();
    let mut write_error = None;
    let work = |seed: u64| (seed, execute(&Request { seed, ..request.clone() }));
    harness_env::run_parallel(args.workers.jobs(), seeds, work, |(seed, result)| {
        bar.inc(1);
        match result {
            Ok(outcome) => {
                let line = SweepLine::of(key.clone(), &outcome);
                let text = serde_json::to_string(&formats::ROW.stamp(&line))
                    .map_err(std::io::Error::other);
                let written = text.and_then(|text| kept.file.write_all((text + "\n").as_bytes()));
                write_error = write_error.take().or(written.err());
                lines.push(line);
            }
            Err(error) => failures.push(format!("seed {seed}: {error}")),
        }
    });
    bar.finish_and_clear();

    lines.sort_by_key(|line| line.seed);
    output::print_result(&summary(&scenario, &lines));
    if let Some(error) = write_error {
        let message = format!("--out {}: some lines are missing: {error}", args.out.display());
        return Err(CliError::Failed(message));
    }
    if !failures.is_empty() {
        failures.sort();
        let count = failures.len();
        return Err(CliError::Failed(format!("{count} runs failed:\n{}", failures.join("\n"))));
    }
    Ok(u8::from(lines.iter().any(|line| !line.violations.is_empty())))
}

fn print_reused(kept: usize, others: usize) {
    if kept > 0 {
        output::print_message(&format!("{kept} runs are already in the file\n"));
    }
    if others > 0 {
        output::print_message(&format!(
            "ignored {others} lines of another scenario, build or setting in the file\n"
        ));
    }
}
