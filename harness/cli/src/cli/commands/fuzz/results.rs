//! Collects the finished schedules, saves them, and prints the report, also if a signal ends the search.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_explore::fuzz::{Plan, SavedFinding, Search};
use harness_explore::{formats, saved_scenario};
use harness_report::terminal;
use harness_scenario::escape;
use harness_sim::fork;
use indicatif::ProgressBar;

use crate::cli::args::JsonArgs;
use crate::cli::error::CliError;
use crate::cli::{analysis, output, request, signals};

pub struct Results {
    pub plan: Plan,
    pub folder: PathBuf,
    /// The name of the result file in `folder`.
    pub file: String,
    pub json: JsonArgs,
    /// The quiet time of `--lasting`.
    pub quiet: Option<Duration>,
    /// The number of schedules in a complete search.
    pub planned: usize,
    pub bar: ProgressBar,
    /// The seeds whose schedules have failed, and have reached the shrinker.
    pub shrinking: Lock<BTreeSet<u64>>,
    /// The finished schedules by their position; `None` after the report.
    pub finished: Lock<Option<BTreeMap<usize, Search>>>,
}

impl Results {
    /// Makes a signal print the report for the finished schedules before it ends the process.
    pub fn report_on_signal(self: Arc<Self>) -> Result<(), CliError> {
        let watching = signals::watch(async move |mut signals| {
            let signal = signals.next().await;
            let _awake = fork::AWAKE.lock();
            // The lock keeps the search from printing anything more.
            let mut finished = self.finished.lock();
            if let Some(searches) = finished.take() {
                let searches = Vec::from_iter(searches.into_values());
                let _ = self.report(&searches, Some(signal.name)).inspect_err(CliError::print);
            }
            signal.exit();
        });
        watching.map_err(|it| CliError::Failed(format!("cannot install signal handlers: {it}")))
    }

    /// Saves and announces a failing or inconclusive schedule at once, so that even `SIGKILL` does not lose it.
    pub fn add(&self, position: usize, search: &Search) {
        let Some(finished) = &mut *self.finished.lock() else { return };
        // The report tries again, and has the error.
        if let Ok(SavedFinding { replay: Some(replay), .. }) = self.save(search) {
            let verdict = if search.found.is_some() { "fails" } else { "is inconclusive" };
            let line = escape::terminal(&format!("{} {verdict}: {replay}", search.name()));
            self.bar.suspend(|| output::print_message(&format!("{line}\n")));
        }
        finished.insert(position, search.clone());
    }

    /// Prints the report. `stopped_by` names what cut the search short.
    pub fn finish(&self, searches: &[Search], stopped_by: Option<&str>) -> Result<(), CliError> {
        let mut finished = self.finished.lock();
        *finished = None;
        self.report(searches, stopped_by)
    }

    fn report(&self, searches: &[Search], stopped_by: Option<&str>) -> Result<(), CliError> {
        self.bar.finish_and_clear();
        let count = format!("{} of {} schedules", searches.len(), self.planned);
        let notice = stopped_by.map_or_default(|cause| {
            format!("stopped by {cause} after {count}; the same command continues the search\n")
                + &describe_unshrunk(self.shrinking.lock().clone(), searches)
        });
        if self.json.is_printed() {
            output::print_message(&notice);
        }
        let findings = searches.iter().map(|search| {
            output::defer(self.save(search)).unwrap_or(SavedFinding {
                search,
                file: None,
                replay: None,
            })
        });
        let findings = Vec::from_iter(findings);
        let stamped = Vec::from_iter(findings.iter().map(|it| formats::FUZZ_RESULT.stamp(it)));
        let json = analysis::json(&stamped)?;
        output::save("--cache", &self.folder.join(&self.file), json.as_bytes());
        self.json.print(&json, || match self.quiet {
            _ if findings.is_empty() => notice,
            Some(quiet) => {
                notice + &terminal::lasting_results(&self.plan.scenario, &findings, quiet)
            }
            None => notice + &terminal::fuzz_results(&self.plan.scenario, &findings),
        });
        Ok(())
    }

    /// Saves a failing or inconclusive schedule as a scenario file.
    fn save<'s>(&self, search: &'s Search) -> Result<SavedFinding<'s>, CliError> {
        let plan = &self.plan;
        let (folder, text) = match (&search.found, &search.inconclusive_text) {
            (Some(found), _) => (self.folder.clone(), &found.text),
            (None, Some(text)) => (self.folder.join("inconclusive"), text),
            (None, None) => return Ok(SavedFinding { search, file: None, replay: None }),
        };
        let name = match search.simple {
            Some(_) => search.name().replace(|it: char| !it.is_ascii_alphanumeric(), "-"),
            None => search.seed.to_string(),
        };
        // A target can list dozens of machines.
        let file = folder.join(format!("{}-{name:.120}.toml", plan.scenario.name));
        let file = saved_scenario::save(&file, text)
            .map_err(|error| request::unwritable("--cache", &file, &error))?;
        let set = plan.settings.to_arguments(&plan.scenario);
        let replay = format!(
            "anatomy run {} --seed {}{set}",
            escape::shell(&file.to_string_lossy()),
            search.seed
        );
        Ok(SavedFinding { search, file: Some(file), replay: Some(replay) })
    }
}

/// Names the failures that a signal has kept out of the report.
fn describe_unshrunk(mut seeds: BTreeSet<u64>, finished: &[Search]) -> String {
    seeds.retain(|seed| !finished.iter().any(|it| it.simple.is_none() && it.seed == *seed));
    Vec::from_iter(seeds.iter().map(|it| format!("seed {it} fails, but was still being shrunk\n")))
        .concat()
}

#[test]
fn failure_that_is_not_shrunk_yet_is_named() {
    assert_eq!(describe_unshrunk([7].into(), &[]), "seed 7 fails, but was still being shrunk\n");
}
