//! Executes the runs of a search, in forked processes or on threads.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use harness_sim::fork::RunProcess;
use serde::{Deserialize, Serialize};

use crate::model::config::Detail;
use crate::model::outcome::different_notes;
use crate::model::schedule::Schedule;
use crate::runner::settings::jobs;
use crate::runner::stall::INCONCLUSIVE;
use crate::runner::threads::run_until_failure;
use crate::search::shared::trace::{Execution, Trace};
use crate::state::journal;

/// A run's output is cut to this many bytes from its end.
const OUTPUT_MAX: u64 = 16 << 20;

pub(crate) type Run<'a> = dyn Fn(&Schedule, Detail) -> Trial + Sync + 'a;

/// The end of `real_time_limit`, if there is one.
#[derive(Clone, Copy, Default)]
pub(super) struct Deadline(Option<Instant>);

#[expect(clippy::disallowed_methods, reason = "the user has asked for a limit in real time")]
impl Deadline {
    pub fn after(limit: Option<Duration>) -> Self {
        Deadline(limit.and_then(|limit| Instant::now().checked_add(limit)))
    }

    fn remaining(self) -> Option<Duration> {
        Some(self.0?.saturating_duration_since(Instant::now()))
    }

    pub fn has_passed(self) -> bool {
        self.remaining().is_some_and(|time| time.is_zero())
    }
}

/// The result of one run.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Trial {
    pub failure: Option<String>,
    pub notes: String,
    pub digest: String,
    pub timeline: String,
    pub warnings: Vec<String>,
    /// Why a pass means nothing.
    pub gap: Option<String>,
    pub trace: Trace,
    /// What a forked run has printed.
    pub output: String,
    /// Whether its process ended early, which loses the trace.
    pub has_crashed: bool,
    /// Whether it got stuck in a way that a real system would not. That is neither a pass nor a failure.
    pub is_stuck: bool,
}

impl Trial {
    pub fn new<T>(Execution { result, digest, transcript, trace }: Execution<T>) -> Self {
        if result.is_ok()
            && let Some(line) = &transcript.artifacts
        {
            eprintln!("{line}");
        }
        Trial {
            failure: result.err(),
            notes: transcript.snapshot.clone(),
            digest: digest.to_string(),
            timeline: transcript.timeline.clone(),
            warnings: transcript.warnings.clone(),
            gap: transcript.gap.clone(),
            trace,
            ..Trial::default()
        }
    }

    /// The simulator and the Rust runtime print their reason last.
    fn crashed(status: ExitStatus, output: &str, lines: &str) -> Self {
        let reason = output.lines().rfind(|line| !line.trim().is_empty());
        let reason = reason.map(|line| format!(", after printing: {line}")).unwrap_or_default();
        Trial {
            failure: Some(format!("the run's process ended early ({status}){reason}")),
            timeline: journal::of_crashed_run(lines),
            has_crashed: true,
            is_stuck: status.code() == Some(INCONCLUSIVE),
            ..Trial::default()
        }
    }

    /// Returns what tells its failure from others, or `None` if it has not failed.
    pub fn symptom(&self) -> Option<String> {
        self.failure.as_deref().filter(|_| !self.is_stuck).map(without_values)
    }

    /// Identifies the case that a run has tested, unless it has crashed.
    pub fn fingerprint(&self) -> Option<String> {
        let Trial { failure, notes, digest, trace, .. } = self;
        (!self.has_crashed).then(|| format!("{failure:?} {notes} {digest} {:?}", trace.allowances))
    }

    /// Says how a second run of the same schedule differs.
    pub fn difference(&self, again: &Trial) -> Option<String> {
        match (&self.failure, &again.failure) {
            (Some(_), Some(_)) => None,
            (Some(failure), None) => Some(format!("no failure, unlike the first ({failure})")),
            (None, Some(failure)) => Some(format!("a failure ({failure})")),
            _ if self.notes != again.notes => Some(different_notes(&self.notes, &again.notes)),
            _ => (self.digest != again.digest).then(|| "different network traffic".to_owned()),
        }
    }
}

pub(super) struct Executor<'a> {
    pub run: &'a Run<'a>,
    /// Where forked runs leave their results. Without it, runs are threads.
    pub directory: Option<&'a Path>,
    /// Takes a line about the progress of the search.
    pub show_status: &'a (dyn Fn(String) + Sync),
    /// Prints a finding at once, because a CI job can be stopped before the search ends.
    pub show_finding: &'a (dyn Fn(String) + Sync),
}

struct Fork {
    process: Option<RunProcess>,
    result: PathBuf,
    output: PathBuf,
    journal: PathBuf,
    /// Names the process group, for the clean-up after the test is killed.
    group: PathBuf,
}

