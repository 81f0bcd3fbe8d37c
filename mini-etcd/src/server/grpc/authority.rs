//! Replaces the value of every `:authority` header before HTTP/2 decodes it.
//!
//! Clients with Go's gRPC send the dialled target as authority, for example `http://10.0.0.1:2379`
//! (etcdctl's maintenance commands) or `#initially=[...]` (etcdctl 3.5.0). Go's servers accept
//! that, but Rust's `h2` rejects the request as malformed. A member ignores the authority, so a
//! constant replaces it.
//!
//! The new value is never longer than the old one. So the decoder's header table never exceeds the
//! size that the encoder assumes, and keeps all entries that the encoder refers to. Entries that it
//! keeps longer have higher indices than the encoder uses (RFC 7541, sections 2.3.3 and 4).

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use harness_http::PREFACE;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a frame header: length in 3 bytes, type, flags, stream in 4 bytes (RFC 9113, section
/// 4.1).
const HEAD: usize = 9;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
/// The maximum frame size without a larger setting of the receiver.
const FRAME_MAX: usize = 1 << 14;
/// The index of `:authority` in the static table (RFC 7541, appendix A).
const AUTHORITY: usize = 1;
/// The value of every authority: a string of one byte, not Huffman coded.
const REPLACEMENT: [u8; 2] = [1, b'e'];

/// A client's connection, starting with the preface.
pub(super) struct AuthorityRewriter<S> {
    stream: S,
    /// Bytes that were received but not processed.
    raw: BytesMut,
    /// Bytes that were processed but not read.
    out: BytesMut,
    /// The number of bytes to copy without change.
    passing: usize,
}

impl<S> AuthorityRewriter<S> {
    pub fn new(stream: S) -> Self {
        let (raw, out) = (BytesMut::new(), BytesMut::new());
        AuthorityRewriter { stream, raw, out, passing: PREFACE.len() }
    }

    fn rewrite(&mut self) {
        loop {
            if self.passing > 0 {
                let n = self.passing.min(self.raw.len());
                self.out.unsplit(self.raw.split_to(n));
                self.passing -= n;
            }
            let Some(head) = self.raw.first_chunk::<HEAD>() else { return };
            if self.passing > 0 {
                return;
            }
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
            if head[3] != HEADERS || length > FRAME_MAX {
                self.passing = HEAD + length;
                continue;
            }
            if self.raw.len() < HEAD + length {
                return;
            }
            let frame = self.raw.split_to(HEAD + length);
            match rewritten(&frame) {
                Some(frame) => self.out.extend_from_slice(&frame),
                None => self.out.unsplit(frame),
            }
        }
    }
}

/// Returns the HEADERS frame with replaced authorities, or `None` if it has none.
fn rewritten(frame: &[u8]) -> Option<Vec<u8>> {
    let flags = frame[4];
    let (mut at, mut end) = (HEAD, frame.len());
    if flags & PADDED != 0 {
        end = end.checked_sub(usize::from(*frame.get(at)?))?;
        at += 1;
    }
    if flags & PRIORITY != 0 {
        at += 5;
    }
    let mut fields = frame.get(at..end)?;
    let mut values = Vec::new();
    // An incomplete field continues in the next frame or is malformed; h2 handles both.
    while let Some((value, rest)) = field(fields) {
        let start = end - rest.len() - value.map_or(0, <[u8]>::len);
        values.extend(value.map(|value| start..start + value.len()));
        fields = rest;
    }
    if values.is_empty() {
        return None;
    }
    let mut out = Vec::with_capacity(frame.len());
    let mut copied = 0;
    for value in values {
        out.extend_from_slice(&frame[copied..value.start]);
        out.extend_from_slice(&REPLACEMENT);
        copied = value.end;
    }
    out.extend_from_slice(&frame[copied..]);
    let length = (out.len() - HEAD) as u32;
    out[..3].copy_from_slice(&length.to_be_bytes()[1..]);
    Some(out)
}

/// Splits the first field off a header block (RFC 7541, section 6). Returns its encoded value if it
/// is a non-empty authority, and the remaining bytes.
fn field(bytes: &[u8]) -> Option<(Option<&[u8]>, &[u8])> {
    let prefix = match *bytes.first()? {
        0x80.. => 7,      // indexed field
        0x40..=0x7f => 6, // literal with indexing
        0x20..=0x3f => 5, // table size update
        0x00..=0x1f => 4, // literal without indexing
    };
    let (index, mut rest) = integer(bytes, prefix)?;
    if prefix == 7 || prefix == 5 {
        return Some((None, rest));
    }
    if index == 0 {
        rest = string(rest)?;
    }
    let after = string(rest)?;
    let value = &rest[..rest.len() - after.len()];
    Some(((index == AUTHORITY && value.len() > 1).then_some(value), after))
}

/// Decodes an integer with a prefix of `bits` bits (section 5.1). Returns it and the remaining
/// bytes.
fn integer(bytes: &[u8], bits: u32) -> Option<(usize, &[u8])> {
    let (first, mut rest) = bytes.split_first()?;
    let most = (1 << bits) - 1;
    let mut value = usize::from(*first) & most;
    if value < most {
        return Some((value, rest));
    }
    for shift in [0, 7, 14, 21] {
        let (byte, behind) = rest.split_first()?;
        rest = behind;
        value += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value, rest));
        }
    }
    None
}

