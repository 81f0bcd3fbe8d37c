//! The preparation of a program: its command, environment, files and ports.

use std::collections::BTreeMap;
use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use rustix::fs::Access;
use tempfile::TempDir;

use crate::calls;
use crate::child::{BUFFER_SIZE, Child, Life};
use crate::container::{Groups, Interior, Root, Sandbox, Shared, Site, mount_failure};
use crate::disk::Disk;
use crate::error::{Context, Error, Requirement};
use crate::inputs::Recorder;
use crate::kernel::{self, Plan, Spawned, Stage};
use crate::loopback::Loopback;
use crate::output::{self, Forward, Forwarding, Output};
use crate::points::Points;
use crate::python::Compiler;
use crate::scheduler::{JOURNAL_VARIABLE, Journal, Scheduler, Settings};
use crate::stalls::{PYTHON_FOLDER, Scanner, TWO_PROCESSORS};
use crate::vdso::Patch;

/// The `TMPDIR` of a program, in its private folder.
const TEMPORARY: &str = "tmp";
const BUSY_LIMIT: Duration = Duration::from_secs(30);

/// How a program is separated from the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// It has its own network, process numbers, host name and `/run`, and its writes stay in memory.
    Namespaces,
    /// It shares them, so it can reach the real network and change real files, and its ports can be in use.
    None {
        /// A sentence on why, with the remedy.
        reason: String,
    },
}

/// A program that is about to start. It inherits the environment, with a `TMPDIR` of its own.
pub struct Launch {
    command: Vec<OsString>,
    environment: BTreeMap<OsString, OsString>,
    directory: Option<PathBuf>,
    hostname: String,
    groups: Groups,
    seed: u64,
    busy_limit: Duration,
    has_own_address: bool,
    /// The private folder of a program without namespaces.
    shared: Option<TempDir>,
    files: BTreeMap<PathBuf, Vec<u8>>,
    /// In namespaces, the sockets do not exist yet.
    ports: BTreeMap<u16, Option<OwnedFd>>,
    /// Its container, and its path in there.
    site: Option<(Site, PathBuf)>,
    /// Its files, if it has namespaces and is given no container.
    sandbox: Sandbox,
    address: Option<IpAddr>,
    streams: Option<[OwnedFd; 3]>,
    input: Input,
    keeps_output: bool,
    label: Option<String>,
    forward: Option<Forward>,
    permission_hint: Option<&'static str>,
    is_shuffled: bool,
    counts_readings: bool,
    ignores_jumps: bool,
    has_long_output: bool,
    disk: Option<Disk>,
    points: Points,
    recorder: Option<Recorder>,
    compiler: Option<Compiler>,
    scanner: Option<Scanner>,
}

/// The standard input of a program without [`Launch::streams`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Input {
    Empty,
    Endless,
    Terminal,
}

impl Launch {
    /// Prepares a command: the program and its arguments.
    ///
    /// # Errors
    /// The private folder cannot be created.
    pub fn new(
        command: impl IntoIterator<Item: Into<OsString>>,
        isolation: &Isolation,
    ) -> Result<Self, Error> {
        let shared = (*isolation != Isolation::Namespaces).then(|| TempDir::with_prefix("anatomy"));
        let mut launch = Launch {
            command: command.into_iter().map(Into::into).collect(),
            environment: std::env::vars_os().collect(),
            directory: None,
            hostname: "localhost".to_owned(),
            groups: Groups::default(),
            seed: 0,
            busy_limit: BUSY_LIMIT,
            has_own_address: false,
            shared: shared.transpose().to("create a temporary directory")?,
            files: BTreeMap::new(),
            ports: BTreeMap::new(),
            site: None,
            sandbox: Sandbox::default(),
            address: None,
            streams: None,
            input: Input::Empty,
            keeps_output: false,
            label: None,
            recorder: None,
            compiler: None,
            scanner: None,
            forward: None,
            permission_hint: None,
            is_shuffled: false,
            counts_readings: false,
            ignores_jumps: false,
            has_long_output: false,
            disk: None,
            points: Points::default(),
        };
        launch.env("TMPDIR", launch.temporary_folder()).env_remove(JOURNAL_VARIABLE);
        Ok(launch)
    }

