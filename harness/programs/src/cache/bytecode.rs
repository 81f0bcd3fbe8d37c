//! Caches the bytecode of Python modules that were installed without any.
//!
//! An entry depends on the source, and on the interpreter's size and modification time. Inode numbers and change times
//! are left out, because `uv` and conda link a file into each new environment.

use std::{fs, io};

use harness_vtime::Module;

use super::entries::compute_once;
use super::hash;

pub(crate) fn compile_once(module: &Module) -> io::Result<Vec<u8>> {
    let python = module.interpreter.metadata()?;
    let inputs = hash((python.len(), python.modified()?, fs::read(&module.source)?));
    let own = module.clone();
    compute_once("bytecode", hash(module), inputs, move || own.compile())
}
