//! Ties a pinned fault to the words of its message, so that other requests cannot take its place.
//!
//! "After its 3rd read" points at another request once the test sends one more. "After its 1st read
//! containing POST charge" does not.

use serde::{Deserialize, Serialize};

use super::schedule::{Fault, Moment};

const WORDS_MAX: usize = 4;
const WORD_LENGTHS: std::ops::RangeInclusive<usize> = 3..=24;
/// The first byte of a TLS record, whose content is random.
const TLS_RECORDS: std::ops::RangeInclusive<u8> = 20..=23;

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

/// The word may follow a letter, because a binary length in front of it can look like one.
pub(crate) fn contains(message: &[u8], word: &str) -> bool {
    let mut starts =
        (0..message.len()).filter(|start| message[*start..].starts_with(word.as_bytes()));
    starts.any(|start| !message.get(start + word.len()).is_some_and(u8::is_ascii_alphabetic))
}

pub(crate) fn is_encrypted(message: &[u8]) -> bool {
    matches!(message, [kind, 3, ..] if TLS_RECORDS.contains(kind))
}

/// Returns the first words that name an operation, without IDs, headers and query strings.
fn stable_words(message: &[u8]) -> Vec<String> {
    let line_end = message.iter().position(|byte| *byte == b'\r').unwrap_or(message.len());
    let message = match message[..line_end].windows(5).position(|bytes| bytes == b"HTTP/") {
        _ if is_encrypted(message) => &[],
        Some(0) => &message[..4],
        Some(version) => message[..version].split(|byte| *byte == b'?').next().unwrap_or_default(),
        None => message,
    };
    let mut words = Vec::new();
    let mut start = 0;
    for token in message.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte)) {
        let starts_with_length = message[..start].ends_with(&[0, 0]);
        start += token.len() + 1;
        if starts_with_length || token.iter().any(u8::is_ascii_digit) {
            continue;
        }
        for word in String::from_utf8_lossy(token).split(['-', '_']).map(str::to_owned) {
            if is_word(&word) && !words.contains(&word) && words.len() < WORDS_MAX {
                words.push(word);
            }
        }
    }
    words
}

/// Accepts `commit`, `COMMIT`, `Commit` and `createOrder`, but not `xKQz`.
fn is_word(text: &str) -> bool {
    let is_upper = text.bytes().all(|byte| byte.is_ascii_uppercase());
    let mut humps = text.split(|letter: char| letter.is_ascii_uppercase()).skip(1);
    WORD_LENGTHS.contains(&text.len()) && (is_upper || humps.all(|hump| hump.len() >= 2))
}

#[test]
fn ids_headers_and_lengths_are_not_stable_words() {
    for (message, expected) in [
        (
            "POST /api/orders/7f3a-beef/charge?key=abc HTTP/1.1\r\nhost: bank\r\n",
            "POST api orders charge",
        ),
        ("HTTP/1.1 200 OK\r\ndate: Sun", "HTTP"),
        ("Q\0\0\0\x0bCOMMIT\0", "COMMIT"),
        ("Q\0\0\0Finsert into orders values (1)\0", "into orders values"),
        ("*2\r\n$4\r\nINCR\r\n$7\r\norder-1\r\n", "INCR"),
        (r#"{"op":"createOrder","token":"xKQzPw"}"#, "createOrder token"),
        ("\x17\x03\x03\0\x10abcdef", ""),
    ] {
        let words = stable_words(message.as_bytes());
        assert_eq!(words.join(" "), expected);
        assert!(words.iter().all(|word| contains(message.as_bytes(), word)));
    }
    assert!(!contains(b"GET /orders", "order"));
}
