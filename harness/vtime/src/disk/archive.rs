//! Saves the files of a disk as one file, and restores them.
//!
//! An archive is a sequence of entries, sorted by path. Each has a header of three little-endian
//! `u64`s (the mode with the file type, the length of the path, and the length of the content),
//! then the path, then the content of a file or the target of a link. It is a cache for one build,
//! so the format can change. Every run restores one, which is why this is simpler than tar.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, FileType, MemfdFlags, Mode, OFlags};
use rustix::io::Errno;

use super::{Disk, files};

const PATH_MAX: u64 = 4096;

impl Disk {
    /// Writes the disk's directories, files and links to `archive`. No program may have the disk.
    ///
    /// # Errors
    /// A file cannot be read, or the archive cannot be written.
    pub fn save(&self, archive: &File) -> io::Result<()> {
        write(&self.path(), archive)
    }

    /// Adds the content of a real directory. It is durable at once.
    ///
    /// # Errors
    /// A file cannot be read, or the store is full.
    pub fn import(&self, directory: &Path) -> io::Result<()> {
        let mut archive = File::from(rustix::fs::memfd_create("archive", MemfdFlags::CLOEXEC)?);
        write(directory, &archive)?;
        archive.rewind()?;
        self.restore(&archive)
    }

    /// Adds the content of an archive from [`Disk::save`]. It is durable at once.
    ///
    /// # Errors
    /// The archive is damaged, or the store is full.
    pub fn restore(&self, mut archive: &File) -> io::Result<()> {
        let top = OwnedFd::from(File::open(self.path())?);
        let mut remaining = archive.metadata()?.len();
        while remaining > 0 {
            let mut header = [[0; 8]; 3];
            archive.read_exact(header.as_flattened_mut())?;
            let [mode, name_length, length] = header.map(u64::from_le_bytes);
            let name = read_path(archive, name_length)?;
            let permissions = Mode::from_raw_mode(mode as u32);
            match FileType::from_raw_mode(mode as u32) {
                FileType::Directory => {
                    match rustix::fs::mkdirat(&top, &name, Mode::RWXU) {
                        Ok(()) | Err(Errno::EXIST) => {}
                        Err(error) => return Err(error.into()),
                    }
                    rustix::fs::chmodat(&top, &name, permissions | Mode::RWXU, AtFlags::empty())?;
                }
                FileType::Symlink => {
                    _ = fs::remove_file(self.path().join(&name));
                    rustix::fs::symlinkat(read_path(archive, length)?, &top, &name)?;
                }
                FileType::RegularFile => {
                    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC | OFlags::CLOEXEC;
                    let file = rustix::fs::openat(&top, &name, flags, permissions)?;
                    rustix::fs::fchmod(&file, permissions)?;
                    copy(archive, &file, length as usize)?;
                }
                _ => return Err(io::ErrorKind::InvalidData.into()),
            }
            remaining =
                remaining.saturating_sub(size_of_val(&header) as u64 + name_length + length);
        }
        Ok(())
    }
}

fn write(top: &Path, archive: &File) -> io::Result<()> {
    let mut entries = Vec::new();
    files::walk(top, &mut |path, found| entries.push((path.to_owned(), found.mode())));
    // The order of creation decides the order in which a program reads a directory.
    entries.sort();
    let mut writer = BufWriter::new(archive);
    for (path, mode) in entries {
        let content = match FileType::from_raw_mode(mode) {
            FileType::Directory => Vec::new(),
            FileType::Symlink => path.read_link()?.into_os_string().into_vec(),
            FileType::RegularFile => {
                let mut content = Vec::new();
                files::open(&path)?.read_to_end(&mut content)?;
                content
            }
            _ => continue,
        };
        let name = Path::new(".").join(path.strip_prefix(top).expect("it is on the disk"));
        let name = name.as_os_str().as_bytes();
        for word in [mode.into(), name.len() as u64, content.len() as u64] {
            writer.write_all(&word.to_le_bytes())?;
        }
        writer.write_all(name)?;
        writer.write_all(&content)?;
    }
    writer.flush()
}

fn read_path(mut archive: &File, length: u64) -> io::Result<PathBuf> {
    if length > PATH_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length as usize];
    archive.read_exact(&mut bytes)?;
    Ok(OsString::from_vec(bytes).into())
}

fn copy(archive: &File, file: &OwnedFd, mut length: usize) -> io::Result<()> {
    while length > 0 {
        match rustix::fs::sendfile(file, archive, None, length)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            copied => length -= copied,
        }
    }
    Ok(())
}
