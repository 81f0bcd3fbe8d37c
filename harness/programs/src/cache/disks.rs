//! Fills a new disk. Commands such as `initdb` run once, and their result is cached as an archive.
//!
//! Every run restores the archive, including the run that has created it, so an empty cache changes
//! nothing. Readers need no lock: an archive appears by a rename, and stays readable after its
//! removal while it is open.
//!
//! A manifest beside each archive lists the files of this machine that the commands have used. It
//! seals their stamps and the archive's own, so a stale or overwritten archive is built again.
//! Hashing their content instead would cost each run more than restoring the disk.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use harness_sim::program_driver::outside;
use harness_vtime::inputs::{self, Input, Recorder, Stamp};
use harness_vtime::{Clock, Exit};

use super::{Activity, CACHE_VARIABLE, cache_directory, hash};
use crate::executable::Executable;
use crate::machine::{Machine, new_store};
use crate::offline::run_offline;
use crate::spec::Spec;

/// The cache drops the least recently used archives beyond these limits.
const CACHE_LIMITS: Limits = Limits { archives: 32, bytes: 1 << 30 };
const ARCHIVE_EXTENSION: &str = "anatomy-disk";
const MANIFEST_EXTENSION: &str = "anatomy-inputs";
/// The virtual time that one command may take.
const TIME_LIMIT: Duration = Duration::from_mins(10);

struct Limits {
    archives: usize,
    bytes: u64,
}

/// What a program adds to its disk before its first start.
#[derive(Clone, Debug, Default, Hash)]
pub struct Content {
    /// By their paths on the disk.
    pub files: BTreeMap<PathBuf, Vec<u8>>,
    /// The commands that run after the files are written.
    pub preparation: Vec<Spec>,
}

impl Content {
    /// Returns a number that tells it from other contents.
    pub fn id(&self) -> u64 {
        hash(self)
    }

    /// Adds it to the disk of a machine. `date` is the wall clock at the start of the run.
    ///
    /// # Errors
    /// A command fails, or the cache cannot be used.
    pub fn add_to(&self, machine: &Machine, date: Duration) -> io::Result<()> {
        if self.preparation.is_empty() {
            return self.write_files(machine);
        }
        let content = self.clone();
        let (path, archive) = outside(move || content.open_archive(date))?;
        machine.disk.restore(&archive).map_err(|error| {
            io::Error::other(format!("cannot restore {}: {error}; remove it", path.display()))
        })
    }

    fn write_files(&self, machine: &Machine) -> io::Result<()> {
        for (path, content) in &self.files {
            machine.write_file(path, content).map_err(|error| {
                io::Error::other(format!("cannot write {}: {error}", path.display()))
            })?;
        }
        Ok(())
    }

    fn open_archive(&self, date: Duration) -> io::Result<(PathBuf, File)> {
        let cache = cache_directory()?;
        let key = self.key(date);
        let path = cache.join(format!("{key:016x}.{ARCHIVE_EXTENSION}"));
        let unwritable = |error| {
            let cache = cache.display();
            io::Error::other(format!(
                "cannot write to {cache}: {error}; set {CACHE_VARIABLE} to another directory"
            ))
        };
        if let Some(archive) = open_unchanged(&path) {
            return Ok((path, archive));
        }
        // Parallel tests and runs wait for the first one. A lock can never be removed, so their number is limited.
        let lock = cache.join(format!("anatomy-{:02x}.lock", key as u8));
        let lock = File::create(lock).map_err(unwritable)?;
        let _activity = Activity::begin_alone(&lock, "preparing a disk")?;
        if let Some(archive) = open_unchanged(&path) {
            return Ok((path, archive));
        }
        let recorder = Recorder::default();
        let machine = self.prepare(date, &recorder)?;
        let partial = cache.join("anatomy.partial");
        let save = || {
            // Saving is quick, so all disks share one partial file, which the next one overwrites after a kill.
            let saving = File::create(cache.join("anatomy.lock"))?;
            saving.lock()?;
            let mut archive = File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&partial)?;
            machine.disk.save(&archive)?;
            archive.sync_all()?;
            archive.rewind()?;
            evict(&cache, &CACHE_LIMITS)?;
            // A rename changes the stamp, so the manifest comes after it.
            fs::rename(&partial, &path)?;
            let manifest = manifest(&archive, &recorder.stamps())?;
            fs::write(path.with_extension(MANIFEST_EXTENSION), manifest).map(|()| archive)
        };
        let archive = save().map_err(unwritable)?;
        Ok((path, archive))
    }

    /// Covers what is known before the commands run. The manifest covers the rest.
    fn key(&self, date: Duration) -> u64 {
        // A script among the files is not found, but covered by its content.
        let executables = Vec::from_iter(self.preparation.iter().flat_map(Spec::find));
        hash((env!("CARGO_PKG_VERSION"), self, date, executables))
    }

    /// Uses a store of its own, so that the run's store is the same with and without the cache.
    fn prepare(&self, date: Duration, recorder: &Recorder) -> io::Result<Machine> {
        let machine = Machine::new(&new_store()?)?;
        self.write_files(&machine)?;
        let mut clock = Clock { elapsed: Duration::ZERO, wall: date };
        for command in &self.preparation {
            complete(command, &machine, &mut clock, recorder)?;
        }
        Ok(machine)
    }
}

