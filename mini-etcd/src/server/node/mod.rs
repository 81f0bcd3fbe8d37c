//! The loop around Raft: one task owns the core, the log and the disk, and executes the core's
//! requests in the required order.

mod committed;
mod growth;
mod input;
mod leader;
mod load;
mod snapshot;

use std::collections::VecDeque;
use std::sync::Arc;

use anatomy_proto::raftpb::{ConfState, HardState, Message, MessageType};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::error::Error;
use super::input::Input;
use super::observer::Observation;
use super::shared::{Leader, Progress, Shared};
use super::state::PendingRecords;
use crate::Profile;
use crate::mvcc::record::Extent;
use crate::raft::{self, MemStorage, RawNode, ReadState, Ready, Storage as _};
use crate::storage::Storage;
use crate::storage::snap::{Draft, Head};

pub(crate) use growth::Growth;
pub(crate) use load::Load;
use snapshot::Writing;

/// The maximum number of inputs before the results are written: one sync covers all of them.
const BATCH: usize = 256;

pub(crate) struct Node {
    pub raft: RawNode<MemStorage>,
    pub log: MemStorage,
    pub storage: Storage,
    pub shared: Arc<Shared>,
    pub inputs: mpsc::Receiver<Input>,
    pub read_states: mpsc::UnboundedSender<ReadState>,
    pub members: ConfState,
    /// The last entry of the last snapshot, which may be incomplete.
    pub snapshot: u64,
    /// The extent of the store in that snapshot.
    pub saved: Extent,
    pub growth: Growth,
    /// An incomplete snapshot, and the records that it lacks.
    pub draft: Option<(Draft, PendingRecords)>,
    /// The pending write of a snapshot file.
    pub writing: Option<Writing>,
    pub applied: u64,
    /// Requests that wait for a leader.
    pub blocked: VecDeque<Input>,
    /// Whether the alarm that this member exceeds its quota has been proposed.
    pub raising_alarm: bool,
    pub load: Option<Load>,
}

