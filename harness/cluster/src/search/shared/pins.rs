//! Ties a pinned fault to the words of its message or to its file, so that other requests cannot take its place.
//!
//! "After its 3rd read" points at another request once the test sends one more. "After its 1st read
//! containing POST charge" does not.

use harness_env::pattern::matches_pattern;
use serde::{Deserialize, Serialize};

use crate::model::schedule::{Fault, Moment, WordsIn, fits_name};
use crate::state::secrets;
use crate::state::transfer::{Part, Transfer};
use harness_wire::{Effect, contains, head, hide_bytes, stable_words};

/// What tells the call at which a fault has started from the earlier ones of its kind.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Anchor {
    Words(Words),
    File { name: String, earlier: Vec<String> },
}

impl Anchor {
    /// Rewrites the fault to count only such calls. `other` is the same call under another seed,
    /// which shows the parts that are random.
    pub fn apply(&self, fault: &mut Fault, other: Option<&Anchor>) {
        let earlier = match (self, other) {
            (Anchor::Words(own), Some(Anchor::Words(other))) => own.apply(fault, Some(other)),
            (Anchor::Words(own), _) => own.apply(fault, None),
            (Anchor::File { name, earlier }, _) => {
                let other = if let Some(Anchor::File { name, .. }) = other { name } else { name };
                let pattern = fault.file.insert(common_pattern(name, other));
                earlier.iter().filter(|name| matches_pattern(pattern, name)).count()
            }
        };
        if let Moment::Call(nth, _) = &mut fault.moment {
            *nth = 1 + earlier as u32;
        }
    }
}

/// Returns `name`, with a `*` for each part that `other` lacks or that a schedule cannot have.
fn common_pattern(name: &str, other: &str) -> String {
    fn parts(name: &str) -> Vec<&str> {
        name.split_inclusive(|letter: char| !letter.is_alphanumeric()).collect()
    }
    let (own, other) = (parts(name), parts(other));
    // The other seed can also have led to another file.
    let is_comparable = own.len() == other.len();
    let mut pattern = String::new();
    for (index, part) in own.iter().enumerate() {
        let separator = part.trim_start_matches(char::is_alphanumeric);
        let word = &part[..part.len() - separator.len()];
        pattern += if is_comparable && *part != other[index] { "*" } else { word };
        pattern += if separator.chars().all(fits_name) { separator } else { "*" };
    }
    pattern
}

/// The part of a message in which a pin looks for its words.
pub(crate) struct Heard {
    head: Vec<u8>,
    topic: Option<String>,
    executes: bool,
    /// The names of the calls of which it completes a message. One that writes comes first.
    calls: Vec<String>,
}

impl Heard {
    pub fn new(bytes: &[u8], Transfer { decoded, parts, .. }: &Transfer) -> Self {
        let (decoded, mut parts) = (decoded.as_deref(), Vec::from_iter(parts));
        parts.sort_by_key(|part| {
            part.call.as_ref().is_some_and(|it| it.subject.effect == Effect::None)
        });
        // Whether a head has a write of its own depends on the state of its connection.
        parts.retain(|part| part.call.as_ref().is_some_and(|call| call.progress.completes));
        Heard {
            calls: parts.into_iter().filter_map(Part::pinned_name).collect(),
            head: head(bytes).to_vec(),
            topic: decoded.map(|decoded| decoded.topic.clone()),
            executes: decoded.is_some_and(|decoded| decoded.executes),
        }
    }

    /// Returns what a pin should say about it.
    fn words(&self) -> (WordsIn, Vec<String>) {
        if let Some(name) = self.calls.first() {
            return (WordsIn::Call, vec![name.clone()]);
        }
        let place = if self.executes { WordsIn::Sql } else { WordsIn::Bytes };
        let text = self.topic.as_ref().map_or(&self.head[..], String::as_bytes);
        let mut words = stable_words(&hide_bytes(text));
        let shown = secrets().borrow().mask(&String::from_utf8_lossy(text));
        // A topic can also have words of ours.
        words.retain(|word| shown.contains(word) && self.has(place, word));
        (place, words)
    }

    pub fn has(&self, place: WordsIn, word: &str) -> bool {
        match (place, &self.topic) {
            (WordsIn::Bytes, _) => contains(&self.head, word),
            (WordsIn::Sql, Some(sql)) if self.executes => contains(sql.as_bytes(), word),
            (WordsIn::Sql, _) => false,
            (WordsIn::Call, _) => self.calls.iter().any(|name| name == word),
        }
    }
}

/// The words of a message.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Words {
    words: Vec<String>,
    place: WordsIn,
    /// For each earlier call of this kind, a bit for each of the words that it had.
    earlier: Vec<u8>,
}

impl Words {
    pub fn new(message: &Heard, earlier: &[Heard]) -> Self {
        let (place, words) = message.words();
        let mask = |message: &Heard| {
            let bits = words.iter().enumerate().filter(|(_, word)| message.has(place, word));
            bits.map(|(index, _)| 1 << index).sum()
        };
        Words { earlier: earlier.iter().map(mask).collect(), words, place }
    }

    /// Gives the fault its words, and returns the number of earlier calls that have them.
    fn apply(&self, fault: &mut Fault, other: Option<&Words>) -> usize {
        let other = other.filter(|other| other.words.first() == self.words.first());
        let is_kept = |word: &String| other.is_none_or(|other| other.words.contains(word));
        let kept = Vec::from_iter(self.words.iter().enumerate().filter(|(_, word)| is_kept(word)));
        let required: u8 = kept.iter().map(|(index, _)| 1 << index).sum();
        if !kept.is_empty() {
            fault.words_are_in = self.place;
        }
        fault.words = kept.into_iter().map(|(_, word)| word.clone()).collect();
        self.earlier.iter().filter(|mask| *mask & required == required).count()
    }
}

#[test]
fn pattern_keeps_what_two_seeds_agree_on() {
    for (name, other, pattern) in [
        ("wal/0001.log", "wal/0001.log", "wal/0001.log"),
        ("dir/.tmpA8x3", "dir/.tmpQq71", "dir/.*"),
        ("a-1f-b.db", "a-9c-b.db", "a-*-b.db"),
        ("my file's; name", "my file's; name", "my*file*s**name"),
        ("base/5/1259", "state", "base/5/1259"),
    ] {
        assert_eq!(common_pattern(name, other), pattern);
        assert!(
            matches_pattern(pattern, name) && !matches_pattern(pattern, "audit.log"),
            "{pattern}"
        );
    }
    assert!(!matches_pattern("state", "state.new") && !matches_pattern("ab*ba", "aba"));
}
