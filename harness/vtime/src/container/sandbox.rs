//! The file system of a program that is given no [`Root`]: all files of this machine, below a private layer.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use super::base::Base;
use super::files::{self, FOLDER_MODE};
use super::root::Root;
use super::store::Store;
use crate::error::{Context, Error};

/// Holds what programs write. Programs that start one after another with clones of it find each other's files.
#[derive(Clone, Default)]
pub struct Sandbox(Arc<OnceLock<Arc<Root>>>);

impl Sandbox {
    /// The directory that is new at each start. It hides the sockets of the machine's services.
    pub(crate) const PRIVATE: &str = "/run";

    /// Returns the file system, which the first call creates.
    pub(crate) fn root(&self, hostname: &str) -> Result<Arc<Root>, Error> {
        if let Some(root) = self.0.get() {
            return Ok(root.clone());
        }
        let store = Arc::new(Store::new()?);
        let create = || -> io::Result<Root> {
            let mut root = Root::new(store, "root", &Base::showing(|_| true)?)?;
            let hosts = format!("127.0.0.1 localhost {hostname}\n::1 ip6-localhost\n");
            root.add_file(Path::new("/etc/hosts"), &hosts)?;
            Ok(root)
        };
        let root = Arc::new(create().to("create the program's file system")?);
        Ok(self.0.get_or_init(|| root).clone())
    }
}

impl Root {
    /// Replaces the content of [`Sandbox::PRIVATE`] by an empty directory and some files.
    pub(crate) fn fill_private(
        &self,
        directory: &Path,
        contents: &BTreeMap<PathBuf, Vec<u8>>,
    ) -> io::Result<()> {
        self.empty(Path::new(Sandbox::PRIVATE));
        files::create_folder(&self.own_place(directory)?, FOLDER_MODE)?;
        contents
            .iter()
            .try_for_each(|(path, content)| files::write(&self.own_place(path)?, content, 0o600))
    }
}
