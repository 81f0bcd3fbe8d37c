//! `anatomy answer`: the worker of the analyses.
//!
//! Exit status: 0 the row is complete; 2 the question is wrong or its run panics, so another worker
//! would fail too. Any other status means that this process or its machine failed.

use std::io::{Read, Write};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::args::RunOptions;
use crate::cli::engine::Runner;
use crate::cli::error::CliError;
use crate::cli::request;
use harness_explore::formats;
use harness_explore::runs::{RunSummary, equivalence};
use harness_explore::sweep::RunKey;
use harness_explore::workers::family::{FamilyQuestion, write_row};
use harness_explore::workers::{CANNOT_RUN_ROW, Question};
use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{FindError, Format, Outcome, Request, RunError, Source};

/// Reads a question, executes its run and writes the outcome.
pub fn answer(runner: Runner) -> Result<u8, CliError> {
    let TraceFile { header: question, trace } = read_question::<Question>()?;
    let with_trace = question.digest_trace;
    let outcome = runner.execute(request_of(question, trace)?).map_err(|error| {
        if matches!(error, RunError::CannotRun(_)) {
            let _ = std::io::stdout().write_all(CANNOT_RUN_ROW.as_bytes());
        }
        CliError::Usage(error.to_string())
    })?;
    row(outcome, with_trace)
        .and_then(|row| std::io::stdout().write_all(&row))
        .and_then(|()| std::io::stdout().flush())
        .map_err(|error| CliError::Failed(format!("cannot write the row: {error}")))?;
    Ok(0)
}

/// Reads the question for a family, and writes a row for each run that no earlier row answers. Returns only
/// with an error.
pub fn answer_family() -> Result<u8, CliError> {
    let TraceFile { header: question, trace } = read_question::<FamilyQuestion>()?;
    let first = request_of(question.first, trace)?;
    let mut requests = vec![first.clone()];
    for set in question.others {
        let settings = request::settings(&first.scenario, &set)?;
        requests.push(Request { settings, ..first.clone() });
    }
    let all = requests.clone();
    let deliver = move |index: usize, outcome: Outcome| {
        let scenario = &first.scenario;
        let summary = RunSummary::of(scenario, RunKey::of(&all[index], ""), &outcome, None);
        write_row(&mut std::io::stdout(), index, &row(outcome, true)?)?;
        let is_answered =
            |n: &usize| equivalence::is_equivalent(scenario, &summary, &all[*n].settings);
        Ok((0..all.len()).filter(is_answered).collect())
    };
    Err(CliError::Usage(harness_world::family::run_family(requests, Box::new(deliver))))
}

fn read_question<Q: Serialize + DeserializeOwned>() -> Result<TraceFile<Q>, CliError> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().read_to_end(&mut bytes);
    let bytes = formats::without_mark(&bytes);
    formats::check_line(formats::QUESTION, bytes)
        .map_err(|error| CliError::Usage(format!("standard input: {error}")))?;
    read.and_then(|_| TraceFile::from_bytes(bytes)).map_err(|error| {
        CliError::Usage(format!(
            "standard input: expected the run's settings as one line of JSON: {error}"
        ))
    })
}

/// Returns the request of a question. `trace` is that of the run to compare with.
fn request_of(question: Question, trace: Vec<u16>) -> Result<Request, CliError> {
    let build = request::program_hash();
    if let Some(expected) = question.build.filter(|expected| *expected != build) {
        let message = format!("this is build {build} of anatomy, expected {expected}");
        return Err(CliError::Usage(message));
    }
    let scenario = match question.text {
        Some(text) => {
            let name = question.scenario;
            let file = format!("{name}.toml");
            let source = Source { found_by: name.clone(), name, file, text };
            Arc::new(source.parse().map_err(FindError::from)?)
        }
        None => request::scenario(&question.scenario)?,
    };
    let options = RunOptions { set: question.set, until: question.until, then: Vec::new() };
    let mut request = request::request(&scenario, &options, question.seed)?;
    request.goal = question.goal;
    request.against = Some(trace.into()).filter(|trace: &Arc<[u16]>| !trace.is_empty());
    Ok(request)
}

fn row(mut outcome: Outcome, with_trace: bool) -> std::io::Result<Vec<u8>> {
    let trace = std::mem::take(&mut outcome.digest_trace);
    let trace = if with_trace { trace } else { Vec::new() };
    TraceFile { header: serde_json::to_value(Format::OUTCOME.stamp(&outcome))?, trace }.to_bytes()
}
