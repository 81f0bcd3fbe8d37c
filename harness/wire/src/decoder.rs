//! Chooses the protocol of a connection.

use crate::event::{Reading, Sender};
use crate::fault::{Edit, Fault, Injection, Opening};
use crate::text::is_encrypted;
use crate::{http, http2, postgres, redis};

/// The state of one connection.
pub(crate) trait Protocol {
    /// Reads one write.
    fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Reading, Opacity>;

    /// See [`Decoder::inject`]. It gets only the faults that its own events allow.
    fn inject(&mut self, fault: Fault, _at: Opening, _names: [&str; 2]) -> Injection {
        unreachable!("no event of this protocol allows {fault:?}")
    }

    /// See [`Decoder::release`].
    fn release(&mut self, _fault: Fault, _at: Opening) {}

    /// See [`Decoder::settle`].
    fn settle(&mut self) -> Vec<Edit> {
        Vec::new()
    }

    fn is_in_transaction(&self) -> bool {
        false
    }
}

struct Row {
    /// Recognises the first write of a connection, which either side can make.
    starts: fn(Sender, &[u8]) -> bool,
    create: fn() -> Box<dyn Protocol>,
    is_store: bool,
    /// Whether several requests share a connection, each in its own stream.
    has_streams: bool,
}

const fn row<P: Protocol + Default + 'static>(starts: fn(Sender, &[u8]) -> bool) -> Row {
    Row { starts, create: || Box::new(P::default()), is_store: false, has_streams: false }
}

static PROTOCOLS: [Row; 4] = [
    Row { is_store: true, ..row::<postgres::Session>(postgres::starts) },
    Row { is_store: true, ..row::<redis::Connection>(redis::starts) },
    Row { has_streams: true, ..row::<http2::Session>(http2::starts) },
    row::<http::Connection>(http::starts),
];

/// Why the rest of a connection cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opacity {
    /// It has TLS.
    Encrypted,
    /// It has, or has switched to, a protocol that is not in the table.
    Unknown,
    /// Its bytes break the rules of its protocol, or exceed a limit of this crate.
    Malformed,
}

impl Opacity {
    /// Returns a few words for a report.
    pub fn describe(self) -> &'static str {
        match self {
            Opacity::Encrypted => "TLS",
            Opacity::Unknown => "an unknown protocol",
            Opacity::Malformed => "bytes that do not parse",
        }
    }
}

/// Follows one connection. Its first write selects the protocol.
#[derive(Default)]
pub struct Decoder {
    row: Option<&'static Row>,
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    New,
    Readable(Box<dyn Protocol>),
    Opaque(Opacity),
}

fn find_row(sender: Sender, bytes: &[u8]) -> Option<&'static Row> {
    PROTOCOLS.iter().find(|row| (row.starts)(sender, bytes))
}

impl Decoder {
    /// Returns whether a connection that begins with this write has [streams](Self::has_streams).
    pub fn begins_streams(sender: Sender, bytes: &[u8]) -> bool {
        PROTOCOLS.iter().any(|row| row.has_streams && (row.starts)(sender, bytes))
    }

    /// Reads one write. It has to get every write, in order. The result is empty if the connection is opaque.
    pub fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Reading {
        if let State::New = self.state {
            self.row = find_row(sender, bytes);
            self.state = match self.row {
                Some(row) => State::Readable((row.create)()),
                None if is_encrypted(bytes) => State::Opaque(Opacity::Encrypted),
                None => State::Opaque(Opacity::Unknown),
            };
        }
        let State::Readable(protocol) = &mut self.state else { return Reading::default() };
        protocol.feed(sender, bytes).unwrap_or_else(|opacity| {
            self.state = State::Opaque(opacity);
            Reading::default()
        })
    }

    /// Starts a fault at an event of the latest write. `names` are those of the client and the server.
    ///
    /// # Panics
    /// If the event does not allow the fault.
    pub fn inject(&mut self, fault: Fault, at: Opening, names: [&str; 2]) -> Injection {
        assert!(at.allows(fault), "{fault:?} does not fit this event");
        match &mut self.state {
            State::Readable(protocol) => protocol.inject(fault, at, names),
            _ => Injection::too_late(),
        }
    }

    /// Ends a hold. [`Self::settle`] then returns what was held.
    pub fn release(&mut self, fault: Fault, at: Opening) {
        if let State::Readable(protocol) = &mut self.state {
            protocol.release(fault, at);
        }
    }

    /// Returns the edits that earlier faults require. Call it after each write, before its receiver can read it.
    pub fn settle(&mut self) -> Vec<Edit> {
        match &mut self.state {
            State::Readable(protocol) => protocol.settle(),
            _ => Vec::new(),
        }
    }

    /// Returns why it cannot read the connection, if that is so.
    pub fn opacity(&self) -> Option<Opacity> {
        if let State::Opaque(opacity) = self.state { Some(opacity) } else { None }
    }

    /// Returns whether the server is a database, even if the connection has become opaque.
    pub fn is_for_store(&self) -> bool {
        self.row.is_some_and(|row| row.is_store)
    }

    /// Returns whether each event has its own [`Call`](crate::Call). Such a connection can only be read from its start.
    pub fn has_streams(&self) -> bool {
        self.row.is_some_and(|row| row.has_streams) && self.opacity().is_none()
    }

    /// Returns whether the server has a transaction open on this connection.
    pub fn is_in_transaction(&self) -> bool {
        matches!(&self.state, State::Readable(protocol) if protocol.is_in_transaction())
    }
}
