//! Turns the bytes of one side into frames, and encodes the frames that a fault adds or changes.

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use bytes::{Bytes, BytesMut};
use shiguredo_http2::frame::decoder::decode_header;
use shiguredo_http2::{
    self as codec, ContinuationFrame, DataFrame, ErrorCode, FRAME_HEADER_SIZE, FrameDecoder,
    FrameEncoder, GoawayFrame, HeaderField, HeadersFrame, HpackDecoder, HpackEncoder, LastStreamId,
    NonZeroStreamId, PingFrame, RstStreamFrame, Setting, WindowIncrement, WindowUpdateFrame,
};

use crate::decoder::Opacity;
use crate::event::Sender;

/// The first bytes of a client of HTTP/2.
pub(super) const PREFACE: &[u8] = codec::CONNECTION_PREFACE;
/// The limit on a header block, before and after decoding.
const HEAD_MAX: usize = 1 << 20;
/// A table that is larger than the sender's only keeps entries to which nothing refers, so one size fits all.
const TABLE_MAX: usize = 64 << 10;
/// Every receiver accepts frames of this size.
const PAYLOAD_MAX: usize = 16 << 10;

/// A header block is one frame here, with all its continuations.
pub(super) struct Frame {
    pub stream: u32,
    pub content: Content,
    /// Its position among the sender's bytes.
    pub start: u64,
    pub bytes: Bytes,
}

pub(super) enum Content {
    Head {
        fields: Vec<HeaderField>,
        ends: bool,
    },
    /// `charge` is what it takes from the windows, which includes its padding.
    Data {
        data: Vec<u8>,
        charge: u32,
        ends: bool,
    },
    Reset(u32),
    Window(u32),
    Settings {
        window: Option<u32>,
        streams_max: Option<u32>,
    },
    /// That of settings.
    Acknowledgement,
    Ping {
        data: [u8; 8],
        is_answer: bool,
    },
    GoAway {
        last: u32,
        code: u32,
        reason: Vec<u8>,
    },
    /// The client's preface, a priority or an extension.
    Other,
}

pub(super) struct Reader {
    /// The start of an incomplete frame.
    buffer: BytesMut,
    /// The position of that start.
    position: u64,
    /// A header block that awaits a continuation, and the size of its frames in the buffer.
    block: Option<(HeadersFrame, usize)>,
    table: HpackDecoder,
}

impl Default for Reader {
    fn default() -> Self {
        let mut table = HpackDecoder::new(TABLE_MAX);
        table.set_max_header_list_size(Some(HEAD_MAX));
        Reader { buffer: BytesMut::new(), position: 0, block: None, table }
    }
}

impl Reader {
    /// Returns the end of its last complete frame.
    pub fn position(&self) -> u64 {
        self.position
    }

    pub fn written(&self) -> u64 {
        self.position + self.buffer.len() as u64
    }

    /// Returns the frames that end in these bytes.
    pub fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Vec<Frame>, Opacity> {
        self.buffer.extend_from_slice(bytes);
        let mut frames = Vec::new();
        if sender == Sender::Client && self.position == 0 {
            match self.buffer.get(..PREFACE.len()) {
                None => return Ok(frames),
                Some(PREFACE) => frames.push(self.take(PREFACE.len(), 0, Content::Other)),
                Some(_) => return Err(Opacity::Malformed),
            }
        }
        loop {
            let start = self.block.as_ref().map_or(0, |(_, size)| *size);
            let rest = &self.buffer[start..];
            let Some(header) = rest.get(..FRAME_HEADER_SIZE) else { return Ok(frames) };
            let header = decode_header(header).map_err(|_| Opacity::Malformed)?;
            let Some(bytes) = rest.get(..FRAME_HEADER_SIZE + header.length as usize) else {
                return Ok(frames);
            };
            let (mut decoder, end) = (FrameDecoder::new(header.length), start + bytes.len());
            decoder.feed(bytes);
            let frame = decoder.decode().ok().flatten().ok_or(Opacity::Malformed)?;
            if let Some(content) = self.convert(frame, header.length, end)? {
                frames.push(self.take(end, header.stream_id, content));
            }
        }
    }

    fn take(&mut self, size: usize, stream: u32, content: Content) -> Frame {
        let start = self.position;
        self.position += size as u64;
        Frame { stream, content, start, bytes: self.buffer.split_to(size).freeze() }
    }

