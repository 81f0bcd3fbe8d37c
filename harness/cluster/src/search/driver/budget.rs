//! Counts the runs of a search, and divides them among its shards.
//!
//! All shards plan with the whole budget. The stages with single faults depend only on the baselines, so each shard
//! has the same lists, and takes its turns. For a stage that depends on other runs, a shard deducts no more than
//! the whole search would have spent. It therefore plans at least as many of the single faults that come later.

use crate::runner::settings::Shard;

/// How the shards divide a list of schedules.
#[derive(Clone, Copy)]
pub(super) enum Split {
    /// Each needs all results.
    Repeated,
    /// All have the same list.
    InTurns,
    /// Each has planned it from its own runs, so the list of the whole search is at least as long.
    OwnPart,
    /// Each has planned it from runs that the whole search may not have.
    OwnExtra,
    /// Each has its own list, and runs all of it.
    OwnAll,
}

pub(super) struct Budget {
    left: usize,
    shard: Option<Shard>,
}

impl Budget {
    pub fn new(runs: usize, shard: Option<Shard>) -> Self {
        Budget { left: runs, shard }
    }

    pub fn left(&self) -> usize {
        self.left
    }

    pub fn share(&self, percent: usize) -> usize {
        share(self.left, percent)
    }

    /// Removes one of `parts` equal parts, and returns it.
    pub fn split_off(&mut self, parts: usize) -> Budget {
        let runs = self.left.div_ceil(parts);
        self.left -= runs;
        Budget { left: runs, ..*self }
    }

    /// Returns how many of a shard's own schedules to plan for [`Split::OwnAll`]. It cannot know which of them the
    /// whole search would prefer.
    pub fn limit_of_own(&self, limit: usize) -> usize {
        if self.shard.is_some() { usize::MAX } else { limit }
    }

    /// Pays for a list, and keeps what this shard runs of it.
    pub fn spend<T>(&mut self, list: &mut Vec<T>, split: Split) {
        if self.shard.is_none() || !matches!(split, Split::OwnExtra | Split::OwnAll) {
            self.left -= list.len();
        }
        let Some(Shard { index, count }) = self.shard else { return };
        match split {
            Split::Repeated | Split::OwnAll => {}
            Split::InTurns => *list = list.drain(..).skip(index).step_by(count).collect(),
            Split::OwnPart | Split::OwnExtra => list.truncate(list.len().div_ceil(count)),
        }
    }
}

pub(super) fn share(runs: usize, percent: usize) -> usize {
    (runs * percent).div_ceil(100)
}
