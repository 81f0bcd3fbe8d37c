//! The directory of `--artifacts`. The simulator adds the history and the disks.
//!
//! Log and timeline lines are written without a buffer, so they survive a hang and any signal.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anstream::adapter::strip_str;
use harness_env::Lock;
use harness_scenario::commands::CLIENTS;
use harness_scenario::outcome::{Event, TimelineEntry};
use harness_scenario::{Scenario, escape};

use crate::cli::output;

/// The file that marks a directory as ours. A run locks it.
const MARKER: &str = ".anatomy-artifacts";
const TIMELINE: &str = "timeline.log";
/// Everything that a run writes. A later run removes nothing else.
pub const ENTRIES: [&str; 6] =
    ["logs", "disks", "volumes", "history.json", "history.txt", TIMELINE];
/// The characters of a name that its file name keeps.
const NAME_MAX: usize = 250;

pub struct Artifacts {
    directory: PathBuf,
    scenario: Arc<Scenario>,
    _lock: File,
    /// The length that a log had before its provisional lines.
    before_preview: Lock<Option<(u64, PathBuf)>>,
    /// The first write error.
    error: Lock<Option<String>>,
}

impl Artifacts {
    /// Creates the directory and marks it as ours. Returns the marker.
    pub fn claim(directory: &Path) -> io::Result<File> {
        fs::create_dir_all(directory)?;
        let marker = directory.join(MARKER);
        let is_ours = marker.symlink_metadata().is_ok_and(|it| it.is_file());
        if !is_ours && fs::read_dir(directory)?.next().is_some() {
            let why = "the directory is not empty and was not created by anatomy; choose a new one";
            return Err(io::Error::other(why));
        }
        File::options().append(true).create(true).open(marker)
    }

    /// Creates the directory, or removes the artifacts of an earlier run from it.
    pub fn create(directory: &Path, scenario: &Arc<Scenario>) -> io::Result<Self> {
        let lock = Self::claim(directory)?;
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
        Ok(Artifacts {
            directory,
            scenario,
            _lock: lock,
            before_preview: Lock::default(),
            error: Lock::default(),
        })
    }

    pub fn log(&self, event: &Event) {
        self.withdraw_preview();
        for (file, source) in self.logs_of(event) {
            self.add(&file, event.at, &source, [&*event.text]);
        }
    }

    /// Logs each line of a program's output.
    pub fn log_output(&self, lines: &Event) {
        self.withdraw_preview();
        self.add_output(lines);
    }

    /// Logs the lines of a busy program provisionally, until the next preview or event.
    pub fn preview(&self, lines: &Event) {
        self.withdraw_preview();
        if let Some((file, _)) = self.logs_of(lines).pop() {
            let path = self.directory.join(file);
            *self.before_preview.lock() = Some((path.metadata().map_or(0, |it| it.len()), path));
        }
        self.add_output(lines);
    }

    fn withdraw_preview(&self) {
        if let Some((length, path)) = self.before_preview.lock().take() {
            self.note(
                &path,
                File::options().write(true).open(&path).and_then(|it| it.set_len(length)),
            );
        }
    }

    fn add_output(&self, event: &Event) {
        for (file, source) in self.logs_of(event) {
            self.add(&file, event.at, &source, event.text.lines());
        }
    }

    /// Returns the logs of an event's pod and of its machine or client, each with the name of the source.
    fn logs_of(&self, event: &Event) -> Vec<(PathBuf, String)> {
        let Event { machine, process, .. } = event;
        if let Some(label) = event.output_source().filter(|it| it != machine) {
            let pod = label.split('/').next().unwrap_or(label);
            return vec![(log_path("pods", pod), label.to_owned())];
        }
        let source = if machine.is_empty() {
            "simulator".to_owned()
        } else {
            format!("{machine}/{process}")
        };
        let pod = event.fields.get("pod").and_then(|it| it.rsplit('/').next());
        let mut logs = Vec::from_iter(pod.map(|it| (log_path("pods", it), source.clone())));
        let mut clients = self.scenario.commands.clients.iter();
        if machine == CLIENTS
            || clients.any(|it| (&it.name, &it.command.machine) == (process, machine))
        {
            logs.push((log_path("clients", process), process.clone()));
        } else if !machine.is_empty() {
            logs.push((log_path("machines", machine), source));
        }
        logs
    }

    pub fn extend_timeline(&self, entry: &TimelineEntry) {
        let text = if entry.text.is_empty() { &entry.kind } else { &entry.text };
        self.add(Path::new(TIMELINE), entry.at, &entry.actor, [text.as_str()]);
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

    fn add<'t>(
        &self,
        file: &Path,
        at: f64,
        source: &str,
        texts: impl IntoIterator<Item = &'t str>,
    ) {
        // `at` can be a rounding error below its millisecond.
        let time = self.scenario.calendar.stamp((at * 1e6).round() / 1e6);
        let mut lines = String::new();
        for text in texts {
            let line = format!("{time} {source}: {}", strip_str(text.trim_end_matches('\r')));
            lines += &Vec::from_iter(line.split('\t').map(escape::terminal)).join("\t");
            lines.push('\n');
        }
        let path = self.directory.join(file);
        self.note(&path, append(&path, &lines));
    }

    fn note(&self, path: &Path, result: io::Result<()>) {
        if let Err(error) = result {
            self.fail(format!("{}: {error}", path.display()));
        }
    }

    /// Records that the artifacts are incomplete.
    pub fn fail(&self, why: String) {
        self.error.lock().get_or_insert(why);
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

#[test]
fn previewed_lines_are_logged_once_and_a_second_run_is_refused() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let scenario = harness_scenario::outcome::fixtures::request().scenario;
    let artifacts = Artifacts::create(directory.path(), &scenario)?;
    assert!(Artifacts::create(directory.path(), &scenario).is_err());
    let lines = ["a", "b", "b\nc"].map(|it| Event {
        machine: "m".into(),
        text: it.into(),
        ..Event::default()
    });
    artifacts.log(&lines[0]);
    artifacts.preview(&lines[1]);
    artifacts.preview(&lines[2]);
    let log = directory.path().join("logs/machines/m.log");
    let previewed = fs::read_to_string(&log)?;
    artifacts.log_output(&lines[2]);
    assert!(previewed.lines().count() == 3 && previewed == fs::read_to_string(&log)?);
    Ok(())
}
