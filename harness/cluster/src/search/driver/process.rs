//! The forked process of a run, and the files in which it leaves its result.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use harness_sim::fork::{Quiet, RunProcess};

use super::trial::Trial;
use crate::state::journal;

/// A run's output is cut to this many bytes from its end.
const OUTPUT_MAX: u64 = 16 << 20;

/// Dropping it kills the process, and all that it has started.
pub(super) struct Process {
    process: Option<RunProcess>,
    ending: OwnedFd,
    result: PathBuf,
    output: PathBuf,
    journal: PathBuf,
    /// Names the process group, for the clean-up after the test is killed.
    group: PathBuf,
}

impl Process {
    /// Its files differ from `stem` in their extensions. Only a run that `has_report` keeps a journal.
    pub fn start(stem: &Path, has_report: bool, run: impl FnOnce() -> Trial) -> io::Result<Self> {
        let [result, output, journal] =
            ["json", "log", "journal"].map(|extension| stem.with_extension(extension));
        [&result, &output, &journal].into_iter().try_for_each(|stale| remove(stale))?;
        let log = File::options().append(true).create_new(true).open(&output)?;
        let process = RunProcess::start(Quiet::with_waiter()?, &log, || {
            if has_report {
                journal::keep_journal(&journal);
            }
            let trial = serde_json::to_vec(&run()).expect("it has only plain data");
            _ = io::stdout().flush();
            // The parent reports an incomplete file.
            _ = fs::write(&result, trial);
        })?;
        let group = stem.with_file_name(format!("{}.group", process.id()));
        File::create(&group)?;
        let ending = process.ending()?;
        Ok(Process { process: Some(process), ending, result, output, journal, group })
    }

    /// Returns a descriptor that is readable once the process has ended.
    pub fn ending(&self) -> BorrowedFd<'_> {
        self.ending.as_fd()
    }

    /// Waits for its end.
    pub fn finish(mut self, needs_output: bool) -> io::Result<Trial> {
        let status = self.process.take().expect("it is finished once").wait()?;
        let mut trial = match fs::read(&self.result) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let journal =
                    if self.journal.exists() { tail(&self.journal)? } else { String::new() };
                Trial::crashed(status, &tail(&self.output)?, &journal)
            }
            bytes => parse(&bytes?)?,
        };
        if needs_output {
            trial.output = tail(&self.output)?;
        }
        Ok(trial)
    }

    /// Returns the result that a copy of the process has left, and clears the files for the next copy.
    pub fn take_result(&self) -> io::Result<Trial> {
        let trial = parse(&fs::read(&self.result)?)?;
        remove(&self.result)?;
        File::create(&self.output)?;
        Ok(trial)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.process = None;
        _ = fs::remove_file(&self.group);
    }
}

fn parse(result: &[u8]) -> io::Result<Trial> {
    serde_json::from_slice(result)
        .map_err(|_| io::Error::other("a run could not write its whole result"))
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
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
