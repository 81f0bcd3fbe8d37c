//! The events of a watch of the tested program.
//!
//! Each event is a line of JSON. It is a moment at which a fault can change the watch.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use harness_env::Lock;
use harness_http::Connection;
use http::Response;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use serde_json::{Value, json};

use super::body::{Body, remove_framing};
use super::requests::object_of_event;
use crate::search::{Fault, History, Injector, Kind, Sender};

/// The rest of a watch.
pub(crate) struct WatchEvents {
    response: Response<Incoming>,
    /// Dropping it closes the connection.
    _connection: Connection,
    buffer: Vec<u8>,
    injector: Arc<Injector>,
    history: Arc<Lock<History>>,
    /// The sender of the request.
    sender: Sender,
    collection: String,
}

/// A frame of a watch's body, with the events after it.
type Next = Option<(io::Result<Frame<Bytes>>, Option<WatchEvents>)>;

impl WatchEvents {
    /// Reads the answer to a watch of `collection`.
    pub fn new(
        response: Response<Incoming>,
        connection: Connection,
        injector: Arc<Injector>,
        history: Arc<Lock<History>>,
        sender: Sender,
        collection: String,
    ) -> Self {
        let (buffer, _connection) = (Vec::new(), connection);
        WatchEvents { response, _connection, buffer, injector, history, sender, collection }
    }

    /// Returns the answer for the program.
    pub fn into_response(self) -> Response<Body> {
        let mut response = Response::new(());
        *response.status_mut() = self.response.status();
        *response.headers_mut() = self.response.headers().clone();
        remove_framing(response.headers_mut());
        let frames = stream::unfold(Some(self), |events| async { events?.next_frame().await });
        response.map(|()| BodyExt::boxed_unsync(StreamBody::new(frames)))
    }

    async fn next_frame(mut self) -> Next {
        let line = match self.next_line().await {
            Ok(line) => line?,
            Err(error) => return Some((Err(error), None)),
        };
        match self.add_to_history(&line) {
            Some(Fault::ClosedWatch) => {
                return Some((Err(io::ErrorKind::ConnectionReset.into()), None));
            }
            Some(Fault::ExpiredWatch) => {
                let status = json!({
                    "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                    "message": "too old resource version", "reason": "Expired", "code": 410,
                });
                let event = json!({ "type": "ERROR", "object": status });
                return Some((Ok(Frame::data(format!("{event}\n").into())), None));
            }
            Some(Fault::DelayedWatch) => self.injector.delay_watch().await,
            Some(fault) => self.injector.begin(fault, self.sender.replica, &self.collection),
            None => {}
        }
        Some((Ok(Frame::data(line.into())), Some(self)))
    }

    /// Adds an event to the history. Returns the fault to inject.
    fn add_to_history(&self, line: &[u8]) -> Option<Fault> {
        let event: Value = serde_json::from_slice(line).unwrap_or_default();
        let event_type = event["type"].as_str().unwrap_or_default();
        // The events for a program that was killed are lost.
        let is_received = self.injector.is_running(self.sender.replica);
        if !is_received || !matches!(event_type, "ADDED" | "MODIFIED" | "DELETED") {
            return None;
        }
        let object = object_of_event(&self.collection, &event);
        let now = self.injector.now();
        self.history.lock().add(now, self.sender, event_type, &object, Kind::Event).1
    }

    /// Returns the next line with its end; `None` after the last one.
    async fn next_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let rest = self.buffer.split_off(end + 1);
                return Ok(Some(std::mem::replace(&mut self.buffer, rest)));
            }
            match self.response.body_mut().frame().await {
                Some(Ok(frame)) => {
                    self.buffer.extend(frame.into_data().unwrap_or_default());
                }
                Some(Err(error)) => return Err(io::Error::other(error)),
                None => return Ok(None),
            }
        }
    }
}
