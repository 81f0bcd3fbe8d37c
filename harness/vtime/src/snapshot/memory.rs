//! The parts of a process's memory that `fork` does not copy.
//!
//! * Private memory with `MADV_DONTFORK`, `MADV_WIPEONFORK` or a lock loses that mark, and each copy sets it again.
//! * Droppable memory cannot lose its mark, so each copy gets its bytes.
//! * A shared mapping of a file is made again, because the file may have been restored under a new inode.
//! * Shared memory without a name is the same in the original and in each copy, and gets its old bytes back.
//! * A System V segment is created again, in the new IPC namespace of each copy.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use syscalls::x86_64::Sysno;

use super::error::{Result, refuse};
use super::remote::{Batch, FIRST_DESCRIPTOR, Remote};
use crate::identity::FileId;
use crate::task::read;

const PAGE: usize = 4096;
/// Saving shared memory allocates all of it for a moment.
const SHARED_MAX: u64 = 2 << 30;
/// After this many System V segments, Linux reuses free slots, with other IDs (`ipc_min_cycle`).
const CONSECUTIVE_IDS: u64 = 64;
/// A flag in `smaps`, with the advice that sets it and the advice that clears it.
const MARKS: [(&str, i32, i32); 2] = [
    ("dc", libc::MADV_DONTFORK, libc::MADV_DOFORK),
    ("wf", libc::MADV_WIPEONFORK, libc::MADV_KEEPONFORK),
];

/// An entry of `/proc/PID/smaps`.
struct Region {
    addresses: Range<u64>,
    protection: i32,
    offset: u64,
    file: FileId,
    name: String,
    flags: Vec<String>,
    sharing: Sharing,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Private,
    File,
    Nameless,
    /// The inode is its ID.
    Segment,
}

/// The pages of a region that are not all zeros, by their addresses.
struct Pages {
    region: Range<u64>,
    runs: Vec<(u64, Vec<u8>)>,
}

pub(super) struct Memory {
    regions: Vec<Region>,
    /// The shared memory that no earlier process of the program has.
    nameless: Vec<Pages>,
    /// The memory that is empty in a new copy.
    segments: Vec<Pages>,
}

/// The shared regions that have been saved: each with its object, its offset and its size.
pub(super) type Saved = BTreeSet<(FileId, u64, u64)>;

impl Memory {
    pub fn save(process: Remote<'_>, saved: &mut Saved) -> Result<Self> {
        let mut regions = parse(&read(&format!("/proc/{}/smaps", process.tracee.0))?)?;
        // The kernel's own pages, such as those of the vDSO's data, cannot take advice.
        regions.retain(|region| !region.has("io"));
        let (mut nameless, mut segments) = (Vec::new(), Vec::new());
        let memory = process.memory()?;
        for region in &regions {
            let list = match region.sharing {
                Sharing::Nameless if region.has("mw") => &mut nameless,
                Sharing::Segment => &mut segments,
                Sharing::Private if region.has("dp") => {
                    segments.push(Pages::save(&memory, region.addresses.clone())?);
                    continue;
                }
                _ => continue,
            };
            if saved.insert((region.file, region.offset, region.size())) {
                list.push(Pages::save(&memory, region.addresses.clone())?);
            }
        }
        Ok(Memory { regions, nameless, segments })
    }

    /// Returns the files that every copy shares with the original, each with its path in the container.
    pub fn private_files(&self) -> impl Iterator<Item = (FileId, PathBuf)> {
        let private = self.regions.iter().filter(|region| region.sharing == Sharing::Private);
        private.filter(|it| it.name.starts_with('/')).map(|it| (it.file, it.name.clone().into()))
    }

    /// Prepares the original for forks.
    pub fn release(&self, batch: &mut Batch<'_>) {
        for region in &self.regions {
            let [start, size] = [region.addresses.start, region.size()];
            match region.sharing {
                Sharing::File | Sharing::Segment => _ = batch.call(Sysno::munmap, &[start, size]),
                Sharing::Private if region.has("dp") => {}
                Sharing::Private | Sharing::Nameless => {
                    for (.., clear) in MARKS.iter().filter(|(flag, ..)| region.has(flag)) {
                        batch.call(Sysno::madvise, &[start, size, *clear as u64]);
                    }
                }
            }
        }
    }

