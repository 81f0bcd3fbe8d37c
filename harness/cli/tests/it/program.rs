//! Starts the program `anatomy`.

use std::process::{Command, Output};

/// Runs the program without the caller's variables that affect it.
pub fn anatomy(arguments: &[&str]) -> Output {
    command().args(arguments).output().expect("the program starts")
}

/// Returns the command that [`anatomy`] runs.
pub fn command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    let inputs = ["ANATOMY_SEED", "ANATOMY_SEEDS", "ANATOMY_JOBS"];
    for name in inputs.into_iter().chain(["NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE"]) {
        command.env_remove(name);
    }
    command.env("ANATOMY_STATE", concat!(env!("CARGO_TARGET_TMPDIR"), "/anatomy-state"));
    command
}

/// Adds `--verbose` to a `run` or `explain` command that does not choose its level of detail.
pub fn verbose<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let has_level = arguments.iter().any(|it| ["--quiet", "-q", "--verbose", "-v"].contains(it));
    let adds = matches!(arguments, ["run" | "explain", ..]) && !has_level;
    arguments.iter().copied().chain(adds.then_some("--verbose")).collect()
}

/// Checks that the program rejects `arguments` with a message that contains all of `expected`.
pub fn assert_rejected(arguments: &[&str], expected: &[&str]) {
    let output = anatomy(arguments);
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{arguments:?}: {message}");
    assert!(output.stdout.is_empty(), "{arguments:?}");
    for text in expected {
        assert!(message.contains(text), "{arguments:?} should print {text}: {message}");
    }
    assert!(!message.contains("panicked"), "{message}");
    assert!(!message.contains('\u{1b}'), "colours without a terminal: {message}");
}
