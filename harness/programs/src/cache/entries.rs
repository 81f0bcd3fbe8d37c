//! Caches the results of slow functions.
//!
//! Each subject has one file, so a new version replaces the old one. The file begins with a seal: a hash of the inputs
//! and of anatomy's version.

use std::fs;
use std::io::{self, Write};
use std::panic::resume_unwind;
use std::path::Path;

use harness_sim::program_driver::outside;
use harness_vtime::Binary;

use super::{cache_directory, hash};

/// Returns the table of an executable's sites for stalls.
///
/// # Errors
/// The executable cannot be read.
pub fn scan_once(binary: Binary) -> io::Result<Vec<u8>> {
    compute_once("sites", hash(&binary.path), hash(binary.stamp()?), move || binary.scan())
}

pub(super) fn compute_once(
    folder: &str,
    subject: u64,
    inputs: u64,
    compute: impl FnOnce() -> io::Result<Vec<u8>> + Send + 'static,
) -> io::Result<Vec<u8>> {
    let cache = cache_directory()?.join(folder);
    let path = cache.join(format!("{subject:016x}"));
    // The length reveals a file that a crash of the machine has cut short.
    let seal =
        move |result: &[u8]| hash((env!("CARGO_PKG_VERSION"), inputs, result.len())).to_le_bytes();
    if let Some((stored, result)) = fs::read(&path).unwrap_or_default().split_first_chunk()
        && *stored == seal(result)
    {
        return Ok(result.to_vec());
    }
    on_own_thread(move || {
        let result = compute()?;
        // A cache that cannot be written only makes the next start slower.
        _ = save(&cache, &path, &[&seal(&result), &result[..]].concat());
        Ok(result)
    })
}

/// A temporary file's name comes from a generator of its thread, which a run must find the same with a full cache.
#[expect(clippy::disallowed_methods, reason = "the run waits for the thread")]
fn on_own_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    outside(|| std::thread::spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Parallel runs read a file only after it is complete.
fn save(cache: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    fs::create_dir_all(cache)?;
    let mut file = tempfile::NamedTempFile::new_in(cache)?;
    file.write_all(content)?;
    file.persist(path)?;
    Ok(())
}
