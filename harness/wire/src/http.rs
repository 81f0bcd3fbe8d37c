//! HTTP/1. A head starts a write, so bodies need no framing.

use crate::decoder::{Opacity, Protocol};
use crate::event::{Decoded, Event, Reading, Sender, Subject, Turn};
use crate::fault::{Edit, Fault, Injection, Opening};
use crate::text::{head, readable_text, shorten, show, without_ids};

/// What a proxy answers when it cannot reach its server, or has lost it.
const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
const SWITCHING_PROTOCOLS: u16 = 101;
pub(crate) const FIRST_ERROR: u16 = 400;
const HEAD_END: &[u8; 4] = b"\r\n\r\n";
const TARGET_MAX: usize = 80;
const BODY_MAX: usize = 120;
/// Most heads are shorter.
const SCANNED_BYTES: usize = 4096;

#[derive(Default)]
pub(crate) struct Connection {
    unanswered: usize,
    /// Whether the server's last write was the head of an error, without its body.
    owes_error_body: bool,
}

pub(crate) fn starts(sender: Sender, bytes: &[u8]) -> bool {
    sender == Sender::Client && request(bytes).is_some()
}

impl Protocol for Connection {
    fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Reading, Opacity> {
        let (decoded, turn, fault) = match sender {
            Sender::Client => self.read_request(bytes),
            Sender::Server => self.read_response(bytes)?,
        };
        let start = &bytes[..bytes.len().min(SCANNED_BYTES)];
        let heads = fault.map_or_default(|_| String::from_utf8_lossy(start).into_owned());
        let opening = fault.map(|fault| Opening::new(sender, [fault]));
        Ok(Reading { decoded, events: vec![Event { opening, ..turn.into() }], heads })
    }

    fn inject(&mut self, fault: Fault, _: Opening, [client, server]: [&str; 2]) -> Injection {
        let text = match fault {
            Fault::Refuse => {
                format!("{client} gets a 503, and its request does not reach {server}")
            }
            _ => format!("{client} gets a 503 in place of this response of {server}"),
        };
        Injection { edits: vec![Edit::AnswerAndClose(UNAVAILABLE)], text }
    }
}

/// A write, with the fault that it allows if no other request is under way.
type Message = (Option<Decoded>, Turn, Option<Fault>);

impl Connection {
    fn read_request(&mut self, bytes: &[u8]) -> Message {
        let Some((method, target, version)) = request(bytes) else {
            return (None, Turn::Rest, None);
        };
        self.unanswered += 1;
        let decoded = Decoded {
            text: format!("{} HTTP/1.{version}", request_line(method, target)),
            topic: format!("{method} {}", path_of(target)),
            ..Decoded::default()
        };
        let fault = (self.unanswered == 1).then_some(Fault::Refuse);
        (Some(decoded), Turn::Request(http_subject(method, target)), fault)
    }

    fn read_response(&mut self, bytes: &[u8]) -> Result<Message, Opacity> {
        let mut response = httparse::Response::new(&mut []);
        // Without room for headers it stops after the first line, which is all that we need.
        _ = response.parse(bytes);
        let is_error_body = std::mem::take(&mut self.owes_error_body);
        let Some((version, code)) = response.version.zip(response.code) else {
            let body = || Decoded {
                text: error_body(bytes),
                topic: readable_text(head(bytes)),
                ..Decoded::default()
            };
            return Ok((is_error_body.then(body), Turn::Reply, None));
        };
        if code == SWITCHING_PROTOCOLS {
            return Err(Opacity::Unknown);
        }
        let is_final = code >= 200;
        let fault = (is_final && self.unanswered == 1).then_some(Fault::Replace);
        self.unanswered = self.unanswered.saturating_sub(is_final.into());
        let topic = format!("HTTP/1.{version} {code}");
        let mut text =
            shorten(&format!("{topic} {}", response.reason.unwrap_or_default()), TARGET_MAX);
        if code >= FIRST_ERROR
            && let Some(end) = bytes.array_windows().position(|it| it == HEAD_END)
        {
            match &bytes[end + HEAD_END.len()..] {
                [] => self.owes_error_body = true,
                body => text += &format!(": {}", error_body(body)),
            }
        }
        Ok((Some(Decoded { text, topic, ..Decoded::default() }), Turn::Reply, fault))
    }
}

/// Returns the method, the target and the minor version.
fn request(bytes: &[u8]) -> Option<(&str, &str, u8)> {
    let mut request = httparse::Request::new(&mut []);
    _ = request.parse(bytes);
    Some((request.method?, request.path?, request.version?))
}

fn path_of(target: &str) -> &str {
    target.split('?').next().unwrap_or_default()
}

/// Names an HTTP request of any version.
pub(crate) fn http_subject(method: &str, target: &str) -> Subject {
    let name = without_ids(&format!("{method} {}", path_of(target)));
    Subject::request(&name, !["GET", "HEAD", "OPTIONS"].contains(&method))
}

pub(crate) fn request_line(method: &str, target: &str) -> String {
    without_middle(&show(&format!("{method} {target}"), usize::MAX / 2))
}

pub(crate) fn error_body(bytes: &[u8]) -> String {
    // It may be compressed.
    let text = head(bytes).utf8_chunks().next().map_or("", |chunk| chunk.valid());
    show(text, BODY_MAX)
}

/// The end of a long path often names the operation.
fn without_middle(line: &str) -> String {
    let letters = Vec::from_iter(line.chars());
    match letters.len().checked_sub(TARGET_MAX / 2).filter(|_| letters.len() > TARGET_MAX) {
        Some(end) => {
            letters[..TARGET_MAX / 2].iter().chain(&['…']).chain(&letters[end..]).collect()
        }
        None => line.to_owned(),
    }
}
