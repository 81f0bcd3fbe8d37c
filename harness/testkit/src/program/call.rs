//! An HTTP or gRPC call as the gateway saw it. Only reports read this; the search uses the history.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use http::{HeaderMap, StatusCode, header};
use tonic::{Code, Status};

use super::etcd_messages::{self, Content};
use crate::search::Part;

/// The calls of a run, by their index in the history.
pub(super) type Calls = BTreeMap<usize, Call>;

/// The length of a gRPC message's header: a compression flag and a 32-bit length.
const HEADER: usize = 5;

/// A message of the etcd API.
pub(super) struct Message {
    pub at: Duration,
    /// The history entry of its last frame, if that is a moment.
    pub entry: Option<usize>,
    pub content: Content,
}

#[derive(Default)]
pub(super) struct Call {
    /// The index of the calling program. `None` for the workload.
    pub client: Option<usize>,
    /// The method's name, if it belongs to the etcd API.
    pub etcd_method: Option<String>,
    pub is_grpc: bool,
    pub requests: Vec<Message>,
    pub responses: Vec<Message>,
    /// The history entries of the response's frames.
    pub frames: Vec<usize>,
    /// When the response headers arrived.
    pub responded: Option<Duration>,
    /// The HTTP or gRPC status, and when it arrived.
    pub status: Option<(Duration, String)>,
    /// When a fault at this call powered off etcd machines, and which.
    pub power_loss: Option<(Duration, Vec<String>)>,
    /// Incomplete messages.
    request_buffer: BytesMut,
    response_buffer: BytesMut,
}

impl Call {
    pub fn new(client: Option<usize>) -> Self {
        Call { client, ..Call::default() }
    }

    pub fn add(&mut self, at: Duration, part: Part<'_>) {
        match part {
            Part::Request(head) => {
                let content = head.headers.get(header::CONTENT_TYPE);
                self.is_grpc =
                    content.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
                self.etcd_method = etcd_messages::method(head.uri.path()).map(str::to_owned);
            }
            Part::RequestData(data) => {
                let Some(method) = &self.etcd_method else { return };
                for bytes in split(&mut self.request_buffer, data) {
                    let content = etcd_messages::request(method, &bytes).unwrap_or_default();
                    self.requests.push(Message { at, entry: None, content });
                }
            }
            Part::Response(status, headers) => {
                self.responded = Some(at);
                let is_final = !self.is_grpc || status != StatusCode::OK;
                let http = is_final.then(|| status.as_u16().to_string());
                self.status = grpc_status(headers).or(http).map(|it| (at, it));
            }
            Part::ResponseData(data, entry) => {
                self.frames.extend(entry);
                let Some(method) = &self.etcd_method else { return };
                for bytes in split(&mut self.response_buffer, data) {
                    let content = etcd_messages::response(method, &bytes).unwrap_or_default();
                    self.responses.push(Message { at, entry, content });
                }
            }
            Part::Trailers(trailers) => {
                self.status = grpc_status(trailers).map(|it| (at, it)).or(self.status.take());
            }
            Part::Broken => _ = self.status.get_or_insert((at, "connection lost".to_owned())),
        }
    }
}

/// Appends a frame to the buffer, and removes the complete messages. Compressed ones are skipped.
fn split(buffer: &mut BytesMut, frame: &[u8]) -> Vec<BytesMut> {
    buffer.extend_from_slice(frame);
    let mut messages = Vec::new();
    while let Some(mut header) = buffer.get(..HEADER) {
        let (is_plain, length) = (header.get_u8() == 0, header.get_u32() as usize);
        if buffer.len() < HEADER + length {
            break;
        }
        let message = buffer.split_to(HEADER + length).split_off(HEADER);
        messages.extend(is_plain.then_some(message));
    }
    if buffer.is_empty() {
        // A call is kept until the run ends, so release the allocation.
        *buffer = BytesMut::new();
    }
    messages
}

fn grpc_status(headers: &HeaderMap) -> Option<String> {
    let mut headers = headers.clone();
    // The details are not shown, so invalid ones must not hide the status.
    headers.remove("grpc-status-details-bin");
    let status = Status::from_header_map(&headers)?;
    Some(match (status.code(), status.message()) {
        (Code::Ok, _) => "OK".to_owned(),
        (code, "") => format!("{code:?}"),
        (code, message) => format!("{code:?}: {message}"),
    })
}

#[test]
fn messages_are_reassembled_for_every_frame_size() {
    let stream = b"\0\0\0\0\x02ab\x01\0\0\0\x01z\0\0\0\0\0\0\0\0\0\x01c";
    for size in 1..=stream.len() {
        let mut buffer = BytesMut::new();
        let messages = Vec::from_iter(stream.chunks(size).flat_map(|it| split(&mut buffer, it)));
        assert_eq!(messages, ["ab", "", "c"], "{size}");
    }
}
