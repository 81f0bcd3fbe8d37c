//! The methods, messages and statuses of gRPC.

use percent_encoding::percent_decode_str;

use super::{etcd, protobuf};
use crate::event::{Sender, Subject};
use crate::text::{is_mentioned, show};

const STATUSES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];
const REASON_MAX: usize = 120;
/// A method only reads if its name begins with one of these words.
const READING_WORDS: &str = "check count describe fetch find follow get list lookup ping query range read search \
                             status subscribe watch";
/// The fields of a message have no names on the wire. So all strings are hidden if the call's name has one of these.
const SECRET_WORDS: &str =
    "adduser auth createuser credential login logon register session signin signup updateuser";
/// A message has a flag and its length in front.
const PREFIX_SIZE: usize = 5;
/// Only this much of a message is shown.
const KEPT_MAX: usize = 1024;

/// Names a request with this content type and path, if it is a call of gRPC.
pub fn grpc_subject(content_type: &str, path: &str) -> Option<Subject> {
    let form = content_type.strip_prefix("application/grpc")?;
    let (name, method) = (path.trim_start_matches('/'), method_of(path));
    let first_word = method.char_indices().find(|(at, letter)| *at > 0 && !letter.is_lowercase());
    let verb = &method[..first_word.map_or(method.len(), |(at, _)| at)];
    let reads = READING_WORDS.split(' ').any(|word| word.eq_ignore_ascii_case(verb));
    (!form.starts_with("-web")).then(|| Subject::request(name, !reads))
}

pub(super) fn method_of(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or_default()
}

pub(super) fn status(code: &str, message: &str) -> String {
    let name = code.parse().ok().and_then(|code: usize| STATUSES.get(code)).unwrap_or(&"UNKNOWN");
    match show(&percent_decode_str(message).decode_utf8_lossy(), REASON_MAX).as_str() {
        "" | "OK" => (*name).to_owned(),
        reason => format!("{name}: {reason}"),
    }
}

/// Finds the messages in the data of one direction.
#[derive(Default)]
pub(super) struct Messages {
    /// The prefix and the start of the current message.
    kept: Vec<u8>,
    /// The number of its bytes that have arrived.
    arrived: usize,
    count: usize,
}

pub(super) struct Message<'a> {
    is_compressed: bool,
    start: &'a [u8],
    size: usize,
}

impl Messages {
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn is_within_one(&self) -> bool {
        self.arrived > 0
    }

    /// Returns the size of the current message with its prefix, or that of the prefix while that is incomplete.
    fn end(&self) -> usize {
        let size = |[_, size @ ..]: &[u8; PREFIX_SIZE]| u32::from_be_bytes(*size) as usize;
        PREFIX_SIZE + self.kept.first_chunk().map_or(0, size)
    }

    /// Calls `visit` with each message that ends in `data`.
    pub fn feed(&mut self, mut data: &[u8], mut visit: impl FnMut(Message<'_>)) {
        while !data.is_empty() {
            let (piece, rest) = data.split_at(data.len().min(self.end() - self.arrived));
            self.kept.extend(&piece[..piece.len().min(KEPT_MAX - self.kept.len())]);
            (self.arrived, data) = (self.arrived + piece.len(), rest);
            if self.arrived == self.end() {
                let (start, size) = (&self.kept[PREFIX_SIZE..], self.arrived - PREFIX_SIZE);
                visit(Message { is_compressed: self.kept[0] != 0, start, size });
                *self = Messages { count: self.count + 1, ..Messages::default() };
            }
        }
    }
}

impl Message<'_> {
    /// `name` is that of its call.
    pub fn text(&self, name: &str, sender: Sender) -> String {
        let Message { is_compressed, start, size } = *self;
        if is_compressed {
            return format!("({size} compressed bytes)");
        }
        etcd::text(name, sender, start)
            .unwrap_or_else(|| protobuf::text(start, start.len() < size, has_secrets(name)))
    }

    /// Returns the strings that its text hides, as the lines of a head. Later calls and logs can have them too.
    pub fn secrets(&self, name: &str) -> String {
        if self.is_compressed || !has_secrets(name) {
            return String::new();
        }
        protobuf::strings(self.start).iter().map(|text| format!("secret: {text:?}\r\n")).collect()
    }
}

fn has_secrets(name: &str) -> bool {
    // An author is no authorisation.
    let lowercase = name.to_lowercase().replace("authori", "auth ").replace("author", "");
    is_mentioned(name.as_bytes()) || SECRET_WORDS.split(' ').any(|word| lowercase.contains(word))
}