impl Node {
    /// Waits until this member is admitted to Raft (`peer/admission.rs`), then runs until the disk
    /// fails or the log lacks acknowledged entries.
    pub async fn run(mut self) -> Error {
        let period = self.shared.config.heartbeat;
        let mut ticks = interval_at(Instant::now() + period, period);
        // Missed ticks are skipped, as by Go's ticker.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        self.shared.transport.admission().granted().await;
        self.observe(|node| node.beginning());
        // A cluster with one member need not wait for others (etcd 3.3 etcdserver/server.go
        // `adjustTicks`).
        if self.shared.config.profile >= Profile::V3_4 && self.shared.config.is_alone() {
            (1..self.shared.config.election_ticks()).for_each(|_| self.raft.tick());
        }
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    self.shared.tick_monitor.tick(Instant::now());
                    self.raft.tick();
                }
                written = async { self.writing.as_mut().expect("it is written").await },
                    if self.writing.is_some() =>
                {
                    if let Err(error) = self.finish_snapshot(written).await {
                        return error;
                    }
                }
                input = self.inputs.recv() => {
                    let mut next = input;
                    let mut taken = 0;
                    while let Some(input) = next {
                        if let Err(lost @ raft::Error::LogLost { .. }) = self.handle_input(input) {
                            return lost.into();
                        }
                        taken += 1;
                        next = if taken < BATCH { self.inputs.try_recv().ok() } else { None };
                    }
                }
                () = tokio::task::yield_now(), if self.draft.is_some() => {}
            }
            while self.raft.has_ready() {
                if let Err(error) = self.work().await {
                    return error;
                }
            }
            self.extend_snapshot(self.shared.config.snapshot_portion);
        }
    }

    /// Processes one [`Ready`] of the core.
    async fn work(&mut self) -> Result<(), Error> {
        let mut ready = self.raft.ready();
        if let Some(load) = &mut self.load {
            load.apply(ready.committed_entries.len()).await;
        }
        if let Some(soft) = ready.soft_state {
            self.lead(soft);
        }
        for state in ready.read_states.drain(..) {
            drop(self.read_states.send(state));
        }
        let early = ready.messages_may_precede_sync;
        let messages = std::mem::take(&mut ready.messages);
        let mut messages = Some(messages);
        if early {
            self.send(messages.take().unwrap_or_default());
        }
        self.save(&ready).await?;
        self.send(messages.unwrap_or_default());
        for entry in ready.committed_entries.clone() {
            self.apply(entry);
        }
        self.raft.advance(ready);
        self.publish_progress();
        let status = self.shared.config.observer.is_some().then(|| self.raft.status());
        self.observe(|_| Observation::Advanced(status.as_ref().expect("there is an observer")));
        self.snapshot_if_due();
        Ok(())
    }

    /// Saves entries and hard state, and installs a snapshot.
    async fn save(&mut self, ready: &Ready) -> Result<(), Error> {
        let snapshot = ready.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        let (entries, hard_state) = (&ready.entries[..], ready.hard_state.as_ref());
        self.observe(|_| Observation::Saving { snapshot, entries, hard_state });
        if let Some(snapshot) = &ready.snapshot {
            // An older snapshot is obsolete. Only one file is written at a time.
            self.draft = None;
            if let Some(writing) = self.writing.take() {
                writing.await?;
            }
            let metadata = snapshot.metadata.clone().unwrap_or_default();
            let mut draft = Draft::new(&Head { metadata, base: None, received: true });
            draft.append(|bytes| bytes.extend_from_slice(&snapshot.data));
            let written = self.storage.write_snapshot(draft).await?;
            self.storage.commit_snapshot(written).await?;
        }
        let begun = Instant::now();
        if let Some(load) = &mut self.load {
            load.save(entries.len()).await;
        }
        self.storage.wal.save(ready.hard_state.as_ref(), &ready.entries, ready.must_sync).await?;
        if ready.must_sync {
            self.shared.metrics.wal_syncs.add(begun.elapsed());
        }
        self.observe(|_| Observation::Saved);
        if let Some(snapshot) = &ready.snapshot {
            self.install(snapshot)?;
        }
        self.log.append(&ready.entries);
        if let Some(state) = &ready.hard_state {
            self.log.set_hard_state(*state);
        }
        Ok(())
    }

    fn send(&mut self, mut messages: Vec<Message>) {
        for message in &mut messages {
            if message.r#type() == MessageType::MsgSnap {
                message.snapshot = Some(Box::new(self.snapshot_now()));
            }
        }
        self.observe(|_| Observation::Sent(&messages));
        for undelivered in self.shared.transport.send(messages) {
            self.raft.report_unreachable(undelivered.to);
            if undelivered.snapshot {
                self.raft.report_snapshot(undelivered.to, false);
            }
        }
    }

    /// Calls the observer, if there is one.
    fn observe<'a>(&'a self, what: impl FnOnce(&'a Self) -> Observation<'a>) {
        if let Some(observer) = &self.shared.config.observer {
            observer.observe(self.shared.id, what(self));
        }
    }

    /// Returns the state at the start.
    fn beginning(&self) -> Observation<'static> {
        let (hard_state, _) = self.log.initial_state();
        let snapshot = self.log.snapshot().ok().and_then(|snapshot| snapshot.metadata);
        let (first, last) = (self.log.first_index(), self.log.last_index());
        let log = self.log.entries(first, last + 1, u64::MAX).unwrap_or_default();
        let (snapshot, applied) = (snapshot.unwrap_or_default(), self.applied);
        Observation::Started { hard_state, snapshot, log, applied }
    }

    fn publish_progress(&self) {
        let HardState { term, commit, .. } = self.raft.hard_state();
        let before = self.shared.leader.get();
        if before.term != term {
            self.shared.leader.set(Leader { term, ..before });
        }
        self.shared.progress.set(Progress { commit, applied: self.applied });
    }
}
