//! The files with which a container begins: those of this machine, of a folder, or of a store.
//!
//! Without privileges, a folder cannot be the layer of an overlay if a mount lies below it. Such a folder is built
//! anew from its entries.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::process;

use super::store::Store;

/// The folders that each container has for itself.
pub(crate) const OWN: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];
/// The folders that are empty in an image. A container sees one only if its program lies there.
const EMPTY: [&str; 6] = ["/boot", "/lost+found", "/media", "/mnt", "/snap", "/tmp"];
/// A folder with more entries is not built anew, because each costs a mount at every start. It is read-only.
const ENTRIES_MAX: usize = 500;
/// A larger file beside a mount is not copied at every start. It is read-only.
const COPY_MAX: u64 = 64 << 20;
/// The levels below a folder of the root in which closed folders are found. Reading all would take minutes.
const LEVELS: usize = 2;
const OTHER_LEVELS: [(&str, usize); 2] = [("/home", 1), ("/var", 4)];

/// The files that name the time zone. Some runtimes read the link's target instead of its content.
const LOCAL_TIME: &str = "/etc/localtime";
const TIME_ZONE: &str = "/etc/timezone";
const UTC: &str = "Etc/UTC\n";

/// The files with which a container begins. No container can change them.
#[derive(Clone, Debug)]
pub struct Base {
    /// By their path in the container, each after its parent.
    pub(crate) parts: Vec<(PathBuf, Part)>,
}

#[derive(Clone, Debug)]
pub(crate) enum Part {
    Folder,
    Link(PathBuf),
    /// A folder below a private layer, as a starting container and as this process reach it.
    Layer {
        source: PathBuf,
        place: PathBuf,
    },
    /// A file or a folder of the machine that cannot be written.
    Fixed(PathBuf),
    /// A private copy of a file of the machine.
    Copied(PathBuf),
    /// An empty folder on top of one that no container can enter.
    Closed,
    /// A file with this text.
    Text(&'static str),
}

impl Base {
    /// Returns the files of this machine. `/tmp`, `/mnt` and the like are empty, unless a path of `needed` is in them.
    /// So is a folder that only another user can enter, such as the data of a server that is installed here.
    /// The time zone is UTC.
    ///
    /// # Errors
    /// The root folder or the list of mounts cannot be read.
    pub fn of_machine(needed: &[PathBuf]) -> io::Result<Self> {
        let is_needed = |top: &Path| needed.iter().any(|path| path.starts_with(top));
        let mut base = Base::showing(is_needed)?;
        let (visitor, mut closed) = (Visitor::of_this_process()?, Vec::new());
        for top in entries(Path::new("/"))?.into_iter().filter(|top| is_shown(top, is_needed)) {
            let other = OTHER_LEVELS.iter().find(|(name, _)| top == Path::new(name));
            visitor.find_closed(top, other.map_or(LEVELS, |it| it.1), &mut closed);
        }
        closed.retain(|folder| !is_needed(folder));
        closed.sort();
        base.parts.retain(|(path, _)| !closed.iter().any(|it| path.starts_with(it) && path != it));
        base.parts.extend(closed.into_iter().map(|path| (path, Part::Closed)));
        Ok(base)
    }

    /// Returns the files of this machine, in UTC. `is_needed` selects among `/tmp`, `/mnt` and the like.
    pub(crate) fn showing(is_needed: impl Fn(&Path) -> bool) -> io::Result<Self> {
        let (mounts, mut base) = (mount_points("self")?, Base { parts: Vec::new() });
        for top in entries(Path::new("/"))? {
            if is_shown(&top, &is_needed) {
                base.add(top.clone(), top, &mounts);
            } else {
                base.parts.push((top, Part::Folder));
            }
        }
        base.use_utc();
        Ok(base)
    }

    /// Lets a program change the files in its working directory, even if a mount lies below that, as a volume for
    /// `node_modules` does in a development container.
    pub fn copy_loose_files(&mut self, directory: &Path) {
        let can_be_copied = |file: &Path| {
            let found = fs::File::open(file).and_then(|file| file.metadata());
            found.is_ok_and(|it| it.is_file() && it.len() <= COPY_MAX)
        };
        for (path, part) in self.parts.iter_mut().filter(|_| directory.parent().is_some()) {
            if let Part::Fixed(source) = part
                && path.starts_with(directory)
                && can_be_copied(source)
            {
                *part = Part::Copied(source.clone());
            }
        }
    }

    /// Replaces the machine's time zone. Without a zone database the link dangles, which also means UTC.
    fn use_utc(&mut self) {
        let is_writable = self.parts.iter().any(|(path, part)| {
            path == Path::new("/etc") && matches!(part, Part::Folder | Part::Layer { .. })
        });
        if is_writable {
            self.parts
                .retain(|(path, _)| !path.starts_with(LOCAL_TIME) && !path.starts_with(TIME_ZONE));
            self.parts.push((LOCAL_TIME.into(), Part::Link("/usr/share/zoneinfo/Etc/UTC".into())));
            self.parts.push((TIME_ZONE.into(), Part::Text(UTC)));
        }
    }

    /// Returns the files of a folder, as a root file system.
    ///
    /// # Errors
    /// The folder or the list of mounts cannot be read.
    pub fn of_folder(folder: &Path) -> io::Result<Self> {
        let (folder, mut base) = (folder.canonicalize()?, Base { parts: Vec::new() });
        fs::read_dir(&folder)?;
        base.add("/".into(), folder, &mount_points("self")?);
        Ok(base)
    }

    /// Returns the files of a folder of a store, which has to outlive the containers.
    pub fn of_store(store: &Store, name: &str) -> Self {
        let layer = Part::Layer { source: store.inner_path(name), place: store.path(name) };
        Base { parts: vec![("/".into(), layer)] }
    }

