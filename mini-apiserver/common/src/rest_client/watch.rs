//! The events of a watch.

use apimachinery::json_text;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;

use super::error::Error;
use super::lines::Lines;
use super::transport::Reservation;

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// The object is new to the watcher.
    Added,
    /// The object changed.
    Modified,
    /// The object was deleted; the event contains its last state.
    Deleted,
    /// The watch failed; the object is a `Status`.
    Error,
}

/// The events of a watch, in order. Dropping it ends the request.
pub struct WatchStream {
    path: String,
    lines: Lines,
    /// The body and its pooled connection; `None` after the end of the stream.
    source: Option<(Incoming, Option<Reservation>)>,
}

impl WatchStream {
    pub(super) fn new(path: String, body: Incoming, connection: Option<Reservation>) -> Self {
        WatchStream { path, lines: Lines::default(), source: Some((body, connection)) }
    }

    /// Returns the next event; `None` after the end of the watch or after an error.
    ///
    /// # Errors
    /// [`Error::Io`] if the connection broke, [`Error::Decode`] if a line is not an event. An event
    /// of type `ERROR` is returned as an event.
    pub async fn next(&mut self) -> Option<Result<(EventType, Value), Error>> {
        loop {
            if let Some(line) = self.lines.next_line() {
                let event = decode(line).map_err(|detail| self.bad(detail));
                if event.is_err() {
                    self.source = None;
                }
                return Some(event);
            }
            let chunk = match self.chunk().await {
                Ok(Some(chunk)) => chunk,
                Ok(None) => return None,
                Err(error) => return Some(Err(error)),
            };
            if let Err(error) = self.lines.push(&chunk) {
                self.source = None;
                return Some(Err(self.bad(error.to_string())));
            }
        }
    }

    /// Returns the next bytes; `None` at the end. Returns the connection to the pool after a
    /// complete body.
    async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let Some((body, _)) = &mut self.source else { return Ok(None) };
            match body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
                Some(Err(error)) => {
                    self.source = None;
                    return Err(Error::from_hyper(&error));
                }
                None => {
                    if let Some((_, Some(connection))) = self.source.take() {
                        connection.release();
                    }
                    if !self.lines.rest().is_empty() {
                        return Err(self.bad("the stream ended within a line".to_string()));
                    }
                    return Ok(None);
                }
            }
        }
    }

    fn bad(&self, detail: String) -> Error {
        Error::Decode { path: self.path.clone(), detail }
    }
}

/// Parses one line of a watch.
fn decode(line: &[u8]) -> Result<(EventType, Value), String> {
    let mut event =
        json_text::decode(line).map_err(|error| format!("expected an event as JSON: {error}"))?;
    let kind = match event.get("type").and_then(Value::as_str) {
        Some("ADDED") => EventType::Added,
        Some("MODIFIED") => EventType::Modified,
        Some("DELETED") => EventType::Deleted,
        Some("ERROR") => EventType::Error,
        other => {
            return Err(format!(
                "expected type ADDED, MODIFIED, DELETED or ERROR, got {}",
                other.unwrap_or("none")
            ));
        }
    };
    match event.get_mut("object").map(Value::take) {
        Some(object @ Value::Object(_)) => Ok((kind, object)),
        _ => Err("expected an event with an object".to_string()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_line_is_rejected_with_the_expected_content() {
        let line = br#"{"type":"MODIFIED","object":{"kind":"Pod"}}"#;
        assert_eq!(decode(line), Ok((EventType::Modified, json!({"kind": "Pod"}))));
        for (line, expected) in [
            ("{", "expected an event as JSON"),
            (r#"{"type":"BOOKMARK","object":{}}"#, "got BOOKMARK"),
            (r#"{"object":{}}"#, "got none"),
            (r#"{"type":"ADDED"}"#, "with an object"),
            ("[]", "got none"),
        ] {
            let error = decode(line.as_bytes()).expect_err(line);
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    proptest! {
        #[test]
        fn parser_never_panics_on_any_line(line in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = decode(&line);
        }
    }
}