    /// Sets an environment variable.
    pub fn env(&mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> &mut Self {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// Removes an environment variable.
    pub fn env_remove(&mut self, name: impl AsRef<OsStr>) -> &mut Self {
        self.environment.remove(name.as_ref());
        self
    }

    /// Removes all environment variables.
    pub fn env_clear(&mut self) -> &mut Self {
        self.environment.clear();
        self
    }

    /// Sets the address that the network interface of a container shows.
    pub fn address(&mut self, address: IpAddr) -> &mut Self {
        self.address = Some(address);
        self
    }

    /// Makes the program a container with this file system, user and group. It has none of
    /// the files of [`Launch::file`]. `program` is the path of its first word in the container.
    pub fn root(&mut self, root: Arc<Root>, ids: [u32; 2], program: PathBuf) -> &mut Self {
        self.site = Some((Site::New(root, Some(ids)), program));
        self
    }

    /// Lets a program without a [root](Launch::root) find what earlier ones have written in this sandbox.
    pub fn sandbox(&mut self, sandbox: Sandbox) -> &mut Self {
        self.sandbox = sandbox;
        self
    }

    /// Sets the further groups of that container.
    pub fn groups(&mut self, groups: Groups) -> &mut Self {
        self.groups = groups;
        self
    }

    /// As [`Launch::root`], in a container that runs. The program sees the processes of that container, and ends with it.
    pub fn inside(&mut self, container: Interior, program: PathBuf) -> &mut Self {
        self.site = Some((Site::Running(Box::new(container)), program));
        self
    }

    /// Sets standard input, output and error. The program then has no [`Event::Line`](crate::Event::Line).
    pub fn streams(&mut self, streams: [OwnedFd; 3]) -> &mut Self {
        self.streams = Some(streams);
        self
    }

    /// Lets a read of standard input wait forever.
    pub fn open_input(&mut self) -> &mut Self {
        self.input = Input::Endless;
        self
    }

    /// Makes a new terminal its controlling terminal and its three streams.
    pub fn terminal(&mut self) -> &mut Self {
        self.input = Input::Terminal;
        self
    }

    /// Sets a hint that is appended to the cause if [`Launch::spawn`] is denied access to a file.
    pub fn permission_hint(&mut self, hint: &'static str) -> &mut Self {
        self.permission_hint = Some(hint);
        self
    }

    /// Names the program in the [`Excerpt`](crate::Excerpt)s of its output.
    pub fn label(&mut self, label: String) -> &mut Self {
        self.label = Some(label);
        self
    }

    /// Streams all output to `receiver`, instead of returning it in a [`Rest`](crate::Rest).
    pub fn forward_output(&mut self, receiver: Forward) -> &mut Self {
        self.forward = Some(receiver);
        self
    }

    /// Gives each [`Rest`](crate::Rest) the unchanged bytes of the output, besides its lines.
    pub fn keep_output(&mut self) -> &mut Self {
        self.keeps_output = true;
        self
    }

    /// Sets the working directory, to which also the path of the program refers.
    pub fn directory(&mut self, path: impl Into<PathBuf>) -> &mut Self {
        self.directory = Some(path.into());
        self
    }

    /// Sets the host name that the program has in namespaces.
    pub fn hostname(&mut self, name: impl Into<String>) -> &mut Self {
        self.hostname = name.into();
        self
    }

    /// Sets the seed of `getrandom` and `/dev/urandom`.
    pub fn seed(&mut self, seed: u64) -> &mut Self {
        self.seed = seed;
        self
    }

    /// Lets the seed choose among the threads that can run. Otherwise the one that has waited longest runs.
    pub fn shuffle_threads(&mut self) -> &mut Self {
        self.is_shuffled = true;
        self
    }

    /// Lets each reading of the wall clock by a Go program be a nanosecond later than the one before, although no time
    /// passes. client-go names an Event by its nanosecond.
    pub fn count_readings(&mut self) -> &mut Self {
        self.counts_readings = true;
        self
    }

    /// Keeps the length of a wait for a time of the wall clock, also if that clock jumps.
    pub fn ignore_clock_jumps(&mut self) -> &mut Self {
        self.ignores_jumps = true;
        self
    }

    /// Keeps far more of its output, for an owner that does not pass it on at once.
    pub fn long_output(&mut self) -> &mut Self {
        self.has_long_output = true;
        self
    }

    /// Follows what the program changes on a disk, which has to be [mounted](Disk::mount) in its [root](Launch::root).
    /// If the disk is [connected](Disk::connect), the program has to [join](Child::join) an interface.
    pub fn disk(&mut self, disk: Disk) -> &mut Self {
        self.disk = Some(disk);
        self
    }

    /// Tells `recorder` which files of this machine the program uses.
    pub fn record_inputs(&mut self, recorder: Recorder) -> &mut Self {
        self.recorder = Some(recorder);
        self
    }

    /// Gives Python the bytecode that its installed modules lack.
    pub fn bytecode_from(&mut self, compiler: Compiler) -> &mut Self {
        self.compiler = Some(compiler);
        self
    }

    /// Sets the points of each Go program that it runs.
    pub fn points(&mut self, points: Points) -> &mut Self {
        self.points = points;
        self
    }

    /// Lets the program be [watched](Child::watch). Call it after setting the variables. Its root needs
    /// [`add_python_hook`](crate::add_python_hook).
    pub fn stalls(&mut self, scanner: Scanner) -> &mut Self {
        self.scanner = Some(scanner);
        for (name, value) in TWO_PROCESSORS {
            self.environment.entry(name.into()).or_insert(value.into());
        }
        let own = self.environment.get(OsStr::new("PYTHONPATH")).filter(|it| !it.is_empty());
        let folders =
            Vec::from_iter([OsStr::new(PYTHON_FOLDER)].into_iter().chain(own.map(|it| &**it)));
        self.env("PYTHONPATH", folders.join(OsStr::new(":")))
    }

    /// Sets the CPU time that the program may use without waiting. Default: 30 s.
    pub fn busy_limit(&mut self, limit: Duration) -> &mut Self {
        self.busy_limit = limit;
        self
    }

    /// Lets the program have the TCP and UDP sockets of the interface that it [joins](Child::join). It then reaches no
    /// port of [`Launch::listen`], and [`Child::connect`] does not reach it.
    pub fn own_address(&mut self) -> &mut Self {
        self.has_own_address = true;
        self
    }

    /// Undoes [`Launch::own_address`], for a program that joins no interface.
    pub fn offline(&mut self) -> &mut Self {
        self.has_own_address = false;
        self
    }

    /// Returns the program's `TMPDIR`.
    pub fn temporary_folder(&self) -> PathBuf {
        self.private().join(TEMPORARY)
    }

    /// Adds a file, and returns the path that the program sees. A relative path is in the private folder, which in
    /// namespaces is `/run`; an absolute one has to be in it.
    pub fn file(&mut self, path: impl AsRef<Path>, content: impl Into<Vec<u8>>) -> PathBuf {
        let path = self.private().join(path);
        self.files.insert(path.clone(), content.into());
        path
    }

    /// Listens on the program's loopback interface. Returns the port: `preferred` in namespaces, otherwise a free one.
    ///
    /// # Errors
    /// No port is free.
    pub fn listen(&mut self, preferred: u16) -> Result<u16, Error> {
        let bind = || -> io::Result<_> {
            let socket = kernel::listen(0)?;
            let address = SocketAddrV4::try_from(rustix::net::getsockname(&socket)?)?;
            Ok((address.port(), Some(socket)))
        };
        let (port, socket) = match self.shared {
            Some(_) => bind().to("listen on the loopback interface")?,
            None => (preferred, None),
        };
        self.ports.insert(port, socket);
        Ok(port)
    }

    /// Checks that the program exists, and returns its path.
    ///
    /// # Errors
    /// It is not found, or not executable.
    pub fn find_program(&self) -> Result<PathBuf, Error> {
        if let Some((_, program)) = &self.site {
            return Ok(program.clone());
        }
        let name = Path::new(self.command.first().map_or(OsStr::new(""), |name| name));
        let check = |path: PathBuf| {
            let seen = self.directory.clone().unwrap_or_default().join(&path);
            if fs::metadata(&seen)?.is_dir() {
                return Err(io::Error::from(io::ErrorKind::IsADirectory));
            }
            rustix::fs::access(&seen, Access::EXEC_OK)?;
            Ok(path)
        };
        if name.as_os_str().as_bytes().contains(&b'/') {
            return check(name.to_owned()).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => self.cannot_start(
                    "there is no such file; build it, or name a program of this machine",
                ),
                io::ErrorKind::PermissionDenied => self.cannot_start(
                    "it is not executable; run `chmod +x`, or begin with its interpreter",
                ),
                _ => self.cannot_start(error),
            });
        }
        let folders = self.environment.get(OsStr::new("PATH")).cloned().unwrap_or_default();
        let found = std::env::split_paths(&folders).find_map(|it| check(it.join(name)).ok());
        found.ok_or_else(|| match check(name.to_owned()) {
            Ok(_) => {
                self.cannot_start(format!("it is not on the PATH; write ./{}", name.display()))
            }
            Err(_) => self.cannot_start("it is not on the PATH"),
        })
    }

