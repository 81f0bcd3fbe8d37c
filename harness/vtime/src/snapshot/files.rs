//! Saves the files of a store, and after each run repairs in place those that the run has used.
//!
//! The templates keep their containers mounted, and that limits what can be repaired:
//!
//! * They share the files that they have mapped privately, so those must not change.
//! * An overlay caches names. It forgets them on request, except for the paths to mapped files and mount points.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags};

use super::content::{Attributes, Content};
use super::error::{Result, refuse};
use super::stamp::{Stamp, identity_of};
use crate::container::Store;
use crate::container::files::{arrange, names, set_mode};
use crate::identity::{FileId, Identity, Originals};

/// An overlay that a template has mounted.
pub(super) struct Overlay {
    pub upper: PathBuf,
    /// Where we reach its top.
    pub top: PathBuf,
    /// The paths below the top that the kernel cannot forget.
    pub pinned: Vec<PathBuf>,
    /// Its program, and its mount point there.
    pub program: usize,
    pub point: PathBuf,
}

struct Entry {
    path: PathBuf,
    /// The index of its directory, if that is saved.
    parent: Option<usize>,
    /// Whether the path is followed, as it is for a file without a name.
    flags: AtFlags,
    body: Body,
    attributes: Option<Attributes>,
    original: Stamp,
    /// As the last repair has left it.
    present: Stamp,
    view: Option<View>,
    is_mapped: bool,
}

enum Body {
    /// Its names, in the order in which they are listed.
    Directory(Vec<OsString>),
    File(Content),
    Link(PathBuf),
    /// A further name of the entry with this index.
    SameAs(usize),
    /// A FIFO, the name of a socket, or the whiteout of an overlay.
    Node,
    /// The work directory of an overlay, whose content is the kernel's.
    Work,
}

/// An entry of an upper directory as programs see it. The overlay gives it another identity.
struct View {
    path: PathBuf,
    original: Identity,
    present: Identity,
}

pub(super) struct Files {
    store: Arc<Store>,
    /// Each directory comes before its content.
    entries: Vec<Entry>,
    overlays: Vec<Overlay>,
    /// The entries that [`Files::finish`] has to look at.
    used: BTreeSet<usize>,
    pub originals: Originals,
}

impl Files {
    /// Must be followed by [`Files::finish`]. `others` are outside of the store, and `mapped` are the files that
    /// templates have mapped privately.
    pub fn save(
        store: Arc<Store>,
        others: &[PathBuf],
        nameless: impl Iterator<Item = PathBuf>,
        overlays: Vec<Overlay>,
        mapped: &BTreeSet<FileId>,
    ) -> Result<Self> {
        let tops = [store.path(""), store.path(store.on_disks(""))];
        let (entries, used, originals) = Default::default();
        let mut files = Files { store, entries, overlays, used, originals };
        let mut first_names = BTreeMap::new();
        for top in tops.into_iter().chain(others.iter().cloned()) {
            files.add((top, None), AtFlags::SYMLINK_NOFOLLOW, &mut first_names)?;
        }
        for path in nameless {
            files.add((path, None), AtFlags::empty(), &mut first_names)?;
        }
        for entry in &mut files.entries {
            let is_pinned =
                |(overlay, path): (&Overlay, &Path)| overlay.pinned.iter().any(|it| it == path);
            entry.is_mapped = mapped.contains(&entry.original.identity.id)
                || locate(&files.overlays, &entry.path).is_some_and(is_pinned);
        }
        files.used = (0..files.entries.len()).collect();
        Ok(files)
    }