/// Returns a hash of all stamps, followed by the encoded inputs.
fn manifest(archive: &File, stamps: &[(Input, Stamp)]) -> io::Result<Vec<u8>> {
    let seal = hash((Stamp::of_file(&archive.metadata()?), stamps));
    let mut manifest = seal.to_le_bytes().to_vec();
    stamps.iter().for_each(|(input, _)| manifest.extend(input.encode()));
    Ok(manifest)
}

/// Opens an archive, unless it, its manifest or one of its inputs is missing or has changed.
#[expect(clippy::disallowed_methods, reason = "the age of an archive decides no result")]
fn open_unchanged(path: &Path) -> Option<File> {
    let archive = File::open(path).ok()?;
    let mut file = File::open(path.with_extension(MANIFEST_EXTENSION)).ok()?;
    let mut stored = Vec::new();
    file.read_to_end(&mut stored).ok()?;
    let stamps = Vec::from_iter(inputs::parse(stored.get(size_of::<u64>()..)?).map(|input| {
        let stamp = input.stamp();
        (input, stamp)
    }));
    if manifest(&archive, &stamps).ok()? != stored {
        return None;
    }
    // The time only decides which archive is evicted first. No run sees it.
    _ = file.set_modified(SystemTime::now());
    Some(archive)
}

fn complete(
    command: &Spec,
    machine: &Machine,
    clock: &mut Clock,
    recorder: &Recorder,
) -> io::Result<()> {
    let executable = Executable::find(command)?;
    let root = executable.new_root(machine, "127.0.0.1 localhost\n")?;
    let mut launch = executable.launch(machine, Arc::new(root), "localhost")?;
    launch.record_inputs(recorder.clone());
    let (exit, log) = run_offline(launch, clock, TIME_LIMIT).map_err(io::Error::other)?;
    let problem = match exit {
        Some(Exit::Status(0)) => return Ok(()),
        Some(exit) => format!("has ended with {exit}"),
        None => format!("has not ended within {TIME_LIMIT:?} of virtual time"),
    };
    let lines = String::from_iter(log.excerpt().map(|line| format!("\n  {}", line.text)));
    Err(io::Error::other(format!("the preparation by {} {problem}{lines}", command.name)))
}

/// Makes room for one more archive. Other files in the directory are left alone.
fn evict(cache: &Path, limits: &Limits) -> io::Result<()> {
    let mut archives = Vec::new();
    for entry in fs::read_dir(cache)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == ARCHIVE_EXTENSION) {
            // An archive without a manifest counts as the oldest.
            let manifest = path.with_extension(MANIFEST_EXTENSION).metadata();
            let used = manifest.and_then(|found| found.modified()).ok();
            archives.push((used, path.metadata()?.len(), path));
        }
    }
    archives.sort();
    let mut bytes = 0;
    for (newer, (used, size, path)) in archives.into_iter().rev().enumerate() {
        bytes += size;
        if newer + 1 >= limits.archives || bytes > limits.bytes {
            if used.is_some() {
                fs::remove_file(path.with_extension(MANIFEST_EXTENSION))?;
            }
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

#[test]
fn eviction_keeps_the_recently_used_archives_and_foreign_files() -> io::Result<()> {
    let remaining = |limits| -> io::Result<String> {
        let cache = tempfile::tempdir()?;
        fs::write(cache.path().join("notes.txt"), "")?;
        for (seconds, name) in (0..).zip(["c", "a", "b"]) {
            let path = cache.path().join(name);
            File::create(path.with_extension(ARCHIVE_EXTENSION))?.set_len(10)?;
            let manifest = File::create(path.with_extension(MANIFEST_EXTENSION))?;
            manifest.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))?;
        }
        evict(cache.path(), &limits)?;
        let mut names =
            Vec::from_iter(fs::read_dir(&cache)?.flatten().map(|entry| entry.file_name()));
        names.sort();
        Ok(names
            .join(" ".as_ref())
            .to_string_lossy()
            .replace(".anatomy-disk", "")
            .replace(".anatomy-inputs", "'"))
    };
    assert_eq!(remaining(Limits { archives: 4, bytes: 30 })?, "a a' b b' c c' notes.txt");
    assert_eq!(remaining(Limits { archives: 3, bytes: 30 })?, "a a' b b' notes.txt");
    assert_eq!(remaining(Limits { archives: 4, bytes: 19 })?, "b b' notes.txt");
    Ok(())
}
