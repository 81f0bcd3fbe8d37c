//! Finds words, names and secrets in the bytes of any protocol.

mod known_secrets;
mod secret_names;
mod secrets;
mod words;

pub use self::known_secrets::Secrets;
pub(crate) use self::secret_names::is_mentioned;
pub(crate) use self::secrets::{HIDDEN, is_harmless};
pub use self::secrets::{hide, hide_bytes, show};
pub use self::words::{contains, head, readable_text, stable_words, words};
pub(crate) use self::words::{is_encrypted, printable};

/// Returns at most `length` characters of `text` as one line, without any that would control a terminal.
pub fn shorten(text: &str, length: usize) -> String {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let mut letters = words
        .filter(|word| !word.is_empty())
        .flat_map(|word| " ".chars().chain(word.chars()))
        .skip(1);
    let line = String::from_iter(letters.by_ref().take(length));
    if letters.next().is_some() { line + "…" } else { line }
}

/// Puts a `*` in place of each word with a digit, except for a version such as `v2` and a parameter such as `$1`.
pub fn without_ids(text: &str) -> String {
    let mut name = String::new();
    let is_letter = |letter: char| letter.is_alphanumeric() || "$-".contains(letter);
    for piece in text.split_inclusive(|letter| !is_letter(letter)) {
        let word = piece.trim_end_matches(|letter| !is_letter(letter));
        let is_kept = word.starts_with('$') || (word.len() == 2 && word.starts_with('v'));
        let is_id = !is_kept && word.contains(|letter: char| letter.is_ascii_digit());
        name += if is_id { "*" } else { word };
        name += &piece[word.len()..];
    }
    name
}

#[test]
fn values_and_ids_are_no_part_of_a_name() {
    for (text, name) in [
        ("PUT /v2/orders/7f3a-beef/lines/3", "PUT /v2/orders/*/lines/*"),
        ("wal/000012.log", "wal/*.log"),
        ("update t set a = $1, b = 10", "update t set a = $1, b = *"),
    ] {
        assert_eq!(without_ids(text), name);
    }
}
