//! The results that outlast a run: prepared `disks`, and `entries` such as Python's `bytecode`. A run is the same with and without them.

mod activity;
mod bytecode;
mod disks;
mod entries;

use std::fs::{DirBuilder, Permissions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

pub(crate) use activity::Activity;
pub use activity::note_activity_in;
pub(crate) use bytecode::compile_once;
pub use disks::Content;
pub use entries::scan_once;

const CACHE_VARIABLE: &str = "ANATOMY_DISKS";

static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Moves the cache of this process away from its binary. `ANATOMY_DISKS` still overrides that.
pub fn set_cache_directory(directory: PathBuf) {
    _ = DIRECTORY.set(directory);
}

/// Prepared disks have seeded rows, and images have whatever was built into them. So the directory is private.
pub(crate) fn cache_directory() -> io::Result<PathBuf> {
    let given = std::env::var_os(CACHE_VARIABLE).filter(|path| !path.is_empty());
    let path = match given.map(PathBuf::from).or(DIRECTORY.get().cloned()) {
        Some(path) => path,
        None => default_cache_directory(&std::env::current_exe()?),
    };
    // A cache that cannot be written can still be read, and the first write names the problem.
    _ = harness_sim::posix::unsimulated(|| create_private(&path));
    Ok(path)
}

/// Creates a directory that only its owner can enter, or closes an existing one to others.
///
/// # Errors
/// It cannot be created, or belongs to another user.
pub fn create_private(directory: &Path) -> io::Result<()> {
    const STICKY: u32 = 0o1000;
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let mode = directory.metadata()?.permissions().mode();
    // A directory such as `/tmp` is meant to be shared.
    if mode & 0o077 != 0 && mode & STICKY == 0 {
        std::fs::set_permissions(directory, Permissions::from_mode(mode & !0o077))?;
    }
    Ok(())
}

/// Cargo builds each test binary in its own `PROFILE/build/PACKAGE/HASH/out`. Their cache is in `PROFILE`,
/// where they share it and `cargo clean` empties it. Any other binary has its cache beside it.
fn default_cache_directory(binary: &Path) -> PathBuf {
    let directory = match Vec::from_iter(binary.ancestors())[..] {
        [_, out, _, _, build, ..] if out.ends_with("out") && build.ends_with("build") => build,
        _ => binary,
    };
    directory.with_file_name("anatomy-disks")
}

#[test]
fn test_binaries_of_a_project_share_their_cache() -> io::Result<()> {
    for (binary, directory) in [
        ("/p/target/debug/build/shop/1a/out/faults-1a", "/p/target/debug"),
        ("/p/target/debug/build/mail/2b/out/mail-2b", "/p/target/debug"),
        (
            "/build/x86_64-unknown-linux-gnu/ci/build/a/3c/out/a-3c",
            "/build/x86_64-unknown-linux-gnu/ci",
        ),
        ("/build/copied/tests/bin/faults", "/build/copied/tests/bin"),
        ("/out/faults", "/out"),
    ] {
        let expected = Path::new(directory).join("anatomy-disks");
        assert_eq!(default_cache_directory(Path::new(binary)), expected);
    }
    // Cargo does not promise its layout, so check the real one too.
    let cache = default_cache_directory(&std::env::current_exe()?);
    assert!(cache.with_file_name(".cargo-build-lock").exists(), "{}", cache.display());
    Ok(())
}

#[test]
fn new_and_existing_directories_are_private_unless_they_are_shared() -> io::Result<()> {
    let parent = tempfile::tempdir()?;
    for (before, after) in [(None, 0o700), (Some(0o755), 0o700), (Some(0o1777), 0o1777)] {
        let path = parent.path().join(format!("{before:?}/cache"));
        if let Some(mode) = before {
            std::fs::create_dir_all(&path)?;
            std::fs::set_permissions(&path, Permissions::from_mode(mode))?;
        }
        create_private(&path)?;
        assert_eq!(path.metadata()?.permissions().mode() & 0o7777, after);
    }
    Ok(())
}
