//! `anatomy answer`: the worker of the analyses.
//!
//! Exit status: 0 the row is complete; 2 the question is wrong or its run panics, so another worker
//! would fail too. Any other status means that this process or its machine failed.

use std::io::{Read, Write};
use std::sync::Arc;

use super::args::RunOptions;
use super::error::CliError;
use super::request;
use harness_explore::formats;
use harness_explore::sweep::pool;
use harness_explore::workers::Question;
use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{FindError, Format, Runner, Source};

/// Reads a question, executes its run and writes the outcome.
pub fn answer(runner: Runner) -> Result<u8, CliError> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().read_to_end(&mut bytes);
    let bytes = formats::without_mark(&bytes);
    formats::check_line(formats::QUESTION, bytes)
        .map_err(|error| CliError::Usage(format!("standard input: {error}")))?;
    let question = read.and_then(|_| TraceFile::<Question>::from_bytes(bytes));
    let TraceFile { header: question, trace } = question.map_err(|error| {
        CliError::Usage(format!("standard input: expected a question as one line of JSON: {error}"))
    })?;
    let build = request::program_hash();
    if let Some(expected) = question.build.filter(|expected| *expected != build) {
        let message = format!("this is build {build} of the program, expected {expected}");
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
    let options = RunOptions { set: question.set, until: question.until };
    let mut request = request::request(&scenario, &options, question.seed)?;
    request.goal = question.goal;
    request.against = Some(trace.into()).filter(|trace: &Arc<[u16]>| !trace.is_empty());
    let mut header = pool::execute(runner, request).map_err(CliError::Usage)?;
    let trace = std::mem::take(&mut header.digest_trace);
    let trace = if question.digest_trace { trace } else { Vec::new() };
    let header = serde_json::to_value(Format::OUTCOME.stamp(&header)).map_err(std::io::Error::from);
    let row = header.and_then(|header| TraceFile { header, trace }.to_bytes());
    row.and_then(|row| std::io::stdout().write_all(&row))
        .map_err(|error| CliError::Failed(format!("cannot write the row: {error}")))?;
    Ok(0)
}
