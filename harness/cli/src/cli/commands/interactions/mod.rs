//! `anatomy interactions`: finds the faults that cause an outage, alone or in pairs, and tests fixes.

pub mod args;
mod gate;

use std::collections::BTreeSet;
use std::path::Path;

use harness_explore::formats::INTERACTIONS;
use harness_explore::interactions::{
    Candidate, Interactions, Options, SearchError, Selection, Stage, Timing, save_fixes, search,
};
use harness_explore::runs::RunCache;
use harness_explore::saved_scenario;
use harness_report::interactions as render;
use harness_report::terminal::counted;
use harness_scenario::escape;
use serde_json::json;

use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::{analysis, output, recorded_run, request};
use args::InteractionsArgs;
use gate::FailOn;

const RESULT: &str = "result.json";

/// Searches a scenario, saves the pairs and the reports, and prints the result.
pub fn run(args: &InteractionsArgs, engine: &Engine) -> Result<u8, CliError> {
    // A pipe must get only one document.
    if args.junit.as_ref().is_some_and(|it| it.is_file() && !it.is_symlink()) {
        write_junit(args, &gate::unfinished_junit(&args.scenario))?;
    }
    let source = harness_scenario::source(&args.scenario)?;
    let scenario = request::scenario(&args.scenario)?;
    let settings = request::settings(&scenario, &args.set)?;
    let seed = args.seed.unwrap_or(scenario.seed);
    let timing = Timing { gap: args.gap, window: args.window };
    let stage = Stage::new(&source, &settings, seed, timing).map_err(CliError::Usage)?;
    let selection =
        Selection::of(&stage, &args.only, &args.skip, args.targets).map_err(CliError::Usage)?;
    if args.list {
        return list(args, &selection);
    }

    let directory = analysis::folder(&args.analysis).join("interactions").join(&scenario.name);
    analysis::check_replaceable("--cache", INTERACTIONS, &directory.join(RESULT))?;
    args.analysis.json.check(INTERACTIONS)?;
    if let Some(path) = &args.junit {
        recorded_run::check_writable("--junit", path)?;
    }
    if let Some(path) = &args.html {
        recorded_run::check_writable("--html", path)?;
    }
    let options = Options {
        budget: args.budget.map(|it| it as usize),
        top: args.top,
        confirm: args.confirm,
        min_excess: args.min_excess.as_secs_f64(),
        directory: directory.join("pairs"),
        tests_fixes: !args.no_fixes,
        against: gate::earlier(args, &scenario.name)?,
    };
    let baseline = stage.baseline().map_err(CliError::Usage)?;
    let progress = analysis::Bar::of(&baseline, args.analysis.workers.jobs());
    let build = request::program_hash();
    let clock = analysis::Clock::start();
    let found = search(&stage, &selection, &options, &|scenario| {
        let cache = RunCache::open(&directory.join("runs"), scenario, &build);
        Ok(engine.runs(
            cache.map_err(|it| it.to_string())?,
            args.analysis.workers.jobs(),
            &progress,
        ))
    });
    let mut found = found.map_err(|error| match error {
        SearchError::Unhealthy(why) => CliError::Usage(format!(
            "`{}` is unhealthy without injected faults: {why}\nFix it or lower its objectives. To see \
             the run: anatomy run {} --seed {seed}{}",
            scenario.name,
            escape::shell(&scenario.found_by),
            settings.to_arguments(&scenario)
        )),
        SearchError::Invalid(why) => CliError::Usage(why),
        SearchError::Failed(why) => CliError::Failed(why),
    })?;
    let pairs = counted(found.cells.len(), "pair");
    output::print_message(&analysis::rate(&pairs, progress.new_runs(), clock.seconds()));

    save_scenarios(&stage, &options, &found)?;
    let fixes = directory.join("fixes");
    save_fixes(&stage, &mut found, &fixes)
        .map_err(|error| request::unwritable("--cache", &fixes, &error))?;
    write_junit(args, &gate::junit(&found, args.fail_on.unwrap_or(FailOn::Any), clock.seconds()))?;
    publish(args, &found, &directory)?;
    let Some(why) = args.fail_on.and_then(|it| it.failure(&found)) else { return Ok(0) };
    output::print_labelled("check failed", &why);
    Ok(1)
}

fn write_junit(args: &InteractionsArgs, text: &str) -> Result<(), CliError> {
    let Some(path) = &args.junit else { return Ok(()) };
    output::write(path, text.as_bytes())
        .map_err(|error| request::unwritable("--junit", path, &error))
}

/// Saves the JSON and the HTML, and prints the result.
fn publish(
    args: &InteractionsArgs,
    found: &Interactions,
    directory: &Path,
) -> Result<(), CliError> {
    let json = analysis::json(&INTERACTIONS.stamp(found))?;
    let earlier = args.against.as_ref().and_then(|it| it.canonicalize().ok());
    if earlier.is_some() && earlier == directory.join(RESULT).canonicalize().ok() {
        output::print_labelled("note", "kept result.json, because --against reads it");
    } else {
        analysis::save(directory, RESULT, &json)?;
    }
    let report = args.html.clone().unwrap_or_else(|| directory.join("report.html"));
    output::write(&report, render::html(found).as_bytes())
        .map_err(|error| request::unwritable("--html", &report, &error))?;
    args.analysis.json.print(&json, || render::terminal(found))?;
    output::print_labelled("report", &report.to_string_lossy());
    Ok(())
}

fn list(args: &InteractionsArgs, selection: &Selection) -> Result<u8, CliError> {
    args.analysis.json.check_summary()?;
    let row =
        |it: &Candidate| json!({ "kind": it.kind, "target": it.target, "steps": it.describe() });
    let candidates = Vec::from_iter(selection.candidates.iter().map(row));
    let summary = json!({ "candidates": candidates, "over_limit": selection.over_limit });
    args.analysis.json.print_summary(&summary, || render::candidates(selection))?;
    Ok(0)
}

/// Saves every pair that ran, and every finding.
fn save_scenarios(stage: &Stage, options: &Options, found: &Interactions) -> Result<(), CliError> {
    let pairs = found
        .cells
        .iter()
        .map(|it| stage.file(&it.candidates.map(|n| found.candidates[n].candidate.clone())));
    let findings = found.weaknesses.iter().map(|it| &it.candidates);
    let repeated = findings.chain(found.unconfirmed.iter().map(|it| &it.pair));
    let mut saved = BTreeSet::new();
    for source in
        pairs.chain(repeated.map(|it| stage.file(it))).filter(|it| saved.insert(it.name.clone()))
    {
        let usual = options.path(&source);
        let file = saved_scenario::save(&usual, &source.text)
            .map_err(|error| request::unwritable("--cache", &usual, &error))?;
        if file != usual {
            let text =
                format!("kept the edited {}; the new file is {}", usual.display(), file.display());
            output::print_labelled("note", &text);
        }
    }
    Ok(())
}