/// Skips a string (section 5.2) and returns the remaining bytes.
fn string(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = integer(bytes, 7)?;
    rest.get(length..)
}

impl<S: AsyncRead + Unpin> AsyncRead for AuthorityRewriter<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while this.out.is_empty() {
            let mut space = [MaybeUninit::uninit(); 8 << 10];
            let mut read = ReadBuf::uninit(&mut space);
            ready!(Pin::new(&mut this.stream).poll_read(cx, &mut read))?;
            if read.filled().is_empty() {
                // An incomplete frame at the end of the stream.
                this.out = std::mem::take(&mut this.raw);
                break;
            }
            this.raw.extend_from_slice(read.filled());
            this.rewrite();
        }
        let n = this.out.len().min(buf.remaining());
        buf.put_slice(&this.out[..n]);
        this.out.advance(n);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AuthorityRewriter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tokio::io::AsyncReadExt;

    /// Returns the rewritten bytes; the input arrives in pieces of `piece` bytes.
    fn through(bytes: &[u8], piece: usize) -> Vec<u8> {
        struct Pieces<'a>(&'a [u8], usize);
        impl AsyncRead for Pieces<'_> {
            fn poll_read(
                mut self: Pin<&mut Self>,
                _: &mut Context<'_>,
                buf: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                let (now, later) = self.0.split_at(self.0.len().min(self.1).min(buf.remaining()));
                buf.put_slice(now);
                self.0 = later;
                Poll::Ready(Ok(()))
            }
        }
        let mut out = Vec::new();
        let mut stream = AuthorityRewriter::new(Pieces(bytes, piece));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(stream.read_to_end(&mut out)).unwrap();
        out
    }

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = &(payload.len() as u32).to_be_bytes()[1..];
        [length, &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    #[test]
    fn only_authority_values_are_replaced() {
        // `:method: POST` as indexed field, two authorities, and `a: b` as literal.
        let before = b"\x83\x41\x0dhttp://a:2379\x01\x03a:1\x40\x01a\x01b";
        let after = b"\x83\x41\x01e\x01\x01e\x40\x01a\x01b";
        let data = frame(0, 1, b"\x41\x03abc");
        for (flags, head, tail) in [
            (0x4, &b""[..], &b""[..]),
            (0x4 | PADDED, b"\x02", b"\0\0"),
            (0x4 | PRIORITY, b"\0\0\0\0\x10", b""),
        ] {
            let whole = |fields: &[u8]| {
                let headers = frame(HEADERS, flags, &[head, fields, tail].concat());
                [&PREFACE[..], &data, &headers, &data].concat()
            };
            for piece in [1, 7, 1000] {
                assert_eq!(through(&whole(before), piece), whole(after));
            }
        }
    }

    #[test]
    fn empty_authority_is_not_replaced() {
        let empty = frame(HEADERS, 4, b"\x41\0\x83");
        let whole = [&PREFACE[..], &empty].concat();
        assert_eq!(through(&whole, 1000), whole);
    }

    proptest! {
        /// Frames other than HEADERS are never changed, and no input grows.
        #[test]
        fn random_frames_pass_without_growing(
            frames in prop::collection::vec(
                (0u8..3, any::<u8>(), prop::collection::vec(any::<u8>(), 0..60)), 0..6),
            noise in prop::collection::vec(any::<u8>(), 0..30),
            piece in 1usize..50,
        ) {
            let mut bytes = PREFACE.to_vec();
            for (kind, flags, payload) in &frames {
                bytes.extend(frame(*kind, *flags, payload));
            }
            bytes.extend(&noise);
            let out = through(&bytes, piece);
            prop_assert!(out.len() <= bytes.len());
            if frames.iter().all(|(kind, ..)| *kind != HEADERS) && noise.len() < HEAD {
                prop_assert_eq!(out, bytes);
            }
        }
    }
}
