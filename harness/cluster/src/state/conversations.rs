//! Follows each TCP connection, so that its reads and writes come with their meaning.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use harness_sim::io_events::{IoEvent, Message, Operation};
use harness_sim::{ProcessId, Replacement};
use harness_wire::{
    Decoded, Decoder, Edit, Effect, Event, Fault, Opening, Reading, Sender, Subject, Turn,
};

use super::requests::{Request, Requests};
use super::transfer::{Part, Transfer};
use crate::state::{self, world};

/// A client repeats a call that a GOAWAY has excluded only once, because no server shuts down twice in this time.
const EXCLUSION_GAP: Duration = Duration::from_secs(1);

/// The addresses of a sender and its receiver.
pub(crate) type Flow = [SocketAddr; 2];

#[derive(Default)]
pub(crate) struct Conversations {
    all: RefCell<BTreeMap<Connection, Conversation>>,
    requests: RefCell<Option<Requests>>,
    databases: RefCell<BTreeSet<ProcessId>>,
    has_streams: Cell<bool>,
    last_exclusion: Cell<Option<Duration>>,
}

pub(crate) fn conversations() -> Rc<Conversations> {
    state::get()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Connection {
    /// From the client to the server.
    flow: Flow,
    /// Loopback addresses are the same on all hosts.
    client: ProcessId,
}

impl Connection {
    /// Also returns the side that has written the message.
    pub fn of(event: &IoEvent, message: &Message) -> (Self, Sender) {
        let is_write = event.operation == Operation::Write;
        let sender = if is_write == message.is_client { Sender::Client } else { Sender::Server };
        let connection = Connection {
            flow: if sender == Sender::Client { message.flow } else { reversed(message.flow) },
            client: if message.is_client { event.process } else { message.peer },
        };
        (connection, sender)
    }
}

#[derive(Default)]
struct Conversation {
    decoder: Decoder,
    /// By the [`Sender`].
    directions: [Direction; 2],
    /// Whether the client has written since its last read.
    awaits_reply: bool,
    /// The latest request, in a protocol without streams.
    request: Option<Rc<Request>>,
    /// The request of each open stream.
    streams: BTreeMap<u32, Rc<Request>>,
    /// The name of the last change in its open transaction.
    pending: Option<String>,
}

/// The positions count what the receiver gets, which a fault can have changed.
#[derive(Default)]
struct Direction {
    written: usize,
    read: usize,
    unread: VecDeque<Unread>,
}

struct Unread {
    start: usize,
    decoded: Rc<Decoded>,
    /// Those in streams.
    parts: Vec<Part>,
}

/// What one side of a connection can be waiting for.
pub(crate) enum Wait {
    Reply,
    EndOfTransaction,
}

impl Conversations {
    /// From now on, each [`Part`] has its request.
    pub fn name_requests(&self) {
        self.requests.borrow_mut().get_or_insert_default();
    }

    /// Returns the processes that have served the protocol of a store.
    pub fn databases(&self) -> BTreeSet<ProcessId> {
        self.databases.borrow().clone()
    }

    /// Returns whether a connection has had a request in a stream.
    pub fn has_streams(&self) -> bool {
        self.has_streams.get()
    }

    /// Returns whether a call has to be [followed](Self::follow) even if nobody looks at it, because the later messages
    /// of its connection could not be read otherwise.
    pub fn needs(&self, event: &IoEvent, message: &Message) -> bool {
        let (connection, sender) = Connection::of(event, message);
        match self.all.borrow().get(&connection) {
            Some(conversation) => conversation.decoder.has_streams(),
            None => Decoder::begins_streams(sender, &message.bytes),
        }
    }

    /// It has to get every call from the start of the run. [`Self::settle`] has to follow.
    pub fn follow(&self, event: IoEvent, is_watched: bool) -> Transfer {
        let mut transfer = Transfer::new(event);
        let event = transfer.event.clone();
        let Some(message) = &event.message else { return transfer };
        let (connection, sender) = Connection::of(&event, message);
        let (mut all, mut datagram) = (self.all.borrow_mut(), Conversation::default());
        let conversation =
            if message.is_datagram { &mut datagram } else { all.entry(connection).or_default() };
        if message.is_client {
            conversation.awaits_reply = event.operation == Operation::Write;
        }
        if event.operation == Operation::Write {
            let mut requests = self.requests.borrow_mut();
            let requests = requests.as_mut().filter(|_| is_watched);
            conversation.write(sender, message, requests, &mut transfer);
        } else {
            conversation.directions[sender as usize].read(message.bytes.len(), &mut transfer);
        }
        let Conversation { decoder, request, .. } = conversation;
        if decoder.has_streams() {
            self.has_streams.update(|before| before || is_watched);
        } else {
            let opening = transfer.parts.pop().and_then(|part| part.opening);
            transfer.parts.push(Part { request: request.clone(), opening, ..Part::default() });
        }
        if decoder.is_for_store() && !message.is_client {
            self.databases.borrow_mut().insert(event.process);
        }
        Transfer { opacity: decoder.opacity(), ..transfer }
    }

    /// Applies the earlier faults of a connection to a write, once no further fault can start at it.
    pub fn settle(&self, Transfer { event, decoded, .. }: &Transfer) {
        if let Some(message) = &event.message
            && event.operation == Operation::Write
            && decoded.is_some()
        {
            self.edit(Connection::of(event, message).0, Decoder::settle);
        }
    }

    /// Returns whether a fault can start at an event.
    pub fn allows(&self, fault: Fault, at: Opening) -> bool {
        let is_recent = |time| world().now() < time + EXCLUSION_GAP;
        at.allows(fault)
            && !(fault == Fault::Exclude && self.last_exclusion.get().is_some_and(is_recent))
    }

    /// Starts a fault at the latest write of a connection. Returns its text, and whether it has an effect.
    pub fn inject(
        &self,
        connection: Connection,
        (fault, at): (Fault, Opening),
        names: [&str; 2],
    ) -> (String, bool) {
        if fault == Fault::Exclude {
            self.last_exclusion.set(Some(world().now()));
        }
        let mut text = String::new();
        let has_effect = self.edit(connection, |decoder| {
            let injection = decoder.inject(fault, at, names);
            text = injection.text;
            injection.edits
        });
        (text, has_effect)
    }

    /// Ends a fault that holds a part of a connection's traffic.
    pub fn release(&self, connection: Connection, (fault, at): (Fault, Opening)) {
        self.edit(connection, |decoder| {
            decoder.release(fault, at);
            decoder.settle()
        });
    }

    /// Returns whether any of the edits has reached its side.
    fn edit(&self, connection: Connection, ask: impl FnOnce(&mut Decoder) -> Vec<Edit>) -> bool {
        let mut all = self.all.borrow_mut();
        let conversation = all.get_mut(&connection).expect("it has had a write");
        let mut has_effect = false;
        for edit in ask(&mut conversation.decoder) {
            has_effect |= match edit {
                Edit::AnswerAndClose(answer) => world().answer_and_close(connection.flow, answer),
                Edit::Replace { sender, part, bytes, is_last } => {
                    let direction = &mut conversation.directions[sender as usize];
                    direction.written += bytes.len();
                    direction.written -= (part.end - part.start) as usize;
                    let flow = [connection.flow, reversed(connection.flow)][sender as usize];
                    world().replace(flow, Replacement { part, bytes, is_last })
                }
            };
        }
        has_effect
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
    /// Adds the meaning of a write to its `transfer`.
    fn write(
        &mut self,
        sender: Sender,
        message: &Message,
        mut requests: Option<&mut Requests>,
        transfer: &mut Transfer,
    ) {
        let Reading { decoded, mut events, heads } = match message.is_datagram {
            true => Reading::default(),
            false => self.decoder.feed(sender, &message.bytes),
        };
        let is_opaque = message.is_datagram || self.decoder.opacity().is_some();
        let mut ends = [transfer.event.process, message.peer];
        if sender == Sender::Server {
            ends.reverse();
        }
        if is_opaque && requests.is_some() {
            events.push(Event::from(match sender {
                Sender::Client => Turn::Request(Subject::guess(&message.bytes)),
                Sender::Server => Turn::Reply,
            }));
        }
        for Event { call, turn, opening, .. } in events {
            let mut part = Part { opening, is_aside: turn == Turn::Aside, ..Part::default() };
            if let Some(requests) = requests.as_mut().filter(|_| turn == Turn::Reply) {
                requests.note_reply(ends[1]);
            }
            match (call, &mut requests) {
                (Some(call), requests) => {
                    // A stream can be older than the first request with a name.
                    part.request = requests.as_mut().map(|requests| {
                        let begin = || requests.begin(ends, Subject::clone(&call.subject));
                        self.streams.entry(call.stream).or_insert_with(begin).clone()
                    });
                    if call.is_over {
                        self.streams.remove(&call.stream);
                    }
                    part.call = Some(call);
                }
                (None, Some(requests)) => self.take_turn(turn, |it| requests.begin(ends, it)),
                (None, None) => {}
            }
            transfer.parts.push(part);
        }
        (transfer.decoded, transfer.heads) = (decoded.map(Rc::new), heads);
        self.directions[sender as usize].write(message.bytes.len(), transfer);
    }

    fn take_turn(&mut self, turn: Turn, begin: impl FnOnce(Subject) -> Rc<Request>) {
        let subject = match turn {
            Turn::Rest | Turn::Reply | Turn::Aside => return,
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

impl Direction {
    fn write(&mut self, size: usize, Transfer { decoded, parts, .. }: &Transfer) {
        if let Some(decoded) = decoded.clone() {
            let parts = parts.iter().filter(|part| part.call.is_some());
            let parts = parts.map(|part| Part { opening: None, ..part.clone() }).collect();
            self.unread.push_back(Unread { start: self.written, decoded, parts });
        }
        self.written += size;
    }

    /// Gives a read the streams of the writes that start in it, and the most telling of those writes.
    fn read(&mut self, size: usize, transfer: &mut Transfer) {
        // A fault can have answered in the server's place.
        self.read = self.written.min(self.read + size);
        while let Some(Unread { decoded, parts, .. }) =
            self.unread.pop_front_if(|unread| unread.start < self.read)
        {
            if transfer.decoded.as_ref().is_none_or(|best| decoded.weight < best.weight) {
                transfer.decoded = Some(decoded);
            }
            transfer.parts.extend(parts);
        }
    }
}

pub(crate) fn reversed([from, to]: Flow) -> Flow {
    [to, from]
}
