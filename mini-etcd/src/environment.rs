//! Reads flags of the program from `ETCD_*` variables (etcd 3.4 pkg/flags/flag.go).
//!
//! Earlier releases ignored the variables, and their members must start again with their data. So a flag
//! overrides its variable, where etcd ends, and no variable replaces a directory with data by an empty one.

use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

pub use crate::command_line::normalize;
use crate::flags::Flags;
use crate::server::Config;
use crate::storage::open::{snap_dir, wal_dir};
use clap::parser::ValueSource;
use clap::{ArgMatches, Parser};

/// The effect of a variable.
enum Use {
    Used(OsString),
    Empty,
    /// The command line has this flag.
    Overridden(String),
    Unknown,
}

/// Parses a command line and the variables, starts the log, and returns the configuration. `flags` takes those of a
/// member from the arguments of the program.
///
/// # Errors
/// A value is wrong.
pub fn configure<P: Parser>(
    words: Vec<OsString>,
    flags: impl FnOnce(P) -> Flags,
) -> Result<Config, String> {
    let (command, mut words) = (P::command(), normalize(words)?);
    let given = command.clone().get_matches_from(&words);
    let mut variables: Vec<_> = std::env::vars_os().collect();
    variables.sort();
    let mut uses = Vec::new();
    for (name, value) in variables {
        let name = name.to_string_lossy().into_owned();
        let Some(suffix) = name.strip_prefix("ETCD_") else { continue };
        let mut flags = command.get_arguments().flat_map(|it| {
            let names = it.get_long().into_iter().chain(it.get_all_aliases().unwrap_or_default());
            names.map(|name| (it.get_id(), name))
        });
        let effect = match flags.find(|(_, flag)| flag.replace('-', "_").to_uppercase() == suffix) {
            None => Use::Unknown,
            Some(_) if value.is_empty() => Use::Empty,
            Some((id, flag))
                if given.value_source(id.as_str()) == Some(ValueSource::CommandLine) =>
            {
                Use::Overridden(flag.to_owned())
            }
            Some((_, flag)) => {
                words.insert(
                    1,
                    word::<P>(flag, &value).map_err(|error| format!("{name}: {error}"))?,
                );
                Use::Used(value)
            }
        };
        uses.push((name, effect));
    }
    let flags = flags(P::parse_from(words));
    flags.start_logging()?;
    uses.iter().for_each(|(name, effect)| log(name, effect));
    let mut config = flags.config()?;
    keep_data(&mut config, directory(&given));
    Ok(config)
}

/// Returns a flag with its value, or why the value is wrong.
fn word<P: Parser>(flag: &str, value: &OsStr) -> Result<OsString, String> {
    let mut word = OsString::from(format!("--{flag}="));
    word.push(value);
    let Err(error) = P::try_parse_from([OsStr::new("mini-etcd"), &word]) else {
        return Ok(word);
    };
    let text = error.to_string();
    let cause = text.split("\n\n").next().unwrap_or_default();
    Err(cause.trim_start_matches("error: ").replace("\n ", ""))
}

fn log(name: &str, effect: &Use) {
    let cause = match effect {
        Use::Used(value) => {
            let value = value.display();
            return tracing::info!(
                kind = "etcd.variable.used",
                "recognized and used environment variable {name}={value}"
            );
        }
        Use::Empty => "it is empty".to_owned(),
        Use::Overridden(flag) => format!("--{flag} overrides it"),
        // Without its value, which can be a password.
        Use::Unknown => "mini-etcd has no such flag".to_owned(),
    };
    tracing::warn!(
        kind = "etcd.variable.unused",
        "environment variable {name} is not used: {cause}"
    );
}

/// Returns the data directory that the command line alone selects.
fn directory(given: &ArgMatches) -> PathBuf {
    let name = given.get_one::<String>("name").expect("it has a default");
    given.get_one("data_dir").cloned().unwrap_or_else(|| format!("{name}.etcd").into())
}

/// Continues in `former` if only that directory has data.
fn keep_data(config: &mut Config, former: PathBuf) {
    if has_data(&former) && !has_data(&config.data_dir) {
        let (old, new) = (former.display(), config.data_dir.display());
        tracing::warn!(
            kind = "etcd.variable.former-directory",
            "the environment selects the data directory {new}, which has no data, so this member \
             continues with the data in {old}; to use {new}, stop the member and move {old}/member \
             there, or remove {old} to start without data"
        );
        config.data_dir = former;
    }
}

/// Whether a directory has a complete file of a member. One that cannot be read may have some.
fn has_data(data: &Path) -> bool {
    [wal_dir(data), snap_dir(data)].iter().any(|dir| match dir.read_dir() {
        Ok(mut files) => files.any(|it| !it.is_ok_and(|it| it.path().ends_with("next.tmp"))),
        Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    })
}
