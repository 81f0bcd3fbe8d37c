//! Caches the bytecode of Python modules that were installed without any.
//!
//! Each module has one file, so a new version replaces the old one. The file begins with a seal: a hash of the source,
//! the interpreter's size and modification time, and anatomy's version. Inode numbers and change times are left out,
//! because `uv` and conda link a file into each new environment.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::panic::resume_unwind;
use std::path::Path;

use harness_sim::program_driver::outside;
use harness_vtime::Module;

use super::{cache_directory, hash};

pub(crate) fn compile_once(module: &Module) -> io::Result<Vec<u8>> {
    let cache = cache_directory()?.join("bytecode");
    let path = cache.join(format!("{:016x}", hash(module)));
    let python = module.interpreter.metadata()?;
    let versions = (env!("CARGO_PKG_VERSION"), python.len(), python.modified()?);
    let inputs = hash((versions, fs::read(&module.source)?));
    // The length reveals a file that a crash of the machine has cut short.
    let seal = move |bytecode: &[u8]| hash((inputs, bytecode.len())).to_le_bytes();
    if let Some((stored, bytecode)) = fs::read(&path).unwrap_or_default().split_first_chunk()
        && *stored == seal(bytecode)
    {
        return Ok(bytecode.to_vec());
    }
    let module = module.clone();
    on_own_thread(move || {
        let bytecode = module.compile()?;
        // A cache that cannot be written only makes the next start slower.
        _ = save(&cache, &path, &[&seal(&bytecode), &bytecode[..]].concat());
        Ok(bytecode)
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
    // As with any other file, the umask decides who can read it.
    let mode = Permissions::from_mode(0o666);
    let mut file = tempfile::Builder::new().permissions(mode).tempfile_in(cache)?;
    file.write_all(content)?;
    file.persist(path)?;
    Ok(())
}
