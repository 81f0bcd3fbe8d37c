//! Creates, sends and installs snapshots.
//!
//! Snapshots on disk are made in the background, one portion per turn of the loop, as etcd makes
//! them in a goroutine (3.2 etcdserver/server.go `snapshot`).

use std::pin::Pin;

use anatomy_proto::raftpb::{Snapshot, SnapshotMetadata};
use bytes::Bytes;

use super::{Growth, Node, growth};
use crate::raft::Storage as _;
use crate::server::endpoint::Endpoint;
use crate::server::error::Error;
use crate::storage::snap::{Draft, Head};
use crate::storage::{self, PendingSnapshot};

pub(super) type Writing =
    Pin<Box<dyn Future<Output = Result<PendingSnapshot, storage::Error>> + Send>>;

impl Node {
    /// Returns the current state as a snapshot. Raft would send the last written one, which may
    /// precede the addition of the receiver (as etcd 3.2 etcdserver/snapshot_merge.go).
    pub(super) fn snapshot_now(&self) -> Snapshot {
        let index = self.applied;
        let term = self.log.term(index).expect("the last applied entry is in the log");
        let conf_state = Some(self.members.clone());
        let data = self.shared.state().encode().into();
        Snapshot { data, metadata: Some(SnapshotMetadata { conf_state, index, term }) }
    }

    pub(super) fn install(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let metadata = snapshot.metadata.clone().unwrap_or_default();
        let index = metadata.index;
        let undecodable = Error::Undecodable { index, what: "expected a state" };
        {
            let mut state = self.shared.state();
            self.shared.subscriptions.notify_all(state.store.revision());
            let parts = std::slice::from_ref(&snapshot.data);
            state.restore(parts).map_err(|_| undecodable)?;
            (self.saved, self.growth) = (state.store.extent(), Growth::after(state.store.bytes()));
            self.shared.leases.set(state.lessor.is_watching());
            let members = &state.membership.members;
            self.shared.transport.retain(|id| members.contains_key(&id));
            for (id, addr) in
                members.iter().filter_map(|(id, m)| Some((*id, Endpoint::of_peer(m)?)))
            {
                self.shared.transport.add(id, addr);
            }
            self.shared.removed.set(state.membership.removed.contains(&self.shared.id));
        }
        self.members = metadata.conf_state.clone().unwrap_or_default();
        // Raft returns a snapshot only if it is newer than the log.
        let without_data = Snapshot { data: Bytes::new(), metadata: Some(metadata) };
        self.log.apply_snapshot(without_data).expect("a newer snapshot");
        (self.snapshot, self.applied) = (index, index);
        Ok(())
    }

    /// Starts a snapshot of the current state if one is due.
    pub(super) fn snapshot_if_due(&mut self) {
        if self.applied == self.snapshot || self.draft.is_some() || self.writing.is_some() {
            return;
        }
        let stored = self.shared.state().store.bytes();
        let is_wasteful = self.growth.is_wasteful(stored);
        if self.applied - self.snapshot < self.shared.config.snapshot_count && !is_wasteful {
            return;
        }
        self.growth = Growth { is_reclaiming: is_wasteful, ..Growth::after(stored) };
        let (index, members) = (self.applied, self.members.clone());
        // Raft's own snapshot only needs its position: the data is created when it is sent.
        let snapshot = self.log.create_snapshot(index, members, Bytes::new());
        let metadata = snapshot.expect("its entries are in the log").metadata.unwrap_or_default();
        let state = self.shared.state();
        let extent = state.store.extent();
        let base = self.storage.base().filter(|_| self.saved.only_grew_until(extent));
        let after = base.as_ref().map_or(0, |_| self.saved.revision);
        let mut draft = Draft::new(&Head { metadata, base, received: false });
        let rest = draft.append(|bytes| state.begin(after, bytes));
        (self.draft, self.saved, self.snapshot) = (Some((draft, rest)), extent, index);
    }

    /// Encodes `portion` more bytes of the snapshot, and starts to write its file when it is
    /// complete.
    pub(super) fn extend_snapshot(&mut self, portion: usize) {
        let Some((mut draft, mut rest)) = self.draft.take() else { return };
        let state = self.shared.state();
        if draft.append(|bytes| state.encode_more(&mut rest, portion, bytes)) {
            self.writing = Some(Box::pin(self.storage.write_snapshot(draft)));
        } else {
            self.draft = Some((draft, rest));
        }
    }

    /// Commits a snapshot after its file was written, and removes its entries from the log.
    pub(super) async fn finish_snapshot(
        &mut self,
        written: Result<PendingSnapshot, storage::Error>,
    ) -> Result<(), Error> {
        self.writing = None;
        let written = written?;
        let index = written.marker.index;
        self.storage.commit_snapshot(written).await?;
        self.storage.wal.release(index).await?;
        if self.growth.is_reclaiming {
            self.storage.remove_obsolete_snapshots().await?;
        }
        let keep = growth::last_dropped(&self.log, index, self.shared.config.catch_up_entries);
        // Fails if there is nothing to compact.
        let _ = self.log.compact(keep);
        tracing::debug!(kind = "etcd.snapshot", index, "wrote a snapshot");
        // A compaction meanwhile may be the last entry for a long time.
        if self.growth.is_wasteful(self.shared.state().store.bytes()) {
            self.snapshot_if_due();
        }
        Ok(())
    }
}
