//! Finds the head, the content and the end of an HTTP/1 message, and leaves its bytes as they are.
//!
//! It refuses nothing, because that is up to the service and the suite: a malformed message lasts until its connection
//! ends. A fuzz target includes this file, so it imports nothing from this crate.

use bytes::BytesMut;
use httparse::{EMPTY_HEADER, Header, ParserConfig, Status};

/// A longer head, or a longer line within a chunked body, counts as malformed.
const HEAD_MAX: usize = 1 << 20;
/// The content beyond this size is only passed on.
pub(super) const CONTENT_MAX: usize = 64 << 20;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Head {
    /// That of a request. It is empty if the head is malformed.
    pub method: String,
    /// The target, without its query.
    pub path: String,
    /// That of a response. It is 0 if the head is malformed.
    pub status: u16,
    pub is_http_10: bool,
    /// With names in lower case. The trailers come last.
    pub fields: Vec<(String, String)>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Message {
    pub head: Head,
    /// All that has arrived. Its owner may remove what it has passed on.
    pub bytes: Vec<u8>,
    /// The body without the framing of its chunks.
    pub content: Vec<u8>,
    missing: Missing,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Missing {
    Bytes(u64),
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
    Trailer,
    #[default]
    EndOfConnection,
}

pub(super) fn is_request(start: &[u8]) -> bool {
    let mut request = httparse::Request::new(&mut []);
    let parsed = request.parse(start);
    request.method.is_some() && matches!(parsed, Ok(_) | Err(httparse::Error::TooManyHeaders))
}

impl Head {
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Returns the items of a field that has a list, in lower case.
    pub fn items(&self, name: &str) -> Vec<String> {
        let values = self.fields.iter().filter(|(own, _)| own == name);
        let items = values.flat_map(|(_, value)| value.split(','));
        items.map(|item| item.trim().to_lowercase()).filter(|item| !item.is_empty()).collect()
    }

    pub fn ends_connection(&self) -> bool {
        let has = |option: &str| self.items("connection").iter().any(|it| it == option);
        has("close") || self.is_http_10 && !has("keep-alive")
    }

    /// Returns whether a final response follows this one.
    pub fn is_interim(&self) -> bool {
        matches!(self.status, 100 | 102..200)
    }

    /// Returns whether another protocol follows this response.
    pub fn opens_tunnel(&self, method: &str) -> bool {
        self.status == 101 || method == "CONNECT" && (200..300).contains(&self.status)
    }

    fn body(&self) -> Option<Missing> {
        if let Some(coding) = self.items("transfer-encoding").last() {
            return Some(if coding == "chunked" { Missing::ChunkSize } else { Missing::default() });
        }
        Some(self.field("content-length")?.parse().map_or_default(Missing::Bytes))
    }
}

impl Message {
    /// Returns one of HTTP/2, whose caller adds the content.
    pub fn with_head(head: Head) -> Self {
        Message { head, missing: Missing::Bytes(0), ..Message::default() }
    }

    /// Takes the head of a request from `input`. Returns `None` if that needs more bytes.
    pub fn request(input: &mut BytesMut) -> Option<Self> {
        let mut room = room_for_fields(input);
        let mut request = httparse::Request::new(&mut room);
        let parsed = request.parse(input);
        let Ok(Status::Complete(size)) = parsed else { return Self::without_head(parsed, input) };
        let head = Head {
            method: request.method?.to_owned(),
            path: request.path?.split('?').next()?.to_owned(),
            is_http_10: request.version == Some(0),
            fields: fields(request.headers),
            ..Head::default()
        };
        let missing = head.body().unwrap_or(Missing::Bytes(0));
        Some(Message { head, bytes: input.split_to(size).into(), missing, ..Message::default() })
    }

    /// The same for the response to a request with this method.
    pub fn response(input: &mut BytesMut, method: &str) -> Option<Self> {
        let mut room = room_for_fields(input);
        let mut response = httparse::Response::new(&mut room);
        let parsed = ParserConfig::default()
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .parse_response(&mut response, input);
        let Ok(Status::Complete(size)) = parsed else { return Self::without_head(parsed, input) };
        let head = Head {
            status: response.code?,
            is_http_10: response.version == Some(0),
            fields: fields(response.headers),
            ..Head::default()
        };
        let is_empty = matches!(head.status, 100..200 | 204 | 304)
            || method == "HEAD"
            || head.opens_tunnel(method);
        let missing = if is_empty { Missing::Bytes(0) } else { head.body().unwrap_or_default() };
        Some(Message { head, bytes: input.split_to(size).into(), missing, ..Message::default() })
    }

    fn without_head(parsed: httparse::Result<usize>, input: &[u8]) -> Option<Self> {
        (parsed.is_err() || input.len() > HEAD_MAX).then(Message::default)
    }

    pub fn is_complete(&self) -> bool {
        self.missing == Missing::Bytes(0)
    }

    pub fn has_length(&self) -> bool {
        matches!(self.missing, Missing::Bytes(_))
    }

    pub fn ends_with_connection(&self) -> bool {
        self.missing == Missing::EndOfConnection
    }

    /// Takes its further bytes from `input`, and leaves the next message there.
    pub fn feed(&mut self, input: &mut BytesMut) {
        while !self.is_complete() && !input.is_empty() {
            let (size, next) = match self.missing {
                Missing::Bytes(count) => {
                    let size = self.keep(input, count);
                    (size, Missing::Bytes(count - size as u64))
                }
                Missing::Chunk(count) => match self.keep(input, count) {
                    size if size as u64 == count => (size, Missing::ChunkEnd),
                    size => (size, Missing::Chunk(count - size as u64)),
                },
                Missing::EndOfConnection => (self.keep(input, u64::MAX), Missing::EndOfConnection),
                _ => match input.iter().position(|byte| *byte == b'\n') {
                    Some(end) => (end + 1, self.after_line(&input[..=end])),
                    None if input.len() > HEAD_MAX => (0, Missing::EndOfConnection),
                    None => return,
                },
            };
            self.missing = next;
            self.bytes.extend_from_slice(&input.split_to(size));
        }
    }

    /// Adds at most `count` bytes to the content, and returns their number.
    fn keep(&mut self, input: &[u8], count: u64) -> usize {
        let size = count.min(input.len() as u64) as usize;
        self.content.extend_from_slice(&input[..size.min(CONTENT_MAX - self.content.len())]);
        size
    }

    fn after_line(&mut self, line: &[u8]) -> Missing {
        match (self.missing, line.trim_ascii()) {
            (Missing::ChunkSize, _) => match httparse::parse_chunk_size(line) {
                Ok(Status::Complete((_, 0))) => Missing::Trailer,
                Ok(Status::Complete((_, size))) => Missing::Chunk(size),
                _ => Missing::EndOfConnection,
            },
            (Missing::ChunkEnd, []) => Missing::ChunkSize,
            (Missing::Trailer, []) => Missing::Bytes(0),
            (Missing::Trailer, line) => {
                self.head.fields.extend(field(line));
                Missing::Trailer
            }
            _ => Missing::EndOfConnection,
        }
    }

    /// Has to be called before [`Self::feed`].
    pub fn remove_field(&mut self, name: &str) {
        let lines = self.bytes.split_inclusive(|byte| *byte == b'\n');
        let kept = lines.filter(|line| field(line).is_none_or(|(own, _)| own != name));
        self.bytes = Vec::from_iter(kept).concat();
    }
}

/// Reads a line of the form `name: value`.
pub(super) fn field(line: &[u8]) -> Option<(String, String)> {
    let (name, value) = str::from_utf8(line).ok()?.split_once(':')?;
    Some((name.to_lowercase(), value.trim().to_owned()))
}

/// Each field has a line of its own.
fn room_for_fields<'a>(input: &[u8]) -> Vec<Header<'a>> {
    let lines = input.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    vec![EMPTY_HEADER; lines.skip_while(|it| it.is_empty()).take_while(|it| !it.is_empty()).count()]
}

fn fields(headers: &[Header<'_>]) -> Vec<(String, String)> {
    let text = |it: &Header<'_>| (it.name.to_lowercase(), String::from_utf8_lossy(it.value).into());
    headers.iter().map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a message in pieces of every size. It is a response if it has a `method`. Also returns what is left.
    fn read(text: &str, method: Option<&str>) -> (Message, BytesMut) {
        let mut results = (1..=text.len()).map(|size| {
            let (mut input, mut message) = (BytesMut::new(), None::<Message>);
            for piece in text.as_bytes().chunks(size) {
                input.extend_from_slice(piece);
                message = message.or_else(|| match method {
                    Some(method) => Message::response(&mut input, method),
                    None => Message::request(&mut input),
                });
                message.iter_mut().for_each(|it| it.feed(&mut input));
            }
            (message.expect("it has a head"), input)
        });
        let first = results.next().expect("a size");
        assert!(results.all(|other| other == first), "{text}");
        assert_eq!([&first.0.bytes[..], &first.1].concat(), text.as_bytes());
        first
    }

    #[test]
    fn message_ends_where_its_head_says() {
        let chunks =
            "Transfer-Encoding: Chunked\r\n\r\n1;x=y\r\na\r\n2\r\nbc\r\n0\r\nSum: 3\r\n\r\n";
        for (text, method, content) in [
            ("GET /?q=\"a\"<5 HTTP/1.1\r\n\r\n", None, ""),
            ("\r\nPUT / HTTP/1.0\nContent-Length: 3\n\nabc", None, "abc"),
            (&format!("POST / HTTP/1.1\r\n{chunks}"), None, "abc"),
            (&format!("HTTP/1.1 200 OK\r\n{chunks}"), Some("GET"), "abc"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n", Some("HEAD"), ""),
            ("HTTP/1.1 304 Same\r\ncontent-length: 9\r\n\r\n", Some("GET"), ""),
            ("HTTP/1.1 103 Hints\r\n\r\n", Some("GET"), ""),
            ("HTTP/1.1 200 OK\r\n\r\n", Some("CONNECT"), ""),
        ] {
            let (message, rest) = read(&format!("{text}next"), method);
            assert!(message.is_complete() && rest == "next", "{text}");
            assert_eq!(message.content, content.as_bytes());
            assert_eq!(message.head.field("sum").is_some(), text.contains("Sum"));
        }
    }

    #[test]
    fn head_can_be_long_and_have_many_fields() {
        let text =
            format!("GET /?{} HTTP/1.1\r\n{}\r\n", "q".repeat(70_000), "a: b\r\n".repeat(300));
        let message = Message::request(&mut text.as_str().into()).expect("it is complete");
        assert_eq!((&*message.head.path, message.head.fields.len()), ("/", 300));
    }

    #[test]
    fn malformed_message_lasts_until_the_connection_ends() {
        for (text, method) in [
            ("GET /a b HTTP/1.1\r\n\r\n", None),
            ("PUT / HTTP/1.1\r\ncontent-length: x\r\n\r\nabc", None),
            ("PUT / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\nzz\r\nabc", None),
            ("<html>", Some("GET")),
            ("HTTP/1.0 200 OK\r\n\r\nabc", Some("GET")),
        ] {
            let (message, rest) = read(text, method);
            assert!(message.ends_with_connection() && rest.is_empty(), "{text}");
        }
    }
}
