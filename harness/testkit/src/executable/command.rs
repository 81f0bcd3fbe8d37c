//! The description of a program, and of the stand-ins beside it.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use harness_programs::{Image, Spec};
use harness_vtime::{Error, Isolation, Launch, inputs};

use crate::search::Settings;

/// The port of the webhooks of controller-runtime.
const WEBHOOK_PORT: u16 = 9443;

/// A command to test with [`executable`](crate::executable()).
///
/// You can convert a list of arguments or a [`Command`](std::process::Command) into this type.
#[derive(Clone, Debug)]
#[must_use]
pub struct Executable {
    spec: Spec,
    busy_limit: Option<Duration>,
    uses_namespaces: bool,
    pub(super) webhook_port: u16,
    pub(crate) stand_ins: Vec<StandIn>,
}

/// An HTTP server process that stubs an external system.
#[derive(Clone, Debug)]
#[must_use]
pub struct StandIn {
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(super) program: Executable,
    pub(crate) state_path: Option<String>,
}

impl Executable {
    /// Creates a command from a binary and its arguments. A name without a slash is looked up in `PATH`.
    pub fn new(words: impl IntoIterator<Item: Into<OsString>>) -> Self {
        Executable {
            spec: Spec { inherits_variables: true, ..Spec::new(words) },
            busy_limit: None,
            uses_namespaces: true,
            webhook_port: WEBHOOK_PORT,
            stand_ins: Vec::new(),
        }
    }

    /// Sets an environment variable. All other variables are inherited.
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.spec.set(name, value);
        self
    }

    /// Sets the working directory. A relative binary path is resolved against it.
    pub fn directory(mut self, path: impl Into<PathBuf>) -> Self {
        self.spec.directory = Some(path.into());
        self
    }

    /// Sets the port on which the operator serves its webhooks. Default: 9443.
    pub fn webhook_port(mut self, port: u16) -> Self {
        self.webhook_port = port;
        self
    }

    /// Sets how much CPU time the process may use without blocking. Default: 30 s.
    pub fn busy_limit(mut self, limit: Duration) -> Self {
        self.busy_limit = Some(limit);
        self
    }

    /// Runs the operator and its stubs without Linux namespaces, so they can reach your network and change your
    /// files. Runs then execute one at a time.
    pub fn without_namespaces(mut self) -> Self {
        self.uses_namespaces = false;
        self
    }

    /// Starts a stub alongside the operator, on the same virtual clock. Faults are also injected into requests to
    /// the stub.
    pub fn stand_in(mut self, stand_in: StandIn) -> Self {
        self.stand_ins.push(stand_in);
        self
    }

    /// Checks that the binaries exist and that the kernel can run them in virtual time. Returns a warning after
    /// [`without_namespaces`](Self::without_namespaces).
    ///
    /// # Errors
    /// Returns a message that names the missing binary, or the missing permission and how to grant it.
    pub fn check(&self) -> Result<Option<String>, String> {
        self.isolation().map(|isolation| warning(&isolation))
    }

    pub(super) fn name(&self) -> &str {
        &self.spec.name
    }

    /// Makes the cache of a test depend on this command. The cache itself finds the files that the runs read.
    pub(crate) fn identify(&self, settings: &mut Settings) {
        settings.identity.push(format!("{self:?}"));
        settings.files.extend(Image::archive_files(&self.spec));
        self.stand_ins.iter().for_each(|it| it.program.identify(settings));
    }

    /// Calls `work` in a worker, and also returns the files that its programs have read, for the test's cache.
    #[doc(hidden)]
    pub fn record_inputs<T>(work: impl FnOnce() -> T) -> std::io::Result<(T, Vec<u8>)> {
        inputs::start()?;
        let result = work();
        Ok((result, inputs::log()?))
    }

    /// Makes the cache of this process depend on the files that a worker has [recorded](Self::record_inputs).
    #[doc(hidden)]
    pub fn add_inputs(log: &[u8]) {
        inputs::parse(log).for_each(inputs::add);
    }

    /// Returns the image whose command this is.
    pub(crate) fn as_image(&self) -> Result<Image, String> {
        if !self.uses_namespaces || self.webhook_port != WEBHOOK_PORT {
            return Err(
                "containers always use namespaces and serve webhooks on their Service's port: remove the \
                 namespace and webhook port settings"
                    .to_owned(),
            );
        }
        let mut image = Image::new(&self.spec)?;
        image.busy_limit = self.busy_limit;
        image.counts_readings = true;
        Ok(image)
    }

    pub(super) fn isolation(&self) -> Result<Isolation, String> {
        for (index, StandIn { name, port, .. }) in self.stand_ins.iter().enumerate() {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
            if name.is_empty() || !name.chars().all(is_allowed) {
                return Err(format!(
                    "invalid stub name {name:?}: use only letters, digits and `-`"
                ));
            }
            let earlier = &self.stand_ins[..index];
            if earlier.iter().any(|it| it.name.eq_ignore_ascii_case(name) || it.port == *port) {
                return Err(format!("the stub {name} has the same name or port as another stub"));
            }
        }
        let isolation = match harness_vtime::probe().map_err(|error| error.to_string())? {
            _ if !self.uses_namespaces => {
                Isolation::None { reason: "the test disables them".to_owned() }
            }
            Isolation::None { reason } => {
                return Err(format!(
                    "{reason}. To let the operator reach your network and change your files instead, pass \
                     --without-namespaces, or call `Executable::without_namespaces`"
                ));
            }
            Isolation::Namespaces => Isolation::Namespaces,
        };
        for program in self.stand_ins.iter().map(|it| &it.program).chain([self]) {
            let launch = program.launch(&isolation, |_| Ok(()));
            launch.and_then(|(launch, ())| launch.find_program()).map_err(|it| it.to_string())?;
        }
        Ok(isolation)
    }

    /// Prepares a start. `furnish` comes first, so that the user's variables replace those of the test.
    pub(super) fn launch<T>(
        &self,
        isolation: &Isolation,
        furnish: impl FnOnce(&mut Launch) -> Result<T, Error>,
    ) -> Result<(Launch, T), Error> {
        let mut launch = self.spec.launch(isolation)?;
        let result = furnish(launch.count_readings())?;
        self.spec.apply_variables(&mut launch);
        if let Some(limit) = self.busy_limit {
            launch.busy_limit(limit);
        }
        Ok((launch, result))
    }
}

