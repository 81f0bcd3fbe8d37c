//! The common part of all analyses: stored runs, progress, and the output of results.

use std::fs::Permissions;
use std::io::IsTerminal;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_env::Lock;
use harness_report::terminal::{self, counted};
use indicatif::ProgressBar;
use serde::Serialize;
use serde_json::Value;

use super::args::AnalysisArgs;
use super::engine::Engine;
use super::error::CliError;
use super::run_cost::RunCost;
use super::{guard, output, release_hint, request};
use harness_explore::formats;
use harness_explore::runs::{
    Estimate, Extent, Focus, InconclusiveRun, ProgressReporter, RunCache, RunQuery, RunStats,
    RunSummary, Runs, conditioned_seeds,
};
use harness_scenario::{Format, Request, Scenario, Settings, escape};

/// The default cache.
pub const FOLDER: &str = ".anatomy";

/// Returns the folder that stores the runs and results of an analysis.
pub fn folder(args: &AnalysisArgs) -> PathBuf {
    args.cache.clone().unwrap_or_else(|| FOLDER.into())
}

/// Opens the stored runs of a scenario.
pub fn runs<'a>(
    scenario: &Arc<Scenario>,
    args: &AnalysisArgs,
    engine: &'a Engine,
    progress: &'a dyn ProgressReporter,
) -> Result<Runs<'a>, CliError> {
    let cache = RunCache::open(&folder(args), scenario, &request::program_hash())
        .map_err(|error| CliError::Usage(error.to_string()))?;
    Ok(engine.runs(cache, args.workers.jobs(), progress))
}

/// The stored result of any analysis.
#[derive(Serialize)]
struct Stored<T> {
    #[serde(flatten)]
    result: T,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    inconclusive_runs: Vec<InconclusiveRun>,
}

/// Executes an analysis, prints what it cost, saves its result in the cache as `file` and prints
/// it: as JSON with `--json`, else as `render` formats it.
pub fn run<T: Serialize, E: Into<CliError>>(
    scenario: &Arc<Scenario>,
    args: &AnalysisArgs,
    engine: &Engine,
    (file, format): (&str, Format),
    analyse: impl FnOnce(&Runs<'_>, &dyn ProgressReporter) -> Result<T, E>,
    render: impl FnOnce(&T) -> String,
) -> Result<u8, CliError> {
    check_cached(format, &folder(args).join(file), names_scenario)?;
    args.json.check(format)?;
    let progress = Bar::of(scenario, args.workers.jobs());
    let runs = runs(scenario, args, engine, &progress)?;
    let clock = Clock::start();
    let result = analyse(&runs, &progress).map_err(Into::into)?;
    output::print_message(&cost(&runs.stats(), clock.seconds()));
    let stored = Stored { result, inconclusive_runs: runs.inconclusive_runs() };
    let json = json(&format.stamp(&stored))?;
    let saved = output::defer(save(&folder(args), file, &json));
    args.json.print(&json, || {
        render(&stored.result) + &terminal::inconclusive_runs(&stored.inconclusive_runs)
    });
    if let Some(saved) = saved.filter(|_| !args.json.is_printed()) {
        let saved = escape::terminal(&saved.to_string_lossy());
        output::print_message(&format!("written to {saved}\n"));
    }
    Ok(0)
}

/// Executes an analysis of the outage with a `number` in one run, or without one, of a severity.
pub fn of_outage<T>(
    runs: &Runs<'_>,
    (settings, seed): (&Settings, u64),
    number: Option<usize>,
    analyse: impl FnOnce() -> Result<T, String>,
) -> Result<T, CliError> {
    let Some(number) = number else { return Ok(analyse()?) };
    let query = RunQuery::new(settings.clone(), seed, Extent::FullRun);
    let run = runs.execute("original run", &[query])?.remove(0);
    let focus = Focus::of(runs.scenario(), &run, number)
        .map_err(|why| CliError::Usage(format!("--outage: {why}")))?;
    Ok(runs.with_focus(&focus, analyse)?)
}

/// Checks, before any run, that a result in the cache is ours and has no newer format.
///
/// The results of releases before 0.7.0 have no mark, and must not block their cache. The user did not
/// name this file, so it also counts as ours if its JSON is what `is_result` expects there.
pub fn check_cached(
    format: Format,
    path: &Path,
    is_result: fn(&Value) -> bool,
) -> Result<(), CliError> {
    guard::check_owner("--cache", path, |path| {
        Ok(serde_json::from_slice(&std::fs::read(path)?).is_ok_and(|json| is_result(&json)))
    })?;
    check_format("--cache", format, path)
}

/// Whether a result names its scenario, as that of every analysis except `fuzz` does.
pub fn names_scenario(result: &Value) -> bool {
    result["scenario"].is_string()
}

/// Checks, before any run, that the file for a result has no newer format.
pub fn check_format(option: &str, format: Format, path: &Path) -> Result<(), CliError> {
    formats::check_replaceable(format, path)
        .map_err(|error| request::unwritable(option, path, &error))
}

/// Keeps other users and Git out of a directory of ours, if the scenarios saved in it embed a Secret.
pub fn protect_secrets(directory: &Path, scenario: &Scenario) -> Result<(), CliError> {
    if !scenario.embeds_secret() {
        return Ok(());
    }
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::set_permissions(directory, Permissions::from_mode(0o700)))
        .and_then(|()| std::fs::write(directory.join(".gitignore"), "*\n"))
        .map_err(|error| request::unwritable("--cache", directory, &error))
}

