//! What a container knows about its pod.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The pod of a unit, as its container sees it.
#[cfg_attr(
    not(all(feature = "kubernetes", feature = "programs")),
    expect(dead_code, reason = "there are no pods, or no real programs in them")
)]
pub(crate) struct Pod {
    pub name: String,
    pub uid: String,
    /// A name without a random suffix: `web#2` is the second pod that `web` has started.
    pub alias: String,
    /// The name that was passed to `Sim::image`. `None` for `Sim::deploy`.
    pub image: Option<String>,
    pub namespace: String,
    pub labels: BTreeMap<String, String>,
    pub hostname: String,
    /// The text of its `/etc/hosts`.
    pub hosts: String,
    pub ip: IpAddr,
    pub variables: BTreeMap<String, String>,
    /// A nested mount comes after the one that contains it.
    pub mounts: Vec<Mount>,
    pub command: ContainerCommand,
}

/// What a manifest says about a container's process.
#[derive(Default)]
#[cfg_attr(
    not(all(feature = "kubernetes", feature = "programs")),
    expect(dead_code, reason = "only a real program has arguments")
)]
pub(crate) struct ContainerCommand {
    /// Replaces the image's entry point, unless it is empty.
    pub command: Vec<String>,
    pub args: Vec<String>,
    pub directory: Option<String>,
}

impl Pod {
    pub fn look_up(&self, name: &str) -> Option<IpAddr> {
        self.hosts.lines().find_map(|line| {
            let mut words = line.split_whitespace();
            let ip = words.next()?.parse().ok()?;
            words.any(|word| word == name).then_some(ip)
        })
    }
}

#[derive(Clone)]
#[cfg_attr(not(feature = "programs"), expect(dead_code, reason = "functions need only the paths"))]
pub(crate) struct Mount {
    pub path: PathBuf,
    pub real: PathBuf,
    /// The volume's directory, relative to the run's directory.
    pub volume: PathBuf,
    pub sub_path: PathBuf,
    pub is_read_only: bool,
    pub is_persistent: bool,
}

impl Mount {
    pub fn translate(mounts: &[Mount], path: &Path) -> Option<PathBuf> {
        mounts.iter().rev().find_map(|mount| {
            // `join` would append a slash to a mounted file.
            Some(mount.real.iter().chain(path.strip_prefix(&mount.path).ok()?).collect())
        })
    }
}
