//! Executes the runs of a search, in forked processes or on threads.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use harness_sim::fork::RunProcess;
use serde::{Deserialize, Serialize};

use super::{Schedule, Trace};
use crate::execution::Execution;
use crate::seeds::{jobs, run_until_failure};

/// A run's output is cut to this many bytes from its end.
const OUTPUT_MAX: u64 = 16 << 20;

pub(super) type Run<'a> = dyn Fn(&Schedule) -> Trial + Sync + 'a;

/// The result of one run.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Trial {
    pub failure: Option<String>,
    pub notes: String,
    pub digest: String,
    pub timeline: String,
    pub warnings: Vec<String>,
    pub trace: Trace,
    /// What a forked run has printed.
    pub output: String,
}

impl Trial {
    pub fn new<T>(Execution { result, digest, transcript, trace }: Execution<T>) -> Self {
        Trial {
            failure: result.err(),
            notes: transcript.snapshot.clone(),
            digest: digest.to_string(),
            timeline: transcript.timeline.clone(),
            warnings: transcript.warnings.clone(),
            trace,
            output: String::new(),
        }
    }

    /// The simulator and the Rust runtime print their reason last.
    fn crashed(status: ExitStatus, output: &str) -> Self {
        let reason = output.lines().rfind(|line| !line.trim().is_empty());
        let reason = reason.map(|line| format!(", after printing: {line}")).unwrap_or_default();
        Trial {
            failure: Some(format!("the run's process ended early ({status}){reason}")),
            ..Trial::default()
        }
    }

    /// Says how a second run of the same schedule differs.
    pub fn difference(&self, again: &Trial) -> Option<String> {
        match (&self.failure, &again.failure) {
            (Some(_), Some(_)) => None,
            (Some(failure), None) => Some(format!("no failure, unlike the first ({failure})")),
            (None, Some(failure)) => Some(format!("a failure ({failure})")),
            _ if self.notes != again.notes => Some("different notes".to_owned()),
            _ => (self.digest != again.digest).then(|| "different network traffic".to_owned()),
        }
    }
}

pub(super) struct Executor<'a> {
    pub run: &'a Run<'a>,
    /// Where forked runs leave their results. Without it, runs are threads.
    pub directory: Option<&'a Path>,
}

struct Fork {
    process: RunProcess,
    result: PathBuf,
    output: PathBuf,
}

impl Executor<'_> {
    pub fn shares_memory(&self) -> bool {
        self.directory.is_none()
    }

    pub fn run_one(&self, schedule: &Schedule) -> Trial {
        self.run_until_failure(std::slice::from_ref(schedule)).remove(0)
    }

    /// Returns the results in order, up to and including the first failure.
    pub fn run_until_failure(&self, schedules: &[Schedule]) -> Vec<Trial> {
        match self.directory {
            Some(directory) => {
                self.fork_until_failure(schedules, directory).expect("cannot execute a run")
            }
            None => run_until_failure(schedules.iter(), self.run, |it| it.failure.is_some()),
        }
    }

    fn fork_until_failure(
        &self,
        schedules: &[Schedule],
        directory: &Path,
    ) -> io::Result<Vec<Trial>> {
        let jobs = jobs();
        let mut waiting = schedules.iter().enumerate();
        let mut running = VecDeque::new();
        let mut trials = Vec::<Trial>::new();
        while trials.last().is_none_or(|trial| trial.failure.is_none()) {
            for (index, schedule) in waiting.by_ref().take(jobs - running.len()) {
                running
                    .push_back(self.fork(schedule, &directory.join((index % jobs).to_string()))?);
            }
            let Some(fork) = running.pop_front() else { break };
            trials.push(fork.finish(schedules.len() == 1)?);
        }
        Ok(trials)
    }

    fn fork(&self, schedule: &Schedule, stem: &Path) -> io::Result<Fork> {
        let result = stem.with_extension("json");
        let output = stem.with_extension("log");
        fs::remove_file(&result)
            .or_else(|it| if it.kind() == ErrorKind::NotFound { Ok(()) } else { Err(it) })?;
        let process = RunProcess::start(&File::create(&output)?, || {
            let trial = serde_json::to_vec(&(self.run)(schedule)).expect("it has only plain data");
            _ = io::stdout().flush();
            // The parent reports an incomplete file.
            _ = fs::write(&result, trial);
        })?;
        Ok(Fork { process, result, output })
    }
}

impl Fork {
    fn finish(self, needs_output: bool) -> io::Result<Trial> {
        let status = self.process.wait()?;
        let mut trial = match fs::read(&self.result) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Trial::crashed(status, &tail(&self.output)?)
            }
            bytes => serde_json::from_slice(&bytes?)?,
        };
        if needs_output || trial.failure.is_some() {
            trial.output = tail(&self.output)?;
        }
        Ok(trial)
    }
}

pub(super) fn tail(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let skipped = file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(OUTPUT_MAX)))?;
    let mut bytes =
        if skipped > 0 { format!("({skipped} bytes omitted)\n").into() } else { Vec::new() };
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
