//! The private file system of a container: a [`Base`] below overlays, with files of a [`Store`] mounted on it.
//!
//! This process prepares the folders and the mount points in the store, and the container only mounts. So links are
//! followed here as the container will see them. A mount point is created in the upper layer: through the overlay,
//! a folder of a user whom the namespace does not map could not be copied there.

use std::ffi::{CString, OsString};
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use rustix::io::Errno;

use super::base::{Base, Part};
use super::changes::Volatility;
use super::files::{self, FOLDER_MODE};
use super::kernel_settings;
use super::mount_table::{Layout, MountTable};
use super::store::Store;
use crate::kernel::{Mount, MountKind};

/// The folder in which [`Root::keep_base`] shows the base.
const KEPT: &str = "/.machine";
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
/// The links in `/dev`, with their targets.
const LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];
/// The mode of a folder for all users.
const PUBLIC: u32 = 0o1777;
/// `MAXSYMLINKS` of Linux.
const LINKS_MAX: usize = 40;

/// The file system of one container, for [`Launch::root`](crate::Launch::root). Its paths are absolute.
pub struct Root {
    pub(crate) store: Arc<Store>,
    pub(crate) is_confined: bool,
    /// Its folder in the store.
    pub(crate) name: PathBuf,
    pub(crate) volatility: Volatility,
    /// Whether a snapshot has its overlays mounted.
    pub(super) is_held: AtomicBool,
    /// The folders of the base, each with the places at which this process finds its files, the upper one first.
    pub(super) layers: Vec<(PathBuf, Vec<PathBuf>)>,
    /// The same for the mounts on top of it.
    volumes: Vec<(PathBuf, Vec<PathBuf>)>,
    base_steps: Vec<Step>,
    volume_steps: Vec<Step>,
}

/// A mount with its source, and its path in the container.
type Step = (Kind, PathBuf, PathBuf);

#[derive(Clone)]
enum Kind {
    Bind,
    Cover,
    ReadOnly,
    View,
    /// With the folder of its upper layer in the store.
    Overlay(PathBuf),
    Freeze,
    Processes,
    Terminals,
}

impl Root {
    /// Prepares a file system in the new folder `name` of the store.
    ///
    /// # Errors
    /// The store is full.
    pub fn new(store: Arc<Store>, name: impl Into<PathBuf>, base: &Base) -> io::Result<Self> {
        let name = name.into();
        let top = store.path(name.join("root"));
        files::create_folder(&top, FOLDER_MODE)?;
        let mut root = Root {
            layers: vec![("/".into(), vec![top.clone()])],
            volumes: Vec::new(),
            base_steps: vec![(Kind::Bind, store.inner_path(name.join("root")), "/".into())],
            volume_steps: Vec::new(),
            is_confined: false,
            is_held: AtomicBool::new(false),
            volatility: Volatility::default(),
            store,
            name,
        };
        for (path, part) in &base.parts {
            root.add_part(path, below(&top, path), part)?;
        }
        root.add_system_folders()?;
        Ok(root)
    }

    fn add_part(&mut self, path: &Path, place: PathBuf, part: &Part) -> io::Result<()> {
        let (kind, source, places) = match part {
            Part::Folder => return files::create_folder(&place, FOLDER_MODE),
            Part::Link(target) => return symlink(target, self.own_place(path)?),
            Part::Text(text) => {
                return files::write(&self.own_place(path)?, text.as_bytes(), 0o644);
            }
            Part::Copied(source) => return files::copy(source, &self.own_place(path)?),
            Part::Closed => {
                let empty = self.name.join(self.layers.len().to_string());
                self.store.create_folder(&empty, FOLDER_MODE)?;
                self.layers.push((path.to_owned(), vec![self.store.path(&empty)]));
                self.base_steps.push((Kind::Cover, self.store.inner_path(empty), path.to_owned()));
                return Ok(());
            }
            Part::Fixed(source) => (Kind::View, source, vec![source.clone()]),
            Part::Layer { source, place: lower } => {
                let layer = self.name.join(self.layers.len().to_string());
                let upper = self.create_layer(&layer, lower)?;
                (Kind::Overlay(layer), source, vec![upper, lower.clone()])
            }
        };
        create(&place, places[0].is_dir())?;
        self.layers.push((path.to_owned(), places));
        self.base_steps.push((kind, source.clone(), path.to_owned()));
        Ok(())
    }

