//! Describes a real program.

use std::ffi::{OsStr, OsString};
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use super::driver;
use super::recipe::Recipe;
use crate::model::error::Result;
use crate::state::secrets;
use harness_env::Env;
use harness_programs::{Content, Spec};

/// An unchanged Linux program, for [`Sim::program`](crate::Sim::program). It also converts from a
/// [`Command`].
///
/// It runs as the user `nobody` in `/data`, which is its host's simulated disk. It can read the
/// files of this machine, but its writes to them stay private, and `/tmp` starts empty. It inherits
/// no environment variable.
///
/// It needs x86-64 Linux with user namespaces.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Sim::program`"]
#[non_exhaustive]
pub struct Program {
    pub(super) command: Spec,
    pub(super) content: Content,
    /// The port that makes it ready.
    pub(super) port: Option<u16>,
    /// The text that does so instead.
    pub(super) ready_line: Option<String>,
    /// The host whose ports a suite also finds on `localhost`.
    pub(super) neighbour: Option<String>,
    /// Without one, it is the image's or `SIGTERM`.
    pub(super) stop_signal: Option<i32>,
    #[cfg(feature = "images")]
    pub(super) contained: Option<super::image::Contained>,
    /// Without one, it is the name of its host or pod.
    pub(super) hostname: Option<String>,
    /// Whether a read of its standard input waits, and does not find the end.
    pub(super) has_input: bool,
    /// Whether a host starts it again even after a successful exit.
    pub(super) runs_forever: bool,
    /// Files on the disk that are removed before each start.
    pub(super) stale_files: Vec<PathBuf>,
    /// Whether an administrator would cut the zeros that a power loss or a failed sync can leave off its log.
    pub(super) is_repaired: bool,
    pub(super) recipe: Option<Recipe>,
    /// Why a recipe cannot run.
    pub(super) problem: Option<String>,
}

impl Program {
    /// Names a program by its path, or by its name on the test's `PATH`.
    pub fn new(program: impl AsRef<OsStr>) -> Self {
        Program {
            command: Spec::new([program.as_ref()]),
            content: Content::default(),
            port: None,
            ready_line: None,
            neighbour: None,
            stop_signal: None,
            #[cfg(feature = "images")]
            contained: None,
            hostname: None,
            has_input: false,
            runs_forever: false,
            stale_files: Vec::new(),
            is_repaired: false,
            recipe: None,
            problem: None,
        }
    }

    /// Adds an argument.
    pub fn arg(self, argument: impl Into<OsString>) -> Self {
        self.args([argument])
    }

    /// Adds arguments.
    pub fn args(mut self, arguments: impl IntoIterator<Item: Into<OsString>>) -> Self {
        self.command.words.extend(arguments.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable. [`Sim::set_var`](crate::Sim::set_var) and manifests override it.
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.command.set(name, value);
        self
    }

    /// Sets the working directory. A relative path starts at `/data`.
    ///
    /// Pass `env!("CARGO_MANIFEST_DIR")` for a service that reads its configuration from your package. Its
    /// writes there stay private, and faults reach them as in `/data`.
    pub fn current_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.command.directory = Some(path.into());
        self
    }

    /// Makes [`Starting`](crate::Starting) wait for this TCP port, instead of the first one that
    /// other hosts can reach.
    pub fn port(self, port: u16) -> Self {
        Program { port: Some(port), ..self }
    }

    /// Makes [`Starting`](crate::Starting) wait for a line of output with this text, for a worker that has no port.
    pub fn ready_line(self, text: &str) -> Self {
        Program { ready_line: Some(text.to_owned()), ..self }
    }

