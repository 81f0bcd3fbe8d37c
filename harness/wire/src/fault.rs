//! What a real server or proxy can do to a message, and the edits of a connection's bytes that imitate it.

use std::ops::Range;

use crate::event::Sender;

/// A fault at one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A database cancels the statement.
    Cancel,
    /// A database ends the session in place of the statement.
    EndSession,
    /// A proxy answers that the server is unavailable, and does not pass the request on.
    Refuse,
    /// A proxy gives that answer in place of the server's response.
    Replace,
    /// The server shuts the connection down gracefully, after this event.
    GoAway,
    /// The server does so just before this request arrives, and ignores it.
    Exclude,
    /// The stream is reset in place of this event.
    Reset,
    /// The stream is reset in the middle of this event's data.
    Cut,
    /// This stream's data waits in one direction, while other streams go on.
    HoldStream,
    /// The window updates of one direction wait.
    HoldWindows,
}

/// The faults that an event allows, and the place of that event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// A bit for each [`Fault`].
    faults: u16,
    pub(crate) sender: Sender,
    pub(crate) stream: u32,
    /// Positions among all bytes of the sender. The protocol chooses what they mean.
    pub(crate) start: u64,
    pub(crate) end: u64,
}

impl Opening {
    pub(crate) fn new(sender: Sender, faults: impl IntoIterator<Item = Fault>) -> Self {
        let faults = faults.into_iter().fold(0, |bits, fault| bits | 1 << fault as u16);
        Opening { faults, sender, stream: 0, start: 0, end: 0 }
    }

    pub(crate) fn at(self, stream: u32, Range { start, end }: Range<u64>) -> Self {
        Opening { stream, start, end, ..self }
    }

    /// Returns whether a real server or proxy could cause this fault there.
    pub fn allows(self, fault: Fault) -> bool {
        self.faults & 1 << fault as u16 != 0
    }
}

/// A change of what one side of a connection reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// The receiver reads other bytes in place of a part of the sender's bytes. An empty part is an insertion.
    Replace {
        /// The side whose bytes change.
        sender: Sender,
        /// Positions among all bytes that it has written. Later edits have later parts.
        part: Range<u64>,
        /// What takes their place.
        bytes: Vec<u8>,
        /// Whether the receiver then reads the end of the connection.
        is_last: bool,
    },
    /// The client reads these bytes and the end of the connection, and the server gets a reset.
    AnswerAndClose(&'static [u8]),
}

/// A fault that has started.
#[derive(Debug)]
pub struct Injection {
    /// They are empty if it has no effect.
    pub edits: Vec<Edit>,
    /// A sentence for a report.
    pub text: String,
}

impl Injection {
    pub(crate) fn too_late() -> Self {
        Injection { edits: Vec::new(), text: "a fault for a message that has left".to_owned() }
    }
}
