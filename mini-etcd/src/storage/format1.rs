//! Log files of format 1, which 761d643 wrote. Their records have a header of 12 bytes.
//!
//! ```text
//! | body length | CRC of (chain, length) | CRC of (chain, length, body) |   all u32
//! | kind u8, payload, 255 |
//! ```
//! The migration rewrites no file. Before its first write, the log starts a file of the current
//! format, as it does when a file is full; the old files are removed after a later snapshot.

use super::record::{END, RECORD_BYTES_MAX, Record, Step, classify_damage, crc};

const HEADER: usize = 12;

/// Whether a file begins with an intact record of this format.
pub(super) fn is_used_by(bytes: &[u8], chain: u32) -> bool {
    matches!(read(bytes, 0, chain), Step::Record(Record::Identity(_), ..))
}

/// Appends a record to `out` and returns the new chain.
pub(super) fn encode(record: &Record, chain: u32, out: &mut Vec<u8>) -> u32 {
    let (kind, payload) = record.kind_and_payload();
    let body = [&[kind], &payload[..], &[END]].concat();
    let length = u32::try_from(body.len()).expect("entries are bounded").to_le_bytes();
    let (header, whole) = (crc(chain, &[&length]), crc(chain, &[&length, &body]));
    out.extend([length, header.to_le_bytes(), whole.to_le_bytes()].as_flattened());
    out.extend(body);
    whole
}

/// Returns the three fields of the header at `offset`.
fn header(bytes: &[u8], offset: usize) -> Option<[u32; 3]> {
    let (words, _) = bytes.get(offset..)?.first_chunk::<HEADER>()?.as_chunks();
    Some([0, 1, 2].map(|i| u32::from_le_bytes(words[i])))
}

/// Reads the record at `offset` of a file's `bytes`.
pub(super) fn read(bytes: &[u8], offset: usize, chain: u32) -> Step {
    let Some([length, checksum, whole]) = header(bytes, offset) else {
        return if offset == bytes.len() { Step::End } else { Step::Torn };
    };
    let (body, encoded_length) = (offset + HEADER, length.to_le_bytes());
    if crc(chain, &[&encoded_length]) != checksum || length as usize > RECORD_BYTES_MAX {
        let kind = bytes.get(body);
        return classify_damage(bytes, offset..body, kind, "the header's checksum does not match");
    }
    let end = body + length as usize;
    let Some(contents) = bytes.get(body..end) else { return Step::Torn };
    if crc(chain, &[&encoded_length, contents]) != whole {
        return classify_damage(bytes, offset..end, contents.last(), "the checksum does not match");
    }
    Record::step(contents, end, whole)
}

/// Returns the offset of a record that was written after the bytes at `offset` were durable.
///
/// These headers have no synced length. But one write holds hard states, then entries and a hard
/// state, or a marker instead of both, and was synced before the next write. So the order of the
/// intact records after a hole can prove that the hole is not in the last write.
pub(super) fn written_after_sync_of(bytes: &[u8], offset: usize) -> Option<usize> {
    let end = bytes.iter().rposition(|byte| *byte != 0)?;
    let (mut at, mut has_entries, mut is_write_over) = (offset, false, false);
    while at < end {
        // The checksum in a header at `at` is the chain of the record after it.
        let next = header(bytes, at).and_then(|[length, _, chain]| {
            let next = at + HEADER + length as usize;
            (bytes.get(next - 1) == Some(&END)).then(|| (next, read(bytes, next, chain)))
        });
        let Some((next, Step::Record(record, ..))) = next else {
            at += 1;
            continue;
        };
        match record {
            _ if is_write_over => return Some(next),
            Record::Entry(_) => has_entries = true,
            Record::State(_) => is_write_over = has_entries,
            _ if has_entries => return Some(next),
            _ => is_write_over = true,
        }
        at = next;
    }
    None
}
