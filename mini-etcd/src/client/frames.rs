//! Parses the two server frames that the stream quota needs: SETTINGS and GOAWAY.
//!
//! hyper does not expose them, so they are parsed from the received bytes ([`super::frame_tap`]).
//! Other frames are skipped by their length. The input is untrusted: parsing never fails, and
//! frames that RFC 9113 does not allow are skipped (hyper closes such a connection).

/// The size of a frame header (RFC 9113, section 4.1): length 24, type 8, flags 8, reserved 1,
/// stream 31 bits.
const HEADER: usize = 9;
const SETTINGS: u8 = 0x4;
const GOAWAY: u8 = 0x7;
const ACK: u8 = 0x1;
const MAX_CONCURRENT_STREAMS: u16 = 0x3;
/// The maximum payload without a larger setting of the client (RFC 9113, section 6.5.2).
const MAX_PAYLOAD: usize = 16_384;

/// A frame from the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerFrame {
    /// SETTINGS, with the stream limit if there is one.
    Settings { max_concurrent_streams: Option<u32> },
    /// GOAWAY, with the last stream that the server processes.
    GoAway { last_stream: u32 },
}

/// Parses frames from a byte stream in arbitrary pieces.
#[derive(Default)]
pub(super) struct Frames {
    header: Vec<u8>,
    /// The received payload of a frame to parse.
    payload: Vec<u8>,
    /// The remaining bytes of the payload, and whether to parse it.
    left: usize,
    keep: bool,
}

impl Frames {
    /// Parses the next piece and calls `seen` for each frame.
    pub fn feed(&mut self, mut bytes: &[u8], mut seen: impl FnMut(ServerFrame)) {
        while !bytes.is_empty() {
            if self.header.len() < HEADER {
                let (now, rest) = bytes.split_at(bytes.len().min(HEADER - self.header.len()));
                self.header.extend_from_slice(now);
                bytes = rest;
                if self.header.len() < HEADER {
                    return;
                }
                self.begin();
            } else {
                let (now, rest) = bytes.split_at(bytes.len().min(self.left));
                if self.keep {
                    self.payload.extend_from_slice(now);
                }
                self.left -= now.len();
                bytes = rest;
            }
            if self.left == 0 {
                if self.keep
                    && let Some(what) = read(self.header[3], &self.payload)
                {
                    seen(what);
                }
                self.header.clear();
                self.payload.clear();
            }
        }
    }

    fn begin(&mut self) {
        let [a, b, c, kind, flags, ..] = self.header[..] else { return };
        self.left = u32::from_be_bytes([0, a, b, c]) as usize;
        self.keep =
            self.left <= MAX_PAYLOAD && (kind == GOAWAY || kind == SETTINGS && flags & ACK == 0);
    }
}

fn read(kind: u8, payload: &[u8]) -> Option<ServerFrame> {
    if kind == GOAWAY {
        let last = payload.first_chunk::<4>()?;
        return Some(ServerFrame::GoAway { last_stream: u32::from_be_bytes(*last) & 0x7fff_ffff });
    }
    let (settings, _) = payload.as_chunks::<6>();
    let max_concurrent_streams = settings
        .iter()
        .filter(|setting| setting[..2] == MAX_CONCURRENT_STREAMS.to_be_bytes())
        .map(|setting| u32::from_be_bytes([setting[2], setting[3], setting[4], setting[5]]))
        .next_back();
    Some(ServerFrame::Settings { max_concurrent_streams })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        let mut frame = vec![length[1], length[2], length[3], kind, flags, 0, 0, 0, 0];
        frame.extend_from_slice(payload);
        frame
    }

    fn setting(id: u16, value: u32) -> Vec<u8> {
        [&id.to_be_bytes()[..], &value.to_be_bytes()[..]].concat()
    }

    fn feed_all<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Vec<ServerFrame> {
        let (mut frames, mut seen) = (Frames::default(), Vec::new());
        for piece in pieces {
            frames.feed(piece, |what| seen.push(what));
        }
        seen
    }

    #[test]
    fn acknowledgements_and_other_frames_are_skipped() {
        let bytes = [
            frame(0, 0, &setting(3, 1)),
            frame(SETTINGS, ACK, &[]),
            frame(SETTINGS, 0, &[]),
            frame(SETTINGS, 0, &[setting(4, 9), setting(3, 250)].concat()),
            frame(8, 0, &[0; 4]),
            frame(GOAWAY, 0, &[0x80, 0, 0, 5, 0, 0, 0, 0, b'b', b'y', b'e']),
        ]
        .concat();
        let expected = [
            ServerFrame::Settings { max_concurrent_streams: None },
            ServerFrame::Settings { max_concurrent_streams: Some(250) },
            ServerFrame::GoAway { last_stream: 5 },
        ];
        assert_eq!(feed_all([&bytes[..]]), expected);
    }

    #[test]
    fn oversized_frame_is_skipped() {
        let bytes = [frame(SETTINGS, 0, &vec![0; 20_000]), frame(SETTINGS, 0, &[])].concat();
        assert_eq!(
            feed_all([&bytes[..]]),
            [ServerFrame::Settings { max_concurrent_streams: None }]
        );
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(
            pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..64), 0..64)
        ) {
            feed_all(pieces.iter().map(|piece| &piece[..]));
        }

        #[test]
        fn stream_limit_is_found_for_any_piece_size(
            before in prop::collection::vec((0u8..12, prop::collection::vec(any::<u8>(), 0..40)), 0..8),
            limit in any::<u32>(),
            size in 1usize..50,
        ) {
            let mut bytes = Vec::new();
            for (kind, payload) in before.iter().filter(|(kind, _)| ![SETTINGS, GOAWAY].contains(kind)) {
                bytes.extend(frame(*kind, 0, payload));
            }
            bytes.extend(frame(SETTINGS, 0, &setting(3, limit)));
            let seen = feed_all(bytes.chunks(size));
            prop_assert_eq!(seen, [ServerFrame::Settings { max_concurrent_streams: Some(limit) }]);
        }
    }
}
