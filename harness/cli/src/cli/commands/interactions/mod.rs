//! `anatomy interactions`: finds pairs of faults and routine operations that are harmful only together.

pub mod args;

use harness_explore::formats::INTERACTIONS;
use harness_explore::interactions::{
    Candidate, Interactions, Options, SearchError, Selection, Stage, Timing, search,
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

const RESULT: &str = "result.json";

/// Searches a scenario, saves the pairs and the reports, and prints the result.
pub fn run(args: &InteractionsArgs, engine: &Engine) -> Result<u8, CliError> {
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
    if let Some(path) = &args.html {
        recorded_run::check_writable("--html", path)?;
    }
    let options = Options {
        budget: args.budget.map(|it| it as usize),
        top: args.top,
        confirm: args.confirm,
        min_excess: args.min_excess.as_secs_f64(),
        directory: directory.join("pairs"),
    };
    let (build, progress) =
        (request::program_hash(), analysis::Bar::of(&scenario, args.analysis.workers.jobs()));
    let clock = analysis::Clock::start();
    let found = search(&stage, &selection, &options, &|scenario| {
        let cache = RunCache::open(&directory.join("runs"), scenario, &build);
        Ok(engine.runs(
            cache.map_err(|it| it.to_string())?,
            args.analysis.workers.jobs(),
            &progress,
        ))
    });
    let found = found.map_err(|error| match error {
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

    save_pairs(&stage, &found)?;
    let json = analysis::json(&INTERACTIONS.stamp(&found))?;
    analysis::save(&directory, RESULT, &json)?;
    let report = args.html.clone().unwrap_or_else(|| directory.join("report.html"));
    output::write(&report, render::html(&found).as_bytes())
        .map_err(|error| request::unwritable("--html", &report, &error))?;
    args.analysis.json.print(&json, || render::terminal(&found))?;
    output::print_labelled("heat map", &report.to_string_lossy());
    Ok(0)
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

fn save_pairs(stage: &Stage, found: &Interactions) -> Result<(), CliError> {
    for cell in &found.cells {
        let source = stage.pair(cell.candidates.map(|n| &found.candidates[n].candidate));
        let file = saved_scenario::save(&cell.file, &source.text)
            .map_err(|error| request::unwritable("--cache", &cell.file, &error))?;
        if let Some(edited) = &cell.edited {
            let text =
                format!("kept the edited {}; the new pair is {}", edited.display(), file.display());
            output::print_labelled("note", &text);
        }
    }
    Ok(())
}
