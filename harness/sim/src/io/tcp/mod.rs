//! The sockets of programs: those of `turmoil-net`, corrected to behave like those of Linux.
//!
//! `turmoil-net` has no clock, so it keeps unanswered handshakes and closed connections forever. A reset makes it
//! discard received data, and a closed socket still accepts data. These modules correct that from outside: they
//! wrap the sockets, see each packet between two machines, and deliver packets of their own. Packets within a
//! machine never leave the kernel, so there the wrappers of the two sides act on each other.
//!
//! `tests/it/linux.rs` compares the result with the kernel that runs the test.

pub(crate) mod close;
mod establish;
pub(crate) mod expiry;
pub(crate) mod leftover;
pub(crate) mod probe;
pub(crate) mod removal;
pub(crate) mod segment;
pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod timers;
mod transfer;
