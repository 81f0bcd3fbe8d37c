//! What the simulator knows about sockets, in addition to their kernels.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};

use rustc_hash::FxHashMap;
use tokio::time::Instant;
use turmoil_net::shim::tokio::net::TcpStream;

use super::connection::Replacement;
use super::slot::{Attempt, Slot};
use crate::fabric::ends::Ends;
use crate::fabric::kernels::OnHost;

#[derive(Default)]
pub(crate) struct SocketTable {
    /// A side has no entry while its program connects, or has not accepted it.
    pub sides: FxHashMap<Ends, Side>,
    /// The listeners, by [`Ends::host`] and address.
    pub listeners: FxHashMap<(IpAddr, SocketAddr), Weak<Slot>>,
    /// The closes that wait until the kernels have sent their packets.
    pub closes: Vec<Close>,
    /// The replacements for the sides that have no entry yet.
    pub early: Vec<(Ends, Replacement)>,
    pub is_expiry_scheduled: bool,
}

impl SocketTable {
    /// Returns the slot of a side that is open.
    pub fn slot(&self, ends: Ends) -> Option<Arc<Slot>> {
        match self.sides.get(&ends)? {
            Side::Open(slot) => slot.upgrade(),
            Side::Handshake { .. } | Side::Closed { .. } => None,
        }
    }

    /// Returns whether the program of a side has closed it.
    pub fn is_closed(&self, ends: Ends) -> bool {
        matches!(self.sides.get(&ends), Some(Side::Closed { .. }))
    }
}

/// The state of one side of a connection.
#[derive(Clone)]
pub(crate) enum Side {
    /// The kernel has answered a SYN, and waits for the acknowledgement with the number `ack`.
    Handshake { since: Instant, ack: u32 },
    /// A program or a listener has the socket.
    Open(Weak<Slot>),
    /// The program has closed the socket. While the kernel keeps it, it is an orphan.
    Closed {
        since: Instant,
        /// The number of its unacknowledged bytes, and the first expiry that saw this number.
        seen: Option<(usize, Instant)>,
    },
}

/// A close that is not finished.
pub(crate) enum Close {
    /// A side resets its connection. It keeps its socket until then, so that the kernel sends what was written.
    Reset(Ends, Option<OnHost<TcpStream>>),
    /// An abandoned attempt to connect within a machine completes its handshake first, as on Linux. The kernel
    /// would never free the port of a handshake that it has reset itself.
    Attempt(Attempt),
}
