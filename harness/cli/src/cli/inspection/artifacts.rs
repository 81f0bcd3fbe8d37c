//! The directory of `--artifacts`. The simulator adds the history and the disks.
//!
//! Log and timeline lines are written without a buffer, so they survive a hang and any signal.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anstream::adapter::strip_str;
use harness_env::Lock;
use harness_scenario::internal::commands::CLIENTS;
use harness_scenario::outcome::{Event, TimelineEntry};
use harness_scenario::{Scenario, escape};

use crate::cli::output;

/// The file that marks a directory as ours. A run locks it.
const MARKER: &str = ".anatomy-artifacts";
const TIMELINE: &str = "timeline.log";
/// Everything that a run writes. A later run removes nothing else.
const ENTRIES: [&str; 6] = ["logs", "disks", "volumes", "history.json", "history.txt", TIMELINE];
/// The characters of a name that its file name keeps.
const NAME_MAX: usize = 250;

pub struct Artifacts {
    directory: PathBuf,
    scenario: Arc<Scenario>,
    _lock: File,
    /// The first write error.
    error: Lock<Option<String>>,
}

impl Artifacts {
    /// Creates the directory, or removes the artifacts of an earlier run from it.
    pub fn create(directory: &Path, scenario: &Arc<Scenario>) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let marker = directory.join(MARKER);
        let is_ours = marker.symlink_metadata().is_ok_and(|it| it.is_file());
        if !is_ours && fs::read_dir(directory)?.next().is_some() {
            let why = "the directory is not empty, and anatomy did not write it; name a new one";
            return Err(io::Error::other(why));
        }
        let lock = File::options().append(true).create(true).open(marker)?;
        if let Err(fs::TryLockError::WouldBlock) = lock.try_lock() {
            return Err(io::Error::other("another run is writing to this directory"));
        }
        for path in ENTRIES.map(|name| directory.join(name)) {
            match path.symlink_metadata() {
                Ok(found) if found.is_dir() => fs::remove_dir_all(path)?,
                Ok(_) => fs::remove_file(path)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        // A silent program has an empty log.
        let machines = scenario.commands.machines.iter().map(|it| log_path("machines", &it.name));
        let clients = scenario.commands.clients.iter().map(|it| log_path("clients", &it.name));
        for path in machines.chain(clients).chain([TIMELINE.into()]) {
            append(&directory.join(path), "")?;
        }
        let (directory, scenario) = (directory.to_owned(), Arc::clone(scenario));
        Ok(Artifacts { directory, scenario, _lock: lock, error: Lock::default() })
    }

    /// Adds an event to the log of its machine or client, and to that of the pod that it concerns.
    pub fn log(&self, event: &Event) {
        let Event { machine, process, at, text, .. } = event;
        if let Some(label) = event.output_source().filter(|it| it != machine) {
            let pod = label.split('/').next().unwrap_or(label);
            return self.add(&log_path("pods", pod), *at, label, text);
        }
        let source =
            if machine.is_empty() { "simulator".into() } else { format!("{machine}/{process}") };
        if let Some(pod) = event.fields.get("pod").and_then(|it| it.rsplit('/').next()) {
            self.add(&log_path("pods", pod), *at, &source, text);
        }
        let mut clients = self.scenario.commands.clients.iter();
        if machine == CLIENTS
            || clients.any(|it| (&it.name, &it.command.machine) == (process, machine))
        {
            self.add(&log_path("clients", process), *at, process, text);
        } else if !machine.is_empty() {
            self.add(&log_path("machines", machine), *at, &source, text);
        }
    }

    pub fn extend_timeline(&self, entry: &TimelineEntry) {
        let text = if entry.text.is_empty() { &entry.kind } else { &entry.text };
        self.add(Path::new(TIMELINE), entry.at, &entry.actor, text);
    }

    /// Replaces the provisional timeline by the outcome's, if the run has one. Returns the first write error.
    pub fn finish<'t>(
        &self,
        timeline: Option<impl Iterator<Item = &'t TimelineEntry>>,
    ) -> Result<(), String> {
        if let Some(timeline) = timeline {
            fs::write(self.directory.join(TIMELINE), "")
                .map_err(|it| format!("{TIMELINE}: {it}"))?;
            timeline.for_each(|entry| self.extend_timeline(entry));
        }
        self.error.lock().take().map_or(Ok(()), Err)?;
        let path = escape::terminal(&self.directory.to_string_lossy());
        output::print_message(&format!("artifacts written to {path}\n"));
        Ok(())
    }

    fn add(&self, file: &Path, at: f64, source: &str, text: &str) {
        // `at` can be a rounding error below its millisecond.
        let time = self.scenario.calendar.stamp((at * 1e6).round() / 1e6);
        let line = format!("{time} {source}: {}", strip_str(text));
        let line = Vec::from_iter(line.split('\t').map(escape::terminal)).join("\t") + "\n";
        let path = self.directory.join(file);
        if let Err(error) = append(&path, &line) {
            self.error.lock().get_or_insert_with(|| format!("{}: {error}", path.display()));
        }
    }
}

fn log_path(group: &str, name: &str) -> PathBuf {
    let safe = |it: char| if it.is_ascii_alphanumeric() || "-_.".contains(it) { it } else { '_' };
    format!("logs/{group}/{}.log", String::from_iter(name.chars().map(safe).take(NAME_MAX))).into()
}

/// Keeps no file open, because a cluster can have more pods than a process has descriptors.
fn append(path: &Path, text: &str) -> io::Result<()> {
    let open = || File::options().append(true).create(true).open(path);
    let file =
        open().or_else(|_| path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| open()));
    file?.write_all(text.as_bytes())
}
