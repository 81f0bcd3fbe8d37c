//! Changes the frames of a connection in passing, as a server or a proxy could have sent them.
//!
//! The two programs keep their own flow control. Data that never arrives is credited back to its sender, and all header
//! blocks are encoded again, because the receiver's table lacks the entries of a block that is dropped or held.

use std::collections::{BTreeMap, BTreeSet};

use shiguredo_http2::{ErrorCode, HeaderField};

use super::frames::{Content, Frame, Reader, encode};
use super::stream::Part;
use crate::event::Sender::{self, Client, Server};
use crate::fault::{Edit, Fault};

/// The last stream of a GOAWAY that only announces the shutdown.
const ANY_STREAM: u32 = (1 << 31) - 1;
/// The data of the ping whose answer shows that the client has seen that GOAWAY.
const PING: [u8; 8] = *b"draining";

pub(super) struct Editor {
    /// By the [`Sender`].
    outlets: [Outlet; 2],
    /// The streams that a fault has ended.
    dropped: BTreeSet<u32>,
    /// The newest stream that the server has got.
    delivered: u32,
    farewell: Farewell,
}

/// What the receiver of one side gets.
#[derive(Default)]
struct Outlet {
    /// The bytes up to here have passed before the first fault.
    passed: u64,
    /// The bytes up to here have had their edits.
    settled: u64,
    /// What has to come before any added frame: the rest of a frame that has begun to pass, or a side's first frame.
    first: Vec<u8>,
    output: Vec<u8>,
    /// The frames that wait, by their stream. `None` stands for the window updates.
    holds: BTreeMap<Option<u32>, Vec<Frame>>,
    /// What the sender was given back since [`Editor::take_credit`].
    credit: i64,
}

#[derive(Clone, Copy, PartialEq)]
enum Farewell {
    None,
    /// The client has yet to answer the ping.
    Announced,
    /// The server gets no stream after this one.
    Final(u32),
    Closed,
}

impl Editor {
    pub fn new(passed: [u64; 2], delivered: u32) -> Self {
        let outlets = passed.map(|passed| Outlet { passed, settled: passed, ..Outlet::default() });
        Editor { outlets, dropped: BTreeSet::new(), delivered, farewell: Farewell::None }
    }

    pub fn is_leaving(&self) -> bool {
        self.farewell != Farewell::None
    }

    pub fn drops(&self, stream: u32) -> bool {
        match self.farewell {
            Farewell::Closed => true,
            Farewell::Final(last) if stream > last => true,
            _ => self.dropped.contains(&stream),
        }
    }

    /// Returns whether the two sides can disagree on the state of a stream.
    pub fn affects(&self, stream: u32) -> bool {
        self.drops(stream) || self.outlets.iter().any(|it| it.holds.contains_key(&Some(stream)))
    }

    /// Forwards the frames of a write, with a fault at one of its parts.
    pub fn forward_with(&mut self, fault: Fault, part: &Part, sender: Sender, frames: Vec<Frame>) {
        let mut frames = frames.into_iter().peekable();
        let is_before = |frame: &Frame| match fault {
            Fault::GoAway => true,
            Fault::HoldWindows => false,
            _ => frame.stream != part.id || matches!(frame.content, Content::Window(_)),
        };
        while let Some(frame) = frames.next_if(is_before) {
            self.forward(sender, frame);
        }
        match fault {
            Fault::Refuse | Fault::Replace => self.answer(part),
            Fault::Reset if part.opens() => self.reset(part, ErrorCode::RefusedStream),
            Fault::Reset => self.reset(part, ErrorCode::InternalError),
            Fault::Cut => {
                self.forward_half(part, &mut frames);
                self.reset(part, ErrorCode::InternalError);
            }
            // `Drain` of grpc-go does this. nginx sends only the final GOAWAY, which can exclude a call.
            Fault::GoAway => {
                self.go_away(ANY_STREAM);
                self.add(Server, 0, Content::Ping { data: PING, is_answer: false });
            }
            Fault::Exclude => self.go_away(self.delivered),
            Fault::HoldStream | Fault::HoldWindows => {
                let key = (fault == Fault::HoldStream).then_some(part.id);
                self.outlets[sender as usize].holds.entry(key).or_default();
            }
            Fault::Cancel | Fault::EndSession => unreachable!("no stream allows them"),
        }
        frames.for_each(|frame| self.forward(sender, frame));
    }

    /// Forwards frames until half of the part's data has passed.
    fn forward_half(&mut self, part: &Part, frames: &mut impl Iterator<Item = Frame>) {
        let mut left = part.size / 2;
        for frame in frames {
            match &frame.content {
                Content::Data { data, charge, .. } if frame.stream == part.id => {
                    if data.len() >= left {
                        let (data, charge) = (data[..left].to_vec(), *charge - left as u32);
                        self.add(Server, part.id, Content::Data { data, charge, ends: false });
                        return self.give_back(Server, charge);
                    }
                    left -= data.len();
                }
                _ => {}
            }
            self.forward(Server, frame);
        }
    }

    /// Answers as Envoy does if it cannot reach its server. After a head, only a server such as grpc-go sends a status.
    fn answer(&mut self, part: &Part) {
        let field = HeaderField::from_static;
        let mut fields = match part.is_grpc {
            true if part.follows_head && !part.opens() => Vec::new(),
            true => vec![field(b":status", b"200"), field(b"content-type", b"application/grpc")],
            false => vec![field(b":status", b"503")],
        };
        if part.is_grpc {
            fields.extend([field(b"grpc-status", b"14"), field(b"grpc-message", b"unavailable")]);
        }
        self.add(Server, part.id, Content::Head { fields, ends: true });
        if !part.have_ended[Client as usize] {
            self.add(Server, part.id, Content::Reset(ErrorCode::NoError.as_u32()));
        }
        self.abandon(part);
    }

