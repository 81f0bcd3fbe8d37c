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

use super::counter::{Counter, log};
use crate::model::kinds::Action;
use crate::model::place::Place;
use crate::model::schedule::{Call, Damage, Moment};
use crate::state::conversations::{Flow, reversed};
use harness_wire::{Decoded, Effect, Weight, stable_words, words};

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Point {
    pub victim: String,
    pub is_pod: bool,
    pub moment: Moment,
    /// The faults that can start here.
    pub actions: Vec<Action>,
    /// The hosts or pods from which the victim can be partitioned here.
    pub peers: Vec<String>,
    /// The operations that can begin here.
    pub operations: Vec<String>,
    pub spots: Vec<Spot>,
    /// What a power loss can do here besides losing everything, unless it could at the previous point too.
    pub damages: Vec<Damage>,
    /// The time since the start of chaos.
    pub at: Duration,
    pub rank: Rank,
}

impl Point {
    /// Returns the possible peers of an action that has one.
    pub fn peers_of(&self, action: Action) -> Option<&[String]> {
        action.traits().peer_word?;
        Some(if action == Action::Begin { &self.operations } else { &self.peers })
    }
}

/// What a point is to a place.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Spot {
    pub place: Place,
    pub step: Step,
    pub effect: Effect,
    /// The same for all points of one request. It grows with time, for requests and for files.
    pub number: u32,
    /// A hash of what its process has done before, or 0 after its start.
    pub context: u64,
    /// Whether it leaves work half done, as a first of two commits or an overwrite does.
    pub begins_gap: bool,
    /// Whether it is the statement that goes on with such work.
    pub ends_gap: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Step {
    /// The client has written a request.
    Sent,
    Received,
    Answered,
    /// A file is about to grow.
    Writing,
    Written,
    Overwritten,
    Renamed,
    /// It was created or removed.
    Named,
    Syncing,
    Synced,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Rank {
    pub class: Class,
    /// 0 for something new. It grows with the logarithm of the number of similar points before.
    pub level: u32,
    /// A repeat gets faults only from the budget that the other stages leave.
    pub is_repeat: bool,
    /// Whether it is the first call of its shape.
    pub is_new: bool,
}

/// A hash of a call's victim, its shape and its words.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Class(u64);

#[cfg(feature = "programs")]
impl Class {
    pub fn of(value: impl Hash) -> Self {
        Class(hash(value))
    }
}

/// A message, or the name of a file with the size 0.
#[derive(Clone, Copy)]
pub(crate) struct Content<'a> {
    pub size: usize,
    pub head: &'a [u8],
}

#[derive(Default)]
pub(crate) struct Ranker {
    /// A hash of each victim's previous call.
    previous: BTreeMap<u64, u64>,
    /// The number of shapes of each kind of call.
    shape_counts: Counter<u64>,
    /// The number of classes of each shape.
    class_counts: Counter<u64>,
    /// The position of each shape and class among its siblings.
    positions: BTreeMap<u64, u32>,
    occurrences: Counter<u64>,
}

impl Ranker {
    /// Without a call, it ranks a point in time.
    pub fn rank(&mut self, victim: &str, call: Option<&Call>, message: Option<Content>) -> Rank {
        let kind = hash((victim, call));
        let sized = hash((kind, message.map(|it| it.size)));
        let previous = call.and_then(|_| self.previous.insert(hash(victim), sized));
        let shape = hash((sized, previous));
        let class = hash((shape, message.map(|it| (it.head.first(), words(it.head)))));
        let shapes = *self.positions.entry(shape).or_insert_with(|| self.shape_counts.next(kind));
        let variants =
            *self.positions.entry(class).or_insert_with(|| self.class_counts.next(shape));
        let repeats = self.occurrences.next(class);
        // A chatty connection must not crowd out the others, even if all its messages differ.
        let level = log(repeats) + log(variants) + log(shapes / 8);
        let is_kept = [repeats, variants].iter().all(|it| *it <= 4 || it.is_power_of_two());
        Rank {
            class: Class(class),
            level,
            is_repeat: !is_kept,
            is_new: repeats == 0 && variants == 0,
        }
    }
}

/// Ranks the messages that a fault could hold or replace. Level 0 is the first of each distinct message.
#[derive(Default)]
pub(crate) struct MessageRanker {
    /// The latest request on each connection, and whether it was one of setup.
    requests: BTreeMap<Flow, (u64, bool)>,
    occurrences: Counter<u64>,
}

/// Holding a login mostly does the same as holding the request after it.
const SETUP_LEVEL: u32 = 2;

impl MessageRanker {
    pub fn rank(
        &mut self,
        series: (&str, &Call),
        message: &Message,
        content: Content,
        decoded: Option<&Decoded>,
    ) -> Rank {
        let own = match (decoded, stable_words(content.head)) {
            (Some(decoded), _) if decoded.executes => {
                hash(decoded.topic.replace(|it: char| it.is_numeric(), ""))
            }
            // Only its size tells one encrypted message from another.
            (None, words) if words.is_empty() => hash(content.size),
            (_, words) => hash(words),
        };
        let weight = decoded.map_or_default(|decoded| decoded.weight);
        let is_setup = weight != Weight::Work;
        // Replies such as `SELECT 1` differ in what they answer.
        let (request, follows_setup) =
            self.requests.get(&reversed(message.flow)).copied().unwrap_or_default();
        if message.is_client && weight <= Weight::Setup {
            self.requests.insert(message.flow, (own, is_setup));
        }
        let class = hash((series, own, request));
        let repeats = self.occurrences.next(class);
        Rank {
            class: Class(class),
            level: log(repeats) + if is_setup || follows_setup { SETUP_LEVEL } else { 0 },
            is_repeat: repeats > 4 && !repeats.is_power_of_two(),
            is_new: repeats == 0,
        }
    }
}

/// The result is only compared for equality, so it need not be stable between Rust releases.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[test]
fn rare_message_ranks_before_later_heartbeats() {
    let mut ranker = Ranker::default();
    let mut level = |text: String| {
        let message = Content { size: text.len(), head: text.as_bytes() };
        let rank = ranker.rank("a", Some(&Call::WriteTo("b".into())), Some(message));
        (!rank.is_repeat).then_some(rank.level)
    };
    let heartbeats = Vec::from_iter((1000..2000).filter_map(|it| level(format!("PING {it}"))));
    assert_eq!(heartbeats, [0, 0, 1, 2, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    assert_eq!(level("PAID 1000".into()), Some(1));
    assert_eq!(level("PAYMENT 1000".into()), Some(0));
}
