//! `anatomy search`: searches a stack for faults, with an unchanged test suite as its workload.
//!
//! It is a front end of `sim().search`. `stack` builds the test, and `results` and `progress` print.

mod accepted;
pub mod args;
mod progress;
pub mod results;
mod secrets;
mod stack;
mod values;
mod wording;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anatomy::sim::command::{
    Front, Meaning, Options, Report, Searched, Secrets, Status, Workspace,
};
use anatomy::sim::{Builder, Chaos, Schedule};
use harness_env::Lock;
use harness_env::real::Replacement;
use harness_explore::formats;
use harness_explore::sweep::pool;
use harness_report::terminal::counted;
use harness_scenario::escape;

use self::accepted::Entries;
use self::args::{SearchArgs, Settings};
use self::progress::Progress;
use self::results::{Finding, Results, Verdict};
use self::stack::Plan;
use self::wording::CommandLine;
use super::test::settings::{self, STANDARD_STREAM};
use super::test::{earlier_result, run::CONFIG};
use crate::cli::error::CliError;
use crate::cli::{guard, output, request, value_parsers};

const SCHEDULES: usize = 500;

struct Search<'a> {
    args: &'a SearchArgs,
    settings: &'a Settings,
    /// Its name in results.
    name: String,
    secrets: Secrets,
    workspace: Workspace,
    accepted: Lock<Entries>,
    progress: Arc<Lock<Progress>>,
    results: Lock<Results>,
}

pub fn run(args: &SearchArgs) -> Result<u8, CliError> {
    let (settings, accepted_file) = read_settings(args).map_err(CliError::Usage)?;
    let settings = &settings;
    guard::Files::of_search(settings, &accepted_file).check()?;
    check_outputs(settings, &accepted_file)?;
    let kinds = settings.kinds().map_err(CliError::Usage)?;
    let pins = if settings.replay.is_some() { settings.replay.as_slice() } else { &settings.pin };
    let pins = pins.iter().map(|pin| pin.parse::<Schedule>()).collect::<Result<Vec<_>, _>>();
    let pins = pins.map_err(|error| CliError::Usage(error.to_string()))?;
    let budget = settings.schedules.unwrap_or(SCHEDULES) * usize::from(settings.replay.is_none());
    if budget == 0 && pins.is_empty() {
        return Err(CliError::Usage(
            "--schedules 0 runs only the pins, but there are none".to_owned(),
        ));
    }
    let secrets = secrets::collect(settings);
    let [name, unmasked_name] = [&secrets.mask_command(&settings.command), &settings.command]
        .map(|words| settings.name.clone().unwrap_or(words.join(" ")));
    let accepted =
        Lock::new(Entries::read(accepted_file, &name, &unmasked_name).map_err(CliError::Usage)?);
    let workspace = Workspace::new().map_err(|error| {
        CliError::Usage(format!("cannot create a temporary directory: {error}; set TMPDIR"))
    })?;
    let own_runs = budget.div_ceil(settings.shard.map_or(1, |shard| shard.parts().1));
    let progress =
        Progress::watch(own_runs, settings.max_time.map(|time| time.0), workspace.activity());
    let progress = progress.map_err(|error| format!("cannot install signal handlers: {error}"))?;
    progress.lock().say("reading the stack");
    let plan = Plan::new(settings).inspect_err(|_| progress.lock().clear());
    let plan = plan.map_err(|error| CliError::Usage(secrets.mask(&error)))?;

    let results = Lock::default();
    let search = Search { args, settings, name, secrets, workspace, accepted, progress, results };
    if pins.iter().all(|pin| search.replay(&plan, pin, &kinds)) && budget > 0 {
        search.explore(&plan, budget, &kinds);
    }
    search.finish()
}

