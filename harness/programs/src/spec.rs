//! Describes a command, and gives every program the same equipment.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;

use harness_vtime::{ASSERTIONS, Error, Isolation, Launch};

use crate::cache::compile_once;

/// The variables of every program, unless it sets them itself.
const VARIABLES: [(&str, &str); 3] = [
    ASSERTIONS,
    // Hides `rdrand` and `rdseed` from aws-lc, BoringSSL and OpenSSL, so that their random numbers repeat.
    ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000"),
    // Python would hold back the lines of a pipe, which then have the wrong time.
    ("PYTHONUNBUFFERED", "1"),
];

/// A command with its variables.
#[derive(Clone, Debug, Default, Hash)]
pub struct Spec {
    /// Its name in messages.
    pub name: String,
    /// The executable and its arguments.
    pub words: Vec<OsString>,
    /// `None` removes a variable that it would otherwise get.
    pub variables: BTreeMap<OsString, Option<OsString>>,
    /// Whether it also gets the variables of this process.
    pub inherits_variables: bool,
    /// Its working directory.
    pub directory: Option<PathBuf>,
    /// The paths of this machine that its child processes need, even if they are in `/tmp`.
    pub needed: Vec<PathBuf>,
}

impl Spec {
    /// Describes an executable and its arguments. The executable's file name becomes its name.
    pub fn new(words: impl IntoIterator<Item: Into<OsString>>) -> Self {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let name = words.first().and_then(|first| Path::new(first).file_name());
        let name = name.unwrap_or_default().to_string_lossy().into_owned();
        Spec { name, words, ..Spec::default() }
    }

    /// Sets a variable.
    pub fn set(&mut self, name: impl Into<OsString>, value: impl Into<OsString>) {
        self.variables.insert(name.into(), Some(value.into()));
    }

    /// Sets a variable, unless it is already set or removed.
    pub fn set_default(&mut self, name: impl Into<OsString>, value: impl Into<OsString>) {
        self.variables.entry(name.into()).or_insert(Some(value.into()));
    }

    /// Returns the value that it sets.
    pub fn variable(&self, name: &str) -> Option<&OsStr> {
        self.variables.get(OsStr::new(name))?.as_deref()
    }

    /// Prepares its start.
    ///
    /// # Errors
    /// Without namespaces, its temporary directory cannot be created.
    pub fn launch(&self, isolation: &Isolation) -> Result<Launch, Error> {
        let mut launch = Launch::new(&self.words, isolation)?;
        launch.bytecode_from(compile_once);
        if !self.inherits_variables {
            launch.env_clear();
        }
        for (name, value) in VARIABLES {
            launch.env(name, value);
        }
        self.apply_variables(&mut launch);
        if let Some(directory) = &self.directory {
            launch.directory(directory);
        }
        Ok(launch)
    }

    /// Lets its variables replace those that a launch has.
    pub fn apply_variables(&self, launch: &mut Launch) {
        for (name, value) in &self.variables {
            match value {
                Some(value) => launch.env(name, value),
                None => launch.env_remove(name),
            };
        }
    }
}

impl From<&Command> for Spec {
    fn from(command: &Command) -> Self {
        let variables = command.get_envs();
        Spec {
            variables: variables
                .map(|(name, value)| (name.into(), value.map(Into::into)))
                .collect(),
            directory: command.get_current_dir().map(Into::into),
            ..Spec::new([command.get_program()].into_iter().chain(command.get_args()))
        }
    }
}
