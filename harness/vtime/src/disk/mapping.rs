//! Finds the writes through a shared mapping.
//!
//! No call announces them, so we keep a copy of the file and compare the two whenever the moment of a change matters.
//! We do not follow `munmap`: the copy stays until the file is removed or the power is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use super::content::SECTOR;
use super::files::extents;

const PAGE: usize = 4096;
/// The bytes that one call reads.
const CHUNK: u64 = 64 * PAGE as u64;

/// A file that a program has mapped.
pub(super) struct Mapping {
    /// Its path on the disk, as last seen.
    pub path: PathBuf,
    /// Its pages at the last comparison, by their offsets. The others had only zeros.
    pages: BTreeMap<u64, Box<[u8; PAGE]>>,
    /// The pages with a write that was durable at once, which a comparison cannot tell from others.
    exempt: BTreeSet<u64>,
}

impl Mapping {
    pub fn new(path: PathBuf, file: &File) -> io::Result<Self> {
        let mut mapping = Mapping { path, pages: BTreeMap::new(), exempt: BTreeSet::new() };
        mapping.compare(file, 0..u64::MAX, |_, _| Ok(())).map(|()| mapping)
    }

    pub fn exempt(&mut self, bytes: Range<u64>) {
        self.exempt.extend(whole_pages(bytes).step_by(PAGE));
    }

    /// Calls `changed` with the offset and the former bytes of each sector that differs in the pages of a range.
    pub fn compare(
        &mut self,
        file: &File,
        bytes: Range<u64>,
        mut changed: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let (bytes, mut chunk) = (whole_pages(bytes), Vec::new());
        let mut hole_start = bytes.start;
        for data in extents(file, bytes.clone()) {
            self.forget(hole_start..data.start);
            hole_start = data.end;
            for start in data.clone().step_by(CHUNK as usize) {
                let length = CHUNK.min(data.end - start) as usize;
                chunk.resize(length.next_multiple_of(PAGE), 0);
                chunk[length..].fill(0);
                file.read_exact_at(&mut chunk[..length], start)?;
                for (offset, new) in (start..).step_by(PAGE).zip(chunk.chunks(PAGE)) {
                    self.compare_page(offset, new, &mut changed)?;
                }
            }
        }
        self.forget(hole_start..bytes.end);
        Ok(())
    }

    fn compare_page(
        &mut self,
        offset: u64,
        new: &[u8],
        changed: &mut impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.pages.get(&offset).map_or(&[0; PAGE], |it| it) == new {
            return Ok(());
        }
        let old = self.pages.entry(offset).or_insert_with(|| Box::new([0; PAGE]));
        let sectors = old.chunks(SECTOR as usize).zip(new.chunks(SECTOR as usize));
        for (at, (old, new)) in (offset..).step_by(SECTOR as usize).zip(sectors) {
            if old != new && !self.exempt.contains(&offset) {
                changed(at, old)?;
            }
        }
        old.copy_from_slice(new);
        Ok(())
    }

    /// Only a call makes a hole, and the disk has recorded it.
    fn forget(&mut self, hole: Range<u64>) {
        while let Some((&offset, _)) = self.pages.range(hole.clone()).next() {
            self.pages.remove(&offset);
        }
    }
}

fn whole_pages(bytes: Range<u64>) -> Range<u64> {
    let page = PAGE as u64;
    bytes.start / page * page..bytes.end.saturating_add(page - 1) / page * page
}

/// Reads a line of `/proc/PID/maps`. If it is a shared mapping with some of these addresses, returns its device, its
/// inode and the bytes of the file at those addresses.
pub(super) fn shared_part(line: &str, addresses: &Range<u64>) -> Option<(u64, u64, Range<u64>)> {
    let hexadecimal = |text: &str| u64::from_str_radix(text, 16).ok();
    let mut words = line.split([' ', '-']);
    let [start, end] = [hexadecimal(words.next()?)?, hexadecimal(words.next()?)?];
    let common = start.max(addresses.start)..end.min(addresses.end);
    let mut words = line.split(' ').skip(1);
    (!common.is_empty() && words.next()?.ends_with('s')).then_some(())?;
    let offset = hexadecimal(words.next()?)? + (common.start - start);
    let (major, minor) = words.next()?.split_once(':')?;
    let device = rustix::fs::makedev(hexadecimal(major)? as u32, hexadecimal(minor)? as u32);
    Some((device, words.next()?.parse().ok()?, offset..offset + (common.end - common.start)))
}
