//! Finds a program on this machine, and builds its container.
//!
//! The static here only saves time. It holds facts about the machine, and cannot change a run.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_env::Lock;
use harness_vtime::{Base, Disk, Launch, Root};

use crate::machine::{Machine, require_namespaces};
use crate::spec::Spec;

/// The user and the group `nobody`. PostgreSQL refuses to run as root.
const NOBODY: [u32; 2] = [65_534; 2];
/// The directories that end the `PATH`.
const STANDARD: [&str; 3] = ["/usr/local/bin", "/usr/bin", "/bin"];

/// Does in the worker of a search what each forked run would repeat.
pub fn warm_up() {
    _ = require_namespaces();
    _ = base(&[]);
}

/// Returns the files of this machine. `extra` are paths that would be hidden, for example in `/tmp`.
fn base(extra: &[PathBuf]) -> io::Result<Base> {
    static BASES: Lock<BTreeMap<Vec<PathBuf>, Base>> = Lock::new(BTreeMap::new());
    let mut bases = BASES.lock();
    if !bases.contains_key(extra) {
        let mut needed = vec![env::current_exe()?, env::current_dir()?];
        needed.extend(own_path());
        needed.extend_from_slice(extra);
        bases.insert(extra.to_vec(), Base::of_machine(&needed)?);
    }
    Ok(bases[extra].clone())
}

/// Returns the directories of this process's `PATH`.
pub fn own_path() -> Vec<PathBuf> {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect()
}

impl Spec {
    /// Returns the path of the executable on this machine, without the links that could change a run.
    ///
    /// # Errors
    /// It does not exist, or is not executable.
    pub fn find(&self) -> io::Result<PathBuf> {
        let name = Path::new(&self.words[0]);
        let own = self.variable("PATH").map(OsString::from);
        let found =
            which::which_in(name, own.or_else(|| env::var_os("PATH")), ".").map_err(|_| {
                let is_path = name.components().count() > 1;
                let problem =
                    if is_path { "is not an executable file" } else { "is not on the PATH" };
                io::Error::other(format!("{} {problem}", name.display()))
            })?;
        resolve(&found)
    }

    /// Returns the `PATH` for an executable.
    ///
    /// The length of a variable can change a run, so the test's own `PATH` would keep a seed from repeating.
    pub fn search_path(executable: &Path) -> OsString {
        let standard = STANDARD.map(Path::new);
        let own = executable.parent().filter(|directory| !standard.contains(directory));
        env::join_paths(own.into_iter().chain(standard)).unwrap_or(STANDARD.join(":").into())
    }
}

/// Follows the links to an executable, because the length of its path can change a run.
///
/// The name stays, since a multi-call binary such as `redis-server` acts on it.
fn resolve(executable: &Path) -> io::Result<PathBuf> {
    let executable = std::path::absolute(executable)?;
    let (directory, name) =
        executable.parent().zip(executable.file_name()).expect("an executable is a file");
    let directory = directory.canonicalize()?;
    let path = directory.join(name);
    match path.read_link() {
        Ok(target) if target.file_name() == Some(name) && !needs_its_directory(&path) => {
            resolve(&directory.join(target))
        }
        _ => Ok(path),
    }
}

/// Returns whether a link would behave differently from its target: it is the Python of a virtual
/// environment, or a script whose interpreter is beside the link, as under nvm.
fn needs_its_directory(link: &Path) -> bool {
    /// Linux reads no more of a line `#!`.
    const LINE_MAX: u64 = 256;
    let mut start = Vec::new();
    // A binary can be executable without being readable.
    _ = File::open(link).and_then(|file| file.take(LINE_MAX).read_to_end(&mut start));
    let start = String::from_utf8_lossy(&start);
    let words = start.strip_prefix("#!").and_then(|line| line.lines().next()?.split_once("/env "));
    let interpreter =
        words.and_then(|(_, words)| words.split_whitespace().find(|word| !word.starts_with('-')));
    let mut neighbours = ["pyvenv.cfg", "../pyvenv.cfg"].into_iter().chain(interpreter);
    neighbours.any(|name| link.with_file_name(name).exists())
}

