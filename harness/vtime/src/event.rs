//! What a program does that its surroundings can see.

/// A TCP connection between the program and the caller. Numbers ascend in the order of creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection(pub(crate) u64);

/// An action of the program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A line on standard output or standard error, without its end.
    Line(String),
    /// The program has connected to a port of [`Launch::listen`](crate::Launch::listen).
    Opened {
        /// The new connection.
        connection: Connection,
        /// The port.
        port: u16,
    },
    /// The program has sent bytes.
    Data(Connection, Vec<u8>),
    /// The program has closed a connection.
    Closed(Connection),
}
