//! The luck of random streams: a number that an engine can change in the middle of a run.
//!
//! A stream starts again with another key at its first draw after a change. It counts no draws, so
//! its new sequence does not depend on how often it was used before.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::rng::derive_n;

/// The luck of some random streams. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Luck(Arc<AtomicU64>);

/// The purpose of a random stream. An engine can give each purpose its own luck.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// A decision of the program, such as a timeout or the choice of a server.
    Program,
    /// The interruptions at scheduling points.
    Preemption,
}

impl Luck {
    /// Gives the streams other numbers from now on. They depend on `number` and on all earlier changes.
    pub fn change(&self, number: u64) {
        self.0.store(derive_n(self.value(), number).max(1), Ordering::Relaxed);
    }

    /// Returns the key that replaces `key`: the same one until the first change.
    #[inline]
    pub fn key(&self, key: u64) -> u64 {
        match self.value() {
            0 => key,
            value => derive_n(key, value),
        }
    }

    #[inline]
    pub(crate) fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rng;

    fn draw(rng: &mut Rng) -> [u64; 3] {
        std::array::from_fn(|_| rng.bits())
    }

    #[test]
    fn stream_keeps_its_sequence_until_its_luck_changes() {
        let luck = Luck::default();
        let (mut plain, mut lucky) = (Rng::from_key(7), Rng::with_luck(7, luck.clone()));
        assert_eq!(draw(&mut plain), draw(&mut lucky));
        luck.change(0);
        assert_ne!(draw(&mut plain), draw(&mut lucky));
    }

    #[test]
    fn sequence_after_a_change_does_not_depend_on_earlier_draws() {
        let luck = Luck::default();
        let mut used = Rng::with_luck(7, luck.clone());
        draw(&mut used);
        luck.change(3);
        let first = draw(&mut used);
        assert_eq!(first, draw(&mut Rng::with_luck(7, luck.clone())));
        assert_ne!(first, draw(&mut used));
        luck.change(3);
        assert_ne!(first, draw(&mut used), "the same number repeats no sequence");
    }
}