/// Formats a result as JSON.
pub fn json(result: &impl Serialize) -> Result<String, CliError> {
    let text = serde_json::to_string_pretty(result);
    let text = text
        .map_err(|error| CliError::Failed(format!("cannot write the result as JSON: {error}")))?;
    Ok(text + "\n")
}

/// Saves a result in the cache, for `anatomy report`.
pub fn save(folder: &Path, name: &str, text: &str) -> Result<PathBuf, CliError> {
    let path = folder.join(name);
    output::write(&path, text.as_bytes())
        .map_err(|error| request::unwritable("--cache", &path, &error))?;
    Ok(path)
}

/// Measures the duration of an analysis.
pub struct Clock(std::time::Instant);

impl Clock {
    /// Starts the measurement.
    #[expect(clippy::disallowed_methods, reason = "the duration is printed and has no effect")]
    pub fn start() -> Self {
        Clock(std::time::Instant::now())
    }

    /// Returns the seconds since the start.
    pub fn seconds(&self) -> f64 {
        self.0.elapsed().as_secs_f64()
    }
}

/// Describes the cost of an analysis in one line.
pub fn cost(stats: &RunStats, seconds: f64) -> String {
    let rounds = match stats.rounds {
        0 => String::new(),
        1 => " in one round".to_owned(),
        rounds => format!(" in {rounds} rounds"),
    };
    let noun = if stats.queries == 1 { "query" } else { "queries" };
    rate(&format!("{} {noun}{rounds}", stats.queries), stats.executed, seconds)
}

/// Describes the number of new runs for `requested`, and their speed.
pub fn rate(requested: &str, new_runs: u64, seconds: f64) -> String {
    if new_runs == 0 || seconds <= 0.0 {
        return format!("{requested}, {new_runs} new runs: all results are from the cache\n");
    }
    let (took, rate) =
        (harness_report::terminal::duration(seconds), new_runs as f64 / seconds * 60.0);
    let runs = counted(new_runs as usize, "new run");
    format!("{requested}, {runs} in {took}: {rate:.1} runs per minute\n")
}

/// States the expected cost of `bound` (`about` or `at least`) so many runs.
pub fn announce(scenario: &Arc<Scenario>, bound: &str, runs: usize, jobs: usize) {
    let cost = RunCost::of(&Request::new(scenario.clone(), scenario.defaults(), scenario.seed));
    let time = terminal::duration((cost.seconds * runs.div_ceil(jobs.max(1)) as f64).max(1.0));
    let time = cost.is_known.then(|| {
        format!(", {time} with {} (release build, default settings)", counted(jobs, "job"))
    });
    output::print_message(&format!(
        "expect {bound} {}{}\n",
        counted(runs, "run"),
        time.unwrap_or_default()
    ));
}

/// Describes a finished counterfactual: a run that was compared with another.
fn early_row(scenario: &Scenario, run: &RunSummary) -> Option<String> {
    run.divergence.as_ref()?;
    let result = if run.shows_nothing() { "inconclusive" } else { run.severity.name() };
    let failed = terminal::thousands(run.impact.iter().map(|it| it.failed).sum());
    let settings = escape::terminal(&run.key.settings.to_arguments(scenario));
    let lacks_event =
        scenario.rare_event.as_ref().is_some_and(|it| !conditioned_seeds::occurred(it, run));
    let remark = if lacks_event { " (no rare event)" } else { "" };
    Some(format!("  {result:9}{failed:>7} failed {settings}{remark}\n"))
}

/// Shows progress as a bar on a terminal and as lines elsewhere.
#[derive(Default)]
pub struct Bar(Lock<State>);

impl Bar {
    /// Returns a bar that states the expected cost before the first new run.
    pub fn of(scenario: &Arc<Scenario>, jobs: usize) -> Self {
        Bar(Lock::new(State { scenario: Some(scenario.clone()), jobs, ..State::default() }))
    }

