//! Writes keys and kubeconfigs, and restricts files, so that only their user can read them.
//!
//! A secret goes into a new file, which then replaces the old one: another user may have opened the old
//! one, and a full disk must not leave half a file.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness_env::real::{Machine, Replacement};

use super::kubeconfig;
use super::process::warn;

/// The mode of a file for its user alone.
pub const PRIVATE: u32 = 0o600;
const PRIVATE_DIRECTORY: u32 = 0o700;
/// The rights of the group and of all other users.
const OTHERS: u32 = 0o077;
const OTHERS_WRITE: u32 = 0o022;
const ALL_WRITE: u32 = 0o002;
/// Only the owner of a file in a directory with this bit can replace it.
const STICKY: u32 = 0o1000;
const ROOT: u32 = 0;
/// The names of open descriptors. A file behind one is a log, to which the kubeconfig is appended.
const DESCRIPTORS: [&str; 4] = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"];

/// Returns the future content of `target`, in a new file with `mode`.
pub fn draft(target: &Path, text: &str, mode: u32) -> io::Result<Replacement> {
    let mut draft = Replacement::with_mode(target, mode)?;
    draft.write_all(text.as_bytes()).map(|()| draft)
}

fn random_name() -> String {
    format!("{:016x}", Machine::new("apiserver", ".").env().rng("name").bits())
}

/// Returns the user of this process, which owns each new pipe.
fn user() -> io::Result<u32> {
    Ok(File::from(OwnedFd::from(io::pipe()?.0)).metadata()?.uid())
}

/// Merges the kubeconfig for a port into `file`, or into one in the temporary directory. Returns its path,
/// which is another one if that file belongs to another user.
pub fn write_kubeconfig(file: Option<&Path>, port: u16, text: &str) -> Result<PathBuf, String> {
    let temporary = |suffix: &str| {
        std::env::temp_dir().join(format!("mini-apiserver-{port}{suffix}.kubeconfig"))
    };
    let user = user().map_err(|error| format!("cannot write a kubeconfig: {error}"))?;
    let wanted = file.map_or_else(|| temporary(""), Path::to_owned);
    let files = [wanted.clone(), temporary(&format!("-{user}"))];
    let file = files.into_iter().find(|file| !is_foreign(file, user));
    let file = file.unwrap_or_else(|| temporary(&format!("-{}", random_name())));
    let was_open = fs::metadata(&file).is_ok_and(|it| it.is_file() && it.mode() & OTHERS != 0);
    write(&file, text, user).map_err(|error| format!("{}: {error}", file.display()))?;
    if file != wanted {
        let (wanted, file) = (wanted.display(), file.display());
        warn(&format!("{wanted} belongs to another user, so the kubeconfig is {file}"));
    }
    if was_open {
        warn(&format!("changed the mode of {} to 0600: other users could read it", file.display()));
    }
    Ok(file)
}

/// Whether another user owns a file, or a link to it. Devices and links of root, such as `/dev/stdout`,
/// are for all users.
fn is_foreign(path: &Path, user: u32) -> bool {
    fs::symlink_metadata(path).is_ok_and(|name| ![user, ROOT].contains(&name.uid()))
        || fs::metadata(path).is_ok_and(|file| file.is_file() && file.uid() != user)
}

fn write(path: &Path, text: &str, user: u32) -> io::Result<()> {
    // A new account has no `~/.kube`. A directory that exists keeps its mode.
    if let Some(directory) = path.parent() {
        DirBuilder::new().recursive(true).mode(PRIVATE_DIRECTORY).create(directory)?;
    }
    let _lock = path.is_file().then(|| KubectlLock::take(path)).transpose()?;
    let mut file = Replacement::with_mode(path, PRIVATE)?;
    // Another user can have created the name since the caller has looked.
    if is_foreign(path, user) {
        return Err(io::Error::other("it belongs to another user"));
    }
    let text = kubeconfig::merge(&content(path)?, text).map_err(|why| {
        io::Error::other(format!(
            "cannot add the cluster to this file: {why}; fix it, or pass another one to --kubeconfig"
        ))
    })?;
    file.write_all(text.as_bytes())?;
    file.finish()
}

/// The file `NAME.lock`, which kubectl has while it changes a kubeconfig.
struct KubectlLock(Option<PathBuf>);

impl KubectlLock {
    #[expect(
        clippy::disallowed_methods,
        reason = "it waits for a real kubectl, before any server starts"
    )]
    fn take(kubeconfig: &Path) -> io::Result<Self> {
        const ATTEMPTS: usize = 40;
        const INTERVAL: Duration = Duration::from_millis(50);
        let path = kubeconfig.with_added_extension("lock");
        for _ in 0..ATTEMPTS {
            match fs::File::create_new(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    std::thread::sleep(INTERVAL)
                }
                // kubectl cannot write where we cannot.
                created => return Ok(KubectlLock(created.ok().map(|_| path))),
            }
        }
        Err(io::Error::other(format!("kubectl is changing it; if not, delete {}", path.display())))
    }
}

impl Drop for KubectlLock {
    fn drop(&mut self) {
        _ = self.0.as_ref().map(fs::remove_file);
    }
}

/// Returns the bytes that writing to `path` would replace.
fn content(path: &Path) -> io::Result<Vec<u8>> {
    let is_descriptor = DESCRIPTORS.iter().any(|name| path.starts_with(name));
    if is_descriptor || !path.is_file() { Ok(Vec::new()) } else { fs::read(path) }
}

/// Takes the right to write from other users if all of them have it, and prints a warning.
pub fn protect(path: &Path) {
    let Ok(mode) = fs::symlink_metadata(path).map(|it| (!it.is_symlink()).then(|| it.mode()))
    else {
        return;
    };
    let Some(mode) = mode.filter(|mode| mode & ALL_WRITE != 0 && mode & STICKY == 0) else {
        return;
    };
    match fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS_WRITE)) {
        Ok(()) => warn(&format!(
            "changed the mode of {}, so that only its owner can write to it",
            path.display()
        )),
        Err(error) => warn(&format!("other users can write to {}: {error}", path.display())),
    }
}

/// Takes the rights of other users from the files in `dir` that pass `is_own`, and from `dir` if it holds
/// nothing else. Prints a warning if they had any.
pub async fn make_private(dir: &Path, is_own: fn(&OsStr) -> bool) {
    if !dir.is_dir() {
        return;
    }
    let (disk, name) = (Machine::new("apiserver", ".").env().disk(), dir.display());
    match disk.make_private(dir, is_own).await {
        Ok(false) => {}
        Ok(true) => warn(&format!(
            "changed permissions in {name}, so that only its owner can access the secrets"
        )),
        Err(error) => warn(&format!("other users may have access to {name}: {error}")),
    }
}
