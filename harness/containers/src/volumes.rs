//! The folders of volumes in the store.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use harness_vtime::Store;
use mini_apiserver::kubelet::engine::{ContainerConfig, Files, Volume, VolumeMount};
use mini_apiserver::rest_client::accessors;

use crate::users;

/// The link to the current files of a volume. Programs watch for its replacement.
const CURRENT: &str = "..data";
/// The mode of an `emptyDir`, on which the kubelet builds the other volumes of a pod too.
const POD_VOLUME_MODE: u32 = 0o777;
pub(crate) const FOLDER_MODE: u32 = 0o755;
/// The bits that `fsGroup` adds to the modes in a volume.
const SHARED_FOLDER: u32 = 0o2770;
const SHARED_FILE: u32 = 0o660;
/// `MAXSYMLINKS` of Linux.
const LINKS_MAX: usize = 40;

/// The directories of the PersistentVolumes, and of each node's `hostPath` volumes.
pub(crate) const PERSISTENT: &str = "persistent";
pub(crate) const NODES: &str = "nodes";

pub(crate) fn pod_folder(uid: &str) -> PathBuf {
    Path::new("pods").join(uid)
}

pub(crate) fn of_pod(uid: &str, volume: &str) -> PathBuf {
    pod_folder(uid).join("volumes").join(volume)
}

/// Returns the name in the store of what a container mounts. What does not exist becomes a folder.
pub(crate) fn source(
    store: &Store,
    machine: &str,
    config: &ContainerConfig,
    mount: &VolumeMount,
) -> io::Result<PathBuf> {
    let pod = accessors::uid(&config.pod.object);
    let (top, mode) = match &mount.volume {
        Volume::Pod(volume) => (of_pod(pod, volume), POD_VOLUME_MODE),
        Volume::Persistent(volume) => (Path::new(PERSISTENT).join(volume), FOLDER_MODE),
        Volume::Node(path) => {
            let node = Path::new(NODES).join(machine);
            (follow(store, &node, path.trim_start_matches('/'))?, FOLDER_MODE)
        }
    };
    store.create_folder(&top, mode)?;
    if users::volume_group(config).is_some() {
        share_with_group(store, config, &mount.volume, &store.path(&top))?;
    }
    let name = follow(store, &top, &mount.sub_path)?;
    // The folders of a subpath get the mode of their volume.
    let mode = store.path(&top).metadata()?.mode();
    let missing = name.ancestors().take_while(|it| !store.path(it).exists());
    missing
        .collect::<Vec<_>>()
        .into_iter()
        .rev()
        .try_for_each(|it| store.create_folder(it, mode))?;
    Ok(name)
}

/// Gives a volume the modes of `fsGroup`, once for each pod, as `SetVolumeOwnership` of the kubelet does.
fn share_with_group(
    store: &Store,
    config: &ContainerConfig,
    volume: &Volume,
    top: &Path,
) -> io::Result<()> {
    let (pod, mode) = (&config.pod.object, top.metadata()?.mode());
    let name = match volume {
        Volume::Node(_) => return Ok(()),
        // It is new, or the kubelet has chosen the modes of its files.
        Volume::Pod(_) => {
            return fs::set_permissions(top, Permissions::from_mode(mode | SHARED_FOLDER));
        }
        Volume::Persistent(name) => name,
    };
    let mark = pod_folder(accessors::uid(pod)).join("shared").join(name);
    let is_spared = mode & SHARED_FOLDER == SHARED_FOLDER
        && pod["spec"]["securityContext"]["fsGroupChangePolicy"] == "OnRootMismatch";
    let mut open =
        Vec::from_iter((!is_spared && !store.path(&mark).exists()).then(|| top.to_owned()));
    while let Some(path) = open.pop() {
        let file = path.symlink_metadata()?;
        if !file.is_symlink() {
            let added = if file.is_dir() { SHARED_FOLDER } else { SHARED_FILE };
            fs::set_permissions(&path, Permissions::from_mode(file.mode() | added))?;
        }
        if file.is_dir() {
            open.extend(fs::read_dir(path)?.flatten().map(|it| it.path()));
        }
    }
    store.create_folder(mark, FOLDER_MODE)
}

/// Returns the name without links of a path below `top`. A container can have left a link there, which the kernel would
/// follow to the files of this machine.
fn follow(store: &Store, top: &Path, path: &str) -> io::Result<PathBuf> {
    let outside = || io::Error::other(format!("subpath {path:?} is outside of its volume"));
    let steps = |path: &Path| Vec::from_iter(path.iter().rev().map(OsStr::to_owned));
    let (mut name, mut open, mut links) = (top.to_owned(), steps(Path::new(path)), 0);
    while let Some(step) = open.pop() {
        match step.to_str() {
            Some(".") => continue,
            Some("..") if name != top => _ = name.pop(),
            Some(".." | "/") => return Err(outside()),
            _ => name.push(step),
        }
        if let Ok(target) = store.path(&name).read_link() {
            links += 1;
            if links > LINKS_MAX {
                return Err(rustix::io::Errno::LOOP.into());
            }
            name.pop();
            open.extend(steps(&target));
        }
    }
    Ok(name)
}

/// Replaces the files of a volume at once, with the links of the kubelet's `AtomicWriter`. Each `version` is new.
pub(crate) fn replace(store: &Store, volume: &Path, version: u64, files: &Files) -> io::Result<()> {
    let (name, folder) = (format!("..{version}"), store.path(volume));
    let current = folder.join(CURRENT);
    store.create_folder(volume, POD_VOLUME_MODE)?;
    store.create_folder(volume.join(&name), FOLDER_MODE)?;
    for (path, (content, mode)) in files {
        // The container's user owns the files here. In Kubernetes it reads them as a member of their group.
        store.write(volume.join(&name).join(path), content, mode | 0o400)?;
    }
    let (previous, next) = (current.read_link(), folder.join("..data_tmp"));
    symlink(&name, &next).and_then(|()| fs::rename(next, &current))?;
    for entry in fs::read_dir(&current)? {
        let entry = entry?.file_name();
        if folder.join(&entry).symlink_metadata().is_err() {
            symlink(Path::new(CURRENT).join(&entry), folder.join(&entry))?;
        }
    }
    let Ok(previous) = previous.map(|name| folder.join(name)) else { return Ok(()) };
    for entry in fs::read_dir(&previous)? {
        let link = folder.join(entry?.file_name());
        if !link.exists() {
            fs::remove_file(link)?;
        }
    }
    fs::remove_dir_all(previous)
}

#[test]
fn subpath_follows_links_only_within_its_volume() -> Result<(), Box<dyn std::error::Error>> {
    let Ok(store) = Store::new() else {
        assert!(!test_support::is_met(false, "user namespaces"));
        return Ok(());
    };
    store.create_folder("top/a/b", FOLDER_MODE)?;
    let links = [
        ("in", "a/b/../b"),
        ("up", "a/../.."),
        ("whole", "/etc"),
        ("chain", "whole"),
        ("loop", "loop"),
    ];
    links
        .into_iter()
        .try_for_each(|(name, target)| symlink(target, store.path("top").join(name)))?;
    let follow = |path| follow(&store, Path::new("top"), path).ok();
    assert_eq!(follow("./in/new"), Some("top/a/b/new".into()));
    assert_eq!(["up", "whole/x", "chain", "loop"].map(follow), [const { None }; 4]);
    Ok(())
}
