//! The network and the disk as a program sees them, and the task that moves packets.
//!
//! A socket belongs to a process, but knows only its ID and its state. Ending a process closes its
//! sockets, so processes are the higher layer.

pub(crate) mod disk;
pub(crate) mod driver;
pub(crate) mod tcp;
pub(crate) mod udp;
