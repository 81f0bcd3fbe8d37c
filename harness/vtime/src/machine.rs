//! Starts programs on a simulated machine, for scenarios and for `sim()`.
//!
//! A machine is a [`Disk`]. Each program on it gets a container with the files of the real
//! machine, the disk, a name server, and an environment that does not depend on the user's.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use harness_env::disk::{File, Open};

use crate::container::{Base, Root, Store};
use crate::disk::Disk;
use crate::error::Error;
use crate::launch::{Isolation, Launch};

/// Every address outside of a machine answers queries for names.
const RESOLVER: &str = "nameserver 10.255.255.53\n";
const VARIABLES: [(&str, &str); 3] =
    [("HOME", Disk::PATH), ("LANG", "C.UTF-8"), ("PYTHONUNBUFFERED", "1")];
/// The pause before a machine tries its failing disk again.
const RETRY: Duration = Duration::from_secs(1);

/// The disk of a simulated machine, and the containers around it. Clones are the same machine.
#[derive(Clone)]
pub struct Machine {
    /// It is mounted at [`Disk::PATH`].
    pub disk: Disk,
    store: Arc<Store>,
}

impl Machine {
    /// Creates a machine with an empty disk.
    ///
    /// # Errors
    /// The store is full.
    pub fn new(store: &Arc<Store>) -> io::Result<Self> {
        Ok(Machine { disk: Disk::new(store.clone(), store.new_name())?, store: store.clone() })
    }

    /// Returns the same machine for another process, which [connects](Self::connect) its disk on its own.
    pub fn share(&self) -> Self {
        Machine { disk: self.disk.share(), store: self.store.clone() }
    }

    /// Puts a file on the disk. A script is executable.
    ///
    /// # Errors
    /// A file is in its way, or the store is full.
    pub fn write_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mode = if content.starts_with(b"#!") { 0o755 } else { 0o644 };
        self.store.write(self.disk.path().join(path), content, mode)
    }

    /// Gives the disk the latency and the faults of the simulated disk of `env`.
    pub async fn connect(&self, env: &Env) {
        loop {
            match open_device(env).await {
                Ok(device) => return self.disk.connect(env, device),
                Err(_) => tokio::time::sleep(RETRY).await,
            }
        }
    }

    /// Returns the file system of a new container. `hosts` is its `/etc/hosts`.
    ///
    /// # Errors
    /// The store is full.
    pub fn root(&self, base: &Base, hosts: &str) -> io::Result<Root> {
        let mut root = Root::new(self.store.clone(), self.store.new_name(), base)?;
        self.disk.mount(&mut root)?;
        root.add_file(Path::new("/etc/hosts"), hosts)?;
        root.add_file(Path::new("/etc/resolv.conf"), RESOLVER)?;
        Ok(root)
    }

    /// Prepares a command. The caller adds its [container](Launch::root) and its `PATH`.
    ///
    /// # Errors
    /// As [`Launch::new`].
    pub fn launch(
        &self,
        command: impl IntoIterator<Item: Into<OsString>>,
        hostname: &str,
    ) -> Result<Launch, Error> {
        let mut launch = Launch::new(command, &Isolation::Namespaces)?;
        launch.directory(Disk::PATH).disk(self.disk.clone());
        launch.own_address().hostname(hostname).shuffle_threads().env_clear();
        for (name, value) in VARIABLES {
            launch.env(name, value);
        }
        Ok(launch)
    }
}

/// Opens a file of the simulated disk, creating it durably at the first boot.
async fn open_device(env: &Env) -> io::Result<Arc<dyn File>> {
    let disk = env.disk();
    let path = Path::new("device");
    if let Ok(file) = disk.open(path, Open::Existing).await {
        return Ok(file);
    }
    disk.create_dir_all(Path::new("")).await?;
    let file = disk.open(path, Open::OrCreate).await?;
    file.sync().await?;
    disk.sync_dir(Path::new("")).await?;
    Ok(file)
}
