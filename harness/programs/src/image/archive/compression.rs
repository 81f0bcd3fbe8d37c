//! The compressions of an archive or a layer. The first bytes of a file decide, and not its name or its media type.

use std::fs::File;
use std::io::{self, BufReader, Read};

use super::zstd;

/// Reads all streams of a file. Parallel compressors write many.
type Decoder = fn(BufReader<File>) -> io::Result<Box<dyn Read>>;

/// Returns the name and the decoder of the compression of a file.
pub(super) fn of(head: &[u8]) -> Option<(&'static str, Decoder)> {
    Some(match head {
        [0x1f, 0x8b, ..] => ("gzip", |it| Ok(Box::new(flate2::bufread::MultiGzDecoder::new(it)))),
        // The second is a skippable frame, with which `pzstd` begins.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            ("zstd", |it| Ok(Box::new(zstd::Decoder::new(it))))
        }
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => {
            ("xz", |it| Ok(Box::new(lzma_rust2::XzReader::new(it, true))))
        }
        [b'B', b'Z', b'h', b'1'..=b'9', 0x31 | 0x17, 0x41 | 0x72, ..] => ("bzip2", |_| {
            refuse!("bzip2 is not supported; unpack it with `bunzip2`, or use gzip, zstd or xz")
        }),
        _ => return None,
    })
}
