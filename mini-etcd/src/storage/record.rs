//! The records of the log: a header of 16 bytes and a body.
//!
//! ```text
//! | body length | synced length | CRC of (offset, both) | CRC of (chain, both, body) |   all u32
//! | kind u8, payload, 255 |
//! ```
//! The second checksum starts from the previous one in the log (the chain). The header has its own
//! checksum: otherwise a flipped bit in a length would look like a truncated record, and
//! acknowledged entries would be dropped. [`Step::Torn`] describes the end of a log after a crash.

use std::ops::Range;

use anatomy_proto::raftpb::{Entry, HardState};
use prost::Message;

use super::format;

const HEADER: usize = 16;
/// The size of [`Record::Continued`].
pub(crate) const CONTINUED_BYTES: usize = HEADER + 2;
/// The unit in which a disk loses writes; a lost sector reads as zeros.
const SECTOR: usize = 512;
/// The last byte of each body.
pub(super) const END: u8 = 255;
/// The kind of the first record in a file.
const IDENTITY: u8 = 1;
/// The maximum size of a record, far above the largest entry; a longer one is damage.
pub(super) const RECORD_BYTES_MAX: usize = 512 << 20;

/// A record of the log.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// The owner of the log; the first record in each file.
    Identity(Identity),
    /// A Raft entry. It replaces the entries from its index on.
    Entry(Entry),
    /// Raft's hard state.
    State(HardState),
    /// A snapshot file was completed.
    Snapshot(Marker),
    /// The next file exists; the last record in each file but the newest.
    Continued,
}

/// The owner of a log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Identity {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The cluster.
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}

/// The position of a snapshot in the log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Marker {
    /// The last entry that the snapshot covers.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// Its term.
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// The place where a record is written.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// The offset in the file.
    pub offset: u64,
    /// The length of the file that is durable before this write.
    pub synced: u64,
    /// The checksum of the previous record.
    pub chain: u32,
}

impl Record {
    /// Appends the record to `out` and returns the new chain.
    pub fn encode(&self, place: Place, out: &mut Vec<u8>) -> u32 {
        let (kind, payload) = match self {
            Record::Identity(x) => (IDENTITY, format::stamp(x, format::LOG)),
            _ => self.kind_and_payload(),
        };
        let length = u32::try_from(payload.len() + 2).expect("entries are bounded").to_le_bytes();
        let synced = (place.synced as u32).to_le_bytes();
        let header = crc(place.offset as u32, &[&length, &synced]);
        let whole = crc(place.chain, &[&length, &synced, &[kind], &payload, &[END]]);
        // Four header fields, the payload, and one byte each for the kind and the end.
        out.reserve(4 * size_of::<u32>() + payload.len() + 2);
        for part in [&length, &synced, &header.to_le_bytes(), &whole.to_le_bytes()] {
            out.extend_from_slice(part);
        }
        out.push(kind);
        out.extend_from_slice(&payload);
        out.push(END);
        whole
    }

    pub(super) fn kind_and_payload(&self) -> (u8, Vec<u8>) {
        match self {
            Record::Identity(x) => (IDENTITY, x.encode_to_vec()),
            Record::Entry(x) => (2, x.encode_to_vec()),
            Record::State(x) => (3, x.encode_to_vec()),
            Record::Snapshot(x) => (4, x.encode_to_vec()),
            Record::Continued => (5, Vec::new()),
        }
    }

    /// Returns the result of reading a body whose checksum matches.
    pub(super) fn step(body: &[u8], end: usize, chain: u32) -> Step {
        match Record::decode(body) {
            Some(record) => Step::Record(record, end, chain),
            None => Step::Damaged("a checksummed record of an unknown form".into()),
        }
    }

    fn decode(body: &[u8]) -> Option<Record> {
        let (_, body) = body.split_last()?;
        let (kind, payload) = body.split_first()?;
        Some(match *kind {
            IDENTITY => Record::Identity(Message::decode(payload).ok()?),
            2 => Record::Entry(Message::decode(payload).ok()?),
            3 => Record::State(Message::decode(payload).ok()?),
            4 => Record::Snapshot(Message::decode(payload).ok()?),
            5 => Record::Continued,
            _ => return None,
        })
    }
}

