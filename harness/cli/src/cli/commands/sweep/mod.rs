//! `anatomy sweep`: runs a scenario with many seeds. `cells` expands `--range` into settings.

pub mod args;
mod cells;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use crate::cli::error::CliError;
use crate::cli::value_parsers::Shard;
use crate::cli::{output, request};
use args::SweepArgs;
use harness_explore::formats;
use harness_explore::runs::{Execute, InconclusiveRun};
use harness_explore::sweep::{self, NumberRange, RecoveryMap, RunKey, SweepLine};
use harness_report::terminal::{counted, inconclusive_runs, recovery_maps, summary};
use harness_scenario::outcome::command;
use harness_scenario::{Request, Scenario};

/// Executes the runs that the file does not contain yet, then prints a summary or a map of all.
pub fn sweep(args: &SweepArgs, execute: &Execute<'_>) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let ranges = cells::ranges(&scenario, args)?;
    let cells = cells::cells(&scenario, &ranges, args)?;
    let names: Vec<&str> = ranges.iter().map(NumberRange::name).collect();
    let values =
        |key: &RunKey| Vec::from_iter(names.iter().map(|name| key.settings.number(name).to_bits()));
    let by_values: BTreeMap<_, usize> =
        cells.iter().map(|cell| values(&cell.key)).zip(0..).collect();
    let cell_of =
        |key: &RunKey| by_values.get(&values(key)).copied().filter(|n| cells[*n].key == *key);
    args.json.check(formats::ROW)?;
    if args.json.path.as_ref() == Some(&args.out) && !args.json.is_printed() {
        return Err(CliError::Usage(format!(
            "--out and --json both write to `{}`",
            args.out.display()
        )));
    }
    let mut kept = sweep::open(&args.out).map_err(|error| CliError::Usage(error.to_string()))?;
    // Seed by seed, so that an interrupted sweep covers the whole map.
    let all = args.seeds.clone().flat_map(|seed| (0..cells.len()).map(move |cell| (seed, cell)));
    let mut runs: BTreeSet<(u64, usize)> = Shard::of(args.shard, all).collect();
    let mut rows = kept.all;
    let others = rows.iter().filter(|row| cell_of(&row.key).is_none()).count();
    rows.retain(|line| cell_of(&line.key).is_some_and(|cell| runs.remove(&(line.seed, cell))));
    print_reused(rows.len(), others);

    if !runs.is_empty() {
        crate::cli::analysis::announce(&scenario, "about", runs.len(), args.workers.jobs());
    }
    let bar = output::bar(runs.len(), &format!("sweeping {}", scenario.name));
    let mut failures = Vec::new();
    let mut write_error = None;
    let work = |(seed, n): (u64, usize)| {
        (seed, &cells[n], execute(&Request { seed, ..cells[n].request.clone() }))
    };
    harness_env::run_parallel(args.workers.jobs(), runs, work, |(seed, cell, result)| {
        output::advance(&bar);
        match result {
            Ok(outcome) => {
                if let Some(why) = outcome.inconclusive.first() {
                    let text = format!("seed {seed}{} is inconclusive: {why}", cell.values);
                    bar.suspend(|| output::print_labelled("warning", &text));
                }
                let row = SweepLine::of_run(&scenario, cell.key.clone(), &outcome);
                let written = json_line(&row).and_then(|text| kept.file.write_all(text.as_bytes()));
                write_error = write_error.take().or(written.err());
                rows.push(row);
            }
            Err(error) => failures.push(format!("seed {seed}{}: {error}", cell.values)),
        }
    });
    bar.finish_and_clear();

    rows.sort_by_cached_key(|row| (cell_of(&row.key), row.seed));
    let page = if ranges.is_empty() {
        summary(&scenario, &rows)
    } else {
        let known = rows.iter().filter(|row| !row.shows_nothing());
        let lines = Vec::from_iter(known.cloned());
        let maps = RecoveryMap::all(&scenario, &lines, &names).map_err(CliError::Failed)?;
        recovery_maps(&scenario, &maps, &lines)
    };
    let page = page + &inconclusive_runs(&unchecked(&scenario, &rows));
    let json = rows
        .iter()
        .filter(|_| args.json.path.is_some())
        .map(json_line)
        .collect::<Result<String, _>>();
    args.json.print(&json.map_err(|error| CliError::Failed(error.to_string()))?, || page);
    if let Some(error) = write_error {
        let message = format!("--out {}: {error}; some lines are missing", args.out.display());
        output::defer::<()>(Err(CliError::Usage(message)));
    }
    if !failures.is_empty() {
        failures.sort();
        let runs = counted(failures.len(), "run");
        return Err(CliError::Failed(format!("{runs} failed:\n{}", failures.join("\n"))));
    }
    Ok(u8::from(rows.iter().any(|row| !row.violations.is_empty() || row.is_unchecked())))
}

fn unchecked(scenario: &Scenario, rows: &[SweepLine]) -> Vec<InconclusiveRun> {
    let unchecked = rows.iter().filter(|row| row.is_unchecked());
    Vec::from_iter(unchecked.map(|line| InconclusiveRun {
        seed: line.seed,
        replay: command("run", scenario, &line.key.settings, line.seed),
        reasons: line.inconclusive.clone(),
    }))
}

fn json_line(row: &SweepLine) -> std::io::Result<String> {
    Ok(serde_json::to_string(&formats::ROW.stamp(row))? + "\n")
}

fn print_reused(kept: usize, others: usize) {
    if kept > 0 {
        output::print_message(&format!("the file already has {}\n", counted(kept, "run")));
    }
    if others > 0 {
        output::print_message(&format!(
            "ignored {} from a different scenario, build or configuration\n",
            counted(others, "line")
        ));
    }
}
