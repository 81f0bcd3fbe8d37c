//! Faults of the medium: a file has other bytes than a program has written.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::{Disk, WHOLE, files};
use crate::identity::inode_in;

/// The bytes that one read takes.
const CHUNK: u64 = 64 * 1024;

impl Disk {
    /// Returns the files that have a byte other than zero, in the order of their paths on the disk.
    pub fn files_with_data(&self, is_wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
        let (top, mut found) = (self.path(), Vec::new());
        files::walk(&top, &mut |place, status| {
            let has_data =
                || files::open(place).and_then(|it| end_of_data(&it)).is_ok_and(|it| it > 0);
            let path = place.strip_prefix(&top).ok();
            let path = path.filter(|it| status.is_file() && is_wanted(it) && has_data());
            found.extend(path.map(Path::to_owned));
        });
        found.sort();
        found
    }

    /// Flips a bit of one of those files, and returns the offset of its byte.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn flip_bit(&self, path: &Path, seed: u64) -> io::Result<u64> {
        self.damage(path, seed, |file, end, random| {
            let (offset, mut byte) = (random.u64(..end), [0]);
            file.read_exact_at(&mut byte, offset)?;
            file.write_all_at(&[byte[0] ^ (1 << random.u8(..8))], offset).map(|()| offset)
        })
    }

    /// Cuts the end off one of those files, and returns its former and its new length. A few bytes are as likely as
    /// a large part.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn cut_end(&self, path: &Path, seed: u64) -> io::Result<[u64; 2]> {
        self.damage(path, seed, |file, end, random| {
            let most = end >> random.u32(..=end.ilog2());
            let lengths = [file.metadata()?.len(), end - random.u64(1..=most)];
            file.set_len(lengths[1]).map(|()| lengths)
        })
    }

    /// Makes a file durable, so that no power loss undoes the damage. `change` gets the end of its data.
    fn damage<T>(
        &self,
        path: &Path,
        seed: u64,
        change: impl FnOnce(&File, u64, &mut fastrand::Rng) -> io::Result<T>,
    ) -> io::Result<T> {
        let file = files::open(&self.path().join(path))?;
        let (status, end) = (file.metadata()?, end_of_data(&file)?);
        if end == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let result = change(&file, end, &mut fastrand::Rng::with_seed(seed))?;
        let mut state = self.state.lock();
        state.search(&[(inode_in(&status), WHOLE)])?;
        state.contents.remove(&inode_in(&status));
        self.store.dates.conceal_change([status.dev(), status.ino()]);
        Ok(result)
    }
}

/// Returns the length of a file without the zeros at its end. Logs reserve megabytes that they never read.
fn end_of_data(file: &File) -> io::Result<u64> {
    let extents = Vec::from_iter(files::extents(file, 0..file.metadata()?.len()));
    for mut extent in extents.into_iter().rev() {
        while !extent.is_empty() {
            let start = extent.end.saturating_sub(CHUNK).max(extent.start);
            let mut bytes = vec![0; (extent.end - start) as usize];
            file.read_exact_at(&mut bytes, start)?;
            if let Some(last) = bytes.iter().rposition(|it| *it != 0) {
                return Ok(start + last as u64 + 1);
            }
            extent.end = start;
        }
    }
    Ok(0)
}