    /// Returns the number of runs that were executed so far.
    pub fn new_runs(&self) -> u64 {
        self.0.lock().new_runs as u64
    }
}

#[derive(Default)]
struct State {
    scenario: Option<Arc<Scenario>>,
    jobs: usize,
    /// The open queries of the current round.
    waiting: usize,
    bar: Option<ProgressBar>,
    /// The time since the first query.
    clock: Option<Clock>,
    last_line: f64,
    what: String,
    new_runs: usize,
    /// The number of new runs at the end of the analysis, if it is known.
    expected: Option<usize>,
    /// An upper bound of that number, if the analysis has one.
    most: Option<usize>,
}

impl State {
    fn seconds(&mut self) -> f64 {
        self.clock.get_or_insert_with(Clock::start).seconds()
    }

    /// Describes all runs so far, and the remaining ones if their number is known.
    fn describe(&self, seconds: f64) -> String {
        let done = self.new_runs;
        let Some(expected) = self.expected.filter(|expected| *expected > done) else {
            let left =
                (done > 0 && self.waiting > 0).then(|| seconds / done as f64 * self.waiting as f64);
            let left = left.map(|it| format!(", {} left in this round", terminal::duration(it)));
            return format!("{}: {}{}", self.what, counted(done, "run"), left.unwrap_or_default());
        };
        if done == 0 {
            return format!("{}: 0 of about {}", self.what, counted(expected, "run"));
        }
        let left = seconds / done as f64 * (expected - done) as f64;
        let left = harness_report::terminal::duration(left);
        format!("{}: {done} of about {expected} runs, {left} left", self.what)
    }
}

impl ProgressReporter for Bar {
    fn begin(&self, queries: usize, what: &str) {
        let mut state = self.0.lock();
        what.clone_into(&mut state.what);
        state.waiting = queries;
        if let Some(scenario) = state.scenario.as_ref().filter(|_| state.clock.is_none()) {
            let bound = match (state.most, state.expected) {
                (Some(most), _) => {
                    format!("at most {}; if nothing looks worse, about", counted(most, "run"))
                }
                (None, Some(_)) => "about".to_owned(),
                (None, None) => "at least".to_owned(),
            };
            announce(scenario, &bound, state.expected.unwrap_or(queries), state.jobs);
        }
        let seconds = state.seconds();
        state.bar = Some(output::part_bar(queries, &state.describe(seconds)));
    }

    fn answered(&self, new_run: Option<&RunSummary>) {
        let mut state = self.0.lock();
        state.new_runs += usize::from(new_run.is_some());
        let seconds = state.seconds();
        state.waiting = state.waiting.saturating_sub(1);
        let text = state.describe(seconds);
        if let Some(bar) = &state.bar {
            if let Some(row) = state.scenario.as_ref().and_then(|it| early_row(it, new_run?)) {
                bar.suspend(|| output::print_message(&row));
            }
            bar.inc(1);
            bar.set_message(text.clone());
            release_hint::print_if_due(bar, seconds);
        }
        if seconds - state.last_line > output::LINE_INTERVAL && !std::io::stderr().is_terminal() {
            output::print_message(&format!("{text}\n"));
            state.last_line = seconds;
        }
    }

    fn report_early(&self, text: &str) {
        text.lines()
            .for_each(|line| output::print_message(&format!("{}\n", escape::terminal(line))));
    }

    fn end(&self) {
        if let Some(bar) = self.0.lock().bar.take() {
            bar.finish_and_clear();
        }
    }

    fn expect_bounded_runs(&self, estimate: Estimate) {
        self.expect_runs(estimate.usual);
        self.0.lock().most = Some(estimate.most);
    }

    fn expect_runs(&self, remaining: usize) {
        let mut state = self.0.lock();
        state.expected = Some(state.new_runs + remaining);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_contains_runs_expected_runs_and_the_time_left() {
        let state = |new_runs, expected| State {
            what: "cells".to_owned(),
            new_runs,
            expected,
            ..State::default()
        };
        assert_eq!(state(0, Some(9)).describe(0.0), "cells: 0 of about 9 runs");
        assert_eq!(state(0, Some(1)).describe(0.0), "cells: 0 of about 1 run");
        assert_eq!(state(1, None).describe(60.0), "cells: 1 run");
        assert_eq!(state(1200, None).describe(60.0), "cells: 1,200 runs");
        assert_eq!(state(4, None).describe(60.0), "cells: 4 runs");
        let text = state(10, Some(60)).describe(300.0);
        assert_eq!(text, "cells: 10 of about 60 runs, 25 min left");
    }
}
