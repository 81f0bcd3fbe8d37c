//! Hides credentials in what pins and reports quote. People commit the former and paste the latter.
//!
//! It has no regular expressions: compiling one in the first run of a process would change that run's hash maps.

use super::shorten;

pub(super) const HIDDEN: &str = "***";
/// A field counts if its name contains one of these.
const NAMES: [&str; 6] = ["authorization", "passwd", "password", "requirepass", "secret", "token"];
/// A longer number is no counter, such as a fencing token, that a reader has to see.
const COUNTER_DIGITS: usize = 5;
/// What follows the cut of a line can show that its end is a password.
const LOOKAHEAD: usize = 200;

/// Returns whether a text has the name of a secret field.
pub(super) fn is_mentioned(text: &[u8]) -> bool {
    let has =
        |name: &str| text.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    NAMES.into_iter().any(has)
}

/// Returns whether a value of a secret field can be shown anyway.
pub(super) fn is_harmless(value: &[u8]) -> bool {
    let digits = value.strip_prefix(b"$").unwrap_or(value);
    value == b"null" || digits.len() <= COUNTER_DIGITS && digits.iter().all(u8::is_ascii_digit)
}

/// Like [`shorten`], without credentials.
pub(crate) fn show(text: &str, length: usize) -> String {
    shorten(&hide(&shorten(text, length + LOOKAHEAD)), length)
}

/// Replaces the credentials in a text by `***`.
#[cfg_attr(not(feature = "images"), expect(unreachable_pub, reason = "only the command needs it"))]
pub fn hide(text: &str) -> String {
    String::from_utf8(hide_bytes(text.as_bytes())).expect("it cuts only beside ASCII")
}

/// Replaces the values of secret fields, SQL's strings after their names, and the passwords of URLs and of `AUTH`.
pub(crate) fn hide_bytes(text: &[u8]) -> Vec<u8> {
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    let (mut shown, mut rest, mut has_name) = (Vec::new(), text, false);
    while let Some(first) = rest.first() {
        let word = &rest[..rest.iter().position(|byte| !is_letter(byte)).unwrap_or(rest.len())];
        let opens = *first == b'\'' && shown.last().is_some_and(|byte| b" (,=E".contains(byte));
        let secret = if is_mentioned(word) {
            has_name = true;
            field_value(rest, word)
        } else if word.eq_ignore_ascii_case(b"AUTH")
            && shown.is_empty()
            && rest[4..].starts_with(b" ")
        {
            Some(5..end_of(rest, 5, b"\r\n"))
        } else if has_name && opens {
            Some(1..end_of_string(rest, 0))
        } else {
            url_password(rest)
        };
        let (kept, end) = secret.as_ref().map_or((word.len().max(1), 0), |it| (it.start, it.end));
        shown.extend(&rest[..kept]);
        if secret.is_some() {
            shown.extend(HIDDEN.as_bytes());
        }
        rest = &rest[kept.max(end)..];
        // A closing quote opens nothing.
        if let (Some(_), [b'\'', later @ ..]) = (secret, rest) {
            shown.push(b'\'');
            rest = later;
        }
    }
    shown
}

type Span = std::ops::Range<usize>;

/// Finds the value in `name=value`, `name: value` or `"name": "value"`.
fn field_value(text: &[u8], name: &[u8]) -> Option<Span> {
    let skip =
        |from, bytes: &[u8]| from + text[from..].iter().take_while(|it| bytes.contains(it)).count();
    let separator = skip(name.len(), b"\"'\\] ");
    let is_field =
        matches!(text[separator..], [b'=' | b':', ..]) && !text[separator..].starts_with(b"::");
    let start = skip(is_field.then_some(separator + 1)?, b"> \\");
    let value = match text.get(start)? {
        b'"' | b'\'' => start + 1..end_of_string(text, start),
        // A header's value has two words.
        _ if name.to_ascii_lowercase().ends_with(b"authorization") => {
            start..end_of(text, start, b"\r\n")
        }
        _ => start..end_of(text, start, b" \t\r\n\0&,;)}"),
    };
    let is_password = name.windows(4).any(|it| it.eq_ignore_ascii_case(b"pass"));
    let is_number = text.get(value.start).is_some_and(u8::is_ascii_digit);
    (is_password && is_number || !is_harmless(&text[value.clone()])).then_some(value)
}

/// `text` starts at the `://` of a URL, if at all.
fn url_password(text: &[u8]) -> Option<Span> {
    let authority = &text[..end_of(text.starts_with(b"://").then_some(text)?, 3, b"/ \t\r\n\0\"")];
    let end = authority.iter().rposition(|byte| *byte == b'@')?;
    Some(end_of(authority, 3, b":") + 1..end).filter(|password| !password.is_empty())
}

fn end_of(text: &[u8], start: usize, ends: &[u8]) -> usize {
    start + text[start..].iter().take_while(|byte| !ends.contains(byte)).count()
}

/// Returns the place of the quote that closes the one at `start`. SQL doubles a quote within a string.
fn end_of_string(text: &[u8], start: usize) -> usize {
    let (quote, mut at) = (text[start], start + 1);
    loop {
        match text[at..] {
            [b'\\', next, ..] if quote == b'"' && next.is_ascii() => at += 2,
            [b'\'', b'\'', ..] => at += 2,
            [byte, ..] if byte != quote => at += 1,
            _ => return at,
        }
    }
}

#[test]
fn credentials_are_hidden_and_all_else_stays() {
    for (text, expected) in [
        ("create role a password 'it''s me' valid", "create role a password '***' valid"),
        ("ALTER USER a PASSWORD E'x'", "ALTER USER a PASSWORD E'***'"),
        (
            "insert into u (id, secret) values (1,'x')",
            "insert into u (id, secret) values (1,'***')",
        ),
        ("user=a&password=1234&next=b", "user=a&password=***&next=b"),
        ("GET /a?access_token=ab.c HTTP/1.1", "GET /a?access_token=*** HTTP/1.1"),
        (r#"{"clientSecret": "a\"b", "n": 1}"#, r#"{"clientSecret": "***", "n": 1}"#),
        (r#"{"password":"cut of"#, r#"{"password":"***"#),
        ("Authorization: Bearer x\r\nHost: a", "Authorization: ***\r\nHost: a"),
        ("to redis://:p@ss@db:6379/0", "to redis://:***@db:6379/0"),
        ("AUTH default café\r\nPING", "AUTH ***\r\nPING"),
    ] {
        assert_eq!(hide(text), expected);
    }
    for text in [
        "select 'a' from b where token = $1",
        "fencing token: 33",
        "postgres://postgres@db:5432/a:b@c",
        "password authentication failed, and the token can't be read",
        "app::token::verify",
        "auth",
    ] {
        assert_eq!(hide(text), text);
    }
}
