//! Ranks the points of a run at which a fault could start, and marks the repeats.
//!
//! Two calls have the same *shape* if they have the same victim, peer and size, and follow calls of
//! the same size. They are in the same *class* if their content also looks alike. Of 1,000 equal
//! heartbeats, numbers 0 to 4, 8, 16 and so on get rising levels, and the others are repeats. One
//! payment among them starts a new class, and gets a low level again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use harness_sim::io_events::Message;
use serde::{Deserialize, Serialize};

use super::schedule::{Action, Call, Moment};

/// Shorter runs of letters also occur in binary counters.
const WORD_MIN: usize = 3;
/// Only the words in this many bytes tell messages apart.
const COMPARED_BYTES: usize = 96;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Point {
    pub victim: String,
    pub is_pod: bool,
    pub moment: Moment,
    /// The faults that can start here.
    pub actions: Vec<Action>,
    /// The hosts or pods from which the victim can be partitioned here.
    pub peers: Vec<String>,
    /// The time since the start of chaos.
    pub at: Duration,
    pub rank: Rank,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Rank {
    pub class: u64,
    /// 0 for something new. It grows with the logarithm of the number of similar points before.
    pub level: u32,
    /// A repeat gets faults only from the budget that the other stages leave.
    pub is_repeat: bool,
    /// Whether it is the first call of its shape.
    pub is_new: bool,
}

#[derive(Default)]
pub(crate) struct Ranker {
    /// A hash of each victim's previous call.
    previous: BTreeMap<u64, u64>,
    /// The number of shapes of each kind of call.
    shape_counts: Counter,
    /// The number of classes of each shape.
    class_counts: Counter,
    /// The position of each shape and class among its siblings.
    positions: BTreeMap<u64, u32>,
    occurrences: Counter,
}

impl Ranker {
    /// Without a call, it ranks a point in time.
    pub fn rank(&mut self, victim: &str, call: Option<&Call>, message: Option<&Message>) -> Rank {
        let kind = hash((victim, call));
        let sized = hash((kind, message.map(|it| it.size)));
        let previous = call.and_then(|_| self.previous.insert(hash(victim), sized));
        let shape = hash((sized, previous));
        let class = hash((shape, message.map(|it| (it.head.first(), words(&it.head)))));
        let shapes = *self.positions.entry(shape).or_insert_with(|| self.shape_counts.next(kind));
        let variants =
            *self.positions.entry(class).or_insert_with(|| self.class_counts.next(shape));
        let repeats = self.occurrences.next(class);
        // A chatty connection must not crowd out the others, even if all its messages differ.
        let level = log(repeats) + log(variants) + log(shapes / 8);
        let is_kept = [repeats, variants].iter().all(|it| *it <= 4 || it.is_power_of_two());
        Rank { class, level, is_repeat: !is_kept, is_new: repeats == 0 && variants == 0 }
    }
}

#[derive(Default)]
pub(crate) struct Counter(BTreeMap<u64, u32>);

impl Counter {
    /// Returns how often `key` has been counted before.
    pub fn next(&mut self, key: u64) -> u32 {
        let count = self.0.entry(key).or_default();
        std::mem::replace(count, *count + 1)
    }
}

/// Maps 0, 1, 2, 3, 4 to 0, 1, 2, 2, 3.
pub(crate) fn log(count: u32) -> u32 {
    u32::BITS - count.leading_zeros()
}

/// The result is only compared for equality, so it need not be stable between Rust releases.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns the readable words of a message.
pub(crate) fn words(bytes: &[u8]) -> Vec<&str> {
    let bytes = &bytes[..bytes.len().min(COMPARED_BYTES)];
    let runs = bytes.split(|byte| !byte.is_ascii_alphabetic()).filter(|run| run.len() >= WORD_MIN);
    runs.filter_map(|run| str::from_utf8(run).ok()).collect()
}

#[test]
fn rare_message_ranks_before_later_heartbeats() {
    let mut ranker = Ranker::default();
    let mut level = |text: String| {
        let flow = [([10, 0, 0, 1], 1).into(); 2];
        let message = Message {
            peer: 0,
            is_client: true,
            is_datagram: false,
            flow,
            size: text.len(),
            head: text.into(),
        };
        let rank = ranker.rank("a", Some(&Call::WriteTo("b".into())), Some(&message));
        (!rank.is_repeat).then_some(rank.level)
    };
    let heartbeats = Vec::from_iter((1000..2000).filter_map(|it| level(format!("PING {it}"))));
    assert_eq!(heartbeats, [0, 0, 1, 2, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    assert_eq!(level("PAID 1000".into()), Some(1));
    assert_eq!(level("PAYMENT 1000".into()), Some(0));
}