/// The result of reading one record.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// A record, the offset after it, and the chain after it.
    Record(Record, usize, u32),
    /// The end of the file.
    End,
    /// The log ends with an incomplete write, which was never acknowledged.
    ///
    /// A crash can leave a prefix of the last write, or pages of it missing, which read as zeros
    /// like unwritten space. The body of a record begins and ends with a nonzero byte, to
    /// distinguish missing bytes from changed ones. A later record with a larger synced length
    /// proves that the bytes before that length were durable: then this is damage.
    Torn,
    /// Any other error.
    Damaged(String),
}

/// A header whose checksum matches.
struct Header {
    length: usize,
    synced: usize,
    whole: u32,
}

impl Header {
    fn read(bytes: &[u8], offset: usize) -> Option<Header> {
        let header = bytes.get(offset..)?.first_chunk::<HEADER>()?;
        let word = |i: usize| u32::from_le_bytes(header[i..i + 4].try_into().expect("four bytes"));
        let length = word(0) as usize;
        let is_valid = crc(offset as u32, &[&header[..8]]) == word(8) && length <= RECORD_BYTES_MAX;
        is_valid.then(|| Header { length, synced: word(4) as usize, whole: word(12) })
    }
}

/// Reads the record at `offset` of a file's `bytes`.
pub fn read(bytes: &[u8], offset: usize, chain: u32) -> Step {
    let (lengths, body) = (offset..offset + 8, offset + HEADER);
    if offset == bytes.len() {
        return Step::End;
    }
    if bytes.len() < body {
        return Step::Torn;
    }
    let Some(Header { length, whole, .. }) = Header::read(bytes, offset) else {
        let kind = bytes.get(body);
        return classify_damage(bytes, offset..body, kind, "the header's checksum does not match");
    };
    let end = body + length;
    let Some(contents) = bytes.get(body..end) else {
        return Step::Torn;
    };
    if crc(chain, &[&bytes[lengths], contents]) != whole {
        return classify_damage(bytes, offset..end, contents.last(), "the checksum does not match");
    }
    Record::step(contents, end, whole)
}

/// Returns the format version in the first record of a file, if that is intact; 0 if it has none.
pub(super) fn version(bytes: &[u8], chain: u32) -> Option<u32> {
    let Header { length, whole, .. } = Header::read(bytes, 0)?;
    let body = bytes.get(HEADER..HEADER + length)?;
    let [IDENTITY, payload @ .., END] = body else { return None };
    (crc(chain, &[&bytes[..8], body]) == whole).then(|| format::of(payload))
}

/// Returns the offset of a record that was written after the bytes at `offset` were durable.
pub(crate) fn written_after_sync_of(bytes: &[u8], offset: usize) -> Option<usize> {
    // A file can end with a megabyte of reserved space.
    let end = bytes.iter().rposition(|byte| *byte != 0)?;
    (offset + 1..end.saturating_sub(HEADER)).find(|at| {
        Header::read(bytes, *at).is_some_and(|header| (offset + 1..=*at).contains(&header.synced))
    })
}

/// Decodes the record at `offset` with missing bytes as zeros and without its checksum, for the
/// planted defect only.
pub(super) fn decode_zero_filled(bytes: &mut Vec<u8>, offset: usize) -> Option<Step> {
    let Header { length, whole, .. } = Header::read(bytes, offset)?;
    let (start, end) = (offset + HEADER, offset + HEADER + length);
    bytes.resize(end.max(bytes.len()), 0);
    Some(Step::Record(Record::decode(&bytes[start..end])?, end, whole))
}

/// Classifies invalid bytes: they are a torn write if the last byte is missing or a whole sector of
/// them is zeros, and damage otherwise.
pub(super) fn classify_damage(
    bytes: &[u8],
    bad: Range<usize>,
    last: Option<&u8>,
    what: &str,
) -> Step {
    if last.is_none_or(|last| *last == 0) {
        return Step::Torn;
    }
    let mut start = bad.start;
    while start < bad.end {
        let end = bad.end.min((start / SECTOR + 1) * SECTOR);
        if bytes[start..end].iter().all(|byte| *byte == 0) {
            return Step::Torn;
        }
        start = end;
    }
    Step::Damaged(what.into())
}

pub(super) fn crc(chain: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&chain.to_le_bytes());
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}
