//! What a protocol makes of one write.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::fault::Opening;
use crate::postgres::Execution;
use crate::text::{head, hide_bytes, readable_text, show, stable_words, without_ids};

const NAME_MAX: usize = 80;

/// A side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// The side that has opened it.
    Client,
    /// The side that has accepted it.
    Server,
}

impl Sender {
    pub(crate) fn other(self) -> Self {
        if self == Sender::Client { Sender::Server } else { Sender::Client }
    }
}

/// All that one write says.
#[derive(Debug, Default)]
pub struct Reading {
    /// `None` if it has only bytes without a structure, such as a body of HTTP/1.
    pub decoded: Option<Decoded>,
    /// One for each stream that it concerns. A protocol without streams has at most one.
    pub events: Vec<Event>,
    /// The heads of its HTTP messages, in which tokens and cookies can be learnt.
    pub heads: String,
}

/// A write as reports and pins see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// A line for a report. It is empty for a mere acknowledgement.
    pub text: String,
    /// What it is about, without parameters and rows.
    pub topic: String,
    /// How much a reader cares about it.
    pub weight: Weight,
    /// Whether it makes PostgreSQL execute its topic.
    pub executes: bool,
    /// Its SQL statements, apart from transaction control.
    pub executions: Vec<Execution>,
}

/// The most important kind comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// A request, a reply or an error.
    #[default]
    Work,
    /// It only logs in, or prepares or closes a statement.
    Setup,
    /// It matters only if it does not arrive, as a ping does.
    Probe,
    /// It only keeps the connection going.
    Routine,
}

/// What one write says about one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// `None` in a protocol without streams, where an event belongs to the latest request.
    pub call: Option<Call>,
    /// Its part in that request.
    pub turn: Turn,
    /// The code and the text of each error in a reply of a store, or in a stream.
    pub errors: Vec<String>,
    /// The faults that can start at it.
    pub opening: Option<Opening>,
}

impl From<Turn> for Event {
    fn from(turn: Turn) -> Self {
        Event { call: None, turn, errors: Vec::new(), opening: None }
    }
}

/// A request with a stream of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The number of its stream.
    pub stream: u32,
    /// The same in all its events.
    pub subject: Rc<Subject>,
    /// Whether it has no later events.
    pub is_over: bool,
    /// How far this event takes it.
    pub progress: Progress,
}

/// The place of an event among the messages of its direction, which does not depend on how writes divide them. A head
/// belongs to the first message, and trailers belong to the last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Whether it has a part of a message that an earlier event has begun.
    pub continues: bool,
    /// The number of messages that it begins.
    pub begun: u32,
    /// Whether it has a request line, a status, or the end of a message.
    pub completes: bool,
}

/// The part of an event in its request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Turn {
    /// Its start.
    Request(Subject),
    /// A bare `COMMIT`, which is about the changes before it.
    Commit,
    /// A further part of a request.
    Rest,
    /// A login or the like.
    Setup,
    /// A part of the reply.
    Reply,
    /// Neither request nor reply, such as a cancellation or a window update.
    Aside,
}

/// What a request is about, without its values, so that a search can give each distinct one its faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// One short line without IDs and secrets.
    pub name: String,
    /// Whether it is for a store.
    pub is_statement: bool,
    /// A guess from its name.
    pub effect: Effect,
}

/// What a request leaves behind. This only ranks faults, so a wrong guess costs runs and nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// It only reads.
    None,
    /// A change that a later commit makes durable.
    Pending,
    /// A change that lasts.
    Commit,
}

impl Subject {
    pub(crate) fn request(name: &str, writes: bool) -> Self {
        let effect = if writes { Effect::Commit } else { Effect::None };
        Subject { name: show(name, NAME_MAX), is_statement: false, effect }
    }

    pub(crate) fn statement(name: &str, effect: Effect) -> Self {
        Subject { name: show(name, NAME_MAX), is_statement: true, effect }
    }

    /// Names a client's message in a protocol that cannot be read.
    pub fn guess(message: &[u8]) -> Self {
        let mut name = stable_words(&hide_bytes(head(message))).join(" ");
        if name.is_empty() {
            name = without_ids(&readable_text(head(message)));
        }
        if name.is_empty() {
            name = format!("a message of {} bytes", message.len());
        }
        Subject::request(&name, true)
    }
}
