//! Finds out what the kernel allows, before any program depends on it.

use std::sync::Arc;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::container::{Base, Root, Store};
use crate::error::{Context, Error};
use crate::launch::{Isolation, Launch};

/// Each thread and each connection of a program takes a descriptor, so the usual 1024 are too few for many jobs.
const OPEN_FILES: u64 = 65_536;

/// Returns the best isolation with which programs can run in virtual time on this machine. Raises the limit of open
/// files of this process.
///
/// # Errors
/// They cannot. The message names the missing permission and its remedy.
pub fn probe() -> Result<Isolation, Error> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(OPEN_FILES).min(OPEN_FILES);
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit { current: limit.current.map(|it| it.max(wanted)), ..limit },
    );
    let Err(error) = attempt(&Isolation::Namespaces) else { return Ok(Isolation::Namespaces) };
    let isolation = Isolation::None { reason: error.to_string() };
    attempt(&isolation).map(|()| isolation)
}

/// Starts our own program, the only one that surely exists. It is killed before its `main` begins.
fn attempt(isolation: &Isolation) -> Result<(), Error> {
    const PROGRAM: &str = "/proc/self/exe";
    let mut launch = Launch::new([PROGRAM], isolation)?;
    if *isolation == Isolation::Namespaces {
        let store = Arc::new(Store::separate()?);
        let root = Base::showing(|_| false).and_then(|base| Root::new(store, "root", &base));
        launch.root(Arc::new(root.to("create a file system")?), [0, 0], PROGRAM.into());
    }
    launch.spawn()?.scheduler.lock().probe()
}
