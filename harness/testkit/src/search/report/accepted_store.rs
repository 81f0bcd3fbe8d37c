//! Reads, checks and updates the file of accepted findings, which parallel tests share.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::accepted_file::{self, Accepted};
use crate::search::record::injection::{Fault, Schedule};
use crate::text::matches;

/// Faults that releases up to 0.6.0 had. A file with their entries still opens and keeps them, but they match no run.
const RETIRED_FAULTS: [&str; 2] = ["lost-etcd-leader", "lost-etcd-zone"];

/// Counts the findings of entries that are in the order of their file.
pub(super) fn count_findings<'a>(entries: impl IntoIterator<Item = &'a Accepted>) -> usize {
    Vec::from_iter(entries).chunk_by(|one, two| two.is_variant_of(one)).count()
}

fn has_retired_fault(schedule: &str) -> bool {
    RETIRED_FAULTS.iter().any(|name| schedule.contains(&format!("{name}@")))
}

pub(super) fn parse(path: &Path, content: &[u8]) -> Result<Vec<Accepted>, String> {
    let read = || {
        let text = apimachinery::manifest::decode(content.to_vec())?;
        let entries = accepted_file::parse(&text)?;
        for (index, entry) in entries.iter().enumerate().filter(|(_, entry)| !entry.is_of_search) {
            let located =
                |error: String| format!("finding {}: {error}", count_findings(&entries[..=index]));
            for fault in entry.faults.iter().flat_map(|it| it.split(", ")).filter(|it| *it != "*") {
                let wrong = || located(format!("expected FAULT@MOMENT, found {fault:?}"));
                let (name, _) = fault.split_once('@').ok_or_else(wrong)?;
                let mut names = Fault::KNOWN.iter().map(|it| it.name()).chain(RETIRED_FAULTS);
                if !names.any(|known| matches(name, known)) {
                    name.parse::<Fault>().map_err(located)?;
                }
            }
            let replay = entry.replay.as_deref().filter(|it| !has_retired_fault(it));
            replay.map(str::parse::<Schedule>).transpose().map_err(located)?;
        }
        Ok(entries)
    };
    read().map_err(|error: String| format!("{}: {error}", path.display()))
}

pub(super) fn read(path: &Path) -> Result<Vec<Accepted>, String> {
    let read = File::open(path).and_then(|mut file| {
        // Some network file systems have no locks.
        let (_, mut content) = (file.lock_shared(), Vec::new());
        file.read_to_end(&mut content).map(|_| content)
    });
    match read {
        Ok(content) => parse(path, &content),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

/// Returns the entries for `anatomy search` in a file, which need not exist.
///
/// # Errors
/// The file cannot be read, or has a mistake.
pub fn accepted_for_search(path: &Path) -> Result<Vec<Accepted>, String> {
    Ok(read(path)?.into_iter().filter(|entry| entry.is_of_search).collect())
}

/// Adds and removes such entries.
///
/// # Errors
/// The file cannot be read or written, or has a mistake.
pub fn accept_for_search(
    path: &Path,
    added: Vec<Accepted>,
    removed: &[&Accepted],
) -> Result<(), String> {
    update(
        path,
        added.into_iter().map(|entry| Accepted { is_of_search: true, has_titles: true, ..entry }),
        removed,
    )
}

/// Adds and removes entries. Tests and shards of one project run at the same time, so the file is locked and read
/// again.
pub(super) fn update(
    path: &Path,
    added: impl Iterator<Item = Accepted>,
    removed: &[&Accepted],
) -> Result<(), String> {
    let failed = |error| format!("cannot write {}: {error}", path.display());
    let (mut file, mut content) = (lock(path).map_err(failed)?, Vec::new());
    file.read_to_end(&mut content).map_err(failed)?;
    let mut entries = parse(path, &content)?;
    entries.retain(|entry| !removed.contains(&entry));
    for new in added {
        let covers = |it: &Accepted| {
            (&it.test, &it.differences, it.has_titles)
                == (&new.test, &new.differences, new.has_titles)
                && it.faults.is_superset(&new.faults)
        };
        if !entries.iter().any(covers) {
            entries.push(new);
        }
    }
    entries.sort_by_key(|entry| (entry.is_of_search, entry.test.clone()));
    harness_env::real::replace_file(path, accepted_file::write(&entries)).map_err(failed)
}

/// Opens or creates a file, and locks it if the file system has locks.
fn lock(path: &Path) -> std::io::Result<File> {
    loop {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let _ = file.lock();
        // The previous holder of the lock may have replaced the file.
        let (locked, named) = (file.metadata()?, path.metadata()?);
        if (locked.dev(), locked.ino()) == (named.dev(), named.ino()) {
            return Ok(file);
        }
    }
}