    /// Creates the folders of an overlay, and returns the place of the upper one.
    fn create_layer(&self, layer: &Path, lower: &Path) -> io::Result<PathBuf> {
        let [upper, work] = ["upper", "work"].map(|it| self.store.path(layer.join(it)));
        files::create_folder(&upper, mode_above(lower))?;
        fs::create_dir(work).map(|()| upper)
    }

    fn add_system_folders(&mut self) -> io::Result<()> {
        for folder in ["/tmp", "/var/tmp"] {
            files::set_mode(&self.create_folder(Path::new(folder))?, PUBLIC)?;
        }
        let devices = self.name.join("dev");
        self.store.create_folder(devices.join("shm"), PUBLIC)?;
        for (name, target) in LINKS {
            symlink(target, self.store.path(devices.join(name)))?;
        }
        // This counter marks a virtual machine that can be cloned. aws-lc then takes its entropy from `getrandom`.
        // Otherwise it measures the jitter of `rdtsc`, and aborts because there is none.
        self.store.write(devices.join("sysgenid"), "\0\0\0\0", 0o444)?;
        self.mount(&devices, Path::new("/dev"), false)?;
        // A device on a read-only mount can be written, but it keeps its mode and its times.
        let devices = DEVICES.map(|name| (Kind::ReadOnly, Path::new("/dev").join(name)));
        let others = [(Kind::Processes, "/proc".into()), (Kind::ReadOnly, "/sys".into())];
        for (kind, path) in devices.into_iter().chain(others).filter(|(_, path)| path.exists()) {
            self.add_volume(kind, path.clone(), path.clone(), &path)?;
        }
        self.create_folder(Path::new("/dev/pts"))?;
        self.volume_steps.push((Kind::Terminals, PathBuf::new(), "/dev/pts".into()));
        Ok(())
    }

    /// Takes from the root of the container the right to mount and to unmount, as Kubernetes does without privileges.
    pub fn confine(&mut self) {
        self.is_confined = true;
    }

    /// Replaces the settings of the kernel, which are read-only, by a copy. Containers that name the same folder of the
    /// store as `shared` begin with the changes of the earlier ones.
    ///
    /// # Errors
    /// The store is full.
    pub fn copy_kernel_settings(
        &mut self,
        shared: Option<&Path>,
        is_writable: bool,
    ) -> io::Result<()> {
        let (copy, own) = (kernel_settings::store()?, self.name.join("settings"));
        let shared = shared.unwrap_or(&own);
        let earlier = (0..).map(|number| shared.join(number.to_string()));
        let earlier: Vec<_> = earlier.take_while(|it| self.store.path(it).exists()).collect();
        let layers = if is_writable { shared } else { &own }.join(earlier.len().to_string());
        for folder in kernel_settings::FOLDERS.into_iter().filter(|it| Path::new(it).is_dir()) {
            let (name, layer) = (&folder[1..], layers.join(&folder[1..]));
            let upper = self.create_layer(&layer, &copy.path(name))?;
            for changes in &earlier {
                files::copy(&self.store.path(changes.join(name).join("upper")), &upper)?;
            }
            self.volume_steps.push((Kind::Overlay(layer), copy.inner_path(name), folder.into()));
            self.volume_steps
                .extend((!is_writable).then(|| (Kind::Freeze, PathBuf::new(), folder.into())));
        }
        let live = kernel_settings::LIVE.into_iter().filter(|it| Path::new(it).exists());
        self.volume_steps.extend(live.map(|path| (Kind::ReadOnly, path.into(), path.into())));
        Ok(())
    }

