//! What the frames of one stream say, and which faults they allow.

use std::rc::Rc;

use shiguredo_http2::{ErrorCode, HeaderField};

use super::frames::{Content, Frame, error_name, field};
use super::grpc::{self, Messages, grpc_subject};
use crate::event::{Call, Event, Progress, Sender, Subject, Turn, Weight};
use crate::fault::{Fault, Opening};
use crate::http::{FIRST_ERROR, error_body, http_subject, request_line};

/// A part shows this many of its messages.
const MESSAGES_SHOWN: usize = 3;

pub(super) struct Stream {
    subject: Rc<Subject>,
    is_grpc: bool,
    /// That of the final head of its response.
    status: Option<u16>,
    /// By the [`Sender`].
    pub flows: [Flow; 2],
}

/// One direction of a stream.
#[derive(Default)]
pub(super) struct Flow {
    /// Its data, less the window updates for it.
    pub spent: i64,
    pub has_ended: bool,
    has_head: bool,
    messages: Messages,
    /// The number of writes with its data.
    writes: usize,
}

impl Flow {
    /// Returns the number of messages that have begun. Without gRPC, each write of data is a message.
    fn begun(&self, is_grpc: bool) -> usize {
        if is_grpc {
            self.messages.count() + usize::from(self.messages.is_within_one())
        } else {
            self.writes
        }
    }
}

/// The frames of one stream in one write.
pub(super) struct Part {
    pub id: u32,
    pub is_grpc: bool,
    subject: Rc<Subject>,
    sender: Sender,
    /// The start of its write.
    write_start: u64,
    /// Whether an earlier write has the start of its first frame.
    is_under_way: bool,
    /// Whether it follows the head of its direction, and if so, whether a message was incomplete then.
    pub follows_head: bool,
    follows_piece: bool,
    has_head: bool,
    /// The number of messages that have begun before it, and by its end.
    begun: [usize; 2],
    /// The number of bytes in its data.
    pub size: usize,
    /// By the [`Sender`], after this part.
    pub have_ended: [bool; 2],
    pub is_over: bool,
    /// Whether it has a window update for which the other side has been waiting.
    pub opens_window: bool,
    is_reset: bool,
    /// A request line, a status or a reset.
    headline: String,
    error: Option<String>,
    messages: Vec<String>,
    /// See [`grpc::Message::secrets`].
    pub secrets: String,
    /// Whether it ends a request that does not have exactly one message.
    ends_series: bool,
}

impl Stream {
    pub fn new(fields: &[HeaderField]) -> Self {
        let get = |name| field(fields, name).unwrap_or_default();
        let subject = grpc_subject(get("content-type"), get(":path"));
        Stream {
            is_grpc: subject.is_some(),
            subject: Rc::new(subject.unwrap_or_else(|| http_subject(get(":method"), get(":path")))),
            status: None,
            flows: Default::default(),
        }
    }

    /// Adds a head, data or a reset to `part`.
    pub fn read(&mut self, frame: &Frame, part: &mut Part) {
        part.is_under_way |= frame.start < part.write_start;
        let ends = match &frame.content {
            Content::Head { fields, ends } => {
                self.read_head(fields, part);
                *ends
            }
            Content::Data { data, charge, ends } => {
                self.read_data(data, *charge, part);
                *ends
            }
            Content::Reset(code) => {
                part.headline = format!("RST_STREAM {}", error_name(*code));
                let is_error =
                    *code != ErrorCode::NoError.as_u32() && part.sender == Sender::Server;
                part.error = is_error.then(|| part.headline.clone());
                (part.is_reset, part.is_over) = (true, true);
                false
            }
            _ => unreachable!("other frames concern the connection"),
        };
        let flow = &mut self.flows[part.sender as usize];
        flow.has_ended |= ends;
        part.begun[1] = flow.begun(self.is_grpc);
        part.is_over |= ends && part.sender == Sender::Server;
        part.ends_series |=
            ends && self.is_grpc && part.sender == Sender::Client && flow.messages.count() != 1;
        part.have_ended = self.flows.each_ref().map(|flow| flow.has_ended);
    }

