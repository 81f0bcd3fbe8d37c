//! The mount table that a program reads, which does not depend on the host.
//!
//! The real table has a mount for each top-level or private directory of the host, the host's mounts below `/sys`,
//! and paths of the store. Every Go program reads it at its start, so even its length changes a run. This table has
//! fixed system mounts, followed by the container's volumes and by what its programs have mounted.

use std::path::{Path, PathBuf};

use super::base::unescape;

/// The mounts that every program sees below the root.
const SYSTEM: [Entry; 6] = [
    Entry::system("/proc", "proc", "rw"),
    Entry::system("/dev", "tmpfs", "rw"),
    Entry::system("/dev/pts", "devpts", "rw"),
    Entry::system("/dev/shm", "tmpfs", "rw"),
    Entry::system("/sys", "sysfs", "ro"),
    // Each process's generated `cgroup` file describes version 2, so this mount must too.
    Entry::system("/sys/fs/cgroup", "cgroup2", "ro"),
];
const FIRST_ID: usize = 100;

/// Decides which real mounts a container shows. The default shows none, for a program without namespaces.
#[derive(Clone, Default)]
pub(crate) struct MountTable {
    pub(super) layout: Option<Layout>,
}

/// The mount points with which a container begins.
#[derive(Clone)]
pub(super) struct Layout {
    pub volumes: Vec<PathBuf>,
    /// Those that depend on the host.
    pub hidden: Vec<PathBuf>,
    /// The same, with all mounts below them.
    pub hidden_trees: Vec<PathBuf>,
}

impl Layout {
    fn shows(&self, point: &Path) -> bool {
        let is_hidden = self.hidden.iter().any(|hidden| hidden == point)
            || self.hidden_trees.iter().any(|tree| point.starts_with(tree));
        !is_hidden || self.volumes.iter().any(|volume| volume == point)
    }
}

/// A line of the table. Its texts have the escapes of proc_pid_mountinfo(5).
#[derive(Clone, Copy)]
struct Entry<'a> {
    point: &'a str,
    kind: &'a str,
    source: &'a str,
    /// `ro` or `rw`.
    access: &'a str,
}

impl<'a> Entry<'a> {
    const fn system(point: &'a str, kind: &'a str, access: &'a str) -> Self {
        Entry { point, kind, source: kind, access }
    }

    fn parse(line: &'a str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut mount = mount.split(' ').skip(4);
        let mut file_system = file_system.split(' ');
        Some(Entry {
            point: mount.next()?,
            access: mount.next()?.split(',').next()?,
            kind: file_system.next()?,
            source: file_system.next()?,
        })
    }
}

impl MountTable {
    /// Returns the file `mountinfo`, given the real one.
    pub fn mountinfo(&self, real: &str) -> String {
        let entries = self.entries(real);
        let line = |(index, Entry { point, kind, source, access }): (usize, &Entry)| {
            let id = FIRST_ID + index;
            let parent = FIRST_ID + parent_of(&entries, point);
            format!("{id} {parent} 0:{id} / {point} {access},relatime - {kind} {source} {access}\n")
        };
        entries.iter().enumerate().map(line).collect()
    }

    /// Returns the file `mounts`, given the real `mountinfo`.
    pub fn mounts(&self, real: &str) -> String {
        let line = |Entry { point, kind, source, access }| {
            format!("{source} {point} {kind} {access},relatime 0 0\n")
        };
        self.entries(real).into_iter().map(line).collect()
    }

    /// Returns the file `mountstats`, given the real `mountinfo`.
    pub fn mountstats(&self, real: &str) -> String {
        let line = |Entry { point, kind, source, .. }| {
            format!("device {source} mounted on {point} with fstype {kind}\n")
        };
        self.entries(real).into_iter().map(line).collect()
    }

    /// Returns the root, and then the other entries. Of several mounts at one point, only the last is listed.
    fn entries<'a>(&self, real: &'a str) -> Vec<Entry<'a>> {
        let mut entries = vec![Entry::system("/", "overlay", "rw")];
        entries.extend(SYSTEM);
        let Some(layout) = &self.layout else { return entries };
        let mut shown = Vec::<Entry>::new();
        for entry in real.lines().filter_map(Entry::parse) {
            if entry.point == "/" {
                entries[0].access = entry.access;
            } else if layout.shows(&unescape(entry.point.as_bytes())) {
                entries.retain(|earlier| earlier.point != entry.point);
                shown.retain(|earlier| earlier.point != entry.point);
                shown.push(entry);
            }
        }
        // The kernel's order depends on its version.
        shown.sort_by_key(|entry| entry.point);
        entries.extend(shown);
        entries
    }
}

/// Returns the index of the innermost entry above a mount point. The root is its own parent.
fn parent_of(entries: &[Entry], point: &str) -> usize {
    let index_of = |above: &Path| entries.iter().position(|entry| Path::new(entry.point) == above);
    Path::new(point).ancestors().skip(1).find_map(index_of).unwrap_or(0)
}

#[test]
fn table_has_volumes_and_later_mounts_but_nothing_of_the_host() {
    let layout = Layout {
        volumes: vec!["/my data".into()],
        hidden: vec!["/usr".into()],
        hidden_trees: vec!["/sys".into()],
    };
    let real = "\
        1739 962 0:53 /000000000007/1/root / ro,relatime - tmpfs tmpfs rw,uid=1000\n\
        1740 1739 0:61 / /usr rw - overlay overlay rw,upperdir=/run/000000000007/1/2/upper\n\
        87 1739 0:23 / /sys/kernel/debug ro master:7 - debugfs debugfs rw\n\
        88 1739 0:54 /000000000007/0 /my\\040data rw,noatime - tmpfs /dev/vdb rw,inode64\n\
        89 88 0:70 / /my\\040data/later ro - tmpfs none rw\n";
    let text = MountTable { layout: Some(layout) }.mountinfo(real);
    let lines = Vec::from_iter(text.lines());
    assert_eq!(lines[0], "100 100 0:100 / / ro,relatime - overlay overlay ro");
    assert_eq!(
        lines[1 + SYSTEM.len()..],
        [
            "107 100 0:107 / /my\\040data rw,relatime - tmpfs /dev/vdb rw",
            "108 107 0:108 / /my\\040data/later ro,relatime - tmpfs none ro"
        ]
    );
}