    /// Copies a folder of the base, if it exists, to a new one for [`Root::mount`]. Returns its name in the store. It is
    /// removed with this file system.
    ///
    /// # Errors
    /// The store is full.
    pub fn copy_folder(&self, path: &Path) -> io::Result<PathBuf> {
        let mut names = (0..).map(|number| self.name.join(format!("copy-{number}")));
        let name = names.find(|it| !self.store.path(it).exists()).expect("the numbers are endless");
        self.copy_to(path, &self.store.path(&name)).map(|()| name)
    }

    /// The same, to any folder.
    ///
    /// # Errors
    /// The store is full.
    pub fn copy_to(&self, path: &Path, folder: &Path) -> io::Result<()> {
        files::create_folder(folder, FOLDER_MODE)?;
        let places = self.places(&self.resolve(path)?);
        places
            .iter()
            .rev()
            .filter(|it| it.is_dir())
            .try_for_each(|place| files::copy(place, folder))
    }

    /// Shows a folder of this machine below a private layer. No mount may lie above it.
    ///
    /// # Errors
    /// The store is full, or a file is in its way.
    pub fn add_layer(&mut self, source: &Path, path: &Path, is_read_only: bool) -> io::Result<()> {
        let (source, path) = (source.canonicalize()?, self.resolve(path)?);
        let place = self.create_folder(&path)?;
        self.add_part(&path, place, &Part::Layer { source: source.clone(), place: source })?;
        self.base_steps.extend(is_read_only.then(|| (Kind::Freeze, PathBuf::new(), path)));
        Ok(())
    }

    /// Mounts an empty folder that is on no disk.
    ///
    /// # Errors
    /// The store is full, or a file is in its way.
    pub fn add_empty(&mut self, path: &Path) -> io::Result<()> {
        let name = self.name.join(format!("empty-{}", self.volumes.len()));
        self.store.create_folder(&name, PUBLIC)?;
        self.mount(&name, path, false)
    }

    /// Returns whether it was made from this base of one layer.
    pub fn has_base(&self, base: &Base) -> bool {
        let has = |(path, part): &(PathBuf, Part)| {
            let mut steps = self.base_steps.iter();
            matches!(part, Part::Layer { source, .. } if steps.any(|it| (&it.1, &it.2) == (source, path)))
        };
        base.parts.iter().any(has)
    }

    /// Mounts a file or a folder of the store. A mount that lies in another one has to follow it.
    ///
    /// # Errors
    /// The source does not exist, or the mount point cannot be created.
    pub fn mount(&mut self, source: &Path, path: &Path, is_read_only: bool) -> io::Result<()> {
        let kind = if is_read_only { Kind::ReadOnly } else { Kind::Bind };
        self.add_volume(kind, self.store.inner_path(source), self.store.path(source), path)
    }

    /// Mounts a read-only file with this text. It is removed with this file system.
    ///
    /// # Errors
    /// The store is full, or the mount point cannot be created.
    pub fn add_file(&mut self, path: &Path, text: &str) -> io::Result<()> {
        let name = self.name.join(format!("file-{}", self.volumes.len()));
        self.store.write(&name, text, 0o644)?;
        self.mount(&name, path, true)
    }

    fn add_volume(
        &mut self,
        kind: Kind,
        source: PathBuf,
        place: PathBuf,
        path: &Path,
    ) -> io::Result<()> {
        let (path, is_folder) = (self.resolve(path)?, place.metadata()?.is_dir());
        match self.existing(&path).map(|it| it.is_dir()) {
            None => {
                path.parent().map(|parent| self.create_folder(parent)).transpose()?;
                create(&self.own_place(&path)?, is_folder)?;
            }
            Some(false) if is_folder => return Err(Errno::NOTDIR.into()),
            Some(true) if !is_folder => return Err(Errno::ISDIR.into()),
            Some(_) => {}
        }
        self.volumes.push((path.clone(), vec![place]));
        self.volume_steps.push((kind, source, path));
        Ok(())
    }