    /// Starts the program. It waits at its first system call of interest for [`Child::advance`].
    ///
    /// # Errors
    /// The program cannot be executed, or the kernel refuses a step.
    pub fn spawn(mut self) -> Result<Child, Error> {
        let patch = Patch::new()?;
        kernel::watch_stops().to("handle SIGCHLD")?;
        let journal = Journal::open().to("open the ANATOMY_CALLS file")?;
        let (output, writer) = output::pipe().to("create a pipe")?;
        let forwarding = self.forward.take().map(Forwarding::new).transpose();
        let (forwarding, error_writer) = forwarding.to("create a pipe")?.unzip();
        let error_writer = error_writer.as_ref().unwrap_or(&writer);
        let null = File::open("/dev/null").to("open /dev/null")?;
        if self.site.is_none() {
            self.prepare_files()?;
        }
        let variables = self.environment.iter().map(|(name, value)| {
            self.c_string([name.as_os_str(), value.as_os_str()].join(OsStr::new("=")))
        });
        let ports = Vec::from_iter(self.ports.keys().copied());
        let site =
            self.site.as_ref().map(|(site, _)| site.plan(&self.hostname, self.address, ports));
        let (container, mounted) = site.transpose()?.unzip();
        let own_streams = self.streams.as_ref().map(|it| it.each_ref().map(AsFd::as_fd));
        let input = self.site.as_ref().and_then(|(site, _)| site.empty_input());
        let endless =
            (self.input == Input::Endless).then(endless_pipe).transpose().to("create a pipe")?;
        let input = endless.as_ref().map(AsFd::as_fd).or(input).unwrap_or(null.as_fd());
        let plan = Plan {
            program: self.c_string(self.find_program()?)?,
            arguments: self.command.iter().map(|it| self.c_string(it)).collect::<Result<_, _>>()?,
            environment: variables.collect::<Result<_, _>>()?,
            directory: self.directory.as_ref().map(|it| self.c_string(it)).transpose()?,
            streams: own_streams.unwrap_or([input, writer.as_fd(), error_writer.as_fd()]),
            has_terminal: self.input == Input::Terminal,
            filter: calls::filter(calls::Equipment {
                has_own_address: self.has_own_address,
                has_disk: self.disk.is_some(),
                has_users: self
                    .site
                    .as_ref()
                    .is_some_and(|(site, _)| site.first_credentials(&self.groups).is_some()),
                has_points: !self.points.patterns.is_empty() || self.scanner.is_some(),
            }),
            container,
        };
        let spawned = kernel::spawn(&plan).map_err(|(stage, error)| (stage, self.add_hint(error)));
        let Spawned { pid, pidfd, listener, sockets, terminal } =
            spawned.or_else(|(stage, error)| match stage {
                Stage::Namespaces => Err(error).needs(Requirement::NAMESPACES),
                Stage::Mount(index) => mount_failure(&mounted.unwrap_or_default()[index], error),
                Stage::Filter => Err(error).needs(Requirement::SECCOMP),
                Stage::Descriptors => Err(error).needs(Requirement::CLOSE_RANGE),
                Stage::Process => Err(error).to("create a process"),
                Stage::Directory => Err(error).to("change to the program's working directory"),
                Stage::Program if error.kind() == io::ErrorKind::NotFound => {
                    Err(self.cannot_start(
                        "its interpreter or loader does not exist; check the line `#!` of a script, which must not end with CR",
                    ))
                }
                Stage::Program if error.raw_os_error() == Some(libc::ENOEXEC) => Err(self.cannot_start(
                    "it is neither a program for Linux on x86-64 nor a script whose first bytes are `#!`",
                )),
                Stage::Program => Err(self.cannot_start(error)),
            })?;
        let mut shared =
            Shared { hostname: self.hostname, groups: self.groups, ..Shared::default() };
        self.site.iter().for_each(|(site, _)| site.share(&mut shared));
        shared.recorder = self.recorder;
        let is_guest = matches!(self.site, Some((Site::Running(_), _)));
        let mut life = Life::new(pidfd, self.shared).to("start /bin/sh")?;
        life.site = self.site.map(|(site, _)| site);
        let output = terminal
            .as_ref()
            .map_or(Ok(output), |[ours, _]| ours.try_clone())
            .to("read the terminal")?;
        life.terminal = terminal;
        let mut sockets = sockets.into_iter();
        let ports = self.ports.into_iter();
        let listeners =
            ports.filter_map(|(port, own)| Some((port, own.or_else(|| sockets.next())?)));
        let loopback = Loopback::new(listeners.collect()).to("watch the program's sockets")?;
        let settings = Settings {
            patch,
            seed: self.seed,
            busy_limit: self.busy_limit,
            shared,
            is_guest,
            journal,
            is_shuffled: self.is_shuffled,
            counts_readings: self.counts_readings,
            ignores_jumps: self.ignores_jumps,
            disk: self.disk,
            points: self.points,
            compiler: self.compiler,
            scanner: self.scanner,
        };
        let scheduler = Scheduler::new(listener, pid, life.pidfd.clone(), settings)?;
        let scheduler = Arc::new(Lock::new(scheduler));
        let limits = if self.has_long_output { output::GENEROUS } else { output::USUAL };
        let output = Output::new(output, limits, self.keeps_output, self.label, forwarding);
        let buffer = vec![0; BUFFER_SIZE];
        Ok(Child {
            scheduler,
            life,
            loopback,
            output,
            buffer,
            lingers: false,
            was_signalled: false,
        })
    }

