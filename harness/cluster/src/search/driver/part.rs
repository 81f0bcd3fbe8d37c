//! Divides a search among its shards. No two of them run the same fault, and each learns only from its own runs.

use std::hash::Hash;

use crate::model::schedule::Schedule;
use crate::runner::settings::Shard;
use crate::search::shared::points::hash;

/// The part of a search that this process makes.
#[derive(Clone, Copy)]
pub(super) struct Part {
    index: usize,
    count: usize,
}

impl Part {
    /// It has everything that it plans from its own runs.
    pub const WHOLE: Part = Part { index: 0, count: 1 };

    pub fn of(shard: Option<Shard>) -> Self {
        shard.map_or(Part::WHOLE, |Shard { index, count }| Part { index, count })
    }

    pub fn runs(self, budget: usize) -> usize {
        budget.div_ceil(self.count)
    }

    /// Returns whether it has something that all shards know.
    pub fn has(self, item: impl Hash) -> bool {
        self.count == 1 || hash(item) % self.count as u64 == self.index as u64
    }

    /// A schedule of a baseline that all shards know belongs to the shard of its first fault, whatever its duration.
    /// So does everything that is planned from its run.
    pub fn has_first_fault(self, schedule: impl FnOnce() -> Schedule) -> bool {
        self.count == 1 || {
            let Schedule { faults, inputs, .. } = schedule();
            self.has((
                inputs.seed,
                faults.first().map(|it| (it.action, &it.victim, &it.peer, &it.moment)),
            ))
        }
    }

    /// Returns the position of its `nth` item in a list that all shards know.
    pub fn position(self, nth: usize) -> usize {
        nth * self.count + self.index
    }
}