    /// Creates a folder unless it exists, and lets the container's user write to it. Returns its place.
    ///
    /// # Errors
    /// A file is in its way.
    pub fn create_folder(&self, path: &Path) -> io::Result<PathBuf> {
        let path = self.resolve(path)?;
        let place = self.own_place(&path)?;
        let missing = path.ancestors().map(|it| self.places(it)).take_while(|it| !it[0].is_dir());
        for places in missing.collect::<Vec<_>>().into_iter().rev() {
            files::create_folder(
                &places[0],
                places.get(1).map_or(FOLDER_MODE, |it| mode_above(it)),
            )?;
        }
        Ok(place)
    }

    /// Shows the base, without the mounts on it, in a folder of its own. Returns that folder.
    ///
    /// # Errors
    /// The store is full.
    pub fn keep_base(&mut self) -> io::Result<&'static Path> {
        self.create_folder(Path::new(KEPT))?;
        let top = self.store.inner_path(self.name.join("root"));
        self.base_steps.push((Kind::Bind, top, KEPT.into()));
        Ok(Path::new(KEPT))
    }

    /// Forbids writes to all but the mounts.
    pub fn freeze(&mut self) {
        self.base_steps.push((Kind::Freeze, PathBuf::new(), "/".into()));
    }

    /// Returns the path at which this process reads a file of the container, if it exists.
    pub fn find(&self, path: &Path) -> Option<PathBuf> {
        self.existing(&self.resolve(path).ok()?)
    }

    /// Returns a path without links.
    ///
    /// # Errors
    /// The links form a loop.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let steps = |path: &Path| -> Vec<OsString> {
            let steps = path.components().rev().filter(|it| *it != Component::CurDir);
            steps.map(|it| it.as_os_str().to_owned()).collect()
        };
        let (mut resolved, mut open, mut links) = (PathBuf::from("/"), steps(path), 0);
        while let Some(step) = open.pop() {
            if step == ".." {
                resolved.pop();
                continue;
            }
            resolved.push(step);
            // The source of a mount can be a link, which the kernel has followed.
            let is_mounted = self.volumes.iter().any(|(top, _)| *top == resolved);
            let place = self.existing(&resolved).filter(|_| !is_mounted);
            if let Some(target) = place.and_then(|it| it.read_link().ok()) {
                links += 1;
                if links > LINKS_MAX {
                    return Err(Errno::LOOP.into());
                }
                resolved.pop();
                open.extend(steps(&target));
            }
        }
        Ok(resolved)
    }

    /// Returns the paths on this machine that decide what the container finds at `path`. They need not exist.
    pub(crate) fn sources(&self, path: &Path) -> Vec<PathBuf> {
        let source = |path: &Path| {
            self.places(path).pop().filter(|place| !place.starts_with(self.store.path("")))
        };
        match source(path) {
            // The machine follows the same links.
            Some(place) if place == path => vec![place],
            direct => {
                let resolved = self.resolve(path).ok().and_then(|path| source(&path));
                direct.into_iter().chain(resolved).collect()
            }
        }
    }

    /// Returns the place of a path without links.
    pub(crate) fn existing(&self, path: &Path) -> Option<PathBuf> {
        self.places(path).into_iter().find(|place| place.symlink_metadata().is_ok())
    }

    /// Returns the place at which this process may create a path. It is never a file of the machine.
    pub(super) fn own_place(&self, path: &Path) -> io::Result<PathBuf> {
        let place = self.places(path).swap_remove(0);
        if place.starts_with(self.store.path("")) { Ok(place) } else { Err(Errno::ROFS.into()) }
    }

    /// Returns the places at which a path without links can be.
    fn places(&self, path: &Path) -> Vec<PathBuf> {
        let (path, volumes) = match path.strip_prefix(KEPT) {
            Ok(rest) if rest != Path::new("") => (Path::new("/").join(rest), &[][..]),
            _ => (path.to_owned(), &self.volumes[..]),
        };
        let places = self.layers.iter().chain(volumes).rev().find_map(|(top, places)| {
            let rest = path.strip_prefix(top).ok()?;
            Some(places.iter().map(|place| below(place, rest)).collect())
        });
        places.expect("the first layer is the root")
    }

    /// Returns the mount table that its programs read.
    pub(crate) fn mount_table(&self) -> MountTable {
        let mut layout = Layout {
            volumes: Vec::new(),
            hidden: Vec::new(),
            hidden_trees: ["/dev", "/proc", "/sys", KEPT].map(PathBuf::from).into(),
        };
        for (kind, _, path) in &self.base_steps {
            match kind {
                Kind::View => layout.hidden_trees.push(path.clone()),
                _ => layout.hidden.push(path.clone()),
            }
        }
        let store = self.store.inner_path("");
        for (kind, source, path) in &self.volume_steps {
            let is_of_store =
                matches!(kind, Kind::Bind | Kind::ReadOnly) && source.starts_with(&store);
            if is_of_store && path != Path::new("/dev") {
                layout.volumes.push(path.clone());
            }
        }
        MountTable { layout: Some(layout) }
    }

    /// Returns the steps that build the file system, each with its path in the container.
    pub(crate) fn steps(&self) -> io::Result<Vec<(Mount, PathBuf)>> {
        self.lend()?;
        let top = self.store.inner_path(self.name.join("root"));
        let c_string = |path: &Path| CString::new(path.as_os_str().as_bytes());
        let mut steps = Vec::new();
        for (kind, source, path) in self.base_steps.iter().chain(&self.volume_steps) {
            let kind = match kind {
                Kind::Bind => MountKind::Bind,
                Kind::Cover => MountKind::Cover,
                Kind::ReadOnly => MountKind::ReadOnly,
                Kind::View => MountKind::View,
                Kind::Terminals => MountKind::Terminals,
                Kind::Freeze => MountKind::Freeze,
                Kind::Processes => MountKind::Processes,
                // If not even these two work, the kernel lacks the feature.
                Kind::Overlay(layer) if ["/", "/usr"].map(Path::new).contains(&&**path) => {
                    MountKind::Overlay(overlay_options(source, &self.store.inner_path(layer))?)
                }
                Kind::Overlay(layer) => MountKind::OverlayOrReadOnly(overlay_options(
                    source,
                    &self.store.inner_path(layer),
                )?),
            };
            let (source, target) = (c_string(source)?, c_string(&below(&top, path))?);
            steps.push((Mount { kind, source, target }, path.clone()));
        }
        let (source, target) = (CString::default(), c_string(&top)?);
        steps.push((Mount { kind: MountKind::Pivot, source, target }, "/".into()));
        Ok(steps)
    }
}