    /// Undoes what the last copy has written to nameless memory. `batch` is one of the original.
    pub fn reset(&self, original: Remote<'_>, batch: &mut Batch<'_>) -> Result<()> {
        for pages in &self.nameless {
            pages.write(&original.memory()?)?;
            for hole in pages.holes() {
                let remove = libc::MADV_REMOVE as u64;
                batch.call(Sysno::madvise, &[hole.start, hole.end - hole.start, remove]);
            }
        }
        Ok(())
    }

    /// Undoes [`Memory::release`] in a copy that has no descriptors yet.
    pub fn restore(&self, batch: &mut Batch<'_>) {
        for region in &self.regions {
            let [start, size] = [region.addresses.start, region.size()];
            let protection = region.protection as u64;
            if region.sharing == Sharing::File {
                let access = if region.has("mw") { libc::O_RDWR } else { libc::O_RDONLY };
                let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
                let arguments = [start, size, protection, flags, FIRST_DESCRIPTOR, region.offset];
                batch.with_file(region.name.as_ref(), access, Sysno::mmap, &arguments);
            } else if region.sharing == Sharing::Segment {
                batch.call(Sysno::shmat, &[region.file[1], start, 0]);
            }
            for (_, set, _) in MARKS.iter().filter(|(flag, ..)| region.has(flag)) {
                batch.call(Sysno::madvise, &[start, size, *set as u64]);
            }
            if region.has("lo") {
                batch.call(Sysno::mlock, &[start, size]);
            }
        }
    }

    /// Must be called after the calls of [`Memory::restore`].
    pub fn fill_segments(&self, copy: Remote<'_>) -> Result<()> {
        self.segments.iter().try_for_each(|pages| pages.write(&copy.memory()?))
    }
}

impl Region {
    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    fn size(&self) -> u64 {
        self.addresses.end - self.addresses.start
    }

    /// Reads a line of `maps`, such as `7f00-7f10 rw-s 0000 00:01 2049   /dev/zero (deleted)`.
    fn parse(line: &str) -> Option<Self> {
        let hexadecimal = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let addresses = hexadecimal(start)?..hexadecimal(end)?;
        let permissions = fields.next()?;
        let offset = hexadecimal(fields.next()?)?;
        let (major, minor) = fields.next()?.split_once(':')?;
        let device = rustix::fs::makedev(hexadecimal(major)? as u32, hexadecimal(minor)? as u32);
        let file = [device, fields.next()?.parse().ok()?];
        let name = fields.next().unwrap_or_default().trim_start().to_owned();
        let sharing = match () {
            () if permissions.ends_with('p') => Sharing::Private,
            () if name.starts_with("/SYSV") => Sharing::Segment,
            () if name.ends_with(" (deleted)") || !name.starts_with('/') => Sharing::Nameless,
            () => Sharing::File,
        };
        let bits = [('r', libc::PROT_READ), ('w', libc::PROT_WRITE), ('x', libc::PROT_EXEC)];
        let bits = bits.into_iter().filter(|(letter, _)| permissions.contains(*letter));
        let protection = bits.map(|(_, bit)| bit).sum();
        Some(Region { addresses, protection, offset, file, name, flags: Vec::new(), sharing })
    }
}

fn parse(smaps: &str) -> Result<Vec<Region>> {
    let mut regions = Vec::<Region>::new();
    for line in smaps.lines() {
        match (line.strip_prefix("VmFlags:"), regions.last_mut()) {
            (Some(flags), Some(last)) => {
                last.flags.extend(flags.split_whitespace().map(Into::into))
            }
            _ => regions.extend(Region::parse(line)),
        }
    }
    for region in &regions {
        let is_whole =
            region.offset == 0 && region.protection == libc::PROT_READ | libc::PROT_WRITE;
        if region.name.starts_with("/[aio]") {
            return refuse("uses Linux AIO");
        } else if region.sharing == Sharing::Segment && !is_whole {
            return refuse("has protected a System V segment");
        }
    }
    Ok(regions)
}

