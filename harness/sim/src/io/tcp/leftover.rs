//! Lists the sockets that no process holds.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use turmoil_net::NetstatState;

use super::expiry::{is_sending, unheld};
use crate::state::State;
use crate::state::sockets::table::Side;

/// A socket that no process holds or will accept: an unanswered handshake, or a connection that its program has
/// closed. A closed connection does not count while its peer has yet to read its data.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeftoverSocket {
    /// The name of its machine.
    pub machine: String,
    /// Its address.
    pub local: SocketAddr,
    /// The address of the other end.
    pub peer: SocketAddr,
    /// Its state as `netstat` prints it, such as `SYN_RCVD` or `FIN_WAIT2`.
    pub state: &'static str,
    /// The time since the SYN arrived, or since the close.
    pub age: Duration,
}

impl LeftoverSocket {
    /// No socket is older than this while no fault is active, or has been for as long. Younger ones are normal: each
    /// handshake and each close takes a round trip.
    pub const AGE_MAX: Duration = Duration::from_mins(3);
}

impl fmt::Display for LeftoverSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LeftoverSocket { machine, local, peer, state, age } = self;
        write!(f, "{machine}: {local} to {peer} in {state}, {} s old", age.as_secs())
    }
}

/// Returns the leftover sockets, ordered by machine and addresses.
pub(crate) fn list(state: &State) -> Vec<LeftoverSocket> {
    let mut all = Vec::new();
    for machine in &state.machines {
        let mut sockets = unheld(state, machine.ip);
        sockets.retain(|(ends, entry)| {
            let has_unread_data = || ends.reversed().entry().is_some_and(|peer| peer.recv_q > 0);
            !(is_sending(state, *ends, entry) && has_unread_data())
        });
        sockets.sort_by_key(|(ends, _)| (ends.local, ends.peer));
        all.extend(sockets.into_iter().map(|(ends, entry)| LeftoverSocket {
            machine: machine.name.clone(),
            local: ends.local,
            peer: ends.peer,
            state: match entry.state {
                Some(NetstatState::SynReceived) => "SYN_RCVD",
                Some(NetstatState::FinWait1) => "FIN_WAIT1",
                Some(NetstatState::FinWait2) => "FIN_WAIT2",
                Some(NetstatState::LastAck) => "LAST_ACK",
                _ => "CLOSING",
            },
            age: match state.sockets.sides.get(&ends) {
                Some(Side::Handshake { since, .. } | Side::Closed { since, .. }) => since.elapsed(),
                _ => Duration::ZERO,
            },
        }));
    }
    all
}
