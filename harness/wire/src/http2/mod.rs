//! HTTP/2 without TLS, and gRPC on top of it.
//!
//! | module | content |
//! |---|---|
//! | `frames` | turns bytes into frames, and back |
//! | `stream` | what the frames of one stream say, and which faults they allow |
//! | `grpc`, `protobuf`, `etcd` | messages and statuses |
//! | `editor` | the faults |

mod editor;
mod etcd;
mod frames;
mod grpc;
mod protobuf;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use self::editor::Editor;
use self::frames::{Content, Frame, PREFACE, Reader, error_name};
pub use self::grpc::grpc_subject;
use self::stream::{Part, Stream};
use crate::decoder::{Opacity, Protocol};
use crate::event::{Decoded, Reading, Sender, Weight};
use crate::fault::{Edit, Fault, Injection, Opening};
use crate::text::{printable, shorten};

const TEXT_MAX: usize = 200;
/// The limit on open streams. Servers allow a few hundred.
const STREAMS_MAX: usize = 100_000;
/// That of a connection and of a stream, until the receiver changes it.
const FIRST_WINDOW: i64 = 65_535;

pub(crate) fn starts(sender: Sender, bytes: &[u8]) -> bool {
    match sender {
        Sender::Client => bytes.len() > 4 && PREFACE.starts_with(&bytes[..bytes.len().min(24)]),
        // The header of a `SETTINGS` frame. Each setting has six bytes.
        Sender::Server => matches!(*bytes, [0, 0, size, 4, 0, 0, 0, 0, 0, ..] if size % 6 == 0),
    }
}

#[derive(Default)]
pub(crate) struct Session {
    /// By the [`Sender`].
    sides: [Side; 2],
    /// Those that have neither a complete response nor a reset.
    streams: BTreeMap<u32, Stream>,
    /// The newest stream, and the newest one before the latest write.
    newest: u32,
    newest_before: u32,
    /// The limit that the server has set on open streams.
    streams_max: Option<u32>,
    has_server_left: bool,
    /// `None` after the frames of the latest write have gone their way.
    latest: Option<Write>,
    /// From the first fault on, all frames pass through it.
    editor: Option<Box<Editor>>,
}

#[derive(Default)]
struct Side {
    reader: Reader,
    /// The data that it has sent, less the window updates that it has got for the connection.
    spent: i64,
    /// The window of its streams, less [`FIRST_WINDOW`].
    extra_window: i64,
    /// The stream of its latest data.
    last_stream: u32,
}

struct Write {
    sender: Sender,
    bytes: Range<u64>,
    /// Those that end in it.
    frames: Vec<Frame>,
    parts: Vec<Part>,
}

/// What a write says about the connection as a whole.
type Note = (Weight, String);

impl Protocol for Session {
    fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Reading, Opacity> {
        let reader = &mut self.sides[sender as usize].reader;
        let (start, frames) = (reader.written(), reader.feed(sender, bytes)?);
        let bytes = start..start + bytes.len() as u64;
        self.newest_before = self.newest;
        let (mut write, mut notes) =
            (Write { sender, bytes, frames: Vec::new(), parts: Vec::new() }, Vec::new());
        for frame in &frames {
            notes.extend(self.read(frame, &mut write));
        }
        if self.streams.len() > STREAMS_MAX {
            return Err(Opacity::Malformed);
        }
        write.frames = frames;
        let reading = self.reading(&write, notes);
        self.latest = Some(write);
        Ok(reading)
    }

    fn inject(&mut self, fault: Fault, at: Opening, names: [&str; 2]) -> Injection {
        let is_meant = |write: &mut Write| (write.sender, write.bytes.end) == (at.sender, at.end);
        let Some(write) = self.latest.take_if(is_meant) else { return Injection::too_late() };
        let part = write.parts.iter().find(|it| it.id == at.stream).expect("it has had an event");
        let editor = self.editor.get_or_insert_with(|| {
            let mut passed = self.sides.each_ref().map(|side| side.reader.written());
            passed[write.sender as usize] = write.bytes.start;
            Box::new(Editor::new(passed, self.newest_before))
        });
        editor.forward_with(fault, part, write.sender, write.frames);
        Injection { text: part.describe(fault, names), edits: self.settle() }
    }

    fn release(&mut self, fault: Fault, at: Opening) {
        if let Some(editor) = &mut self.editor {
            editor.release(at.sender, (fault == Fault::HoldStream).then_some(at.stream));
        }
    }

    fn settle(&mut self) -> Vec<Edit> {
        let Some(editor) = &mut self.editor else { return Vec::new() };
        if let Some(Write { sender, frames, .. }) = self.latest.take() {
            frames.into_iter().for_each(|frame| editor.forward(sender, frame));
        }
        self.streams.retain(|id, _| !editor.drops(*id));
        let mut edits = Vec::new();
        for sender in [Sender::Client, Sender::Server] {
            let side = &mut self.sides[sender as usize];
            side.spent -= editor.take_credit(sender);
            edits.extend(editor.take_edit(sender, &side.reader, self.streams.is_empty()));
        }
        edits
    }
}