    /// Puts a file on the disk, before any command of [`prepare`](Self::prepare) runs. It is
    /// executable if it starts with `#!`. For an image, the path is one in the image.
    ///
    /// # Panics
    /// If the path of any other program's file is empty or absolute, or contains `..`.
    #[track_caller]
    pub fn file(mut self, path: impl AsRef<Path>, content: impl Into<Vec<u8>>) -> Self {
        let path = path.as_ref();
        #[cfg(feature = "images")]
        if self.is_image() {
            return self.mount(path.into(), super::image::Source::File(content.into()));
        }
        let is_inside =
            path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        assert!(
            is_inside && path.file_name().is_some(),
            "{path:?} is not a file on the disk; give a path relative to /data"
        );
        let parts = path.components().filter(|part| *part != Component::CurDir);
        self.content.files.insert(parts.collect(), content.into());
        self
    }

    /// Adds a command that fills the disk, such as `initdb`. It has no network and meets no fault.
    ///
    /// The result is cached in `target`, or in `ANATOMY_DISKS`, until a command, a
    /// [`file`](Self::file), or a file of this machine that a command has read changes.
    pub fn prepare(mut self, command: impl Into<Program>) -> Self {
        let command = command.into();
        assert!(
            !self.is_image() && !command.is_image(),
            "an image prepares its own volumes, and no other disk"
        );
        let Program { command, content, problem, .. } = command;
        self.content.files.extend(content.files);
        self.content.preparation.extend(content.preparation);
        self.content.preparation.push(command);
        self.problem = self.problem.or(problem);
        self
    }

    /// Runs the program in the calling host, client or pod until it ends.
    ///
    /// # Errors
    /// It has failed. The message has its last lines. A crash fails the test instead.
    pub async fn run(&self, env: &Env) -> Result {
        driver::run(self, env, driver::Purpose::Command).await.map(drop)
    }

    /// Like [`run`](Self::run), and returns its standard output and standard error together.
    ///
    /// # Errors
    /// It has failed. The message has its last lines. A crash fails the test instead.
    pub async fn output(&self, env: &Env) -> Result<String> {
        let bytes = driver::run(self, env, driver::Purpose::Output).await?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns its words, without the name of an image.
    pub(super) fn words(&self) -> Vec<String> {
        let own = &self.command.words[usize::from(self.is_image())..];
        #[cfg(feature = "images")]
        let own = &[
            self.contained.as_ref().and_then(|it| it.entry_point.as_deref()).unwrap_or_default(),
            own,
        ]
        .concat();
        own.iter().map(|word| word.to_string_lossy().into_owned()).collect()
    }

    /// Returns its words as a reader has written them, without secrets.
    pub(crate) fn command_line(&self) -> String {
        match &secrets().borrow().mask_command(&self.words())[..] {
            [_shell, option, script] if option == "-c" => script.clone(),
            words => words.join(" "),
        }
    }

    /// Lets the run hide the secrets among its words and its variables.
    pub(super) fn note_secrets(&self) {
        let secrets = secrets();
        let mut secrets = secrets.borrow_mut();
        secrets.learn_command(&self.words());
        for (name, value) in &self.command.variables {
            let value = value.as_deref().unwrap_or_default();
            secrets.learn_variable(&name.to_string_lossy(), &value.to_string_lossy());
        }
    }

    pub(super) fn is_image(&self) -> bool {
        #[cfg(feature = "images")]
        return self.contained.is_some();
        #[cfg(not(feature = "images"))]
        false
    }

    /// Sets what messages call it.
    #[doc(hidden)]
    pub fn named(mut self, name: &str) -> Self {
        self.command.name = name.to_owned();
        self
    }

    /// Returns a program that fails the test when it starts.
    pub(super) fn unavailable(name: &str, problem: String) -> Self {
        Program { problem: Some(problem), ..Program::new(name) }
    }
}

impl From<&Command> for Program {
    fn from(command: &Command) -> Self {
        let mut command = Spec::from(command);
        // It inherits none, and needs those that anatomy sets.
        command.variables.retain(|_, value| value.is_some());
        Program { command, ..Program::new("") }
    }
}

impl From<&mut Command> for Program {
    fn from(command: &mut Command) -> Self {
        Program::from(&*command)
    }
}

impl From<Command> for Program {
    fn from(command: Command) -> Self {
        Program::from(&command)
    }
}

impl From<&Program> for Program {
    fn from(program: &Program) -> Self {
        program.clone()
    }
}