    fn add(&mut self, path: PathBuf, source: PathBuf, mounts: &[PathBuf]) {
        let Ok(kind) = source.symlink_metadata().map(|it| it.file_type()) else { return };
        let has_mounts = mounts.iter().any(|it| it.starts_with(&source) && *it != source);
        if let Ok(target) = source.read_link() {
            self.parts.push((path, Part::Link(target)));
        } else if kind.is_file() {
            self.parts.push((path, Part::Fixed(source)));
        } else if kind.is_dir() && !has_mounts {
            self.parts.push((path, Part::Layer { place: source.clone(), source }));
        } else if kind.is_dir() {
            let Some(entries) = entries(&source).ok().filter(|it| it.len() <= ENTRIES_MAX) else {
                return self.parts.push((path, Part::Fixed(source)));
            };
            self.parts.push((path.clone(), Part::Folder));
            for entry in entries {
                self.add(path.join(entry.file_name().unwrap_or_default()), entry, mounts);
            }
        }
    }
}

/// Returns whether a container sees the content of an entry of the root folder.
fn is_shown(top: &Path, is_needed: impl Fn(&Path) -> bool) -> bool {
    let is_in = |list: &[&str]| list.iter().any(|name| top == Path::new(name));
    !is_in(&OWN) && (!is_in(&EMPTY) || is_needed(top))
}

/// The user of a container, as the files of the machine know it. Root has no further rights there.
struct Visitor {
    user: u32,
    groups: Vec<u32>,
}

impl Visitor {
    fn of_this_process() -> io::Result<Self> {
        let groups = process::getgroups()?.into_iter().chain([process::getegid()]);
        Ok(Visitor {
            user: process::geteuid().as_raw(),
            groups: groups.map(|it| it.as_raw()).collect(),
        })
    }

    /// Adds the folders that it cannot enter, down to `levels` below `folder`.
    fn find_closed(&self, folder: PathBuf, levels: usize, closed: &mut Vec<PathBuf>) {
        let Some(found) = folder.symlink_metadata().ok().filter(|it| it.is_dir()) else { return };
        let right = if self.groups.contains(&found.gid()) { 0o010 } else { 0o001 };
        if found.uid() != self.user && found.mode() & right == 0 {
            closed.push(folder);
        } else if levels > 0 {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            let folders = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
            folders.for_each(|it| self.find_closed(it.path(), levels - 1, closed));
        }
    }
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// `process` is a name in /proc.
pub(crate) fn mount_points(process: &str) -> io::Result<Vec<PathBuf>> {
    let list = fs::read(format!("/proc/{process}/mountinfo"))?;
    let lines = list.split(|byte| *byte == b'\n');
    Ok(lines.filter_map(|line| line.split(|byte| *byte == b' ').nth(4)).map(unescape).collect())
}

/// Replaces the octal escapes of proc_pid_mountinfo(5).
pub(super) fn unescape(field: &[u8]) -> PathBuf {
    let mut pieces = field.split(|byte| *byte == b'\\');
    let mut path = pieces.next().unwrap_or_default().to_vec();
    for (digits, rest) in pieces.filter_map(|piece| piece.split_at_checked(3)) {
        path.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        path.extend(rest);
    }
    OsString::from_vec(path).into()
}

#[test]
fn folder_with_a_mount_below_it_is_built_from_its_entries() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = |name: &str| folder.path().join(name);
    ["a", "b c/mounted"]
        .into_iter()
        .try_for_each(|it| fs::create_dir_all(at(it)))
        .expect("folders");
    fs::write(at("b c/file"), "").expect("a file");
    let mount = unescape(format!("{}/b\\040c/mounted", folder.path().display()).as_bytes());
    let mut base = Base { parts: Vec::new() };
    base.add("/".into(), at(""), &[mount]);
    let describe = |(path, part): &(PathBuf, Part)| {
        format!(
            "{} {}",
            path.display(),
            format!("{part:?}").split(['(', ' ']).next().unwrap_or_default()
        )
    };
    assert_eq!(
        base.parts.iter().map(describe).collect::<Vec<_>>(),
        ["/ Folder", "/a Layer", "/b c Folder", "/b c/file Fixed", "/b c/mounted Layer"]
    );
    for (directory, expected) in [("/", "Fixed"), ("/a", "Fixed"), ("/b c", "Copied")] {
        base.copy_loose_files(Path::new(directory));
        assert_eq!(describe(&base.parts[3]), format!("/b c/file {expected}"));
    }
}

#[test]
fn folder_is_closed_if_neither_its_group_nor_others_may_enter_it() -> io::Result<()> {
    let top = tempfile::tempdir()?;
    let modes =
        [("", 0o755), ("own", 0o700), ("group", 0o750), ("open", 0o755), ("open/own", 0o700)];
    for (name, mode) in modes {
        let path = top.path().join(name);
        fs::create_dir_all(&path).and_then(|()| crate::container::files::set_mode(&path, mode))?;
    }
    let (user, group) = top.path().metadata().map(|it| (it.uid(), it.gid()))?;
    let find = |user, groups: &[u32], levels| {
        let mut closed = Vec::new();
        Visitor { user, groups: groups.to_vec() }.find_closed(
            top.path().into(),
            levels,
            &mut closed,
        );
        let names = closed.iter().filter_map(|it| it.strip_prefix(top.path()).ok()?.to_str());
        Vec::from_iter(names.collect::<std::collections::BTreeSet<_>>()).join(" ")
    };
    assert_eq!(find(user, &[], 2), "");
    assert_eq!(find(user + 1, &[group], 2), "open/own own");
    assert_eq!(find(user + 1, &[], 1), "group own");
    Ok(())
}
