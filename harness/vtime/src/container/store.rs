//! A file system in memory for the files of containers. It has no path on the machine, so nothing can be left of it.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::iter::repeat_with;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::dates::{Dates, Kind};
use super::files;
use super::numbers::Numbers;
use crate::error::{Context, Error, Requirement};
use crate::kernel;

/// The descriptors of [`kernel::create_store`]. A process has only one file system, because a container can
/// mount only from the namespace that it is made of.
static FILE_SYSTEM: OnceLock<Arc<[OwnedFd; 4]>> = OnceLock::new();
static STORES: AtomicU64 = AtomicU64::new(0);

/// A folder of that file system, whose files a [`Root`](crate::Root) can mount. It is removed when this is dropped.
#[derive(Debug)]
pub struct Store {
    file_system: Arc<[OwnedFd; 4]>,
    /// It is chosen at the first use, so that each fork of a run that has no files yet gets a folder of its own.
    name: OnceLock<String>,
    pub(crate) dates: Dates,
    /// Those of the files on its disks, which outlast a container.
    pub(crate) numbers: Numbers,
    folders: AtomicU64,
    is_kept: AtomicBool,
}

impl Store {
    /// Creates an empty store.
    ///
    /// # Errors
    /// The kernel refuses user namespaces.
    pub fn new() -> Result<Self, Error> {
        let file_system = match FILE_SYSTEM.get() {
            Some(file_system) => file_system,
            None => {
                let created = create_file_system()?;
                FILE_SYSTEM.get_or_init(|| created)
            }
        };
        Ok(Store::on(file_system.clone()))
    }

    /// Returns the virtual date at which a program has last written the file with this device and inode, or created it.
    pub fn date_of(&self, file: [u64; 2], is_creation: bool) -> Option<Duration> {
        self.dates.known((file, if is_creation { Kind::Created } else { Kind::Modified }))
    }

    /// Creates a store on a file system that ends with it. Later forks of this process then still get one each, which
    /// frees their files even if they are killed.
    pub(crate) fn separate() -> Result<Self, Error> {
        create_file_system().map(Store::on)
    }

    fn on(file_system: Arc<[OwnedFd; 4]>) -> Self {
        Store {
            file_system,
            name: OnceLock::new(),
            dates: Dates::default(),
            numbers: Numbers::default(),
            folders: AtomicU64::new(0),
            is_kept: AtomicBool::new(false),
        }
    }

    /// Leaves the files to a snapshot, which needs them after the end of each run.
    pub(crate) fn keep(&self) {
        self.is_kept.store(true, Relaxed);
    }

    pub(super) fn is_kept(&self) -> bool {
        self.is_kept.load(Relaxed)
    }

    /// Returns a name that no earlier call has returned.
    pub fn new_name(&self) -> String {
        self.folders.fetch_add(1, Relaxed).to_string()
    }

    /// Returns the name of its folder, and creates that. Forks of this process count on from the same number.
    fn name(&self) -> &str {
        self.name.get_or_init(|| {
            // A program can find the name in the real /proc, so it has the same length in every run.
            let mut names = repeat_with(|| format!("{:012}", STORES.fetch_add(1, Relaxed)));
            let is_taken = |error: io::Error| error.kind() == io::ErrorKind::AlreadyExists;
            let name = names.find(|it| !fs::create_dir(self.top().join(it)).is_err_and(is_taken));
            name.expect("the numbers are endless")
        })
    }

    fn top(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file_system[2].as_raw_fd()).into()
    }

    /// Returns the path at which this process reaches a file of the store.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.top().join(self.name()).join(name)
    }

    /// Creates a folder unless it exists. Its missing parents get the mode 755, whatever the umask of this process.
    ///
    /// # Errors
    /// A file is in its way, or the store is full.
    pub fn create_folder(&self, name: impl AsRef<Path>, mode: u32) -> io::Result<()> {
        files::create_folder(&self.path(name), mode)
    }

    /// Writes a file with exactly this mode, and creates its parents.
    ///
    /// # Errors
    /// As [`Store::create_folder`].
    pub fn write(
        &self,
        name: impl AsRef<Path>,
        content: impl AsRef<[u8]>,
        mode: u32,
    ) -> io::Result<()> {
        files::write(&self.path(name), content.as_ref(), mode)
    }

    /// Removes a folder with its content, whatever permissions a program has given them.
    pub fn remove(&self, name: impl AsRef<Path>) {
        let path = self.path(name);
        if fs::remove_dir_all(&path).is_err() {
            unlock(&path);
            let _ = fs::remove_dir_all(path);
        }
    }

    /// Returns the path of a file for a container that is being started.
    pub(crate) fn inner_path(&self, name: impl AsRef<Path>) -> PathBuf {
        Path::new(OsStr::from_bytes(kernel::STORE.to_bytes())).join(self.name()).join(name)
    }

    /// Returns the name of a file in the store's folder on a second file system. A database takes a disk for
    /// persistent memory if it has the device of `/dev/shm`.
    pub(crate) fn on_disks(&self, name: impl AsRef<Path>) -> PathBuf {
        Path::new("../disks").join(self.name()).join(name)
    }

    /// Returns the namespaces in which that path is valid.
    pub(crate) fn namespaces(&self) -> &[OwnedFd] {
        &self.file_system[..2]
    }

    pub(crate) fn null_device(&self) -> BorrowedFd<'_> {
        self.file_system[3].as_fd()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if self.name.get().is_some() && !self.is_kept() {
            self.remove(self.on_disks(""));
            self.remove("");
        }
    }
}

fn create_file_system() -> Result<Arc<[OwnedFd; 4]>, Error> {
    kernel::create_store().map(Arc::new).needs(Requirement::NAMESPACES)
}

fn unlock(folder: &Path) {
    let _ = fs::set_permissions(folder, fs::Permissions::from_mode(0o700));
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()))
        .for_each(|it| unlock(&it.path()));
}
