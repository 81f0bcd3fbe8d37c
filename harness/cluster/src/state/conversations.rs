//! Follows each TCP connection, so that its reads and writes come with their meaning.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Operation};

use super::requests::{Request, Requests};
use crate::model::message::{Decoded, Decoder, Effect, Sender, Subject, Turn};
use crate::state;

/// The addresses of a sender and its receiver.
pub(crate) type Flow = [SocketAddr; 2];

/// A call, and what its message says if the protocol is known.
pub(crate) struct Transfer {
    pub event: IoEvent,
    pub decoded: Option<Rc<Decoded>>,
    /// Whether it is on a connection to PostgreSQL that cannot be read.
    pub hides_sql: bool,
    /// The request that it is a part of or a reply to, once those are [named](Conversations::name_requests).
    pub request: Option<Rc<Request>>,
}

#[derive(Default)]
pub(crate) struct Conversations {
    all: RefCell<BTreeMap<Connection, Conversation>>,
    requests: RefCell<Option<Requests>>,
    databases: RefCell<BTreeSet<ProcessId>>,
}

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
    request: Option<Rc<Request>>,
    /// The name of the last change in its open transaction.
    pending: Option<String>,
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
    /// From now on, each [`Transfer`] has its request.
    pub fn name_requests(&self) {
        self.requests.borrow_mut().get_or_insert_default();
    }

    /// Returns the processes that have served PostgreSQL's or Redis's protocol.
    pub fn databases(&self) -> BTreeSet<ProcessId> {
        self.databases.borrow().clone()
    }

    /// It has to get every call from the start of the run.
    pub fn follow(&self, event: IoEvent) -> Transfer {
        let Some(message) = &event.message else {
            return Transfer { event, decoded: None, hides_sql: false, request: None };
        };
        let is_write = event.operation == Operation::Write;
        let sender = if is_write == message.is_client { Sender::Client } else { Sender::Server };
        let connection = Connection {
            flow: if sender == Sender::Client { message.flow } else { reversed(message.flow) },
            client: if message.is_client { event.process } else { message.peer },
        };
        let (mut all, mut datagram) = (self.all.borrow_mut(), Conversation::default());
        let conversation =
            if message.is_datagram { &mut datagram } else { all.entry(connection).or_default() };
        let Conversation { decoder, requests, replies, awaits_reply, .. } = conversation;
        if message.is_client {
            *awaits_reply = is_write;
        }
        let stream = if sender == Sender::Client { requests } else { replies };
        let decoded = match is_write {
            _ if message.is_datagram => None,
            true => stream.write(message.bytes.len(), decoder.decode(sender, &message.bytes)),
            false => stream.read(message.bytes.len()),
        };
        if decoder.is_for_database() && !message.is_client {
            self.databases.borrow_mut().insert(event.process);
        }
        match self.requests.borrow_mut().as_mut().filter(|_| is_write) {
            Some(requests) if sender == Sender::Client => {
                let turn = decoder.turn(decoded.as_deref(), &message.bytes);
                conversation
                    .take_turn(turn, |it| requests.begin([event.process, message.peer], it));
            }
            Some(requests) => requests.note_reply(event.process),
            None => {}
        }
        let hides_sql = matches!(conversation.decoder, Decoder::HiddenPostgres);
        Transfer { event, decoded, hides_sql, request: conversation.request.clone() }
    }

    /// `flow` starts at `process`.
    pub fn wait_of(&self, process: ProcessId, flow: Flow) -> Option<Wait> {
        let all = self.all.borrow();
        if let Some(own) = all.get(&Connection { flow, client: process }) {
            return own.awaits_reply.then_some(Wait::Reply);
        }
        let (_, served) = all.iter().rfind(|(connection, _)| connection.flow == reversed(flow))?;
        served.decoder.is_in_transaction().then_some(Wait::EndOfTransaction)
    }
}

impl Conversation {
    fn take_turn(&mut self, turn: Turn, begin: impl FnOnce(Subject) -> Rc<Request>) {
        let subject = match turn {
            Turn::Rest => return,
            Turn::Setup => None,
            Turn::Request(subject) => Some(subject),
            Turn::Commit => self.pending.take().map(|last| Subject {
                name: format!("COMMIT after {last}"),
                is_statement: true,
                effect: Effect::Commit,
            }),
        };
        if let Some(Subject { name, effect: Effect::Pending, .. }) = &subject {
            self.pending = Some(name.clone());
        }
        self.request = subject.map(begin);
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
