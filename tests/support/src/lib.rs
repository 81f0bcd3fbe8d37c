//! What the tests of several packages share.

pub mod manual;

use std::fmt::Display;
use std::io::Write;

/// Whether a program is on the `PATH`, or at the path that it names. If not, see [`is_met`].
#[must_use]
pub fn requires(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = match program.contains('/') {
        true => std::path::Path::new(program).is_file(),
        false => std::env::split_paths(&path).any(|folder| folder.join(program).is_file()),
    };
    is_met(is_installed, program)
}

/// Whether the probe for a requirement has succeeded. If not, see [`is_met`]; the message includes the error.
#[must_use]
pub fn is_available<T>(requirement: &str, probe: &Result<T, impl Display>) -> bool {
    match probe {
        Ok(_) => true,
        Err(error) => is_met(false, &format!("{requirement}: {error}")),
    }
}

/// Returns `is_met`. If that is false, prints that the calling test is skipped.
///
/// # Panics
/// The requirement is not met and `ANATOMY_SKIP` is `never`, as in `.ci/run`.
#[must_use]
pub fn is_met(is_met: bool, requirement: &str) -> bool {
    if !is_met {
        let thread = std::thread::current();
        let message = format!("{} needs {requirement}", thread.name().unwrap_or("a test"));
        assert!(std::env::var_os("ANATOMY_SKIP").is_none_or(|value| value != "never"), "{message}");
        // A passing test hides what `eprintln!` prints.
        drop(std::io::stderr().write_all(format!("\nSKIPPED: {message}\n").as_bytes()));
    }
    is_met
}