/// Enters the directory of the settings file. Also returns the path of the accepted findings.
fn read_settings(args: &SearchArgs) -> Result<(Settings, PathBuf), String> {
    let default = Path::new(CONFIG);
    let path = args.config.as_deref().unwrap_or(default);
    let exists = args.config.is_some() || default.symlink_metadata().is_ok();
    let file =
        exists.then(|| settings::Settings::read(path)).transpose()?.and_then(|file| file.search);
    let mut options = args.settings.clone();
    if let Some(folder) = path.parent().filter(|folder| !folder.is_empty()) {
        let Settings { compose, images, artifacts, json, junit, .. } = &mut options;
        let paths = [compose, images, artifacts, json, junit].into_iter().flatten();
        for path in paths.filter(|path| *path != Path::new(STANDARD_STREAM)) {
            *path = std::path::absolute(&*path)
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
        std::env::set_current_dir(folder)
            .map_err(|error| format!("{}: {error}", folder.display()))?;
    }
    let settings = file.unwrap_or_default().with(&options).map_err(|error| error.to_string())?;
    settings.jobs.map(|jobs| value_parsers::jobs(&jobs.to_string())).transpose()?;
    Ok((settings, Path::new(path.file_name().unwrap_or_default()).with_extension("accepted.toml")))
}

/// A search takes minutes, so its files are checked before.
fn check_outputs(settings: &Settings, accepted_file: &Path) -> Result<(), CliError> {
    if let Some(path) = settings.json.as_ref().filter(|_| settings.json == settings.junit) {
        return Err(CliError::Usage(format!(
            "--json and --junit both write to `{}`",
            path.display()
        )));
    }
    let accepted_file = settings.accept.then_some(accepted_file);
    for (option, path) in [
        ("--json", settings.json.as_deref()),
        ("--junit", settings.junit.as_deref()),
        ("--accept", accepted_file),
    ] {
        let Some(path) = path.filter(|path| *path != Path::new(STANDARD_STREAM)) else { continue };
        let checked = Replacement::check(path)
            .and_then(|()| formats::check_replaceable(results::FORMAT, path));
        checked.map_err(|error| request::unwritable(option, path, &error))?;
    }
    let create = |path: &PathBuf| {
        std::fs::create_dir_all(path).map_err(|it| request::unwritable("--artifacts", path, &it))
    };
    settings.artifacts.iter().try_for_each(create)
}

impl Search<'_> {
    /// Returns whether the search goes on.
    fn replay(&self, plan: &Plan<'_>, pin: &Schedule, kinds: &[Chaos]) -> bool {
        let line = Vec::from_iter(pin.to_string().lines()).join("; ");
        self.progress.lock().say(&format!("replaying {line}"));
        let mut kinds = kinds.to_vec();
        kinds.extend(Vec::from_iter(pin.kinds().into_iter().filter(|kind| !kinds.contains(kind))));
        let searched = self.execute(plan, plan.builder.clone().schedule(&line), (&kinds, true));
        if self.settings.replay.is_some() {
            self.count(&searched);
        }
        match searched.failure {
            Some(report) if report.meaning == Meaning::Pinned => return self.finding(report),
            Some(report) => self.results.lock().problem = Some(self.convert(&report)),
            None if self.settings.replay.is_some() => {}
            None => self.results.lock().pins.push(line),
        }
        self.results.lock().problem.is_none()
    }

    fn explore(&self, plan: &Plan<'_>, budget: usize, kinds: &[Chaos]) {
        self.progress.lock().say("running once without faults");
        let mut builder = plan.builder.clone().budget(budget);
        if self.settings.keep_going || self.settings.accept || !self.accepted.lock().is_empty() {
            builder = builder.keep_going();
        }
        let searched = self.execute(plan, builder, (kinds, false));
        self.count(&searched);
        self.results.lock().problem = searched.failure.map(|report| self.convert(&report));
    }

    fn execute(
        &self,
        plan: &Plan<'_>,
        mut builder: Builder,
        (kinds, is_pinned): (&[Chaos], bool),
    ) -> Searched {
        let Settings { jobs, shard, artifacts, seed, max_time, .. } = self.settings;
        if let Some(limit) = max_time.filter(|_| !is_pinned) {
            let spent = std::time::Duration::from_secs_f64(self.progress.lock().clock.seconds());
            builder = builder.real_time_limit(limit.0.saturating_sub(spent));
        }
        let (jobs, shard) =
            (jobs.unwrap_or_else(pool::default_jobs), shard.map(|shard| shard.parts()));
        let options = Options {
            jobs,
            shard,
            seed: *seed,
            artifacts: artifacts.clone(),
            wording: &CommandLine,
            secrets: self.secrets.clone(),
        };
        let searched = builder
            .search_for(self, (&self.workspace, &options), async |sim| plan.run(sim, kinds).await);
        self.progress.lock().clear();
        output::print_message(&printable(&searched.output));
        let warnings = &mut self.results.lock().warnings;
        warnings.extend(Vec::from_iter(
            searched.warnings.iter().filter(|it| !warnings.contains(it)).cloned(),
        ));
        searched
    }

    fn count(&self, searched: &Searched) {
        let mut results = self.results.lock();
        (results.runs, results.excused) = (searched.runs, searched.excused);
        (results.coverage, results.tried) = (searched.coverage.clone(), searched.tried.clone());
    }

    fn convert(&self, report: &Report) -> Finding {
        Finding::new(report, |schedule| Front::replay(self, schedule))
    }

    /// Prints a part of the report, unless a document takes its place.
    fn print(&self, text: &str) {
        let is_replaced =
            [&self.settings.json, &self.settings.junit].contains(&&Some(STANDARD_STREAM.into()));
        let mut progress = self.progress.lock();
        progress.clear();
        if is_replaced {
            output::print_message(&printable(text))
        } else {
            output::print_result(&printable(text))
        }
    }

    fn finish(self) -> Result<u8, CliError> {
        let mut results = std::mem::take(&mut *self.results.lock());
        let (signal, seconds) = {
            let mut progress = self.progress.lock();
            (progress.signal.take(), progress.clock.seconds())
        };
        if let Some(signal) = &signal {
            (results.interrupted, results.problem) = (Some(signal.name), None);
        }
        if !self.settings.accept {
            results.warnings.extend(self.accepted.lock().warning());
        }
        results.warnings.iter().for_each(|warning| output::print_labelled("warning", warning));
        if let Some(problem) = results.problem.take_if(|it| it.meaning == Meaning::CannotStart) {
            return Err(CliError::Usage(problem.message));
        }
        if !(results.findings.is_empty() || self.settings.keep_going || self.settings.accept) {
            results.coverage.clear();
        }
        if self.settings.accept {
            self.accept(&mut results)?;
        }
        match &results.problem {
            Some(problem) if results.runs <= 1 => self.print(&format!("{}\n", problem.report)),
            Some(problem) => self.print(&format!("{}\n{}\n", results.summary(), problem.message)),
            None => self.print(&results.summary()),
        }
        let Settings { shard, json, junit, .. } = self.settings;
        let name = self.name.clone() + &shard.map_or_default(|it| format!(", shard {it}"));
        for (option, path, text) in
            [("--json", json, results.json()), ("--junit", junit, results.junit(&name, seconds))]
        {
            if let Some(path) = path {
                output::defer(
                    earlier_result::replace(path, &text)
                        .map_err(|error| request::unwritable(option, path, &error)),
                );
            }
        }
        // An exit runs no destructor.
        drop(self.workspace);
        match signal {
            Some(signal) => signal.exit(),
            None => Ok((results.verdict() != Verdict::Passed).into()),
        }
    }

    fn accept(&self, results: &mut Results) -> Result<(), CliError> {
        let mut entries = self.accepted.lock();
        // A pin asks for its run to pass.
        let is_pin = |it: &Finding| it.meaning == Meaning::Pinned && self.settings.replay.is_none();
        let new = Vec::from_iter(results.findings.extract_if(.., |it| !is_pin(it)));
        new.iter().for_each(|finding| entries.add(finding, ""));
        entries.save().map_err(CliError::Usage)?;
        if !new.is_empty() {
            let (count, file) = (counted(new.len(), "finding"), entries.file.display());
            self.print(&format!("{count} added to {file}; fill in each reason\n"));
        }
        results
            .accepted
            .extend(new.into_iter().map(|it| Finding { reason: Some(String::new()), ..it }));
        Ok(())
    }
}

impl Front for Search<'_> {
    fn replay(&self, schedule: &str) -> String {
        self.args.replay(schedule, &self.secrets)
    }

    fn pin(&self, schedule: &str) -> String {
        format!(
            "keep in the table [search] of {CONFIG}: pin = [{}]",
            serde_json::Value::from(schedule)
        )
    }

    fn status(&self, status: Status) {
        self.progress.lock().set(status);
    }

    fn failure(&self, run: usize, message: &str, schedule: &str) {
        let text = format!(
            "run {run} fails: {message}\n  shrinking it; until then: {}\n",
            Front::replay(self, schedule)
        );
        self.progress.lock().clear();
        output::print_message(&printable(&text));
    }

    fn finding(&self, report: Report) -> bool {
        let mut finding = self.convert(&report);
        if report.meaning == Meaning::Found {
            finding.reason = self.accepted.lock().find(&report, &finding);
        }
        if finding.reason.is_some() {
            self.results.lock().accepted.push(finding);
            return true;
        }
        self.print(&format!("{}\n\n", finding.report));
        self.results.lock().findings.push(finding);
        self.settings.keep_going || self.settings.accept
    }
}

/// Programs' output is a part of a report.
fn printable(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(escape::terminal)).join("\n")
}
