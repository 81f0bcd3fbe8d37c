//! Removes the least recently used images from the cache. Each build of an image adds a whole copy.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use super::library::CONFIGURATION;

const CACHE_LIMITS: Limits = Limits { images: 32, bytes: 20 << 30 };
/// A search can still be running an image for this long. A lock would tell, but would keep its runs from starting warm.
const IN_USE: Duration = Duration::from_hours(6);
/// It has the size of its image, which takes seconds to count.
const SIZE: &str = "size";

struct Limits {
    images: usize,
    bytes: u64,
}

#[expect(clippy::disallowed_methods, reason = "the age of an image decides no result")]
fn now() -> SystemTime {
    SystemTime::now()
}

/// A cache that cannot be written evicts nothing either.
pub(super) fn note_use(folder: &Path) {
    _ = File::open(folder.join(CONFIGURATION)).and_then(|file| file.set_modified(now()));
}

/// The caller has to hold the lock of the cache.
pub(super) fn evict(cache: &Path) -> io::Result<()> {
    evict_beyond(cache, &CACHE_LIMITS)
}

fn evict_beyond(cache: &Path, limits: &Limits) -> io::Result<()> {
    let paths = fs::read_dir(cache)?.map(|entry| Ok(entry?.path()));
    let (links, others): (Vec<_>, Vec<_>) =
        paths.collect::<io::Result<Vec<_>>>()?.into_iter().partition(|path| path.is_symlink());
    let used = |folder: PathBuf| {
        Some((folder.join(CONFIGURATION).metadata().ok()?.modified().ok()?, folder))
    };
    let mut images = Vec::from_iter(others.into_iter().filter_map(used));
    images.sort();
    let mut bytes = 0;
    for (newer, (used, folder)) in images.into_iter().rev().enumerate() {
        bytes += stored_size(&folder)?;
        if (newer >= limits.images || bytes > limits.bytes) && used + IN_USE < now() {
            // Nobody may find half of an image, and the next unpacking removes what a crash has left there.
            let partial = cache.join("partial");
            remove(&partial);
            fs::rename(&folder, &partial)?;
            remove(&partial);
        }
    }
    links.iter().filter(|link| !link.exists()).try_for_each(fs::remove_file)
}

fn stored_size(folder: &Path) -> io::Result<u64> {
    if let Ok(size) = fs::read_to_string(folder.join(SIZE)).unwrap_or_default().parse() {
        return Ok(size);
    }
    let size = count(folder);
    fs::write(folder.join(SIZE), size.to_string()).map(|()| size)
}

fn count(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => count(&entry.path()),
        found => found.map_or(0, |found| found.size()),
    };
    entries.map(size).sum()
}

pub(super) fn remove(folder: &Path) {
    // An image can have folders that their owner may not write to.
    if fs::remove_dir_all(folder).is_err() && folder.exists() {
        _ = Command::new("chmod").args(["-R", "u+rwx"]).arg(folder).status();
        _ = fs::remove_dir_all(folder);
    }
}

#[test]
fn old_images_and_their_links_go_unless_they_were_used_lately() -> io::Result<()> {
    let remaining = |limits, used: &[&str]| -> io::Result<String> {
        let cache = tempfile::tempdir()?;
        for (seconds, name) in (0..).zip(["c", "a", "b"]) {
            let (folder, link) =
                (cache.path().join(name), cache.path().join(format!("{name}.link")));
            fs::create_dir_all(folder.join("files"))?;
            fs::write(folder.join("files/program"), [0; 10])?;
            let configuration = File::create(folder.join(CONFIGURATION))?;
            std::os::unix::fs::symlink(name, &link)?;
            configuration.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))?;
        }
        used.iter().for_each(|name| note_use(&cache.path().join(name)));
        evict_beyond(cache.path(), &limits)?;
        let mut names = Vec::from_iter(fs::read_dir(&cache)?.flatten().map(|it| it.file_name()));
        names.sort();
        Ok(names.join(" ".as_ref()).to_string_lossy().replace(".link", "'"))
    };
    assert_eq!(remaining(Limits { images: 3, bytes: 30 }, &[])?, "a a' b b' c c'");
    assert_eq!(remaining(Limits { images: 2, bytes: 30 }, &[])?, "a a' b b'");
    assert_eq!(remaining(Limits { images: 3, bytes: 19 }, &[])?, "b b'");
    assert_eq!(remaining(Limits { images: 1, bytes: 30 }, &["c", "a"])?, "a a' c c'");
    Ok(())
}
