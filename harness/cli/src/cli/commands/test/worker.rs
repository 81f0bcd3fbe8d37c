//! Spreads the schedules of a round over workers, which `--through` starts.
//!
//! A worker has to repeat a run without faults, so it gets a batch of schedules and not a single one. It needs the
//! program, the manifests and the accepted findings at the same paths.

use std::io::{Read, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anatomy::Executable;
use anatomy::internal::{RoundTask, Tried};
use harness_explore::workers::{Failure, Workers};
use serde::{Deserialize, Serialize};

use super::build::build;
use super::settings::Settings;
use crate::cli::analysis::Clock;
use crate::cli::error::CliError;

/// The subcommand of a worker.
pub const SUBCOMMAND: &str = "test-worker";
/// The most schedules of one worker. A lost worker, and the others after a failure, waste no more.
const BATCH_MAX: usize = 100;

/// The input of a worker. Only the same build reads it.
#[derive(Clone, Deserialize, Serialize)]
pub struct Question {
    pub build: String,
    pub directory: PathBuf,
    pub settings: Settings,
    pub accepted_file: PathBuf,
    /// The standard input of the test.
    pub input: Vec<u8>,
    /// What the runs without faults have shown.
    pub learned: String,
    pub tasks: Vec<RoundTask>,
    /// The time after which the worker begins no further task.
    pub time_left: Option<Duration>,
}

/// The output of a worker.
#[derive(Deserialize, Serialize)]
struct Answer {
    results: Vec<Tried>,
    /// The files that its programs have read, if the test has a cache.
    inputs: Vec<u8>,
}

/// Executes the tasks of a round, at least up to the first one that ends the search.
pub fn spread(
    workers: &Workers,
    question: &Question,
    jobs: usize,
    mut add: impl FnMut(Tried),
) -> Result<(), Failure> {
    let batches = question.tasks.chunks(question.tasks.len().div_ceil(jobs).clamp(1, BATCH_MAX));
    let (last, clock) = (AtomicUsize::new(usize::MAX), Clock::start());
    let ask = |(index, batch): (usize, &[RoundTask])| {
        let spent = Duration::from_secs_f64(clock.seconds());
        let time_left = question.time_left.map(|time| time.saturating_sub(spent));
        let is_late = index > 0 && time_left.is_some_and(|time| time.is_zero());
        (index < last.load(Ordering::Relaxed) && !is_late).then_some(())?;
        let question = Question { tasks: batch.to_vec(), time_left, ..question.clone() };
        let parse = |row: &[u8]| {
            serde_json::from_slice(row).map_err(|it| format!("incomplete response: {it}"))
        };
        let bytes = serde_json::to_vec(&question).map_err(|it| Failure::Rejected(it.to_string()));
        let answer: Result<Answer, _> =
            bytes.and_then(|it| workers.exchange_or_failure(SUBCOMMAND, it, parse));
        if !answer.as_ref().is_ok_and(|answer| answer.results.iter().all(|it| !it.is_last)) {
            last.fetch_min(index, Ordering::Relaxed);
        }
        Some((index, answer))
    };
    let mut errors = Vec::new();
    harness_env::run_parallel(jobs, batches.enumerate(), ask, |result| match result {
        Some((_, Ok(Answer { results, inputs }))) => {
            Executable::add_inputs(&inputs);
            results.into_iter().for_each(&mut add);
        }
        Some((index, Err(error))) => errors.push((index, error)),
        None => {}
    });
    // A worker that is lost after the end of the search does not matter.
    let last = last.into_inner();
    errors.into_iter().find(|(index, _)| *index == last).map_or(Ok(()), |(_, error)| Err(error))
}

/// Answers the question on standard input. `own_build` is the hash of this program.
pub fn answer(own_build: &str) -> Result<u8, CliError> {
    let (mut bytes, clock) = (Vec::new(), Clock::start());
    let read = std::io::stdin().read_to_end(&mut bytes).map_err(|error| error.to_string());
    let question = read.and_then(|_| serde_json::from_slice(&bytes).map_err(|it| it.to_string()));
    let question: Question = question.map_err(|error| {
        CliError::Usage(format!("standard input: expected a worker request: {error}"))
    })?;
    let Question { build: expected, directory, .. } = &question;
    if expected != own_build {
        let message = format!("this worker runs anatomy build {own_build}, expected {expected}");
        return Err(CliError::Usage(message));
    }
    std::env::set_current_dir(directory).map_err(|error| {
        CliError::Usage(format!("a worker needs {}: {error}", directory.display()))
    })?;
    let (results, inputs) = if question.settings.cache.is_some() {
        Executable::record_inputs(|| execute(question, &clock))
            .map_err(|error| CliError::Failed(format!("cannot record the inputs: {error}")))?
    } else {
        (execute(question, &clock), Vec::new())
    };
    let answer = Answer { results: results?, inputs };
    write(&serde_json::to_vec(&answer).expect("all keys are strings")).map(|()| 0)
}

fn write(bytes: &[u8]) -> Result<(), CliError> {
    let written = std::io::stdout().write_all(bytes).and_then(|()| std::io::stdout().flush());
    written.map_err(|error| CliError::Failed(format!("cannot write the response: {error}")))
}

/// Executes the tasks of a question. `clock` has started with the worker.
fn execute(question: Question, clock: &Clock) -> Result<Vec<Tried>, CliError> {
    let Question { settings, accepted_file, input, .. } = &question;
    let kubernetes = super::programs::find(&settings.program).map_err(CliError::Usage)?;
    let (test, _) = build(settings, &kubernetes, accepted_file, input).map_err(CliError::Usage)?;
    let differs = |how: String| CliError::Usage(format!("the baseline differs on a worker: {how}"));
    let plan =
        test.plan_after(Some(&question.learned)).map_err(|it| differs(it.title().to_owned()))?;
    let (mut results, try_task) = (Vec::<Tried>::new(), plan.with_forks(1));
    for task in question.tasks {
        let spent = Duration::from_secs_f64(clock.seconds());
        let time_left = question.time_left.map(|time| time.saturating_sub(spent));
        let is_late = time_left.is_some_and(|time| time.is_zero());
        if results.last().is_some_and(|it| it.is_last || is_late) {
            break;
        }
        // This fails if the test has ended, so that its workers end too.
        write(b" ")?;
        if let Some(fault) = plan.find_unknown(&task) {
            return Err(differs(format!("it lacks `{fault}`")));
        }
        results.push(try_task(task, time_left));
    }
    Ok(results)
}
