//! Keeps output options from replacing the user's files. It runs before a command does any work.
//!
//! An output replaces only an empty file, or one with our [`mark`]. It may not be an input of its
//! command, under any name, and two outputs may not share a file. No output discards a sweep's rows.
//!
//! `commands` lists the inputs and outputs of each command.

mod commands;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use harness_explore::formats;
use harness_explore::sweep::{self, SweepLine};
use harness_report::export::perfetto_mark;
use harness_scenario::mark;

use super::error::CliError;
use super::request;

/// The files that a command reads and writes.
#[derive(Default)]
pub struct Files<'a> {
    /// A built-in name or a path.
    scenario: Option<&'a str>,
    /// These need not exist.
    inputs: Vec<PathBuf>,
    outputs: Vec<Output<'a>>,
    reserved: Vec<Reserved>,
    /// Whether the command is `sweep`, whose `--json` result looks like the file that it resumes.
    is_sweep: bool,
    /// The files whose rows the accumulating output will have, and which that result may therefore repeat.
    merged: &'a [PathBuf],
}

/// A file or directory that the command replaces, although no option has its path.
struct Reserved {
    option: &'static str,
    path: PathBuf,
}

struct Output<'a> {
    option: &'static str,
    path: &'a Path,
    /// Whether the file keeps the rows that the command reads from it, so that it may be an input.
    accumulates: bool,
}

