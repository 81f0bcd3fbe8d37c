//! HTTP/1. A head starts a write, so bodies need no framing.

use super::secrets::show;
use super::{Decoded, Exchange, Sender, Unreadable, shorten};

/// What a proxy answers when it cannot reach its server, or has lost it.
pub(crate) const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
const SWITCHING_PROTOCOLS: u16 = 101;
const TARGET_MAX: usize = 80;

#[derive(Default)]
pub(crate) struct Connection {
    unanswered: usize,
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
        let Some((version, code)) = response.version.zip(response.code) else { return Ok(None) };
        if code == SWITCHING_PROTOCOLS {
            return Err(Unreadable);
        }
        let is_final = code >= 200;
        let exchange = (is_final && self.unanswered == 1).then_some(Exchange::HttpResponse);
        self.unanswered = self.unanswered.saturating_sub(is_final.into());
        let topic = format!("HTTP/1.{version} {code}");
        let text = shorten(&format!("{topic} {}", response.reason.unwrap_or_default()), TARGET_MAX);
        Ok(Some(Decoded { text, topic, exchange, ..Decoded::default() }))
    }
}

pub(super) fn request(bytes: &[u8]) -> Option<Decoded> {
    let mut request = httparse::Request::new(&mut []);
    _ = request.parse(bytes);
    let (method, target, version) = (request.method?, request.path?, request.version?);
    Some(Decoded {
        text: format!("{} HTTP/1.{version}", show(&format!("{method} {target}"), TARGET_MAX)),
        topic: format!("{method} {}", target.split('?').next().unwrap_or_default()),
        ..Decoded::default()
    })
}
