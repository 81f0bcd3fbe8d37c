//! Executes each run in a process of its own, the worker.
//!
//! A run is a function of its request, so only a [`Question`] and an outcome travel, on standard
//! input and standard output. Any command that starts a program can start a worker, also on another
//! machine. A run that crashes, hangs or uses too much memory ends its worker and not the analysis.
//! A worker and its launcher end with the analysis, however that ends.

pub mod family;
mod guard;
mod question;

use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

pub use guard::Guard;
pub use question::Question;

use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{Format, Outcome, Request, format_duration};

/// How many workers are started for a run before the analysis fails.
const ATTEMPTS_MAX: usize = 3;
/// The time in which a launcher can cancel its job, before it is killed.
const LAUNCHER_GRACE: Duration = Duration::from_secs(2);
/// The exit status of a worker whose question has no answer. Another worker would reject it too.
const REJECTED: i32 = 2;
/// The output of such a worker if a real program cannot run.
pub const CANNOT_RUN_ROW: &str = "{\"error\":\"cannot-run\"}\n";

/// Starts workers.
#[derive(Clone, Debug)]
pub struct Workers {
    /// The program: `PROGRAM answer` is a worker.
    pub program: PathBuf,
    /// The hash of the program. Workers with another one reject every question.
    pub build: String,
    /// The command that starts a worker, in the syntax of `sh`. The worker's command is appended.
    pub launcher: Option<String>,
    /// The time after which a worker is killed.
    pub timeout: Duration,
}

/// Why workers returned no outcome.
pub enum Failure {
    /// The question is wrong, or the run panicked.
    Rejected(String),
    /// A real program of the run cannot run.
    CannotRun(String),
    /// The worker was killed, hung or could not start.
    Lost(String),
}

impl Failure {
    /// Returns the message.
    pub fn into_text(self) -> String {
        let (Failure::Rejected(text) | Failure::CannotRun(text) | Failure::Lost(text)) = self;
        text
    }
}

impl Workers {
    /// Executes a run. If a worker is lost, starts another one, up to [`ATTEMPTS_MAX`] in total.
    ///
    /// # Errors
    /// The run cannot be built or panics, or all workers were lost.
    pub fn execute(&self, request: &Request) -> Result<Outcome, Failure> {
        let trace = request.against.as_deref().unwrap_or_default().to_vec();
        let question = TraceFile { header: Question::of(request, &self.build), trace }.to_bytes();
        let question = question.map_err(|error| Failure::Rejected(error.to_string()))?;
        self.exchange_or_failure("answer", question, parse)
    }

    /// As [`Workers::execute`], for the workers of another subcommand. `parse` reads the output of one.
    ///
    /// # Errors
    /// A worker rejects the question, or all workers were lost.
    pub fn exchange_or_failure<T>(
        &self,
        subcommand: &str,
        question: Vec<u8>,
        parse: fn(&[u8]) -> Result<T, String>,
    ) -> Result<T, Failure> {
        let question: Arc<[u8]> = question.into();
        let mut last = String::new();
        for _ in 0..ATTEMPTS_MAX {
            match self.ask(subcommand, &question, parse) {
                Err(Failure::Lost(message)) => last = message,
                answer => return answer,
            }
        }
        Err(Failure::Lost(format!(
            "{ATTEMPTS_MAX} workers returned no result; the last one: {last}"
        )))
    }

    fn ask<T>(
        &self,
        subcommand: &str,
        question: &Arc<[u8]>,
        parse: fn(&[u8]) -> Result<T, String>,
    ) -> Result<T, Failure> {
        let name = format!(
            "`{}{} {subcommand}`",
            self.launcher.as_ref().map_or_default(|launcher| format!("{launcher} ")),
            self.program.display()
        );
        let lost = |error: std::io::Error| Failure::Lost(format!("{name}: {error}"));
        let (mut worker, guard) = self.start(subcommand, Stdio::piped()).map_err(lost)?;
        let (stdin, question) = (worker.stdin.take(), Arc::clone(question));
        // A worker that rejects the question may not read all of it.
        in_background(move || stdin.map(|mut stdin| stdin.write_all(&question)));
        let (row, messages) = (read(worker.stdout.take()), read(worker.stderr.take()));
        let result = row.recv_timeout(self.timeout);
        if result.is_err() {
            end(&mut worker, guard);
        }
        let status = worker.wait().map_err(lost)?;
        let Ok(row) = result else {
            let limit = format_duration(self.timeout);
            return Err(Failure::Lost(format!("{name} did not finish within {limit}")));
        };
        crate::formats::check_line(Format::OUTCOME, &row)
            .map_err(|error| Failure::Rejected(format!("{name}: {error}")))?;
        let answer = if status.success() { parse(&row) } else { Err(status.to_string()) };
        answer.map_err(|why| {
            let messages = messages.recv_timeout(self.timeout).unwrap_or_default();
            let messages = String::from_utf8_lossy(&messages).trim().to_owned();
            let text = messages.trim_prefix("error: ").to_owned();
            match status.code() {
                Some(REJECTED) if row == CANNOT_RUN_ROW.as_bytes() => Failure::CannotRun(text),
                Some(REJECTED) => Failure::Rejected(text),
                _ => Failure::Lost(format!("{name}: {why}\n{messages}").trim_end().to_owned()),
            }
        })
    }

    /// Starts a worker, with the guard of its launcher.
    fn start(&self, subcommand: &str, messages: Stdio) -> std::io::Result<(Child, Option<Guard>)> {
        let mut command = match &self.launcher {
            None => Command::new(&self.program),
            Some(launcher) => {
                let mut shell = Command::new("sh");
                shell.arg("-c").arg(format!("exec {launcher} \"$@\"")).arg("sh").arg(&self.program);
                shell
            }
        };
        command.arg(subcommand).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(messages);
        let mut worker = command.spawn()?;
        match self.launcher.as_ref().map(|_| Guard::of(&worker)).transpose() {
            Ok(guard) => Ok((worker, guard)),
            Err(error) => {
                end(&mut worker, None);
                Err(error)
            }
        }
    }
}

/// Ends a worker, or a launcher with its descendants.
#[expect(clippy::disallowed_methods, reason = "the run is in another process")]
fn end(worker: &mut Child, guard: Option<Guard>) {
    const PAUSE: Duration = Duration::from_millis(2);
    if let Some(guard) = guard {
        guard.signal();
        for _ in 0..LAUNCHER_GRACE.as_millis() / PAUSE.as_millis() {
            if !matches!(worker.try_wait(), Ok(None)) {
                break;
            }
            std::thread::sleep(PAUSE);
        }
    }
    let _ = worker.kill().and_then(|()| worker.wait());
}

/// Returns the outcome of a worker that succeeded.
fn parse(row: &[u8]) -> Result<Outcome, String> {
    Outcome::from_row(row).map_err(|error| format!("incomplete row: {error}"))
}

/// Reads a stream to its end. The reader is not joined: a process that the worker has left behind
/// can keep the stream open.
fn read(stream: Option<impl Read + Send + 'static>) -> Receiver<Vec<u8>> {
    in_background(move || {
        let mut bytes = Vec::new();
        let _ = stream.map(|mut stream| stream.read_to_end(&mut bytes));
        bytes
    })
}

#[expect(clippy::disallowed_methods, reason = "the run is in another process")]
fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Receiver<T> {
    let (sender, result) = channel();
    std::thread::spawn(move || sender.send(work()));
    result
}

#[cfg(test)]
mod tests;
