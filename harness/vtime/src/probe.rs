//! Finds out what the kernel allows, before any program depends on it.

use crate::error::Error;
use crate::launch::{Isolation, Launch};

/// Returns the best isolation with which programs can run in virtual time on this machine.
///
/// # Errors
/// They cannot. The message names the missing permission and its remedy.
pub fn probe() -> Result<Isolation, Error> {
    let Err(error) = attempt(&Isolation::Namespaces) else { return Ok(Isolation::Namespaces) };
    let isolation = Isolation::None { reason: error.to_string() };
    attempt(&isolation).map(|()| isolation)
}

/// Starts our own program, the only one that surely exists. It is killed before its `main` begins.
fn attempt(isolation: &Isolation) -> Result<(), Error> {
    Launch::new(["/proc/self/exe"], isolation)?.spawn()?.scheduler.probe()
}
