//! Programs that run in an image, and their volumes.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use harness_programs::{Image, Machine, Spec};
use harness_sim::program_driver::outside;
use harness_vtime::{Disk, Launch, Root};

use super::Program;
use super::drives::{Drive, programs};

/// What a program has in place of an executable of this machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Contained {
    /// A path or a name, and where to look for that name.
    pub image: PathBuf,
    pub images: Option<PathBuf>,
    /// Whether it is a name even if a file has it too.
    pub is_named: bool,
    /// The command that gives an engine the image, unless it is pulled.
    pub remedy: Option<String>,
    pub entry_point: Option<Vec<OsString>>,
    pub user: Option<String>,
    pub mounts: Vec<Mount>,
    pub is_read_only: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Mount {
    pub path: PathBuf,
    pub source: Source,
    pub is_read_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A directory on the host's disk, which starts with the image's files.
    Own,
    /// The same on a disk of this name, which hosts can share. It can start with a directory of this machine.
    Named(String, Option<PathBuf>),
    /// A file or a directory of this machine. Changes stay private.
    Machine(PathBuf),
    File(Vec<u8>),
    /// A directory that is empty at each start.
    Memory,
}

impl Program {
    /// Names a container image: an OCI layout or an archive from `docker image save`, or an image that Docker or
    /// Podman has or that is saved in the directory `ANATOMY_IMAGES`.
    ///
    /// It runs with its entry point, variables, user and stop signal, and its volumes are on the host's disk.
    /// [`args`](Self::args) replace its command, and [`file`](Self::file) takes a path in the image.
    pub fn image(image: impl Into<PathBuf>) -> Self {
        let image = image.into();
        let name = image.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Program {
            contained: Some(Contained { image, ..Contained::default() }),
            ..Program::new(name)
        }
    }

    /// Replaces the entry point of an [image](Self::image), and drops its command.
    ///
    /// # Panics
    /// If the program is no image. So do [`user`](Self::user) and [`volume`](Self::volume).
    #[track_caller]
    pub fn entry_point(mut self, words: impl IntoIterator<Item: Into<OsString>>) -> Self {
        self.contained().entry_point = Some(words.into_iter().map(Into::into).collect());
        self
    }

    /// Replaces the user of an [image](Self::image) by `USER` or `USER:GROUP`, as names or numbers.
    #[track_caller]
    pub fn user(mut self, user: &str) -> Self {
        self.contained().user = Some(user.to_owned());
        self
    }

    /// Puts a further directory of an [image](Self::image) on the host's disk, where
    /// [`Sim::dir`](crate::Sim::dir) has it under the same path.
    #[track_caller]
    pub fn volume(self, path: impl Into<PathBuf>) -> Self {
        self.mount(path.into(), Source::Own)
    }

    /// Gives it a private copy of each volume that it would share.
    pub(super) fn without_shared_volumes(mut self) -> Self {
        for Mount { source, .. } in self.contained.iter_mut().flat_map(|it| &mut it.mounts) {
            if let Source::Named(_, directory) = source {
                *source = directory.take().map_or(Source::Own, Source::Machine);
            }
        }
        self
    }

    #[track_caller]
    pub(super) fn mount(mut self, path: PathBuf, source: Source) -> Self {
        self.contained().mounts.push(Mount { path, source, is_read_only: false });
        self
    }

    #[track_caller]
    pub(super) fn contained(&mut self) -> &mut Contained {
        self.contained
            .as_mut()
            .expect("only a `Program::image` has an entry point, a user and volumes")
    }
}

impl Contained {
    pub fn load(&self) -> Result<Arc<Image>, String> {
        let own = self.clone();
        outside(move || own.load_here())
    }

    /// The same outside a run.
    pub fn load_here(&self) -> Result<Arc<Image>, String> {
        Image::load((&self.image, self.is_named), self.images.as_deref(), self.remedy.as_deref())
    }