impl Executor<'_> {
    pub fn shares_memory(&self) -> bool {
        self.directory.is_none()
    }

    pub fn run_one(&self, schedule: &Schedule, detail: Detail) -> Trial {
        self.run_before(Deadline::default(), schedule, detail).expect("it has no deadline")
    }

    pub fn run_before(
        &self,
        deadline: Deadline,
        schedule: &Schedule,
        detail: Detail,
    ) -> Option<Trial> {
        self.run_until(std::slice::from_ref(schedule), detail, &|_| true, deadline, &|_| ()).pop()
    }

    /// Returns the results in order, up to and including the first that `is_last` accepts, or until the deadline.
    /// `announce` gets the index of each run that it waits for.
    pub fn run_until(
        &self,
        schedules: &[Schedule],
        detail: Detail,
        is_last: &(dyn Fn(&Trial) -> bool + Sync),
        deadline: Deadline,
        announce: &(dyn Fn(usize) + Sync),
    ) -> Vec<Trial> {
        let mut waiting = schedules.iter().enumerate().take_while(|_| !deadline.has_passed());
        let Some(directory) = self.directory else {
            // Nothing can end a thread.
            let run = |(index, schedule)| {
                announce(index);
                (self.run)(schedule, detail)
            };
            return run_until_failure(waiting, run, is_last);
        };
        let jobs = jobs();
        let mut running = VecDeque::new();
        let mut trials = Vec::<Trial>::new();
        while !trials.last().is_some_and(is_last) {
            for (index, schedule) in waiting.by_ref().take(jobs - running.len()) {
                let stem = directory.join((index % jobs).to_string());
                running.push_back(self.fork(schedule, detail, &stem).expect("cannot start a run"));
            }
            let Some(fork) = running.pop_front() else { break };
            announce(trials.len());
            let trial = fork.finish(detail.has_report, deadline).expect("cannot execute a run");
            let Some(trial) = trial else { break };
            trials.push(trial);
        }
        trials
    }

    fn fork(&self, schedule: &Schedule, detail: Detail, stem: &Path) -> io::Result<Fork> {
        let [result, output, journal] =
            ["json", "log", "journal"].map(|extension| stem.with_extension(extension));
        for stale in [&result, &journal] {
            fs::remove_file(stale).or_else(|error| {
                if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) }
            })?;
        }
        let process = RunProcess::start(&File::create(&output)?, || {
            if detail.has_report {
                journal::keep_journal(&journal);
            }
            let trial =
                serde_json::to_vec(&(self.run)(schedule, detail)).expect("it has only plain data");
            _ = io::stdout().flush();
            // The parent reports an incomplete file.
            _ = fs::write(&result, trial);
        })?;
        let group = stem.with_file_name(format!("{}.group", process.id()));
        File::create(&group)?;
        Ok(Fork { process: Some(process), result, output, journal, group })
    }
}

impl Fork {
    fn finish(mut self, needs_output: bool, deadline: Deadline) -> io::Result<Option<Trial>> {
        let process = self.process.take().expect("it is finished once");
        if let Some(limit) = deadline.remaining()
            && !process.ends_within(limit)?
        {
            return Ok(None);
        }
        let status = process.wait()?;
        let mut trial = match fs::read(&self.result) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let journal =
                    if self.journal.exists() { tail(&self.journal)? } else { String::new() };
                Trial::crashed(status, &tail(&self.output)?, &journal)
            }
            bytes => serde_json::from_slice(&bytes?)?,
        };
        if needs_output {
            trial.output = tail(&self.output)?;
        }
        Ok(Some(trial))
    }
}

impl Drop for Fork {
    fn drop(&mut self) {
        self.process = None;
        _ = fs::remove_file(&self.group);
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

/// Returns the words and the source location of a failure message, without what varies between runs.
fn without_values(message: &str) -> String {
    let mut ends = message.lines().filter_map(|line| Some(line.rsplit_once(" (")?.1));
    let location = ends.find(|end| end.contains(".rs:")).unwrap_or_default();
    let sentence = message.split(['\n', '[', '{']).next().unwrap_or_default();
    let is_value =
        |word: &str| word.contains(|letter: char| letter.is_ascii_digit() || letter == '"');
    let words = sentence.split_whitespace().filter(|word| !is_value(word));
    String::from_iter(words.chain([location]))
}

#[test]
fn failures_differ_by_words_and_location_but_not_by_values() {
    for (first, second, is_same) in [
        ("late by 45.1s (a.rs:1:2)", "late by 500ms (a.rs:1:2)", true),
        ("db-1 lost 9f3a-b (a.rs:1:2)", "db-2 lost c4de-f (a.rs:1:2)", true),
        ("lost [\"a\"] (a.rs:1:2)", "lost [] (a.rs:1:2)", true),
        ("no key \"tea\"", "no key \"milk\"", true),
        ("differ\n left: A\n right: B (a.rs:1:2)", "differ\n left: A\n right: C (a.rs:1:2)", true),
        ("lost (a.rs:1:2)", "lost (a.rs:7:2)", false),
        ("error: refused", "error: timed out", false),
    ] {
        assert_eq!(without_values(first) == without_values(second), is_same, "{first}");
    }
}