    fn read_head(&mut self, fields: &[HeaderField], part: &mut Part) {
        let get = |name| field(fields, name).unwrap_or_default();
        let flow = &mut self.flows[part.sender as usize];
        let status = get(":status").parse::<u16>().ok();
        if !flow.has_head && !matches!(status, Some(..200)) {
            (flow.has_head, part.has_head) = (true, true);
            self.status = status;
        }
        if part.sender == Sender::Client {
            if !self.is_grpc && part.has_head && part.headline.is_empty() {
                part.headline = format!("{} HTTP/2", request_line(get(":method"), get(":path")));
            }
        } else if let Some(code) = field(fields, "grpc-status") {
            part.headline = grpc::status(code, get("grpc-message"));
            part.error = (code != "0").then(|| part.headline.clone());
        } else if let Some(status) = status.filter(|status| !self.is_grpc || *status != 200) {
            part.headline = format!("HTTP/2 {status}");
            part.error = (status >= FIRST_ERROR).then(|| part.headline.clone());
        }
    }

    fn read_data(&mut self, data: &[u8], charge: u32, part: &mut Part) {
        let flow = &mut self.flows[part.sender as usize];
        let is_first = flow.writes == 0;
        flow.writes += usize::from(part.size == 0 && !data.is_empty());
        flow.spent += i64::from(charge);
        part.size += data.len();
        if part.sender == Sender::Server && self.status >= Some(FIRST_ERROR) {
            part.messages.extend((is_first && !data.is_empty()).then(|| error_body(data)));
        } else if self.is_grpc {
            flow.messages.feed(data, |message| match part.messages.len() {
                ..MESSAGES_SHOWN => {
                    part.secrets += &message.secrets(&self.subject.name);
                    part.messages.push(message.text(&self.subject.name, part.sender));
                }
                MESSAGES_SHOWN => part.messages.push("…".to_owned()),
                _ => {}
            });
        }
    }
}

impl Part {
    pub fn new(id: u32, stream: &Stream, sender: Sender, write_start: u64) -> Self {
        let flow = &stream.flows[sender as usize];
        Part {
            id,
            is_grpc: stream.is_grpc,
            subject: stream.subject.clone(),
            sender,
            write_start,
            is_under_way: false,
            follows_head: flow.has_head,
            follows_piece: flow.messages.is_within_one(),
            has_head: false,
            begun: [flow.begun(stream.is_grpc); 2],
            size: 0,
            have_ended: stream.flows.each_ref().map(|flow| flow.has_ended),
            is_over: false,
            opens_window: false,
            is_reset: false,
            headline: String::new(),
            error: None,
            messages: Vec::new(),
            secrets: String::new(),
            ends_series: false,
        }
    }

    /// Returns whether it begins a request.
    pub fn opens(&self) -> bool {
        self.sender == Sender::Client && self.has_head
    }

    /// Returns whether it has a piece of the request or of the response.
    fn has_content(&self) -> bool {
        self.has_head || self.size > 0 || self.have_ended[self.sender as usize] && !self.is_aside()
    }

    fn is_aside(&self) -> bool {
        !self.has_head && self.size == 0 && (self.is_reset || self.opens_window && !self.is_over)
    }

    fn completes(&self) -> bool {
        !self.headline.is_empty() || !self.messages.is_empty() || self.ends_series
    }

    pub fn weight(&self) -> Weight {
        match () {
            () if self.completes() || self.opens_window || self.opens() && self.size > 0 => {
                Weight::Work
            }
            // Its message is in a later write, if the call has one.
            () if self.opens() => Weight::Probe,
            () => Weight::Routine,
        }
    }

