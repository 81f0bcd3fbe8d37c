//! etcd clients with a checked history.

use std::time::Duration;

use super::error::{Problem, not_among};
use super::file;
use super::values::{duration, within};

/// A group of clients with the same workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// Their workload.
    pub kind: ClientKind,
    /// Their number.
    pub count: u32,
    /// The mean pause of a client between two operations.
    pub pause: Duration,
}

/// The workload of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// Puts, reads, deletes and transactions on a few keys.
    Kv,
    /// Acquires a lock, writes while holding it, and releases it.
    Lock,
    /// Linearizable reads through one member each, without waiting for the responses.
    Read,
    /// Transfers between accounts.
    Transfer,
    /// Watches all keys.
    Watch,
}

impl ClientKind {
    const ALL: [(&'static str, ClientKind); 5] = [
        ("kv", ClientKind::Kv),
        ("lock", ClientKind::Lock),
        ("read", ClientKind::Read),
        ("transfer", ClientKind::Transfer),
        ("watch", ClientKind::Watch),
    ];
}

/// Returns the clients of a file.
pub(super) fn clients(file: &[file::Client]) -> Result<Vec<Client>, Problem> {
    let client = |file: &file::Client| {
        let kind = file.kind.get_ref();
        let found = ClientKind::ALL.iter().find(|(name, _)| name == kind);
        let Some((_, kind)) = found else {
            let names = ClientKind::ALL.map(|(name, _)| name);
            return Err(not_among(file.kind.span(), "the kind of client", kind, names));
        };
        let count = within(&file.count, "count", 1..=50)?;
        Ok(Client { kind: *kind, count, pause: duration(&file.pause)? })
    };
    file.iter().map(client).collect()
}
