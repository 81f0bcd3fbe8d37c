//! Gives Python the bytecode of installed modules that have none, as after `uv` or a copy.
//!
//! A program's writes are private, so it would compile them again in every run. Instead, its attempt to open such a
//! file gets one in memory. That happens whether or not the result was cached, so a cache cannot change a run.
//!
//! The user's own modules are left alone. An import hook may rewrite them, which bytecode would bypass. Installed
//! modules cannot rely on that, because `pip` compiles them.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::task::Task;

/// An interpreter can need these to find its libraries.
const STARTUP_VARIABLES: [&str; 3] = ["LD_LIBRARY_PATH", "PYTHONHOME", "PYTHONPLATLIBDIR"];

/// Returns what [`Module::compile`] does, possibly from a cache.
pub type Compiler = fn(&Module) -> io::Result<Vec<u8>>;

/// A module that a program is about to compile. Its paths are on this machine.
#[derive(Clone, Debug, Hash)]
pub struct Module {
    /// The executable of the program.
    pub interpreter: PathBuf,
    /// Its `.py` file.
    pub source: PathBuf,
    /// Such as `cpython-311`.
    tag: String,
    /// The number of `-O` options.
    level: u8,
    /// The program's values of [`STARTUP_VARIABLES`].
    variables: Vec<(&'static str, OsString)>,
}

impl Module {
    /// Returns the module if a thread of Python opens bytecode that is missing or stale.
    pub(crate) fn wanted(task: &Task, bytecode: &Path) -> Option<Self> {
        let (source, tag, level) = parse(bytecode)?;
        let seen = File::from(task.look_up(&source)?).metadata().ok()?;
        if header(task, bytecode).is_some_and(|header| !is_stale(header, &seen)) {
            return None;
        }
        let link = PathBuf::from(format!("/proc/{}/exe", task.tid));
        let interpreter = link.read_link().ok()?;
        // Others only embed Python, and would not understand its options.
        let is_python = interpreter.file_name()?.to_str()?.starts_with("python");
        let is_compilable = is_python
            && is_of_machine(&source, &seen)
            && is_of_machine(&interpreter, &link.metadata().ok()?);
        let variables = startup_variables(task)?;
        is_compilable.then(|| Module { interpreter, source, tag: tag.to_owned(), level, variables })
    }

    /// Returns the content of its bytecode file. That is empty after an error or a warning, so that the program
    /// compiles the module itself and sees the message.
    ///
    /// Each module gets a process, because the bytes depend on what the process has compiled before.
    ///
    /// # Errors
    /// Python cannot start, or is killed.
    pub fn compile(&self) -> io::Result<Vec<u8>> {
        let output = Command::new(&self.interpreter)
            .args(["-B", "-S", "-Werror", "-c", include_str!("compile.py")])
            .arg(&self.source)
            .args([&self.tag, &self.level.to_string()])
            .env_clear()
            .envs([("PYTHONHASHSEED", "0"), ("LANG", "C.UTF-8")])
            .envs(self.variables.clone())
            .current_dir("/")
            .stdin(Stdio::null())
            .output()?;
        match output.status.code() {
            Some(0) => Ok(output.stdout),
            Some(_) => Ok(Vec::new()),
            None => Err(io::Error::other(output.status.to_string())),
        }
    }
}

/// Returns the source, the tag and the level of an installed module's `__pycache__/NAME.TAG[.opt-LEVEL].pyc`.
fn parse(bytecode: &Path) -> Option<(PathBuf, &str, u8)> {
    let name = bytecode.file_name()?.to_str()?.strip_suffix(".pyc")?;
    let (name, tag, level) = match Vec::from_iter(name.split('.'))[..] {
        [name, tag] => (name, tag, 0),
        [name, tag, "opt-1"] => (name, tag, 1),
        [name, tag, "opt-2"] => (name, tag, 2),
        _ => return None,
    };
    // Tools that rewrite modules, such as pytest, add their own name.
    tag.strip_prefix("cpython-3")?.parse::<u8>().ok()?;
    let package = bytecode.parent().filter(|it| it.ends_with("__pycache__"))?.parent()?;
    package.ancestors().any(is_library).then(|| (package.join(format!("{name}.py")), tag, level))
}

/// Returns whether a folder holds the standard library or installed packages.
fn is_library(folder: &Path) -> bool {
    let mut names = folder.iter().rev().map(OsStr::to_str);
    match [names.next().flatten(), names.next().flatten()] {
        [Some(name), Some("lib" | "lib64")] if name.starts_with("python3") => true,
        [name, _] => matches!(name, Some("site-packages" | "dist-packages")),
    }
}

fn startup_variables(task: &Task) -> Option<Vec<(&'static str, OsString)>> {
    let environment = fs::read(format!("/proc/{}/environ", task.tid)).ok()?;
    let find = |name: &'static str| {
        let mut entries = environment.split(|byte| *byte == 0);
        let value = entries.find_map(|it| it.strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
        Some((name, OsStr::from_bytes(value).to_owned()))
    };
    Some(STARTUP_VARIABLES.into_iter().filter_map(find).collect())
}

/// Returns the first words of a bytecode file, as a thread sees it.
fn header(task: &Task, bytecode: &Path) -> Option<[u32; 4]> {
    let found = task.look_up(bytecode)?;
    let mut words = [[0; 4]; 4];
    let mut file = File::open(format!("/proc/self/fd/{}", found.as_raw_fd())).ok()?;
    file.read_exact(words.as_flattened_mut()).ok()?;
    Some(words.map(u32::from_le_bytes))
}

/// Returns whether a header names another version of its source. Python alone judges one that has a hash instead.
fn is_stale([_, flags, modified, length]: [u32; 4], source: &Metadata) -> bool {
    flags == 0 && [modified, length] != [source.mtime() as u32, source.len() as u32]
}

/// Returns whether the file that a program sees at a path is the one that this machine has there.
fn is_of_machine(path: &Path, seen: &Metadata) -> bool {
    // An overlay gives a file another device.
    let version = |file: &Metadata| (file.len(), file.ctime(), file.ctime_nsec());
    fs::metadata(path).is_ok_and(|own| own.is_file() && version(&own) == version(seen))
}

#[test]
fn only_the_standard_names_in_installed_folders_are_bytecode() {
    let describe = |path: &str| {
        let (source, tag, level) = parse(Path::new(path))?;
        Some(format!("{} {tag} {level}", source.display()))
    };
    for (path, expected) in [
        ("/lib/python3.9/__pycache__/os.cpython-39.pyc", "/lib/python3.9/os.py cpython-39 0"),
        (
            "/v/site-packages/a/__pycache__/b.cpython-312.opt-2.pyc",
            "/v/site-packages/a/b.py cpython-312 2",
        ),
        (
            "/usr/lib/python3/dist-packages/__pycache__/a.cpython-311.pyc",
            "/usr/lib/python3/dist-packages/a.py cpython-311 0",
        ),
    ] {
        assert_eq!(describe(path).as_deref(), Some(expected));
    }
    for path in [
        "/home/python3/app/__pycache__/a.cpython-311.pyc",
        "/site-packages/a.cpython-311.pyc",
        "/site-packages/__pycache__/a.cpython-311-pytest-8.pyc",
        "/site-packages/__pycache__/a.cpython-311.opt-typeguard4.pyc",
        "/site-packages/__pycache__/a.pypy310.pyc",
        "/site-packages/__pycache__/a.cpython-311.pyc.1400",
    ] {
        assert_eq!(describe(path), None, "{path}");
    }
}
