//! Follows each TCP connection, so that its reads and writes come with their meaning.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Operation};

use crate::model::message::{Decoded, Decoder, Sender};
use crate::state;

/// The addresses of a sender and its receiver.
pub(crate) type Flow = [SocketAddr; 2];

/// A call, and what its message says if the protocol is known.
pub(crate) struct Transfer {
    pub event: IoEvent,
    pub decoded: Option<Rc<Decoded>>,
    /// Whether it is on a connection to PostgreSQL that cannot be read.
    pub hides_sql: bool,
}

#[derive(Default)]
pub(crate) struct Conversations(RefCell<BTreeMap<Connection, Conversation>>);

pub(crate) fn conversations() -> Rc<Conversations> {
    state::get()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Connection {
    /// From the client to the server.
    flow: Flow,
    /// Loopback addresses are the same on all hosts.
    client: ProcessId,
}

#[derive(Default)]
struct Conversation {
    decoder: Decoder,
    requests: Stream,
    replies: Stream,
    /// Whether the client has written since its last read.
    awaits_reply: bool,
}

/// One direction.
#[derive(Default)]
struct Stream {
    written: usize,
    read: usize,
    /// By the position of their first byte.
    unread: VecDeque<(usize, Rc<Decoded>)>,
}

/// What one side of a connection can be waiting for.
pub(crate) enum Wait {
    Reply,
    EndOfTransaction,
}

impl Conversations {
    /// It has to get every call from the start of the run.
    pub fn follow(&self, event: IoEvent) -> Transfer {
        let Some(message) = event.message.as_ref().filter(|message| !message.is_datagram) else {
            return Transfer { event, decoded: None, hides_sql: false };
        };
        let is_write = event.operation == Operation::Write;
        let sender = if is_write == message.is_client { Sender::Client } else { Sender::Server };
        let connection = Connection {
            flow: if sender == Sender::Client { message.flow } else { reversed(message.flow) },
            client: if message.is_client { event.process } else { message.peer },
        };
        let mut all = self.0.borrow_mut();
        let Conversation { decoder, requests, replies, awaits_reply } =
            all.entry(connection).or_default();
        if message.is_client {
            *awaits_reply = is_write;
        }
        let stream = if sender == Sender::Client { requests } else { replies };
        let decoded = match is_write {
            true => stream.write(message.bytes.len(), decoder.decode(sender, &message.bytes)),
            false => stream.read(message.bytes.len()),
        };
        Transfer { event, decoded, hides_sql: matches!(decoder, Decoder::HiddenPostgres) }
    }

    /// `flow` starts at `process`.
    pub fn wait_of(&self, process: ProcessId, flow: Flow) -> Option<Wait> {
        let all = self.0.borrow();
        if let Some(own) = all.get(&Connection { flow, client: process }) {
            return own.awaits_reply.then_some(Wait::Reply);
        }
        let (_, served) = all.iter().rfind(|(connection, _)| connection.flow == reversed(flow))?;
        served.decoder.is_in_transaction().then_some(Wait::EndOfTransaction)
    }
}

impl Stream {
    fn write(&mut self, size: usize, decoded: Option<Decoded>) -> Option<Rc<Decoded>> {
        let decoded = decoded.map(Rc::new);
        self.unread.extend(decoded.clone().map(|decoded| (self.written, decoded)));
        self.written += size;
        decoded
    }

    /// Returns the most telling of the messages that start in these bytes.
    fn read(&mut self, size: usize) -> Option<Rc<Decoded>> {
        // A fault can have replaced a request by a longer one.
        self.read = self.written.min(self.read + size);
        let count = self.unread.partition_point(|(start, _)| *start < self.read);
        self.unread
            .drain(..count)
            .map(|(_, decoded)| decoded)
            .min_by_key(|decoded| decoded.is_setup)
    }
}

pub(crate) fn reversed([from, to]: Flow) -> Flow {
    [to, from]
}