    pub fn text(&self) -> String {
        let name = &self.subject.name;
        let is_plain_request = self.opens() && !self.is_grpc;
        let label = match self.sender {
            _ if is_plain_request => String::new(),
            Sender::Client => name.clone(),
            Sender::Server if self.is_grpc => format!("{}:", grpc::method_of(name)),
            Sender::Server => format!("{name}:"),
        };
        let mut words = vec![&*label, &self.headline];
        words.extend(self.messages.iter().map(String::as_str));
        words.extend((self.size > 0 && !self.completes()).then_some("(a part of a message)"));
        words.extend(self.ends_series.then_some("(end)"));
        words.extend(
            self.opens_window.then_some("(a window update, which the call has waited for)"),
        );
        words.retain(|word| !word.is_empty());
        words.join(" ")
    }

    pub fn topic(&self) -> String {
        let status = self.headline.split(':').next().filter(|_| !self.opens());
        format!("{} {}", status.unwrap_or_default(), self.subject.name).trim_start().to_owned()
    }

    pub fn event(&self, opening: Option<Opening>) -> Event {
        let turn = match self.sender {
            _ if self.is_aside() => Turn::Aside,
            Sender::Server => Turn::Reply,
            Sender::Client if self.opens() => Turn::Request(Subject::clone(&self.subject)),
            Sender::Client => Turn::Rest,
        };
        let [before, after] = self.begun.map(|count| count.max(1));
        let begun = (after - before) as u32 + u32::from(self.has_head);
        let progress = Progress {
            continues: self.follows_head
                && (begun == 0 || self.follows_piece || self.begun[0] == 0),
            begun,
            completes: self.completes() && !self.is_aside(),
        };
        let call = Call {
            stream: self.id,
            subject: self.subject.clone(),
            is_over: self.is_over,
            progress,
        };
        Event { call: Some(call), turn, errors: Vec::from_iter(self.error.clone()), opening }
    }

    /// `is_leaving` says that the connection has had a GOAWAY.
    pub fn faults(&self, is_leaving: bool) -> impl Iterator<Item = Fault> {
        let is_whole = self.has_content() && !self.is_under_way && !self.is_reset;
        let is_reply = is_whole && self.sender == Sender::Server;
        // After its head, a response can only fail in its trailers.
        let can_fail = !self.follows_head || self.is_grpc && !self.follows_piece;
        let has_news = self.opens() || self.weight() == Weight::Work;
        [
            (Fault::Refuse, is_whole && self.opens()),
            (Fault::Exclude, is_whole && self.opens() && !is_leaving),
            (Fault::Replace, is_reply && can_fail),
            (Fault::GoAway, is_whole && has_news && !is_leaving),
            (Fault::Reset, is_whole),
            (Fault::Cut, is_reply && self.size > 1),
            (Fault::HoldStream, is_reply || is_whole && self.size > 0),
            (Fault::HoldWindows, self.opens_window),
        ]
        .into_iter()
        .filter_map(|(fault, fits)| fits.then_some(fault))
    }

    pub fn describe(&self, fault: Fault, [client, server]: [&str; 2]) -> String {
        let (name, error) =
            (&self.subject.name, if self.is_grpc { "UNAVAILABLE" } else { "a 503" });
        let [from, to] =
            if self.sender == Sender::Client { [client, server] } else { [server, client] };
        match fault {
            Fault::Refuse => {
                format!("{client} gets {error}, and its {name} does not reach {server}")
            }
            Fault::Replace => {
                let own = self.headline.split(':').next().filter(|it| !it.is_empty());
                format!(
                    "{client} gets {error} in place of {} for {name}",
                    own.unwrap_or("the reply")
                )
            }
            Fault::GoAway => format!("{client} gets a graceful GOAWAY from {server}"),
            Fault::Exclude => {
                format!("{client} gets a GOAWAY from {server}, which ignores its {name}")
            }
            Fault::Reset if self.opens() => {
                format!("{client} gets REFUSED_STREAM, and its {name} does not reach {server}")
            }
            Fault::Reset => format!("{client} gets RST_STREAM in place of this message of {name}"),
            Fault::Cut => format!("{client} gets RST_STREAM within this reply to {name}"),
            Fault::HoldStream => format!("hold of the data of {name} from {from} to {to}"),
            Fault::HoldWindows => format!("hold of the window updates from {from} to {to}"),
            Fault::Cancel | Fault::EndSession => unreachable!("no stream allows them"),
        }
    }
}
