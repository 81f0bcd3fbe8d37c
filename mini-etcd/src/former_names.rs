//! The methods of 761d643 that were renamed or replaced. Types and functions are re-exported in
//! their former modules.

use std::time::Duration;

use crate::Profile;
use crate::mvcc::Revision;
use crate::mvcc::backend::KEY_BUCKET;
use crate::mvcc::record::Extent;
use crate::profile::Disconnect;
use crate::server::state::{PendingRecords, State};
use crate::storage::bolt::{self, Contents};
use crate::storage::{Error, PendingSnapshot, Storage};

impl Profile {
    /// Returns how long a stopping member waits for open calls after its GOAWAY, if it does.
    pub fn graceful_stop(self) -> Option<Duration> {
        match self.disconnect() {
            Disconnect::Gracefully(time) => Some(time),
            Disconnect::AtExit | Disconnect::AtOnce => None,
        }
    }
}

impl Extent {
    /// The former name of [`Extent::only_grew_until`].
    pub fn grew_to(self, now: Extent) -> bool {
        self.only_grew_until(now)
    }
}

impl State {
    /// The former name of [`State::encode_more`].
    pub fn go_on(&self, rest: &mut PendingRecords, portion: usize, bytes: &mut Vec<u8>) -> bool {
        self.encode_more(rest, portion, bytes)
    }

    /// Returns the whole database file of a member that has applied the log up to `applied`.
    pub fn database(&self, applied: u64) -> Vec<u8> {
        let rows = self.store.rows(self.store.extent(), Revision { main: 0, sub: 0 });
        let mut buckets = self.buckets(applied);
        buckets.insert(KEY_BUCKET, Contents::Rows(rows.map(|(_, row)| row).collect()));
        bolt::frame(bolt::FIRST, buckets).join()
    }
}

impl Storage {
    /// The former name of [`Storage::commit_snapshot`].
    ///
    /// # Errors
    /// [`Error::Io`].
    pub async fn adopt(&mut self, written: PendingSnapshot) -> Result<(), Error> {
        self.commit_snapshot(written).await
    }
}
