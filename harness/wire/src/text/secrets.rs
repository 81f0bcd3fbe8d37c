//! Hides credentials in what pins and reports quote. People commit the former and paste the latter.
//!
//! It has no regular expressions: compiling one in the first run of a process would change that run's hash maps.

use super::secret_names::{holds_secret, is_common_word, is_mentioned, is_secret_name};
use super::shorten;

pub(crate) const HIDDEN: &str = "***";
/// A longer number is no counter, such as a fencing token, that a reader has to see.
const COUNTER_DIGITS: usize = 5;
/// What follows the cut of a line can show that its end is a password.
const LOOKAHEAD: usize = 200;

/// Returns whether a value of a secret field can be shown anyway.
pub(crate) fn is_harmless(value: &[u8]) -> bool {
    let digits = value.strip_prefix(b"$").unwrap_or(value);
    [&b"null"[..], b"None", b"undefined"].contains(&value)
        || digits.len() <= COUNTER_DIGITS && digits.iter().all(u8::is_ascii_digit)
}

/// Like [`shorten`], without credentials.
pub fn show(text: &str, length: usize) -> String {
    shorten(&hide(&shorten(text, length + LOOKAHEAD)), length)
}

/// Replaces the credentials in a text by `***`.
pub fn hide(text: &str) -> String {
    String::from_utf8(hide_bytes(text.as_bytes())).expect("it cuts only beside ASCII")
}

/// Like [`hide`], for bytes.
pub fn hide_bytes(text: &[u8]) -> Vec<u8> {
    let (mut shown, mut end) = (Vec::new(), 0);
    for Found { value, .. } in find(text) {
        shown.extend(&text[end..value.start]);
        shown.extend(HIDDEN.as_bytes());
        end = value.end;
    }
    shown.extend(&text[end..]);
    shown
}

type Span = std::ops::Range<usize>;

/// A credential in a text.
pub(super) struct Found {
    /// The start of the words that give it away.
    pub label: usize,
    pub value: Span,
}

/// Finds the values of secret fields and options, SQL's strings after their names, and the passwords of URLs and of `AUTH`.
pub(super) fn find(text: &[u8]) -> Vec<Found> {
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    let (mut found, mut at, mut has_name) = (Vec::new(), 0, false);
    let mut is_for_redis = false;
    while let rest @ [first, ..] = &text[at..] {
        let word = &rest[..rest.iter().position(|byte| !is_letter(byte)).unwrap_or(rest.len())];
        let before = text[..at].last().copied();
        let value = if word.eq_ignore_ascii_case(b"AUTH") && at == 0 && rest[4..].starts_with(b" ")
        {
            Some(5..end_of(rest, 5, b"\r\n"))
        } else if !word.is_empty() {
            field_value(rest, word, before).or_else(|| option_value(rest, word, is_for_redis))
        } else if has_name && *first == b'\'' && before.is_some_and(|it| b" (,=E".contains(&it)) {
            Some(1..end_of_string(rest, 0))
        } else {
            url_password(rest)
        };
        let Some(Span { start, end }) = value else {
            has_name |= is_mentioned(word);
            is_for_redis = (is_for_redis || is_redis_client(word)) && !b"\n;|&".contains(first);
            at += word.len().max(1);
            continue;
        };
        found.push(Found { label: at, value: at + start..at + end });
        // A closing quote opens nothing.
        at += end + usize::from(rest[end..].starts_with(b"'"));
    }
    found
}

/// Finds the value in `name=value`, `name: value` or `"name": "value"`. `before` is the byte in front of the name.
fn field_value(text: &[u8], name: &[u8], before: Option<u8>) -> Option<Span> {
    let skip =
        |from, bytes: &[u8]| from + text[from..].iter().take_while(|it| bytes.contains(it)).count();
    let separator = skip(name.len(), b"\"'\\] ");
    let is_field = match text[separator..] {
        [b':', b':', ..] => false,
        [b'=', ..] if name.eq_ignore_ascii_case(b"key") => matches!(before, Some(b'?' | b'&')),
        [b'=', ..] => is_secret_name(name) || separator == name.len() && is_common_word(name),
        [b':', ..] => is_secret_name(name),
        _ => false,
    };
    let start = skip(is_field.then_some(separator + 1)?, b"> \\");
    let lowercase = name.to_ascii_lowercase();
    // In `-H "Cookie: a" URL`, the quote in front of the name also ends the value.
    let quote = before.filter(|it| b"\"'".contains(it) && text.get(name.len()) != Some(it));
    let end = |ends: &[u8]| end_of(text, start, &[ends, quote.as_slice()].concat());
    let value = match text.get(start)? {
        b'"' | b'\'' => start + 1..end_of_string(text, start),
        // These headers have several words.
        _ if lowercase.ends_with(b"authorization") || lowercase.ends_with(b"cookie") => {
            start..end(b"\r\n")
        }
        _ => start..end(b" \t\r\n\0&,;)}"),
    };
    let is_password = lowercase.windows(4).any(|it| it == b"pass");
    let is_number = text.get(value.start).is_some_and(u8::is_ascii_digit);
    (is_password && is_number || !is_harmless(&text[value.clone()])).then_some(value)
}

