//! The versions of the stored formats.
//!
//! Every later format must keep the place of its version readable for this release: a log file
//! begins with an identity record in the framing of [`super::record`], and a snapshot file with the
//! checksum and the head of [`super::snap`]. Both messages have the version in their field 15.
//! Data of 761d643 and c2033d1 has no version, and is recognised by its checksums.

use std::path::Path;

use prost::Message;

use super::Error;

/// The format of log files. Format 1 had shorter record headers.
pub const LOG: u32 = 2;
/// The format of snapshot files.
pub const SNAPSHOT: u32 = 1;
/// The format of backups: a database file of etcd 3.4.
pub const BACKUP: u32 = 1;

#[derive(Clone, PartialEq, prost::Message)]
struct Version {
    #[prost(uint32, tag = "15")]
    format: u32,
}

/// Encodes a message with a format version.
pub(super) fn stamp(message: &impl Message, format: u32) -> Vec<u8> {
    [message.encode_to_vec(), Version { format }.encode_to_vec()].concat()
}

/// Returns the format version in an encoded message, or 0 if it has none.
pub(super) fn of(message: &[u8]) -> u32 {
    Version::decode(message).map_or(0, |version| version.format)
}

/// Refuses a file whose format is above the `newest` that this release reads.
pub(crate) fn check(path: &Path, found: u32, newest: u32) -> Result<(), Error> {
    if found > newest { Err(Error::Newer { path: path.into(), found, newest }) } else { Ok(()) }
}