    fn reset(&mut self, part: &Part, code: ErrorCode) {
        self.add(Server, part.id, Content::Reset(code.as_u32()));
        self.abandon(part);
    }

    /// Ends a stream for the server, and drops its further frames.
    fn abandon(&mut self, part: &Part) {
        if !part.opens() && part.have_ended != [true; 2] {
            self.add(Client, part.id, Content::Reset(ErrorCode::Cancel.as_u32()));
        }
        self.dropped.insert(part.id);
    }

    fn go_away(&mut self, last: u32) {
        self.farewell =
            if last == ANY_STREAM { Farewell::Announced } else { Farewell::Final(last) };
        let code = ErrorCode::NoError.as_u32();
        self.add(Server, 0, Content::GoAway { last, code, reason: Vec::new() });
    }

    fn add(&mut self, sender: Sender, stream: u32, content: Content) {
        encode(stream, content, &mut self.outlets[sender as usize].output);
    }

    fn give_back(&mut self, sender: Sender, charge: u32) {
        if charge > 0 {
            self.outlets[sender as usize].credit += i64::from(charge);
            self.add(sender.other(), 0, Content::Window(charge));
        }
    }

    fn discard(&mut self, sender: Sender, frame: &Frame) {
        if let Content::Data { charge, .. } = frame.content {
            self.give_back(sender, charge);
        }
    }

    pub fn forward(&mut self, sender: Sender, frame: Frame) {
        let (stream, is_dropped) = (frame.stream, frame.stream != 0 && self.drops(frame.stream));
        let is_head = matches!(frame.content, Content::Head { .. });
        let outlet = &mut self.outlets[sender as usize];
        let is_under_way = frame.start < outlet.passed;
        // A server rejects a stream that begins after a newer one, so no hold keeps back the head of a request.
        let opens = sender == Client && is_head && stream > self.delivered;
        if opens && (is_under_way || !is_dropped) {
            self.delivered = stream;
        }
        let key = (!matches!(frame.content, Content::Window(_))).then_some(stream);
        if is_under_way || frame.start == 0 {
            outlet.first.extend(&frame.bytes[outlet.passed.saturating_sub(frame.start) as usize..]);
        } else if is_dropped {
            self.discard(sender, &frame);
        } else if !opens && let Some(held) = outlet.holds.get_mut(&key) {
            held.push(frame);
        } else {
            self.pass(sender, frame);
        }
    }

    fn pass(&mut self, sender: Sender, Frame { stream, content, bytes, .. }: Frame) {
        match (content, self.farewell) {
            (head @ Content::Head { .. }, _) => return self.add(sender, stream, head),
            (Content::Ping { data: PING, is_answer: true }, farewell) if sender == Client => {
                if farewell == Farewell::Announced {
                    self.go_away(self.delivered);
                }
                return;
            }
            // A later GOAWAY must not raise the last stream.
            (Content::GoAway { last, code, reason }, Farewell::Final(own)) if sender == Server => {
                return self.add(Server, 0, Content::GoAway { last: last.min(own), code, reason });
            }
            (Content::GoAway { last, .. }, Farewell::Announced)
                if sender == Server && last != ANY_STREAM =>
            {
                self.farewell = Farewell::Final(last);
            }
            // The receiver of the held frames has given up, so a proxy would not send them.
            (Content::Reset(_), _) => {
                let held = self.outlets[sender.other() as usize].holds.remove(&Some(stream));
                self.dropped.extend(held.is_some().then_some(stream));
                held.iter().flatten().for_each(|frame| self.discard(sender.other(), frame));
            }
            _ => {}
        }
        self.outlets[sender as usize].output.extend(bytes);
    }

    pub fn release(&mut self, sender: Sender, key: Option<u32>) {
        let held = self.outlets[sender as usize].holds.remove(&key);
        held.into_iter().flatten().for_each(|frame| self.forward(sender, frame));
    }

    pub fn take_credit(&mut self, sender: Sender) -> i64 {
        std::mem::take(&mut self.outlets[sender as usize].credit)
    }

    /// Returns what the receiver gets in place of the sender's new bytes. `is_idle` says that no stream is open.
    pub fn take_edit(&mut self, sender: Sender, reader: &Reader, is_idle: bool) -> Option<Edit> {
        let is_held = self.outlets.iter().any(|it| it.holds.keys().any(Option::is_some));
        let outlet = &mut self.outlets[sender as usize];
        let part = std::mem::replace(&mut outlet.settled, reader.written())..reader.written();
        let mut bytes = std::mem::take(&mut outlet.first);
        let is_between_frames = reader.position() >= outlet.passed.max(1);
        if is_between_frames {
            bytes.append(&mut outlet.output);
        }
        let is_drained = is_idle && !is_held && matches!(self.farewell, Farewell::Final(_));
        let is_last = sender == Server && is_between_frames && is_drained;
        if is_last {
            self.farewell = Farewell::Closed;
        }
        (is_last || !part.is_empty() || !bytes.is_empty()).then_some(Edit::Replace {
            sender,
            part,
            bytes,
            is_last,
        })
    }
}
