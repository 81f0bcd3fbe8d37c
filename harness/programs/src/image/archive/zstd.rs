//! Reads all frames of a file in the format zstd. Layers for lazy pulls have many, and an index in skippable ones.

use std::io::{self, BufRead, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

pub(crate) struct Decoder<R> {
    source: R,
    frame: FrameDecoder,
}

impl<R: BufRead> Decoder<R> {
    pub fn new(source: R) -> Self {
        Decoder { source, frame: FrameDecoder::new() }
    }

    /// Returns whether there is another frame.
    fn begin_frame(&mut self) -> io::Result<bool> {
        let stated = self.frame.get_checksum_from_data();
        if stated.is_some() && stated != self.frame.get_calculated_checksum() {
            return Err(io::Error::other("zstd: a checksum is wrong"));
        }
        while !self.source.fill_buf()?.is_empty() {
            match self.frame.reset(&mut self.source) {
                Ok(()) => return Ok(true),
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => _ = io::copy(&mut (&mut self.source).take(length.into()), &mut io::sink())?,
                Err(error) => return Err(invalid(error)),
            }
        }
        Ok(false)
    }
}

fn invalid(error: FrameDecoderError) -> io::Error {
    io::Error::other(format!("zstd: {error}"))
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if self.frame.is_finished() && !self.begin_frame()? {
                return Ok(0);
            }
            let block = BlockDecodingStrategy::UptoBlocks(1);
            self.frame.decode_blocks(&mut self.source, block).map_err(invalid)?;
        }
        self.frame.read(buffer)
    }
}

#[test]
fn frames_are_joined_and_a_damaged_one_is_an_error() {
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};
    let frame = |text: &str| compress_to_vec(text.as_bytes(), CompressionLevel::Fastest);
    let skippable = vec![0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7];
    let long = "many blocks ".repeat(30_000);
    let mut file = [frame(&long), skippable.clone(), frame(""), frame("end"), skippable].concat();
    let read = |file: &[u8]| io::read_to_string(Decoder::new(file)).map_err(|it| it.to_string());
    assert_eq!(read(&file), Ok(long + "end"));
    assert!(read(&file[..20]).is_err_and(|why| why.starts_with("zstd: ")));
    let letter = file.windows(3).rposition(|it| it == b"end").expect("a raw block");
    file[letter] = b'a';
    assert_eq!(read(&file), Err("zstd: a checksum is wrong".to_owned()));
}