impl Pages {
    fn save(memory: &File, region: Range<u64>) -> Result<Self> {
        if region.end - region.start > SHARED_MAX {
            return refuse("has more than 2 GiB of shared memory");
        }
        let (mut runs, mut page) = (Vec::<(u64, Vec<u8>)>::new(), [0; PAGE]);
        for address in region.clone().step_by(PAGE) {
            memory.read_exact_at(&mut page, address)?;
            match runs.last_mut() {
                _ if page == [0; PAGE] => {}
                Some((start, bytes)) if *start + bytes.len() as u64 == address => {
                    bytes.extend(page)
                }
                _ => runs.push((address, page.to_vec())),
            }
        }
        Ok(Pages { region, runs })
    }

    fn write(&self, memory: &File) -> Result<()> {
        self.runs.iter().try_for_each(|(address, bytes)| Ok(memory.write_all_at(bytes, *address)?))
    }

    fn holes(&self) -> impl Iterator<Item = Range<u64>> {
        let run_ends = self.runs.iter().map(|(start, bytes)| start + bytes.len() as u64);
        let run_starts = self.runs.iter().map(|(start, _)| *start);
        let starts = [self.region.start].into_iter().chain(run_ends);
        let holes = starts.zip(run_starts.chain([self.region.end])).map(|(start, end)| start..end);
        holes.filter(|hole| !hole.is_empty())
    }
}

/// A System V shared memory segment, apart from its content.
pub(super) struct Segment {
    id: u64,
    key: i32,
    size: u64,
    permissions: u64,
}

impl Segment {
    /// Reads `/proc/sysvipc/shm`.
    pub fn parse_all(table: &str) -> Result<Vec<Self>> {
        let parse = |line: &str| {
            let [key, id, permissions, size, _, _, users, ..] =
                Vec::from_iter(line.split_whitespace())[..]
            else {
                return None;
            };
            let permissions = u64::from_str_radix(permissions, 8).ok()?;
            let id = id.parse().ok().filter(|id| *id < CONSECUTIVE_IDS)?;
            // Only an attached one can be read.
            (permissions <= 0o777 && users != "0").then_some(())?;
            Some(Segment { id, key: key.parse().ok()?, size: size.parse().ok()?, permissions })
        };
        let segments = table.lines().skip(1).map(parse).collect::<Option<_>>();
        segments.map_or_else(
            || refuse("has a removed or detached System V segment, or has created over 64"),
            Ok,
        )
    }

    /// Creates them with their IDs in a new namespace, which numbers its segments from zero.
    pub fn create_all(segments: &[Self], batch: &mut Batch<'_>) {
        let mut next = 0;
        for Segment { id, key, size, permissions } in segments {
            for skipped in next..*id {
                batch.call(Sysno::shmget, &[libc::IPC_PRIVATE as u64, 1, 0o600]);
                batch.call(Sysno::shmctl, &[skipped, libc::IPC_RMID as u64, 0]);
            }
            batch.call(Sysno::shmget, &[*key as u64, *size, libc::IPC_CREAT as u64 | permissions]);
            next = id + 1;
        }
    }
}

#[test]
fn regions_are_told_apart_by_how_they_are_shared() {
    let smaps = "1000-3000 r-xp 00000000 fe:00 7  /usr/bin/a b\nVmFlags: rd ex dc\n\
        3000-4000 rw-s 00001000 00:2f 8  /data/db\n4000-5000 rw-s 00000000 00:01 9  /dev/zero (deleted)\n\
        5000-6000 rw-s 00000000 00:01 0  /SYSV0052e2c1 (deleted)\n";
    let regions = parse(smaps).expect("it has nothing to refuse");
    let kinds = [Sharing::Private, Sharing::File, Sharing::Nameless, Sharing::Segment];
    assert!(regions.iter().map(|region| region.sharing).eq(kinds));
    assert!(regions[0].name == "/usr/bin/a b" && regions[0].has("dc") && !regions[1].has("dc"));
    assert!(parse("1000-2000 rw-s 00000000 00:01 1  /[aio] (deleted)").is_err());
}

#[test]
fn holes_are_the_pages_that_were_not_saved() {
    let pages = Pages { region: 0..50, runs: vec![(0, vec![1; 10]), (30, vec![1; 10])] };
    assert_eq!(Vec::from_iter(pages.holes()), [10..30, 40..50]);
}
