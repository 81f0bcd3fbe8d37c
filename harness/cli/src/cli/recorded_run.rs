//! Runs a scenario and keeps all events, for reports and exports.

use std::path::Path;
use std::sync::Arc;

use super::args::{JsonArgs, RunOptions};
use super::engine::Runner;
use super::error::CliError;
use super::live::LiveView;
use super::{output, request};
use harness_env::Lock;
use harness_env::real::Replacement;
use harness_scenario::outcome::Event;
use harness_scenario::{EventSink, Outcome, Scenario, escape};

/// A run and its events.
pub struct RecordedRun {
    pub scenario: Arc<Scenario>,
    pub outcome: Outcome,
    pub events: Vec<Event>,
}

/// The events of a run that executes in another thread.
#[derive(Default)]
pub struct EventLog(Arc<Lock<Vec<Event>>>);

impl EventLog {
    /// Returns a sink that appends events.
    pub fn sink(&self) -> EventSink {
        let events = Arc::clone(&self.0);
        Arc::new(move |event| events.lock().push(event.clone()))
    }

    /// Removes and returns the events.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Runs a scenario.
pub fn record(
    scenario: Arc<Scenario>,
    options: &RunOptions,
    seed: Option<u64>,
    runner: Runner,
) -> Result<RecordedRun, CliError> {
    let mut request = request::request(&scenario, options, seed)?;
    let events = EventLog::default();
    request.on_event = Some(events.sink());
    let view = LiveView::start(&mut request);
    let result = runner.execute(request);
    drop(view);
    let outcome = result?;
    Ok(RecordedRun { scenario, outcome, events: events.take() })
}

/// Writes a summary of the run and its files, if `--json` asks for it.
pub fn print_summary(run: &RecordedRun, files: &[&Path], json: &JsonArgs) -> Result<(), CliError> {
    let Outcome { scenario, seed, severity, digest, .. } = &run.outcome;
    if json.path.is_none() {
        return Ok(());
    }
    let summary = serde_json::json!({
        "scenario": scenario,
        "seed": seed,
        "severity": severity,
        "digest": digest,
        "files": files,
    });
    json.print_summary(&summary, String::new)
}

/// Checks that a file can be written, before a run that takes a minute. Its content stays, in case
/// the run fails.
pub fn check_writable(option: &str, path: &Path) -> Result<(), CliError> {
    if path.as_os_str() == "-" {
        return Ok(());
    }
    Replacement::check(path).map_err(|error| request::unwritable(option, path, &error))
}

/// Saves a file and prints its path. Returns the path if the file was written.
pub fn write<'p>(option: &str, path: &'p Path, bytes: &[u8]) -> Option<&'p Path> {
    if !output::save(option, path, bytes) {
        return None;
    }
    output::print_message(&format!("wrote {}\n", escape::terminal(&path.to_string_lossy())));
    Some(path)
}