/// Returns the warning for programs without namespaces.
pub(super) fn warning(isolation: &Isolation) -> Option<String> {
    let text = "the operator runs without Linux namespaces, so it can reach the real network and change your files, \
        and only one run executes at a time";
    (*isolation != Isolation::Namespaces).then(|| text.to_owned())
}

impl StandIn {
    /// Creates a stub that listens on `127.0.0.1:port`.
    ///
    /// The stub gets the port in the `PORT` environment variable. The operator gets the stub's URL in a variable
    /// derived from `name`, such as `ANATOMY_OUTSIDE_MY_CLOUD` for `my-cloud`.
    pub fn new(name: impl Into<String>, port: u16, command: impl Into<Executable>) -> Self {
        StandIn { name: name.into(), port, program: command.into(), state_path: None }
    }

    /// Sets the path at which a `GET` returns the stub's state as JSON. The end state includes it as the object
    /// `outside/NAME`.
    pub fn state(mut self, path: impl Into<String>) -> Self {
        self.state_path = Some(format!("/{}", path.into().trim_start_matches('/')));
        self
    }
}

impl<S: Into<OsString>, const N: usize> From<[S; N]> for Executable {
    fn from(words: [S; N]) -> Self {
        Executable::new(words)
    }
}

impl<S: Into<OsString>> From<Vec<S>> for Executable {
    fn from(words: Vec<S>) -> Self {
        Executable::new(words)
    }
}

/// The path of a program without arguments.
impl From<&str> for Executable {
    fn from(program: &str) -> Self {
        Executable::new([program])
    }
}

/// Takes the program, its arguments, its variables and its directory.
impl From<&std::process::Command> for Executable {
    fn from(command: &std::process::Command) -> Self {
        let spec = Spec { inherits_variables: true, ..command.into() };
        Executable { spec, ..Executable::new([command.get_program()]) }
    }
}

impl From<&mut std::process::Command> for Executable {
    fn from(command: &mut std::process::Command) -> Self {
        Executable::from(&*command)
    }
}

impl From<std::process::Command> for Executable {
    fn from(command: std::process::Command) -> Self {
        Executable::from(&command)
    }
}
