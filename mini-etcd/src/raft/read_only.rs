//! The reads that wait until a quorum confirms the leader.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

/// Reads that wait for a quorum, in order of arrival.
#[derive(Debug, Default)]
pub(super) struct ReadOnly {
    pending: BTreeMap<Bytes, Pending>,
    queue: VecDeque<Bytes>,
}

#[derive(Debug)]
pub(super) struct Pending {
    pub from: u64,
    pub index: u64,
    acks: BTreeSet<u64>,
}

impl ReadOnly {
    pub fn add(&mut self, ctx: Bytes, from: u64, index: u64, own: u64) {
        if !self.pending.contains_key(&ctx) {
            self.queue.push_back(ctx.clone());
            self.pending.insert(ctx, Pending { from, index, acks: BTreeSet::from([own]) });
        }
    }

    pub fn acknowledge(&mut self, ctx: &Bytes, from: u64) -> Option<&BTreeSet<u64>> {
        let pending = self.pending.get_mut(ctx)?;
        pending.acks.insert(from);
        Some(&pending.acks)
    }

    /// Returns the context for periodic heartbeats: it replaces one that was lost.
    pub(super) fn last_ctx(&self) -> Bytes {
        self.queue.back().cloned().unwrap_or_default()
    }

    /// Removes the read `ctx` and all earlier ones: a leader that is confirmed now was leader then.
    pub fn take_up_to(&mut self, ctx: &Bytes) -> Vec<(Bytes, Pending)> {
        let Some(at) = self.queue.iter().position(|c| c == ctx) else { return Vec::new() };
        let taken: Vec<Bytes> = self.queue.drain(..=at).collect();
        taken.into_iter().filter_map(|ctx| self.pending.remove_entry(&ctx)).collect()
    }
}