    /// Returns `None` within a header block. `end` is the frame's end in the buffer.
    fn convert(
        &mut self,
        frame: codec::Frame,
        length: u32,
        end: usize,
    ) -> Result<Option<Content>, Opacity> {
        use codec::Frame::*;
        Ok(Some(match (frame, self.block.take()) {
            (Headers(block), None) => return self.decode_block(block, end),
            (Continuation(next), Some((mut block, _))) if next.stream_id == block.stream_id => {
                block.header_block_fragment.extend(next.header_block_fragment);
                return self.decode_block(block.with_end_headers(next.end_headers), end);
            }
            // A pushed request changes the table too, but the library does not return its fields.
            (Continuation(_) | PushPromise { .. }, _) | (_, Some(_)) => {
                return Err(Opacity::Malformed);
            }
            (Data(it), _) => Content::Data { data: it.data, charge: length, ends: it.end_stream },
            (RstStream(it), _) => Content::Reset(it.error_code),
            (WindowUpdate(it), _) => Content::Window(it.window_size_increment.as_u32()),
            (Settings(it), _) if it.is_ack() => Content::Acknowledgement,
            (Settings(it), _) => {
                let (mut window, mut streams_max) = (None, None);
                for setting in it.settings() {
                    match setting {
                        Setting::InitialWindowSize(size) => window = Some(size.get()),
                        Setting::MaxConcurrentStreams(count) => streams_max = Some(*count),
                        _ => {}
                    }
                }
                Content::Settings { window, streams_max }
            }
            (Ping(it), _) => Content::Ping { data: it.opaque_data, is_answer: it.ack },
            (Goaway(GoawayFrame { last_stream_id, error_code: code, debug_data: reason }), _) => {
                Content::GoAway { last: last_stream_id.get(), code, reason }
            }
            (Priority(_) | PriorityUpdate(_) | Unknown { .. }, _) => Content::Other,
        }))
    }

    fn decode_block(
        &mut self,
        block: HeadersFrame,
        end: usize,
    ) -> Result<Option<Content>, Opacity> {
        if end > HEAD_MAX {
            return Err(Opacity::Malformed);
        } else if !block.end_headers {
            self.block = Some((block, end));
            return Ok(None);
        }
        let fields =
            self.table.decode(&block.header_block_fragment).map_err(|_| Opacity::Malformed)?;
        Ok(Some(Content::Head { fields, ends: block.end_stream }))
    }
}

impl Frame {
    /// Returns its fields as the lines of HTTP/1, if it has any.
    pub fn head_text(&self) -> String {
        let Content::Head { fields, .. } = &self.content else { return String::new() };
        let line = |name: &[u8], value: &[u8]| [name, b": ", value, b"\r\n"].concat();
        let lines = fields.iter().map(|it| line(it.name(), it.value()));
        // The programs know gRPC's binary metadata only in its decoded form.
        let binary = fields.iter().filter_map(|it| {
            let name = it.name().strip_suffix(b"-bin")?;
            let encoded = it.value().split(|byte| *byte == b'=').next()?;
            Some(line(name, &BASE64_STANDARD_NO_PAD.decode(encoded).ok()?))
        });
        String::from_utf8_lossy(&Vec::from_iter(lines.chain(binary)).concat()).into_owned()
    }
}

pub(super) fn field<'a>(fields: &'a [HeaderField], name: &str) -> Option<&'a str> {
    str::from_utf8(fields.iter().find(|it| it.name() == name.as_bytes())?.value()).ok()
}

pub(super) fn error_name(code: u32) -> String {
    ErrorCode::from_u32(code).to_string()
}

/// Appends a frame. A header block neither uses nor changes the receiver's table, so it can be dropped or overtaken.
pub(super) fn encode(stream: u32, content: Content, output: &mut Vec<u8>) {
    use codec::Frame::*;
    let id = || NonZeroStreamId::new(stream).expect("this frame belongs to a stream");
    let frames = match content {
        Content::Head { fields, ends } => {
            let (mut encoder, mut block) = (HpackEncoder::new(0), Vec::new());
            // The receiver may have lowered its limit, and then waits for such an update.
            encoder.encode_size_update(&mut block, 0);
            for field in fields {
                encoder.encode_header(&mut block, field.name(), field.value(), false);
            }
            let count = block.len().div_ceil(PAYLOAD_MAX);
            let frame = |(number, piece): (usize, &[u8])| {
                let (piece, is_last) = (piece.to_vec(), number == count);
                if number > 1 {
                    return Continuation(
                        ContinuationFrame::new(id(), piece).with_end_headers(is_last),
                    );
                }
                Headers(
                    HeadersFrame::new(id(), piece).with_end_stream(ends).with_end_headers(is_last),
                )
            };
            (1..).zip(block.chunks(PAYLOAD_MAX)).map(frame).collect()
        }
        Content::Data { data, ends, .. } => {
            vec![Data(DataFrame::new(id(), data).with_end_stream(ends))]
        }
        Content::Reset(code) => vec![RstStream(RstStreamFrame::new(id(), code))],
        Content::Window(increment) => {
            assert_eq!(stream, 0, "a fault gives credit only to the connection");
            let increment = WindowIncrement::new(increment).expect("it is the size of a frame");
            vec![WindowUpdate(WindowUpdateFrame::for_connection(increment))]
        }
        Content::Ping { data, is_answer } => {
            vec![Ping(PingFrame { ack: is_answer, opaque_data: data })]
        }
        Content::GoAway { last, code, reason } => {
            let last = LastStreamId::new(last).expect("it has 31 bits");
            vec![Goaway(GoawayFrame::new(last, code).with_debug_data(reason))]
        }
        Content::Settings { .. } | Content::Acknowledgement | Content::Other => {
            unreachable!("no fault changes these")
        }
    };
    let mut encoder = FrameEncoder::new();
    frames.iter().for_each(|frame| encoder.encode(frame).expect("it is valid"));
    output.extend(encoder.buffer());
}
