//! Counts similar things, so that later ones can rank lower.

use std::collections::BTreeMap;

pub(crate) struct Counter<K>(BTreeMap<K, u32>);

impl<K> Default for Counter<K> {
    fn default() -> Self {
        Counter(BTreeMap::new())
    }
}

impl<K: Ord> Counter<K> {
    /// Returns how often `key` has been counted before.
    pub fn next(&mut self, key: K) -> u32 {
        let count = self.0.entry(key).or_default();
        std::mem::replace(count, *count + 1)
    }

    pub fn get(&self, key: &K) -> u32 {
        self.0.get(key).copied().unwrap_or_default()
    }
}

/// Maps 0, 1, 2, 3, 4 to 0, 1, 2, 2, 3.
pub(crate) fn log(count: u32) -> u32 {
    u32::BITS - count.leading_zeros()
}
