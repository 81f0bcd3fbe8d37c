//! The multi-version store: every transaction creates a revision, and old revisions stay readable
//! until they are compacted. Watches read the records in revision order.
//!
//! All data is in memory. etcd keeps the same structures: the key index in memory and the records
//! in a bbolt file. Here Raft's snapshots hold the records, and the write-ahead log replays the
//! rest, so a member needs no further durable format. The store depends on the applied Raft entries
//! only.

pub(crate) mod backend;
pub(crate) mod history;
pub(crate) mod image;
pub(crate) mod key_index;
pub(crate) mod keys;
pub(crate) mod range;
pub(crate) mod record;
pub(crate) mod store;
pub(crate) mod view;
pub(crate) mod write;

#[cfg(test)]
mod model;

pub use keys::Keys;
pub use store::{Store, StoreError};
pub use write::Write;

/// The revision of a change: `main` counts transactions, `sub` the changes within one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision {
    /// The transaction, from 2 (an empty store has revision 1).
    pub main: i64,
    /// The change within the transaction, from 0.
    pub sub: i64,
}