impl Files<'_> {
    /// Fails if an output would replace a user's file.
    pub fn check(&self) -> Result<(), CliError> {
        for output in self.outputs.iter().filter(|it| is_replaced(it.path)) {
            if !output.accumulates && self.is_input(output.path) {
                return Err(refusal(output.option, output.path, "an input of this command"));
            }
            // The rows of releases before 0.7.0 have no mark, and their sweeps still resume.
            let has_rows = |path: &Path| Ok(output.accumulates && sweep::has_rows(path)?);
            check_owner(output.option, output.path, has_rows)?;
            let unreadable = |error| request::unwritable(output.option, output.path, &error);
            if !(self.is_sweep && output.accumulates)
                && self.discards_sweep(output).map_err(unreadable)?
            {
                return Err(refusal(output.option, output.path, "the rows of a sweep"));
            }
        }
        for (n, Output { option, path, .. }) in self.outputs.iter().enumerate() {
            if let Some(other) = self.find_other_writer(path, &self.outputs[..n]) {
                return Err(refusal(option, path, &format!("the output of {other}")));
            }
        }
        let inputs = self.inputs.iter().map(PathBuf::as_path).chain(self.scenario.map(Path::new));
        for input in inputs.filter_map(|input| input.canonicalize().ok()) {
            if let Some(Reserved { option, path }) = self.find_reserved(&input) {
                return Err(refusal(option, path, "an input of this command"));
            }
        }
        Ok(())
    }

    /// Whether an output would lose runs from which a sweep can resume.
    fn discards_sweep(&self, output: &Output<'_>) -> io::Result<bool> {
        let mut lost = sweep_runs(output.path)?;
        if (output.accumulates || self.is_sweep) && !lost.is_empty() {
            // A pipe can be read only once, and the command reports an unreadable file.
            for file in self.merged.iter().filter(|file| file.is_file()) {
                let kept = sweep_runs(file).unwrap_or_default();
                lost.retain(|run| !kept.contains(run));
            }
        }
        Ok(!lost.is_empty())
    }

    /// Returns the option that also writes the file at `path`.
    fn find_other_writer(&self, path: &Path, others: &[Output<'_>]) -> Option<&'static str> {
        let file = destination(path)?;
        let other = others.iter().find(|other| {
            destination(other.path).is_some_and(|own| own == file || is_same_file(&own, &file))
        });
        other.map(|other| other.option).or_else(|| Some(self.find_reserved(&file)?.option))
    }

    fn find_reserved(&self, file: &Path) -> Option<&Reserved> {
        self.reserved.iter().find(|reserved| file.starts_with(resolve(&reserved.path)))
    }

    fn is_input(&self, path: &Path) -> bool {
        self.inputs.iter().any(|input| is_same_file(input, path))
            || self.scenario.is_some_and(|name| is_used_by_scenario(name, path))
    }
}

/// Fails if a write to `path` would discard something that anatomy did not write. `is_ours` decides
/// for a file without the mark.
pub fn check_owner(
    option: &str,
    path: &Path,
    is_ours: impl FnOnce(&Path) -> io::Result<bool>,
) -> Result<(), CliError> {
    if !is_replaced(path) {
        return Ok(());
    }
    let unreadable = |error| request::unwritable(option, path, &error);
    if is_empty_or_marked(path).map_err(unreadable)? || is_ours(path).map_err(unreadable)? {
        return Ok(());
    }
    Err(CliError::Usage(format!(
        "{option} {}: refusing to overwrite a file that anatomy 0.7.0 or later did not write; delete it, \
         or give {option} another path",
        path.display()
    )))
}

fn is_empty_or_marked(path: &Path) -> io::Result<bool> {
    let mut head = Vec::new();
    File::open(path)?.take(mark::HEAD_BYTES).read_to_end(&mut head)?;
    // An empty JSON list, such as a history without operations, has no place for the mark.
    let is_empty = matches!(&head[..], b"" | b"\n" | b"[]\n" | b"[\n]\n");
    Ok(is_empty || mark::is_in(&head) || head.starts_with(&perfetto_mark()))
}

/// Returns the key and the seed of each row that `sweep` has written. Those of `cover` do not parse as such.
fn sweep_runs(path: &Path) -> io::Result<BTreeSet<(String, u64)>> {
    let mut runs = BTreeSet::new();
    if sweep::has_rows(path)? {
        for line in BufReader::new(File::open(path)?).split(b'\n') {
            if let Ok(row) = serde_json::from_slice::<SweepLine>(formats::without_mark(&line?)) {
                runs.insert((serde_json::to_string(&row.key)?, row.seed));
            }
        }
    }
    Ok(runs)
}

fn refusal(option: &str, path: &Path, what: &str) -> CliError {
    CliError::Usage(format!(
        "{option} {}: refusing to overwrite {what}; give {option} another path for its output",
        path.display()
    ))
}

/// Whether a write would discard content.
fn is_replaced(path: &Path) -> bool {
    path.is_file() && !is_stream(path)
}

/// A file behind a descriptor is only appended to.
fn is_stream(path: &Path) -> bool {
    let descriptors = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"];
    path.as_os_str() == "-" || descriptors.iter().any(|it| path.starts_with(it))
}

/// Returns the regular file that a write creates or replaces, without symbolic links.
fn destination(path: &Path) -> Option<PathBuf> {
    let is_regular = !is_stream(path) && (path.is_file() || !path.exists());
    is_regular.then(|| resolve(path))
}

/// Like [`Path::canonicalize`], for a path whose directories the command may still have to create.
fn resolve(path: &Path) -> PathBuf {
    /// Linux follows no more links than this.
    const LINKS_MAX: usize = 40;
    let mut resolved = std::env::current_dir().unwrap_or_default();
    follow(&mut resolved, path, &mut { LINKS_MAX });
    resolved
}

fn follow(resolved: &mut PathBuf, path: &Path, links_left: &mut usize) {
    for component in path.components().filter(|component| *component != Component::CurDir) {
        if component == Component::ParentDir {
            resolved.pop();
            continue;
        }
        resolved.push(component);
        if let (Ok(target), 1..) = (resolved.read_link(), *links_left) {
            *links_left -= 1;
            resolved.pop();
            follow(resolved, &target, links_left);
        }
    }
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    let (Ok(one), Ok(other)) = (one.metadata(), other.metadata()) else { return false };
    one.dev() == other.dev() && one.ino() == other.ino()
}

/// Whether `path` is the scenario, one of its `[[file]]`s, or named by one of its commands.
/// Includes and manifests need no test, because they have no mark.
fn is_used_by_scenario(name: &str, path: &Path) -> bool {
    // A pipe can be read only once, and a built-in scenario uses no files.
    if !Path::new(name).is_file() || harness_scenario::BUILT_IN.iter().any(|it| it.0 == name) {
        return false;
    }
    // The command reports an invalid scenario, and then writes nothing.
    let Ok(scenario) = harness_scenario::find(name) else { return false };
    let commands = &scenario.commands;
    let mut words = commands.all().filter_map(|it| shlex::split(&it.text)).flatten();
    // A scenario keeps the text of a `[[file]]`, but not the directory that it came from.
    let text = harness_scenario::read_text(path).ok();
    let is_copy = |(file, own): (&String, &String)| {
        text.as_ref() == Some(own) && (!own.is_empty() || path.ends_with(file))
    };
    is_same_file(Path::new(name), path)
        || commands.files.iter().any(is_copy)
        || words.any(|word| word.starts_with('/') && is_same_file(Path::new(&word), path))
}
