//! Reads how the test was started: its name, its flags and our variables.

use std::env::{self, VarError};
use std::num::NonZero;
use std::str::FromStr;
use std::thread;

use serde::{Deserialize, Serialize};

use crate::model::config::Config;

/// Returns the seed of a single run or a baseline.
pub(crate) fn first_seed(config: &Config) -> u64 {
    let pinned = config.schedule.as_ref().and_then(|schedule| schedule.seed);
    number_from_env("ANATOMY_SEED").or(pinned).unwrap_or(config.seed)
}

/// Reads a number from an environment variable. An empty variable counts as unset.
///
/// # Panics
/// If the value is invalid.
#[track_caller]
pub fn number_from_env<T: FromStr<Err = std::num::ParseIntError>>(name: &str) -> Option<T> {
    match env::var(name).as_deref().map(str::trim) {
        Ok("") | Err(VarError::NotPresent) => None,
        Ok(text) => match text.parse() {
            Ok(number) => Some(number),
            Err(error) => panic!("invalid {name}={text}: {error}"),
        },
        Err(error) => panic!("invalid {name}: {error}"),
    }
}

/// Returns the number of parallel runs.
pub fn jobs() -> usize {
    number_from_env("ANATOMY_JOBS").or(thread::available_parallelism().ok()).map_or(1, NonZero::get)
}

/// Whether the runs of a search start from a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WarmStarts {
    On,
    Off,
    /// Each warm run is repeated cold, and compared.
    Verify,
}

#[track_caller]
pub(crate) fn warm_starts() -> WarmStarts {
    match env::var_os("ANATOMY_WARM").unwrap_or_default().to_string_lossy().trim() {
        "" | "on" => WarmStarts::On,
        "off" => WarmStarts::Off,
        "verify" => WarmStarts::Verify,
        other => panic!("invalid ANATOMY_WARM={other}: expected on, off or verify"),
    }
}

/// One of several parts of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shard {
    /// From 0.
    pub index: usize,
    pub count: usize,
}

#[track_caller]
pub(crate) fn shard() -> Option<Shard> {
    let text = env::var_os("ANATOMY_SHARD")?;
    let text = Some(text.to_string_lossy()).filter(|text| !text.trim().is_empty())?;
    let numbers = text.split_once('/').and_then(|(index, count)| {
        Some(Shard { index: index.trim().parse().ok()?, count: count.trim().parse().ok()? })
    });
    match numbers {
        Some(shard) if shard.index < shard.count => Some(shard).filter(|shard| shard.count > 1),
        _ => panic!(
            "invalid ANATOMY_SHARD={text}: expected I/N with I from 0 to N-1, for example 0/8"
        ),
    }
}

/// The test harness names each test's thread after the test.
pub(crate) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// Returns the command that runs the calling test.
pub(crate) fn test_command() -> String {
    let mut command = "cargo test".to_owned();
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {package}");
    }
    if let Some(test) = test_name() {
        command += &format!(" -- --exact {}{}", harness_env::shell::quote(&test), ignored_flag());
    }
    command
}

/// Returns the flag without which a replay command would skip an `#[ignore]` test, if such tests are running.
pub fn ignored_flag() -> &'static str {
    let runs_ignored = env::args_os().any(|it| it == "--ignored" || it == "--include-ignored");
    if runs_ignored { " --include-ignored" } else { "" }
}
