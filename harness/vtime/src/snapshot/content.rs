//! The bytes and the extended attributes of a saved file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{XattrFlags, getxattr, listxattr, removexattr, setxattr};

use crate::disk::extents;

/// `XATTR_SIZE_MAX` and `XATTR_LIST_MAX`.
const ATTRIBUTE_MAX: usize = 64 * 1024;
/// The bytes that one call reads.
const CHUNK: usize = 64 * 1024;

pub(super) struct Content {
    length: u64,
    /// The parts that are not holes, by their offsets.
    extents: Vec<(u64, Vec<u8>)>,
}

impl Content {
    pub fn save(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let read = |range: std::ops::Range<u64>| {
            let mut bytes = vec![0; (range.end - range.start) as usize];
            file.read_exact_at(&mut bytes, range.start).map(|()| (range.start, bytes))
        };
        Ok(Content {
            length,
            extents: extents(&file, 0..length).map(read).collect::<Result<_, _>>()?,
        })
    }

    /// Returns whether the file had to change. It may be the binary of a template, which cannot be opened for writing.
    pub fn restore(&self, path: &Path) -> io::Result<bool> {
        if self.is_in(&File::open(path)?)? {
            return Ok(false);
        }
        let file = File::create(path)?;
        file.set_len(self.length)?;
        self.extents.iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset))?;
        Ok(true)
    }

    fn is_in(&self, file: &File) -> io::Result<bool> {
        let ranges = self.extents.iter().map(|(start, bytes)| *start..start + bytes.len() as u64);
        if file.metadata()?.len() != self.length || !extents(file, 0..self.length).eq(ranges) {
            return Ok(false);
        }
        let mut buffer = vec![0; CHUNK.min(self.length as usize)];
        for (start, bytes) in &self.extents {
            for (offset, chunk) in (*start..).step_by(CHUNK).zip(bytes.chunks(CHUNK)) {
                file.read_exact_at(&mut buffer[..chunk.len()], offset)?;
                if buffer[..chunk.len()] != *chunk {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

/// Names with their values.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Attributes(Vec<(Vec<u8>, Vec<u8>)>);

impl Attributes {
    pub fn save(path: &Path) -> io::Result<Self> {
        let mut names = Vec::with_capacity(ATTRIBUTE_MAX);
        listxattr(path, rustix::buffer::spare_capacity(&mut names))?;
        let read = |name: &[u8]| {
            let mut value = Vec::with_capacity(ATTRIBUTE_MAX);
            getxattr(path, name, rustix::buffer::spare_capacity(&mut value))?;
            value.shrink_to_fit();
            Ok((name.to_vec(), value))
        };
        let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
        names.map(read).collect::<io::Result<_>>().map(Attributes)
    }

    pub fn restore(&self, path: &Path) -> io::Result<()> {
        let Attributes(present) = Attributes::save(path)?;
        for (name, _) in present.iter().filter(|attribute| !self.0.contains(attribute)) {
            removexattr(path, &name[..])?;
        }
        for (name, value) in self.0.iter().filter(|attribute| !present.contains(attribute)) {
            setxattr(path, &name[..], value, XattrFlags::empty())?;
        }
        Ok(())
    }
}