impl Session {
    fn read(&mut self, frame: &Frame, write: &mut Write) -> Option<Note> {
        let (sender, id) = (write.sender, frame.stream);
        let note = |weight, text: &str| Some((weight, text.to_owned()));
        match &frame.content {
            Content::Head { fields, .. } if sender == Sender::Client && id > self.newest => {
                self.newest = id;
                self.streams.insert(id, Stream::new(fields));
            }
            Content::Data { charge, .. } => {
                let side = &mut self.sides[sender as usize];
                (side.spent, side.last_stream) = (side.spent + i64::from(*charge), id);
            }
            Content::Head { .. } | Content::Reset(_) => {}
            Content::Window(increment) => {
                self.widen(id, i64::from(*increment), write);
                return note(Weight::Routine, "window update");
            }
            Content::Settings { window, streams_max } => {
                if let Some(window) = window {
                    self.sides[sender.other() as usize].extra_window =
                        i64::from(*window) - FIRST_WINDOW;
                }
                return Some(self.limit_streams(streams_max.filter(|_| sender == Sender::Server)));
            }
            Content::Ping { is_answer: false, .. } => return note(Weight::Probe, "PING"),
            Content::Ping { .. } | Content::Acknowledgement => {
                return note(Weight::Routine, "acknowledgement");
            }
            Content::GoAway { code, reason, .. } => {
                self.has_server_left |= sender == Sender::Server;
                // Many clients say goodbye.
                let is_news = sender == Sender::Server || *code != 0;
                let text = format!("GOAWAY {} {}", error_name(*code), printable(reason));
                return note(if is_news { Weight::Work } else { Weight::Routine }, text.trim_end());
            }
            Content::Other => return None,
        }
        let Some(stream) = self.streams.get_mut(&id) else {
            return note(Weight::Routine, "the rest of a closed stream");
        };
        let part = write.part(id, stream);
        stream.read(frame, part);
        if part.is_over {
            self.streams.remove(&id);
        }
        None
    }

    /// Applies a window update. It is an event of the stream that has been waiting for it, if there is one.
    fn widen(&mut self, id: u32, increment: i64, write: &mut Write) {
        let waiter = write.sender.other();
        let side = &mut self.sides[waiter as usize];
        let was_closed = id == 0 && side.spent >= FIRST_WINDOW;
        side.spent -= if id == 0 { increment } else { 0 };
        let waiting = if id == 0 { side.last_stream } else { id };
        let Some(stream) = self.streams.get_mut(&waiting) else { return };
        let flow = &mut stream.flows[waiter as usize];
        let was_closed = was_closed || id != 0 && flow.spent >= FIRST_WINDOW + side.extra_window;
        flow.spent -= if id == 0 { 0 } else { increment };
        if was_closed && !flow.has_ended {
            write.part(waiting, stream).opens_window = true;
        }
    }

    fn limit_streams(&mut self, new: Option<u32>) -> Note {
        let is_full = self.streams_max.is_some_and(|max| self.streams.len() >= max as usize);
        self.streams_max = new.or(self.streams_max);
        match new {
            Some(max) if is_full || max == 0 => (Weight::Work, format!("SETTINGS: {max} streams")),
            _ => (Weight::Probe, "SETTINGS".to_owned()),
        }
    }

    fn reading(&self, write: &Write, notes: Vec<Note>) -> Reading {
        let of_parts = write.parts.iter().map(|part| (part.weight(), part.text(), part.topic()));
        let mut lines = Vec::from_iter(of_parts);
        lines.extend(notes.into_iter().map(|(weight, text)| (weight, text.clone(), text)));
        let weight = lines.iter().map(|line| line.0).min().unwrap_or(Weight::Routine);
        lines.retain(|line| line.0 == weight);
        lines.dedup_by(|next, line| weight != Weight::Work && next == line);
        let (texts, topics): (Vec<_>, Vec<_>) = lines.into_iter().map(|it| (it.1, it.2)).unzip();
        let text = shorten(&texts.join("; "), TEXT_MAX);

        let editor = self.editor.as_deref();
        let is_leaving = self.has_server_left || editor.is_some_and(Editor::is_leaving);
        let event = |part: &Part| {
            let is_free = editor.is_none_or(|editor| !editor.affects(part.id));
            let opening = Opening::new(write.sender, part.faults(is_leaving));
            part.event(is_free.then(|| opening.at(part.id, write.bytes.clone())))
        };
        let secrets = write.parts.iter().map(|part| part.secrets.clone());
        Reading {
            decoded: Some(Decoded { text, topic: topics.join("; "), weight, ..Decoded::default() }),
            events: write.parts.iter().map(event).collect(),
            heads: write.frames.iter().map(Frame::head_text).chain(secrets).collect(),
        }
    }
}

impl Write {
    fn part(&mut self, id: u32, stream: &Stream) -> &mut Part {
        match self.parts.iter().rposition(|part| part.id == id) {
            Some(index) => &mut self.parts[index],
            None => self.parts.push_mut(Part::new(id, stream, self.sender, self.bytes.start)),
        }
    }
}
