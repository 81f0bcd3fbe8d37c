//! `anatomy interactions`: finds the faults that cause an outage, alone or in pairs, and tests fixes.

pub mod args;
mod gate;
mod worse;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_explore::formats::INTERACTIONS;
use harness_explore::interactions::comparison::{Comparison, compare};
use harness_explore::interactions::{
    Candidate, Interactions, Options, SearchError, Selection, Stage, Timing, save_fixes, search,
};
use harness_explore::runs::{RunCache, Runs};
use harness_explore::saved_scenario;
use harness_report::interactions as render;
use harness_report::terminal::counted;
use harness_scenario::{Scenario, escape};
use serde_json::json;

use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::{analysis, output, recorded_run, request};
use args::InteractionsArgs;
use gate::FailOn;

const RESULT: &str = "result.json";

/// Searches a scenario or compares two of its versions, saves the reports, and prints the result.
pub fn run(args: &InteractionsArgs, engine: &Engine) -> Result<u8, CliError> {
    let compares = args.fail_on == Some(FailOn::Worse);
    if args.markdown.is_some() && !compares {
        return Err(CliError::Usage("--markdown needs --fail-on worse".to_owned()));
    }
    if args.html.is_some() && compares {
        return Err(CliError::Usage(
            "--fail-on worse has no HTML report; use --markdown".to_owned(),
        ));
    }
    gate::invalidate_reports(args, "see the command's output", false);
    let result = execute(args, engine, compares);
    if let Err(error) = &result {
        gate::invalidate_reports(args, &error.text(), true);
    }
    result
}

fn execute(args: &InteractionsArgs, engine: &Engine, compares: bool) -> Result<u8, CliError> {
    let source = harness_scenario::source(&args.scenario)?;
    let scenario = match request::scenario(&args.scenario) {
        // The change has then removed or damaged something that the scenario needs.
        Err(error) if compares && gate::is_valid_with_earlier_manifests(args, &source) => {
            let broken = Comparison {
                scenario: source.name,
                broken: Some(error.text()),
                ..Comparison::default()
            };
            return worse::publish(args, broken, 0.0);
        }
        result => result?,
    };
    let settings = request::settings(&scenario, &args.set)?;
    let seed = args.seed.unwrap_or(scenario.seed);
    let timing = Timing { gap: args.gap, window: args.window };
    let stage = Stage::new(&source, &settings, seed, timing).map_err(CliError::Usage)?;
    let select =
        || Selection::of(&stage, &args.only, &args.skip, args.targets).map_err(CliError::Usage);
    if args.list {
        return list(args, &select()?);
    }

    let directory = analysis::folder(&args.analysis).join("interactions").join(&scenario.name);
    analysis::check_cached(INTERACTIONS, &directory.join(RESULT), analysis::names_scenario)?;
    args.analysis.json.check(INTERACTIONS)?;
    for (option, path) in
        [("--junit", &args.junit), ("--html", &args.html), ("--markdown", &args.markdown)]
    {
        if let Some(path) = path {
            recorded_run::check_writable(option, path)?;
        }
    }
    let options = Options {
        budget: args.budget.map(|it| it as usize),
        top: args.top,
        confirm: args.confirm,
        min_excess: args.min_excess.as_secs_f64(),
        directory: directory.join("pairs"),
        tests_fixes: !args.no_fixes,
        against: gate::earlier(args, &source, &stage)?,
    };
    analysis::protect_secrets(&directory, &scenario)?;
    let baseline = stage.baseline().map_err(CliError::Usage)?;
    let progress = analysis::Bar::of(&baseline, args.analysis.workers.jobs());
    let caches = Caches {
        directory: directory.join("runs"),
        build: request::program_hash(),
        jobs: args.analysis.workers.jobs(),
        engine,
        progress: &progress,
    };
    let open = |scenario: &Arc<Scenario>| caches.open(scenario);
    let clock = analysis::Clock::start();
    if compares {
        let mut comparison = compare(&stage, &source, &options, &open).map_err(worse::error)?;
        let workloads = counted(comparison.workloads.len(), "workload");
        output::print_message(&analysis::rate(&workloads, progress.new_runs(), clock.seconds()));
        output::defer(worse::save_worst_runs(&options, &directory, &mut comparison));
        return worse::publish(args, comparison, clock.seconds());
    }

    let mut found = search(&stage, &select()?, &options, &open).map_err(|error| match error {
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

    output::defer(save_scenarios(&stage, &options, &found));
    let fixes = directory.join("fixes");
    let saved = save_fixes(&stage, &mut found, &fixes);
    output::defer(saved.map_err(|error| request::unwritable("--cache", &fixes, &error)));
    if let Some(path) = &args.junit {
        let junit = gate::junit(&found, clock.seconds());
        output::save("--junit", path, junit.as_bytes());
    }
    publish(args, &found, &directory)?;
    let Some(why) = args.fail_on.and_then(|_| gate::failure(&found)) else { return Ok(0) };
    output::print_labelled("check failed", &why);
    Ok(1)
}

/// The caches of the scenarios that the command derives from the user's.
struct Caches<'c> {
    directory: PathBuf,
    build: String,
    jobs: usize,
    engine: &'c Engine,
    progress: &'c analysis::Bar,
}

impl<'c> Caches<'c> {
    fn open(&self, scenario: &Arc<Scenario>) -> Result<Runs<'c>, String> {
        let cache = RunCache::open(&self.directory, scenario, &self.build);
        Ok(self.engine.runs(cache.map_err(|error| error.to_string())?, self.jobs, self.progress))
    }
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
        output::defer(analysis::save(directory, RESULT, &json));
    }
    let report = args.html.clone().unwrap_or_else(|| directory.join("report.html"));
    let has_report = output::save("--html", &report, render::html(found).as_bytes());
    args.analysis.json.print(&json, || render::terminal(found));
    if has_report {
        output::print_labelled("report", &report.to_string_lossy());
    }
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
