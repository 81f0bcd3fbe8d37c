//! The files of the log: `{number}-{first index}.wal`, both 16 hexadecimal digits.

use std::path::{Path, PathBuf};

use harness_env::Disk;

use super::record::{self, CONTINUED_BYTES, Record, Step};
use super::{Error, format, format1, read_file};
use crate::defects::{Defect, Defects};

/// The name of a log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The file's number, from 0.
    pub number: u64,
    /// The first entry that the file may hold.
    pub first: u64,
}

impl Name {
    /// Returns the file name.
    pub fn file(self) -> String {
        format!("{:016x}-{:016x}.wal", self.number, self.first)
    }

    fn parse(path: &Path) -> Option<Name> {
        let (number, first) = path.to_str()?.strip_suffix(".wal")?.split_once('-')?;
        let hex = |text: &str| u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        Some(Name { number: hex(number)?, first: hex(first)? })
    }
}

/// The contents of all log files.
#[derive(Debug, Default)]
pub struct Contents {
    /// The records in order.
    pub records: Vec<Record>,
    /// The files in order.
    pub names: Vec<Name>,
    /// The length of the valid part of the last file in bytes.
    pub length: u64,
    /// The chain after the last record.
    pub chain: u32,
    /// Whether a torn tail follows the valid part of the last file.
    pub torn: bool,
    /// Whether the last file has format 1.
    pub is_format_1: bool,
}

/// The functions that read the records of one format.
struct Framing {
    read: fn(&[u8], usize, u32) -> Step,
    written_after_sync_of: fn(&[u8], usize) -> Option<usize>,
}

const CURRENT: Framing =
    Framing { read: record::read, written_after_sync_of: record::written_after_sync_of };
const FORMAT_1: Framing =
    Framing { read: format1::read, written_after_sync_of: format1::written_after_sync_of };

/// Returns the log files in `dir`, in order, or none if `dir` does not exist.
///
/// # Errors
/// [`Error::Io`], and [`Error::Damaged`] if a number is missing.
pub async fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<Name>, Error> {
    let names = super::list(disk, dir).await?;
    let mut names: Vec<Name> =
        names.iter().filter_map(|path| Name::parse(Path::new(path.file_name()?))).collect();
    names.sort_unstable();
    if let Some(gap) = names.windows(2).find(|pair| pair[1].number - pair[0].number != 1) {
        let what = format!("file number {:x} is missing", gap[0].number.wrapping_add(1));
        return Err(Error::Damaged { path: dir.into(), offset: 0, what });
    }
    Ok(names)
}

/// Reads all files. Only the last one may have a torn tail, and none has a torn first record: a file
/// gets its name later.
///
/// # Errors
/// [`Error::Io`], [`Error::Newer`], and [`Error::Damaged`] with the file and the offset.
pub async fn read_all(disk: &dyn Disk, dir: &Path, defects: Defects) -> Result<Contents, Error> {
    let names = list(disk, dir).await?;
    let mut contents = Contents::default();
    for (i, name) in names.iter().enumerate() {
        let path: PathBuf = dir.join(name.file());
        let mut bytes = read_file(disk, &path).await?;
        // Each file starts its own chain, so that old files can be removed.
        contents.chain = name.number as u32;
        let version = record::version(&bytes, contents.chain);
        format::check(&path, version.unwrap_or(0), format::LOG)?;
        contents.is_format_1 = version.is_none() && format1::is_used_by(&bytes, contents.chain);
        let Framing { read, written_after_sync_of } =
            if contents.is_format_1 { FORMAT_1 } else { CURRENT };
        let mut offset = 0;
        let damaged = |offset: usize, what: String| Error::Damaged {
            path: path.clone(),
            offset: offset as u64,
            what,
        };
        loop {
            let mut step = read(&bytes, offset, contents.chain);
            if defects.has(Defect::TornTailAccepted) {
                step = record::decode_zero_filled(&mut bytes, offset).unwrap_or(step);
            }
            match step {
                Step::Record(record, end, chain) => {
                    let owner = contents.records.first().unwrap_or(&record);
                    if offset == 0 && (*owner != record || !matches!(record, Record::Identity(_))) {
                        return Err(damaged(0, "it belongs to another member".into()));
                    }
                    contents.records.push(record);
                    (offset, contents.chain) = (end, chain);
                }
                Step::End if offset > 0 => break,
                // A crash during the last write to this file: the next one exists before its end.
                Step::Torn
                    if offset > 0
                        && i + 1 < names.len()
                        && bytes.len() - offset <= CONTINUED_BYTES =>
                {
                    break;
                }
                Step::Torn if i + 1 == names.len() => {
                    if let Some(later) = written_after_sync_of(&bytes, offset) {
                        let what = format!(
                            "a record is missing, but the one at byte {later} was written after it"
                        );
                        return Err(damaged(offset, what));
                    }
                    if offset == 0 {
                        return Err(damaged(0, "expected the log of a member".into()));
                    }
                    contents.torn = true;
                    break;
                }
                Step::End | Step::Torn => {
                    return Err(damaged(offset, "the file ends within a record".into()));
                }
                Step::Damaged(what) => return Err(damaged(offset, what)),
            }
        }
        contents.length = offset as u64;
    }
    if let (Some(Record::Continued), Some(last)) = (contents.records.last(), names.last()) {
        let what = format!("file number {:x} is missing", last.number.wrapping_add(1));
        return Err(Error::Damaged { path: dir.into(), offset: 0, what });
    }
    contents.names = names;
    Ok(contents)
}