    /// Returns the file system of a host's container. `machine` is the host's, and gets the disks of its volumes.
    pub fn root(
        &self,
        image: &Image,
        machine: &mut Machine,
        hosts: &str,
        host: &str,
    ) -> io::Result<Arc<Root>> {
        let mounts = self.all_mounts(image);
        let named = |mount: &Mount| match &mount.source {
            Source::Named(name, _) => programs().drive(&Path::new("volumes").join(name)).map(Some),
            _ => Ok(None),
        };
        let drives = mounts.iter().map(named).collect::<io::Result<Vec<_>>>()?;
        machine.disk = machine.disk.without_mounts();
        let create = |machine: &Machine| {
            let mut root = machine.root_without_disk(&image.base, hosts)?;
            super::driver::prepare_for_stalls(&mut root)?;
            let mut is_in_volume = Vec::<&Path>::new();
            for (mount, drive) in mounts.iter().zip(&drives) {
                let is_covered = is_in_volume.iter().any(|outer| mount.path.starts_with(outer));
                let disk = drive.as_ref().map_or(&machine.disk, |drive| &drive.machine.disk);
                let added = mount.add(&mut root, disk, is_covered);
                let explain = |error| {
                    io::Error::other(format!("cannot mount {}: {error}", mount.path.display()))
                };
                is_in_volume.extend(added.map_err(explain)?.then_some(&*mount.path));
            }
            if self.is_read_only {
                root.freeze();
            }
            Ok(root)
        };
        let root = machine.lasting_root(|root| root.has_base(&image.base), create)?;
        let mut others = Vec::<(Rc<Drive>, Disk)>::new();
        for (mount, drive) in mounts.iter().zip(drives) {
            let path = root.resolve(&mount.path)?;
            // A boot must not remove a mount point in `/run`.
            root.keep(&path);
            match drive {
                _ if mount.source == Source::Memory => root.clear(&path),
                None => machine.disk.follow_part(mount.part(), path),
                Some(drive) => {
                    if !mount.is_read_only {
                        drive.host.replace(host.to_owned());
                    }
                    let known = others.iter().position(|(known, _)| Rc::ptr_eq(known, &drive));
                    let index = known.unwrap_or(others.len());
                    others.extend(
                        known.is_none().then(|| (drive.clone(), drive.machine.disk.unmounted())),
                    );
                    others[index].1.follow_part(mount.part(), path);
                }
            }
        }
        others.into_iter().for_each(|(_, disk)| machine.disk.attach(disk));
        Ok(root)
    }

    /// Returns its mounts and the image's other volumes, each after those that it lies in.
    fn all_mounts(&self, image: &Image) -> Vec<Mount> {
        let own = image.volumes.iter().map(|path| Mount {
            path: path.clone(),
            source: Source::Own,
            is_read_only: false,
        });
        let mut mounts = Vec::from_iter(own.chain(self.mounts.iter().cloned()));
        mounts.iter_mut().for_each(|it| it.path = clean(&image.directory.join(&it.path)));
        // Of two mounts at one path, the later one counts.
        mounts.reverse();
        mounts.sort_by(|one, other| one.path.cmp(&other.path));
        mounts.dedup_by(|one, other| one.path == other.path);
        mounts
    }

    /// Prepares a start, and returns the path of its program.
    pub fn launch(
        &self,
        image: &Image,
        command: &Spec,
        site: (&Machine, Arc<Root>),
        hostname: &str,
    ) -> io::Result<(Launch, PathBuf)> {
        let arguments = match &command.words[1..] {
            [] if self.entry_point.is_none() => &image.default_args,
            own => own,
        };
        let words = [self.entry_point.as_ref().unwrap_or(&image.entry_point), arguments].concat();
        image.launch(&Spec { words, ..command.clone() }, self.user.as_deref(), site, hostname)
    }
}

/// Removes each `..` from an absolute path, as Docker does. On a disk, it would lead to the files of this machine.
fn clean(path: &Path) -> PathBuf {
    let mut cleaned = PathBuf::from("/");
    for part in path.components() {
        if part == Component::ParentDir { _ = cleaned.pop() } else { cleaned.push(part) }
    }
    cleaned
}

impl Mount {
    /// Returns its place on its disk.
    fn part(&self) -> &Path {
        if let Source::Named(..) = self.source { Path::new("") } else { self.path.trim_prefix("/") }
    }

    /// Returns whether it is a volume, which covers the layers below it. `is_covered` says that it lies in one.
    fn add(&self, root: &mut Root, disk: &Disk, is_covered: bool) -> io::Result<bool> {
        let Mount { path, source, is_read_only } = self;
        let place = disk.path().join(self.part());
        // This process would follow such a link to the files of this machine.
        if place.ancestors().take(self.part().components().count()).any(Path::is_symlink) {
            return Err(io::Error::other("it lies behind a symbolic link in another volume"));
        }
        let write = |content: &[u8], mode| {
            fs::create_dir_all(place.parent().expect("it is on the disk"))?;
            fs::write(&place, content)
                .and_then(|()| fs::set_permissions(&place, fs::Permissions::from_mode(mode)))
        };
        let is_empty = || place.read_dir().map_or(true, |mut entries| entries.next().is_none());
        match source {
            Source::Memory => return root.add_empty(path).map(|()| true),
            Source::Machine(directory) if directory.is_dir() && !is_covered => {
                return root.add_layer(directory, path, *is_read_only).map(|()| false);
            }
            Source::Machine(file) if !file.is_dir() => {
                write(&fs::read(file)?, file.metadata()?.permissions().mode())?
            }
            Source::File(content) => {
                write(content, if content.starts_with(b"#!") { 0o755 } else { 0o644 })?
            }
            _ if !is_empty() => {}
            Source::Machine(directory) | Source::Named(_, Some(directory)) => {
                harness_vtime::copy_files(directory, &place)?
            }
            Source::Own | Source::Named(_, None) => root.copy_to(path, &place)?,
        }
        disk.unmounted().mount_part(root, self.part(), path, *is_read_only).map(|()| true)
    }
}