    fn add(
        &mut self,
        (path, parent): (PathBuf, Option<usize>),
        flags: AtFlags,
        first_names: &mut BTreeMap<FileId, usize>,
    ) -> Result<()> {
        let original = Stamp::of(&path, flags)?;
        let first = *first_names.entry(original.identity.id).or_insert(self.entries.len());
        let body = match FileType::from_raw_mode(original.mode) {
            _ if first < self.entries.len() => Body::SameAs(first),
            FileType::Directory if self.is_work_directory(&path) => Body::Work,
            FileType::Directory => Body::Directory(names(&path)?),
            FileType::RegularFile => Body::File(Content::save(&path)?),
            FileType::Symlink => Body::Link(path.read_link()?),
            _ => Body::Node,
        };
        let children = match &body {
            Body::Directory(names) => Vec::from_iter(names.iter().map(|name| path.join(name))),
            _ => Vec::new(),
        };
        let has_attributes = matches!(body, Body::Directory(_) | Body::File(_));
        let view = locate(&self.overlays, &path).map(|(overlay, rest)| overlay.top.join(rest));
        let view = view.and_then(|path| {
            let original = identity_at(&path).ok()?;
            Some(View { path, original, present: original })
        });
        let attributes = has_attributes.then(|| Attributes::save(&path)).transpose()?;
        let (present, is_mapped) = (original, false);
        let own = Some(self.entries.len());
        self.entries.push(Entry {
            path,
            parent,
            flags,
            body,
            attributes,
            original,
            present,
            view,
            is_mapped,
        });
        children.into_iter().try_for_each(|child| self.add((child, own), flags, first_names))
    }

    /// The directories of an overlay are `ROOT/LAYER/upper` and `ROOT/LAYER/work`.
    fn is_work_directory(&self, path: &Path) -> bool {
        let name = path.strip_prefix(self.store.path("")).unwrap_or(path);
        name.iter().count() == 3 && name.ends_with("work") && path.with_file_name("upper").exists()
    }

    /// Restores names and contents. Returns the overlays that have to forget their names before [`Files::finish`].
    pub fn repair(&mut self) -> Result<Vec<&Overlay>> {
        // A file from `O_TMPFILE` can get a name only once.
        let mut nameless = self.entries.iter().filter(|entry| entry.original.links == 0);
        if nameless.any(|entry| Stamp::of(&entry.path, entry.flags).is_ok_and(|it| it.links > 0)) {
            return refuse("gives a name to a temporary file");
        }
        let mut renamed = Vec::new();
        let mut open = None::<(usize, OwnedFd)>;
        for index in 0..self.entries.len() {
            let Entry { path, flags, present, parent, .. } = &self.entries[index];
            // A directory is repaired before its entries are looked at.
            if let Some(parent) = parent.filter(|it| open.as_ref().is_none_or(|open| open.0 != *it))
            {
                let flags = OFlags::PATH | OFlags::CLOEXEC;
                open = Some((
                    parent,
                    rustix::fs::open(&self.entries[parent].path, flags, Mode::empty())?,
                ));
            }
            let found = match (parent.and(open.as_ref()), path.file_name()) {
                (Some((_, directory)), Some(name)) => Stamp::within(directory.as_fd(), name).ok(),
                _ => Stamp::of(path, *flags).ok(),
            };
            if found != Some(*present) || !present.is_sensitive() {
                self.used.insert(index);
                self.repair_entry(index, found, &mut renamed)?;
            }
        }
        for index in self.used.clone() {
            if let Entry { path, body: Body::Directory(names), .. } = &self.entries[index]
                && arrange(path, names)?
            {
                let is_child = |child: &usize| self.entries[*child].parent == Some(index);
                self.used.extend(Vec::from_iter((index..self.entries.len()).filter(is_child)));
            }
        }
        let mut stale = BTreeMap::new();
        for (overlay, path) in renamed.iter().filter_map(|path| locate(&self.overlays, path)) {
            if overlay.pinned.iter().any(|pinned| pinned.starts_with(path)) {
                return refuse(format!(
                    "is the first to change a file below {}, which also has code that it has loaded; write below /data or its working directory",
                    overlay.point.join(path).display()
                ));
            }
            stale.insert(&overlay.upper, overlay);
        }
        Ok(stale.into_values().collect())
    }

