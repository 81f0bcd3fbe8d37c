//! Finds the words in a message of any protocol.

use super::secrets::show;

const TEXT_MAX: usize = 64;
const VALUE_MAX: usize = 40;
/// Users' pins count the messages that have their words in this many bytes, so it never changes.
const HEAD_SIZE: usize = 512;
/// The first byte of a TLS record, whose content is random.
const TLS_RECORDS: std::ops::RangeInclusive<u8> = 20..=23;
/// Shorter runs of letters also occur in binary counters.
const WORD_MIN: usize = 3;
/// Only the words in this many bytes tell messages apart.
const COMPARED_BYTES: usize = 96;
const WORDS_MAX: usize = 4;
const WORD_LENGTHS: std::ops::RangeInclusive<usize> = 3..=24;

pub(crate) fn is_encrypted(message: &[u8]) -> bool {
    matches!(message, [kind, 3, ..] if TLS_RECORDS.contains(kind))
}

/// Returns the start of a message, in which pins look for their words.
pub fn head(message: &[u8]) -> &[u8] {
    &message[..message.len().min(HEAD_SIZE)]
}

fn is_text(byte: &u8) -> bool {
    byte.is_ascii_graphic() || byte.is_ascii_whitespace()
}

/// Spells out the zeros in what is otherwise text, as a damaged file leaves them.
fn with_zeros(bytes: &[u8]) -> Option<String> {
    let is_damaged_text = bytes.get(..WORD_MIN)?.iter().all(is_text)
        && bytes.contains(&0)
        && bytes.iter().all(|byte| is_text(byte) || *byte == 0);
    let spell = |run: &[u8]| match run {
        [0] => r"\0".to_owned(),
        [0, ..] => format!(r"\0×{}", run.len()),
        text => String::from_utf8_lossy(text).into_owned(),
    };
    is_damaged_text.then(|| bytes.chunk_by(|a, b| (*a == 0) == (*b == 0)).map(spell).collect())
}

/// Returns a value that is text as one short line, and the size of anything else.
pub(crate) fn printable(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => show(text, VALUE_MAX),
        _ => with_zeros(bytes)
            .map_or_else(|| format!("({} bytes)", bytes.len()), |text| show(&text, VALUE_MAX)),
    }
}

/// Returns the text in a message, without what a binary protocol puts around it.
pub fn readable_text(head: &[u8]) -> String {
    if let Some(text) = with_zeros(head) {
        return show(&text, TEXT_MAX);
    }
    let pieces = if is_encrypted(head) {
        Vec::new()
    } else if head.iter().all(is_text) {
        vec![head]
    } else {
        let has_word =
            |piece: &&[u8]| piece.windows(3).any(|bytes| bytes.iter().all(u8::is_ascii_alphabetic));
        head.split(|byte| !is_text(byte)).filter(has_word).collect()
    };
    show(&String::from_utf8_lossy(&pieces.join(&b' ')), TEXT_MAX)
}

/// Returns the readable words of a message.
pub fn words(bytes: &[u8]) -> Vec<&str> {
    let bytes = &bytes[..bytes.len().min(COMPARED_BYTES)];
    let runs = bytes.split(|byte| !byte.is_ascii_alphabetic()).filter(|run| run.len() >= WORD_MIN);
    runs.filter_map(|run| str::from_utf8(run).ok()).collect()
}

/// Returns whether a message has a word. The word may follow a letter, because a binary length in front of it can look like one.
pub fn contains(message: &[u8], word: &str) -> bool {
    let mut starts =
        (0..message.len()).filter(|start| message[*start..].starts_with(word.as_bytes()));
    starts.any(|start| !message.get(start + word.len()).is_some_and(u8::is_ascii_alphabetic))
}

/// Returns the first words that name an operation, without IDs and lengths.
pub fn stable_words(message: &[u8]) -> Vec<String> {
    let message = if is_encrypted(message) { &[] } else { message };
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
fn message_shows_its_text_without_framing() {
    for (message, expected) in [
        (&b"Q\0\0\0\x0bCOMMIT\0"[..], "COMMIT"),
        (b"+5\n", "+5"),
        (b"job 7 \0\0\0 \0\n", r"job 7 \0×3 \0"),
        (b"\x1b[31m\xff\0x", ""),
        (b"\x17\x03\x03\0\x10abcdef", ""),
    ] {
        assert_eq!(readable_text(message), expected);
    }
    assert_eq!(readable_text(&[b'a'; 100]).chars().count(), TEXT_MAX + 1);
}

#[test]
fn ids_and_lengths_are_not_stable_words() {
    for (message, expected) in [
        ("POST /api/orders/7f3a-beef/charge", "POST api orders charge"),
        ("HTTP/1.1 200", "HTTP"),
        ("Q\0\0\0Finsert into orders values (1)\0", "into orders values"),
        ("INCR order-1", "INCR"),
        (r#"{"op":"createOrder","token":"xKQzPw"}"#, "createOrder token"),
        ("\x17\x03\x03\0\x10abcdef", ""),
    ] {
        let words = stable_words(message.as_bytes());
        assert_eq!(words.join(" "), expected);
        assert!(words.iter().all(|word| contains(message.as_bytes(), word)));
    }
    assert!(!contains(b"GET /orders", "order"));
}
