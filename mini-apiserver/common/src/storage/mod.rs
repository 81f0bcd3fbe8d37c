//! The access of both apiservers to etcd.

pub mod compactor;
pub mod etcd;
pub mod etcd_client;
pub mod etcd_embedded;
pub mod etcd_observed;
pub(crate) mod etcd_settings;
pub mod names;
pub mod transaction;

use bytes::Bytes;

/// The type of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// The object was created.
    Added,
    /// The object was changed.
    Modified,
    /// The object was deleted.
    Deleted,
}

/// Returns the end of the range of all keys that begin with `prefix`.
pub fn prefix_end(prefix: &str) -> Bytes {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}