    /// Adds the paths that it creates or removes to `renamed`.
    fn repair_entry(
        &mut self,
        index: usize,
        found: Option<Stamp>,
        renamed: &mut Vec<PathBuf>,
    ) -> Result<()> {
        let entry = &self.entries[index];
        let owner = if let Body::SameAs(first) = entry.body { first } else { index };
        let expected =
            Stamp::of(&self.entries[owner].path, entry.flags).ok().filter(|_| owner < index);
        let expected = expected.unwrap_or(entry.present).identity.id;
        let kept = found.filter(|found| found.identity.id == expected);
        match kept {
            None => {
                self.remove(&entry.path);
                self.create(entry)?;
                renamed.push(entry.path.clone());
                // The run need not have touched this directory, if it has removed another name of the file.
                self.used.extend(entry.parent);
            }
            // The run may have taken the permissions that we need.
            Some(found) if entry.attributes.is_some() && found.mode & 0o700 != 0o700 => {
                set_mode(&entry.path, found.mode | 0o700)?;
            }
            Some(_) => {}
        }
        match &entry.body {
            Body::Directory(wanted) => {
                let wanted = BTreeSet::from_iter(wanted);
                for name in names(&entry.path)?.iter().filter(|name| !wanted.contains(name)) {
                    self.remove(&entry.path.join(name));
                    renamed.push(entry.path.join(name));
                }
            }
            Body::File(content) => {
                let is_untouched =
                    kept.is_some_and(|it| it.modified() == entry.original.modified());
                if (content.restore(&entry.path)? || !is_untouched) && entry.is_mapped {
                    let name = entry.path.file_name().unwrap_or_default().display();
                    return refuse(format!(
                        "changes the file {name}, which it has loaded or mapped privately"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn remove(&self, path: &Path) {
        if fs::remove_file(path).is_err() {
            self.store.remove(path);
        }
    }

    fn create(&self, Entry { path, body, original, .. }: &Entry) -> io::Result<()> {
        match body {
            Body::Directory(_) | Body::Work => fs::create_dir(path),
            Body::File(_) => File::create_new(path).map(drop),
            Body::Link(target) => std::os::unix::fs::symlink(target, path),
            Body::SameAs(first) => fs::hard_link(&self.entries[*first].path, path),
            Body::Node => {
                let kind = FileType::from_raw_mode(original.mode);
                Ok(rustix::fs::mknodat(CWD, path, kind, Mode::empty(), original.device)?)
            }
        }
    }

    /// Restores attributes, permissions and times, and records the identities that have changed.
    pub fn finish(&mut self) -> Result<()> {
        let used = std::mem::take(&mut self.used);
        for Entry { path, flags, attributes, original, .. } in
            used.iter().map(|it| &self.entries[*it])
        {
            attributes.iter().try_for_each(|attributes| attributes.restore(path))?;
            if FileType::from_raw_mode(original.mode) != FileType::Symlink {
                set_mode(path, original.mode)?;
            }
            rustix::fs::utimensat(CWD, path, &original.times(), *flags)?;
        }
        // A file with several names has its final stamp only now.
        for index in used {
            let entry = &mut self.entries[index];
            self.originals.remove(entry.present.identity);
            entry.present = Stamp::of(&entry.path, entry.flags)?;
            // An overlay links its whiteouts to a file in its work directory.
            let is_whiteout =
                FileType::from_raw_mode(entry.original.mode) == FileType::CharacterDevice;
            assert!(is_whiteout || entry.present.links == entry.original.links, "{:?}", entry.path);
            self.originals.insert(entry.present.identity, entry.original.identity);
            if let Some(view) = &mut entry.view {
                self.originals.remove(view.present);
                view.present = identity_at(&view.path)?;
                self.originals.insert(view.present, view.original);
            }
        }
        Ok(())
    }
}

/// Returns the overlay whose upper directory has a path, and the rest of the path.
fn locate<'a, 'b>(overlays: &'a [Overlay], path: &'b Path) -> Option<(&'a Overlay, &'b Path)> {
    overlays.iter().find_map(|overlay| Some((overlay, path.strip_prefix(&overlay.upper).ok()?)))
}

fn identity_at(path: &Path) -> io::Result<Identity> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    identity_of(rustix::fs::open(path, flags, Mode::empty())?.as_fd())
}