/// Frees the memory of what the container has written.
impl Drop for Root {
    fn drop(&mut self) {
        if !self.store.is_kept() {
            self.store.remove(&self.name);
        }
    }
}

/// Joins two paths, also if the second is absolute or empty.
fn below(folder: &Path, path: &Path) -> PathBuf {
    let steps = path.components().filter(|it| *it != Component::RootDir);
    folder.components().chain(steps).collect()
}

fn create(place: &Path, is_folder: bool) -> io::Result<()> {
    if is_folder {
        files::create_folder(place, FOLDER_MODE)
    } else {
        files::write(place, b"", 0o644)
    }
}

/// Returns the mode for a folder of an upper layer, which hides that of the folder below it.
fn mode_above(lower: &Path) -> u32 {
    let found = lower.metadata().ok().filter(|it| it.is_dir());
    found.map_or(FOLDER_MODE, |it| it.mode() | 0o700)
}

fn overlay_options(lower: &Path, layer: &Path) -> io::Result<CString> {
    let mut options = b"userxattr".to_vec();
    let [upper, work] = ["upper", "work"].map(|it| layer.join(it));
    for (name, path) in [("lowerdir", lower), ("upperdir", &upper), ("workdir", &work)] {
        options.extend(format!(",{name}=").bytes());
        for byte in path.as_os_str().as_bytes() {
            options.extend(b",:\\".contains(byte).then_some(b'\\').iter().chain([byte]));
        }
    }
    Ok(CString::new(options)?)
}
