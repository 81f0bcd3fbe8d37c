//! A call of a program, with what its message says.

use std::rc::Rc;

use harness_sim::io_events::IoEvent;
use harness_wire::{Call, Decoded, Opacity, Opening};

use super::requests::Request;
use super::secrets;
use crate::model::schedule::fits_name;

pub(crate) struct Transfer {
    pub event: Rc<IoEvent>,
    /// `None` unless the protocol is known.
    pub decoded: Option<Rc<Decoded>>,
    /// One for each stream of a message, or exactly one in a protocol without streams.
    pub parts: Vec<Part>,
    /// Why its connection cannot be read.
    pub opacity: Option<Opacity>,
    /// The heads of the HTTP messages in a write.
    #[cfg_attr(not(feature = "programs"), allow(dead_code, reason = "only a suite needs them"))]
    pub heads: String,
    /// Whether it stands for one of the [streams](Self::streams) of a write.
    pub is_one_stream: bool,
}

/// What a message has of one request or of its reply.
#[derive(Clone, Default)]
pub(crate) struct Part {
    /// `None` until requests are [named](super::conversations::Conversations::name_requests).
    pub request: Option<Rc<Request>>,
    /// `None` unless the protocol has streams.
    pub call: Option<Call>,
    /// The faults that can start at it, if it has just been written.
    pub opening: Option<Opening>,
    /// Whether it is only a cancellation or a window update.
    pub is_aside: bool,
}

impl Transfer {
    pub fn new(event: IoEvent) -> Self {
        let (decoded, parts, opacity, heads, is_one_stream) = Default::default();
        Transfer { event: Rc::new(event), decoded, parts, opacity, heads, is_one_stream }
    }

    /// Returns it once for each of its streams. A fault that affects one stream treats each as a message of its own.
    pub fn streams(&self) -> impl Iterator<Item = Transfer> {
        self.parts.iter().filter(|part| part.call.is_some()).map(|part| Transfer {
            event: self.event.clone(),
            decoded: self.decoded.clone(),
            parts: vec![part.clone()],
            opacity: None,
            heads: String::new(),
            is_one_stream: true,
        })
    }
}

impl Part {
    /// Returns the name of its call as a pin has it, if it is in a stream.
    pub fn pinned_name(&self) -> Option<String> {
        let name = secrets().borrow().mask(&self.call.as_ref()?.subject.name);
        let name = name.replace(|letter| letter != ' ' && !fits_name(letter), "*");
        Some(if name.is_empty() { "*".to_owned() } else { name })
    }
}
