//! A simulated machine: a [`Disk`], and the root file systems around it.
//!
//! Each program on it gets a container with the disk, a name server, and variables that do not depend on the user's.

use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use harness_env::disk::{File, Open};
use harness_env::{Env, Lock};
use harness_vtime::{Base, Damage, Disk, Error, Isolation, Launch, Loss, Root, Store};

use crate::spec::Spec;

/// Every address outside of a machine answers queries for names.
const RESOLVER: &str = "nameserver 10.255.255.53\n";
const VARIABLES: [(&str, &str); 2] = [("HOME", Disk::PATH), ("LANG", "C.UTF-8")];
/// The pause before a machine tries its failing disk again.
const RETRY: Duration = Duration::from_secs(1);

/// Checks that the kernel lets programs run in containers.
///
/// # Errors
/// A sentence on the feature that it withholds, with the remedy.
pub fn require_namespaces() -> Result<(), String> {
    // It holds a fact about the machine, so it cannot change a run.
    static RESULT: LazyLock<Result<(), String>> = LazyLock::new(|| match harness_vtime::probe() {
        Ok(Isolation::Namespaces) => Ok(()),
        Ok(Isolation::None { reason }) => Err(reason),
        Err(error) => Err(error.to_string()),
    });
    RESULT.clone()
}

/// Creates the store for the files of a run. Call it [outside](harness_sim::program_driver::outside) the run.
///
/// # Errors
/// As [`require_namespaces`].
pub fn new_store() -> io::Result<Arc<Store>> {
    require_namespaces().map_err(io::Error::other)?;
    Store::new().map(Arc::new).map_err(io::Error::other)
}

/// The files of a simulated machine, which outlive its programs. Clones are the same machine.
#[derive(Clone)]
pub struct Machine {
    /// It is mounted at [`Disk::PATH`].
    pub disk: Disk,
    store: Arc<Store>,
    roots: Arc<Lock<Vec<KeptRoot>>>,
}

/// A root file system that survives a restart.
#[derive(Clone)]
struct KeptRoot {
    root: Arc<Root>,
    /// What programs have written to it.
    disk: Disk,
}

impl Machine {
    /// Creates a machine with an empty disk.
    ///
    /// # Errors
    /// The store is full.
    pub fn new(store: &Arc<Store>) -> io::Result<Self> {
        let disk = Disk::new(store.clone(), store.new_name())?;
        Ok(Machine { disk, store: store.clone(), roots: Arc::default() })
    }

    /// Returns the same machine for another process, which [connects](Self::connect) its disk on its own.
    #[must_use]
    pub fn share(&self) -> Self {
        Machine { disk: self.disk.share(), store: self.store.clone(), roots: self.roots.clone() }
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
        let mut root = self.root_without_disk(base, hosts)?;
        self.disk.mount(&mut root).map(|()| root)
    }

    /// The same without [`Disk::PATH`].
    ///
    /// # Errors
    /// The store is full.
    pub fn root_without_disk(&self, base: &Base, hosts: &str) -> io::Result<Root> {
        let mut root = Root::new(self.store.clone(), self.store.new_name(), base)?;
        root.add_file(Path::new("/etc/hosts"), hosts)?;
        root.add_file(Path::new("/etc/resolv.conf"), RESOLVER)?;
        Ok(root)
    }

    /// Returns a file system that outlives its program, and that disk faults reach. It reuses one that `fits` and that
    /// no running program has, or else calls `create`.
    ///
    /// # Errors
    /// That of `create`, or the store is full.
    pub fn lasting_root(
        &mut self,
        fits: impl Fn(&Root) -> bool,
        create: impl FnOnce(&Self) -> io::Result<Root>,
    ) -> io::Result<Arc<Root>> {
        let is_reusable = |kept: &&KeptRoot| Arc::strong_count(&kept.root) == 1 && fits(&kept.root);
        let reused = self.roots.lock().iter().find(is_reusable).cloned();
        let KeptRoot { root, disk } = match reused {
            Some(kept) => kept,
            None => {
                let root = create(self)?;
                let kept = KeptRoot { disk: self.disk.of_root(&root)?, root: Arc::new(root) };
                self.roots.lock().push(kept.clone());
                kept
            }
        };
        self.disk.attach(disk);
        Ok(root)
    }

    /// Returns its disk, followed by those of its [lasting roots](Self::lasting_root).
    pub fn disks(&self) -> Vec<Disk> {
        let roots = self.roots.lock();
        [&self.disk].into_iter().chain(roots.iter().map(|kept| &kept.disk)).cloned().collect()
    }

    /// Undoes unsynced writes on each of its [disks](Self::disks), and empties what a boot empties.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn lose_power(&self, mut choose: impl FnMut(&Disk) -> Damage) -> io::Result<Vec<Loss>> {
        let losses = self.disks().into_iter().map(|disk| disk.lose_power(choose(&disk))).collect();
        self.roots.lock().iter().for_each(|kept| kept.root.reboot());
        losses
    }

    /// Prepares a command. The caller adds its [container](Launch::root) and its `PATH`.
    ///
    /// # Errors
    /// As [`Spec::launch`].
    pub fn launch(&self, spec: &Spec, hostname: &str) -> Result<Launch, Error> {
        let mut spec = spec.clone();
        for (name, value) in VARIABLES {
            spec.set_default(name, value);
        }
        spec.directory.get_or_insert(Disk::PATH.into());
        let mut launch = spec.launch(&Isolation::Namespaces)?;
        launch.disk(self.disk.clone()).own_address().hostname(hostname).shuffle_threads();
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
