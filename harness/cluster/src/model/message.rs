//! Reads the first bytes of a message, for reports and pins. Knowledge of protocols belongs here.

const TEXT_MAX: usize = 64;
/// The first byte of a TLS record, whose content is random.
const TLS_RECORDS: std::ops::RangeInclusive<u8> = 20..=23;
/// Shorter runs of letters also occur in binary counters.
const WORD_MIN: usize = 3;
/// Only the words in this many bytes tell messages apart.
const COMPARED_BYTES: usize = 96;
const WORDS_MAX: usize = 4;
const WORD_LENGTHS: std::ops::RangeInclusive<usize> = 3..=24;

fn is_encrypted(message: &[u8]) -> bool {
    matches!(message, [kind, 3, ..] if TLS_RECORDS.contains(kind))
}

/// Returns the text in a message, without what a binary protocol puts around it.
pub(crate) fn readable_text(head: &[u8]) -> String {
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    let first_line = head.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let pieces = if is_encrypted(head) {
        Vec::new()
    } else if first_line.windows(6).any(|bytes| bytes == b"HTTP/1")
        && first_line.iter().all(is_text)
    {
        vec![first_line]
    } else if head.iter().all(is_text) && is_redis_length(first_line) {
        head.split(u8::is_ascii_whitespace).filter(|line| !is_redis_length(line)).collect()
    } else if head.iter().all(is_text) {
        vec![head]
    } else {
        let has_word =
            |piece: &&[u8]| piece.windows(3).any(|bytes| bytes.iter().all(u8::is_ascii_alphabetic));
        head.split(|byte| !is_text(byte)).filter(has_word).collect()
    };
    let joined = pieces.join(&b' ');
    let mut text = Vec::from_iter(String::from_utf8_lossy(&joined).split_whitespace()).join(" ");
    if text.len() > TEXT_MAX {
        text.replace_range(TEXT_MAX.., "…");
    }
    text
}

fn is_redis_length(line: &[u8]) -> bool {
    matches!(line, [b'*' | b'$', digits @ ..] if !digits.is_empty() && digits.iter().all(u8::is_ascii_digit))
}

/// Returns the readable words of a message.
pub(crate) fn words(bytes: &[u8]) -> Vec<&str> {
    let bytes = &bytes[..bytes.len().min(COMPARED_BYTES)];
    let runs = bytes.split(|byte| !byte.is_ascii_alphabetic()).filter(|run| run.len() >= WORD_MIN);
    runs.filter_map(|run| str::from_utf8(run).ok()).collect()
}

/// The word may follow a letter, because a binary length in front of it can look like one.
pub(crate) fn contains(message: &[u8], word: &str) -> bool {
    let mut starts =
        (0..message.len()).filter(|start| message[*start..].starts_with(word.as_bytes()));
    starts.any(|start| !message.get(start + word.len()).is_some_and(u8::is_ascii_alphabetic))
}

/// Returns the first words that name an operation, without IDs, headers and query strings.
pub(crate) fn stable_words(message: &[u8]) -> Vec<String> {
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
fn message_shows_its_text_without_framing() {
    for (message, expected) in [
        (&b"POST /charge HTTP/1.1\r\nhost: bank\r\n\r\n"[..], "POST /charge HTTP/1.1"),
        (b"Q\0\0\0\x0bCOMMIT\0", "COMMIT"),
        (b"+5\n", "+5"),
        (b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", "INCR n"),
        (b"\x1b[31m\xff\0x", ""),
        (b"\x17\x03\x03\0\x10abcdef", ""),
    ] {
        assert_eq!(readable_text(message), expected);
    }
    assert_eq!(readable_text(&[b'a'; 100]).chars().count(), TEXT_MAX + 1);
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
