//! HTTP/1. A head starts a write, so bodies need no framing.

use super::secrets::show;
use super::{Decoded, Exchange, Sender, Unreadable, head, readable_text, shorten};

/// What a proxy answers when it cannot reach its server, or has lost it.
pub(crate) const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
const SWITCHING_PROTOCOLS: u16 = 101;
const FIRST_ERROR: u16 = 400;
const HEAD_END: &[u8; 4] = b"\r\n\r\n";
const TARGET_MAX: usize = 80;
const BODY_MAX: usize = 120;

#[derive(Default)]
pub(crate) struct Connection {
    unanswered: usize,
    /// Whether the server's last write was the head of an error, without its body.
    owes_error_body: bool,
}

impl Connection {
    pub(super) fn decode(
        &mut self,
        sender: Sender,
        bytes: &[u8],
    ) -> Result<Option<Decoded>, Unreadable> {
        if sender == Sender::Client {
            let Some(request) = request(bytes) else { return Ok(None) };
            self.unanswered += 1;
            let exchange = (self.unanswered == 1).then_some(Exchange::HttpRequest);
            return Ok(Some(Decoded { exchange, ..request }));
        }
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
            return Ok(is_error_body.then(body));
        };
        if code == SWITCHING_PROTOCOLS {
            return Err(Unreadable);
        }
        let is_final = code >= 200;
        let exchange = (is_final && self.unanswered == 1).then_some(Exchange::HttpResponse);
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
        Ok(Some(Decoded { text, topic, exchange, ..Decoded::default() }))
    }
}

pub(super) fn request(bytes: &[u8]) -> Option<Decoded> {
    let mut request = httparse::Request::new(&mut []);
    _ = request.parse(bytes);
    let (method, target, version) = (request.method?, request.path?, request.version?);
    Some(Decoded {
        text: format!(
            "{} HTTP/1.{version}",
            without_middle(&show(&format!("{method} {target}"), usize::MAX / 2))
        ),
        topic: format!("{method} {}", target.split('?').next().unwrap_or_default()),
        ..Decoded::default()
    })
}

fn error_body(bytes: &[u8]) -> String {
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