/// A command whose executable has been found.
pub struct Executable<'a> {
    command: &'a Spec,
    /// Its path in the container.
    pub path: PathBuf,
    /// Its working directory in the container.
    pub directory: PathBuf,
    /// The paths of this machine that the container has to show.
    pub needed: Vec<PathBuf>,
}

impl<'a> Executable<'a> {
    /// Finds the executable and the working directory of a command.
    ///
    /// # Errors
    /// As [`Spec::find`].
    pub fn find(command: &'a Spec) -> io::Result<Self> {
        let given = PathBuf::from(&command.words[0]);
        let mut needed = command.needed.clone();
        let path = if given.starts_with(Disk::PATH) && !given.exists() {
            // It is a script on the disk.
            given
        } else {
            let path = command.find()?;
            needed.extend([path.canonicalize()?, path.clone()]);
            path
        };
        let directory = match &command.directory {
            Some(given) if given.is_absolute() && given.exists() => {
                // The disk hides a link of this machine with the same path.
                let is_on_disk = given.starts_with(Disk::PATH);
                let directory = if is_on_disk { given.clone() } else { given.canonicalize()? };
                needed.push(directory.clone());
                directory
            }
            given => Path::new(Disk::PATH).join(given.clone().unwrap_or_default()),
        };
        Ok(Executable { command, path, directory, needed })
    }

    /// Returns whether a file system shows all that it needs.
    pub fn is_in(&self, root: &Root) -> bool {
        self.needed.iter().all(|path| root.find(path).is_some())
    }

    /// Returns such a file system. `hosts` is its `/etc/hosts`.
    ///
    /// # Errors
    /// A needed path is below one that each container has for itself.
    pub fn new_root(&self, machine: &Machine, hosts: &str) -> io::Result<Root> {
        let root = self.fitting_root(machine, hosts)?;
        // A project's directory also has its libraries. Once they are mapped, a snapshot could not undo the overlay's copy
        // of that directory, which its first new file causes. Without a layer, it stays read-only.
        if self.needed.contains(&self.directory) {
            _ = root.create_folder(&self.directory);
        }
        Ok(root)
    }

    fn fitting_root(&self, machine: &Machine, hosts: &str) -> io::Result<Root> {
        let showing = |extra| {
            let mut base = base(extra)?;
            base.copy_loose_files(&self.directory);
            machine.root(&base, hosts)
        };
        let root = showing(&[])?;
        if self.is_in(&root) {
            return Ok(root);
        }
        let root = showing(&self.needed)?;
        match self.needed.iter().find(|path| root.find(path).is_none()) {
            Some(path) => Err(io::Error::other(format!(
                "{} is hidden, because a program has its own /data, /dev and /run; move it elsewhere",
                path.display()
            ))),
            None => Ok(root),
        }
    }

    /// Prepares its start in that file system.
    ///
    /// # Errors
    /// Its working directory does not exist there.
    pub fn launch(&self, machine: &Machine, root: Arc<Root>, hostname: &str) -> io::Result<Launch> {
        let Executable { command, path, directory, .. } = self;
        if !root.find(directory).is_some_and(|place| place.is_dir()) {
            let message = format!("its working directory {} does not exist", directory.display());
            return Err(io::Error::other(message));
        }
        let mut spec = Spec { directory: Some(directory.clone()), ..(*command).clone() };
        if Path::new(&spec.words[0]).components().count() > 1 {
            // Programs find their own files from this word, and the given path can be hidden.
            spec.words[0] = path.into();
        }
        spec.set_default("PATH", Spec::search_path(path));
        spec.set_default("HOSTNAME", hostname);
        spec.set_default("NO_COLOR", "1");
        let mut launch = machine.launch(&spec, hostname).map_err(io::Error::other)?;
        launch.root(root, NOBODY, path.clone());
        Ok(launch)
    }
}