    fn private(&self) -> &Path {
        self.shared.as_ref().map_or(Path::new(Sandbox::PRIVATE), TempDir::path)
    }

    /// Writes the program's files. With namespaces, its sandbox becomes its container.
    fn prepare_files(&mut self) -> Result<(), Error> {
        let temporary = self.temporary_folder();
        if self.shared.is_some() {
            fs::create_dir(temporary).to("write the program's files")?;
            for (path, content) in &self.files {
                let created = path.parent().map_or(Ok(()), fs::create_dir_all);
                created.and_then(|()| fs::write(path, content)).to("write the program's files")?;
            }
            return Ok(());
        }
        let program = self.find_program()?;
        let directory = Path::new(".").join(self.directory.take().unwrap_or_default());
        let directory = directory.canonicalize().to("change to the program's working directory")?;
        let root = self.sandbox.root(&self.hostname)?;
        root.fill_private(&temporary, &self.files).to("write the program's files")?;
        for path in [directory.clone(), directory.join(&program)] {
            if root.find(&path).is_none() {
                return Err(self.cannot_start(format!(
                    "{} is hidden, because a program has its own /dev and /run; move it elsewhere",
                    path.display()
                )));
            }
        }
        // The overlay could not copy a parent that belongs to another user. Without a layer, the directory is read-only.
        _ = root.create_folder(&directory);
        self.directory = Some(directory);
        self.site = Some((Site::New(root, None), program));
        Ok(())
    }

    fn c_string(&self, text: impl AsRef<OsStr>) -> Result<CString, Error> {
        CString::new(text.as_ref().as_bytes()).map_err(|error| self.cannot_start(error))
    }

    fn add_hint(&self, error: io::Error) -> io::Error {
        match (error.raw_os_error(), self.permission_hint) {
            (Some(libc::EACCES), Some(hint)) => {
                io::Error::new(error.kind(), format!("{error}; {hint}"))
            }
            _ => error,
        }
    }

    fn cannot_start(&self, cause: impl ToString) -> Error {
        let program = self.command.first().map(|it| it.to_string_lossy().into_owned());
        Error::Start { program: program.unwrap_or_default(), cause: cause.to_string() }
    }
}

/// Returns a pipe that is its own writer, and so has no end.
fn endless_pipe() -> io::Result<File> {
    let (reader, _writer) = io::pipe()?;
    File::options().read(true).write(true).open(format!("/proc/self/fd/{}", reader.as_raw_fd()))
}
