//! Closes sockets as `close(2)` does: with a FIN, or with a reset if data is unread.

use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;
use turmoil_net::Packet;

use super::expiry;
use super::removal::{Cause, remove};
use crate::fabric::kernels::wake_driver;
use crate::state::sockets::connection::Connection;
use crate::state::sockets::slot::{Slot, Socket};
use crate::state::sockets::table::{Close, Side};
use crate::state::with_state;

/// Closes a socket, unless it is closed.
pub(crate) fn close(slot: &Slot) {
    close_slot(slot, false);
}

/// Closes a socket as with `SO_LINGER` and a time of zero.
pub(super) fn close_with_reset(slot: &Slot) {
    close_slot(slot, true);
}

fn close_slot(slot: &Slot, is_reset: bool) {
    let socket = slot.socket.lock().take();
    slot.is_read_pending.store(false, Relaxed);
    let Some(socket) = socket else { return };
    with_state(expiry::schedule);
    wake_driver();
    match socket {
        Socket::Connected(mut connection) => {
            let is_reset =
                is_reset || connection.has_unread_data() || has_peer_just_written(&connection);
            close_connection(connection, is_reset);
        }
        Socket::Connecting { attempt, is_local: true } => {
            with_state(|state| state.sockets.closes.push(Close::Attempt(attempt)));
        }
        Socket::Connecting { is_local: false, .. } => {}
        Socket::Listening(queue) => {
            with_state(|state| state.sockets.listeners.remove(&(queue.host, queue.address)));
            // The kernel resets the rest of the queue.
            for (_, slot) in queue.taken {
                let socket = slot.socket.lock().take();
                if let Some(Socket::Connected(connection)) = socket {
                    close_connection(connection, true);
                }
            }
        }
    }
}

/// Within a machine of Linux, data has arrived when `write` returns.
fn has_peer_just_written(connection: &Connection) -> bool {
    let peer = || with_state(|state| state.sockets.slot(connection.ends.reversed()))?;
    connection.is_local
        && peer().and_then(|peer| peer.with_connection(|it| it.has_just_written())) == Some(true)
}

fn close_connection(connection: Connection, is_reset: bool) {
    let Connection { ends, stream: Some(stream), .. } = connection else { return };
    with_state(|state| {
        state.sockets.sides.insert(ends, Side::Closed { since: Instant::now(), seen: None });
        if is_reset {
            state.sockets.closes.push(Close::Reset(ends, Some(stream)));
        }
    });
}

/// Finishes the closes that waited for the packets of the kernels. Appends the resets for other machines to
/// `packets`, and returns whether there are any.
pub(crate) fn finish_closes(packets: &mut Vec<Packet>) -> bool {
    for close in with_state(|state| std::mem::take(&mut state.sockets.closes)).unwrap_or_default() {
        match close {
            Close::Attempt(attempt) => drop(attempt),
            Close::Reset(ends, _stream) if remove(ends, Cause::Reset) => {
                if with_state(|state| state.is_local(ends)) == Some(true) {
                    remove(ends.reversed(), Cause::Reset);
                } else {
                    packets.extend(with_state(|state| state.fabric.reset_from(ends)));
                }
            }
            Close::Reset(..) => {}
        }
    }
    !packets.is_empty()
}