/// Finds the password in `--password X` and in `-u USER:X`.
fn option_value(text: &[u8], option: &[u8], is_for_redis: bool) -> Option<Span> {
    let start = option.len() + 1;
    let value = match text[option.len()..] {
        _ if !option.starts_with(b"-") => return None,
        [b':', ..] if option.starts_with(b"-u") && option.len() > 2 => {
            return Some(start..end_of(text, start, b" \t\r\n\0\"'"));
        }
        [b' ', b'"' | b'\'', ..] => start + 1..end_of_string(text, start),
        [b' ' | b'=', first, ..] if first != b'-' => start..end_of(text, start, b" \t\r\n\0"),
        _ => return None,
    };
    Some(value.start + secret_part(option, &text[value.clone()], is_for_redis)?..value.end)
}

/// Returns whether this program takes a password after `-a`.
pub(super) fn is_redis_client(program: &[u8]) -> bool {
    program.ends_with(b"redis-cli") || program.ends_with(b"valkey-cli")
}

/// Returns where the secret starts in the value of an option, if it has one.
pub(super) fn secret_part(option: &[u8], value: &[u8], is_for_redis: bool) -> Option<usize> {
    let start = match option {
        b"-a" if is_for_redis => 0,
        b"-u" | b"--user" | b"--proxy-user" => {
            let start = value.iter().position(|byte| *byte == b':')? + 1;
            // Docker's `-u` takes the numbers of a user and a group.
            value[..start - 1].iter().any(|it| !it.is_ascii_digit()).then_some(start)?
        }
        [b'-', name @ ..] if !name.contains(&b'=') => {
            let name = name.strip_prefix(b"-").unwrap_or(name);
            (holds_secret(name) || is_common_word(name)).then_some(0)?
        }
        _ => return None,
    };
    (start < value.len()).then_some(start)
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
        (
            r#"curl -H "Authorization: Bearer x" -ubo:y url"#,
            r#"curl -H "Authorization: ***" -ubo:*** url"#,
        ),
        (
            "curl -H 'Cookie: a=b' --oauth2-bearer x url",
            "curl -H 'Cookie: ***' --oauth2-bearer *** url",
        ),
        ("/bin/redis-cli -h a -a x get b; ls -a c", "/bin/redis-cli -h a -a *** get b; ls -a c"),
        ("['token=x1', 'other']", "['token=***', 'other']"),
        ("AUTH default café\r\nPING", "AUTH ***\r\nPING"),
        (
            "GET /a?api_key=x&key=y&X-Amz-Signature=z&n=b",
            "GET /a?api_key=***&key=***&X-Amz-Signature=***&n=b",
        ),
        ("Cookie: a=b; c=d\r\nX-API-Key: k\r\n", "Cookie: ***\r\nX-API-Key: ***\r\n"),
        ("DB_PASS=1 STRIPE_KEY=x session=y run", "DB_PASS=*** STRIPE_KEY=*** session=*** run"),
        ("+ curl -u ann:x --user 'bo:y z' url", "+ curl -u ann:*** --user 'bo:***' url"),
        (
            "cli --password x --api-key=y -token z go",
            "cli --password *** --api-key=*** -token *** go",
        ),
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
        "--- PASS: TestOrder (0.01s)",
        "auth-service: listening",
        "Idempotency-Key: abc; duplicate key=tea",
        "docker run -u 1000:1000 --password-file /a --token --verbose",
        "python -u api.py",
    ] {
        assert_eq!(hide(text), text);
    }
}
