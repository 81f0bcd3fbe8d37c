//! Ties a pinned fault to the words of its message, so that other requests cannot take its place.
//!
//! "After its 3rd read" points at another request once the test sends one more. "After its 1st read
//! containing POST charge" does not.

use serde::{Deserialize, Serialize};

use crate::model::message::{contains, stable_words};
use crate::model::schedule::{Fault, Moment};

/// The words of the message at which a fault has started.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Anchor {
    words: Vec<String>,
    /// For each earlier call of this kind, a bit for each of the words that it had.
    earlier: Vec<u8>,
}

impl Anchor {
    pub fn new(message: &[u8], earlier: &[Vec<u8>]) -> Self {
        let words = stable_words(message);
        let mask = |message: &Vec<u8>| {
            let bits = words.iter().enumerate().filter(|(_, word)| contains(message, word));
            bits.map(|(index, _)| 1 << index).sum()
        };
        Anchor { earlier: earlier.iter().map(mask).collect(), words }
    }

    /// Rewrites the fault to count only calls with these words. `other` is the same call under
    /// another seed, which shows the words that are random.
    pub fn apply(&self, fault: &mut Fault, other: Option<&Anchor>) {
        let other = other.filter(|other| other.words.first() == self.words.first());
        let is_kept = |word: &String| other.is_none_or(|other| other.words.contains(word));
        let kept = Vec::from_iter(self.words.iter().enumerate().filter(|(_, word)| is_kept(word)));
        let required: u8 = kept.iter().map(|(index, _)| 1 << index).sum();
        if let Moment::Call(nth, _) = &mut fault.moment {
            *nth =
                1 + self.earlier.iter().filter(|mask| *mask & required == required).count() as u32;
            fault.words = kept.into_iter().map(|(_, word)| word.clone()).collect();
        }
    }
}
