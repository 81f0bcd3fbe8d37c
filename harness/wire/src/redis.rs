//! Redis, with RESP2 or RESP3.
//!
//! The library reads the values, and this module the headers of arrays and maps. It therefore shows the start of a
//! command that takes several writes, and no nesting can exhaust the stack.

use redis_protocol::resp3::decode::complete;
use redis_protocol::resp3::types::{OwnedFrame, Resp3Frame};

use crate::decoder::{Opacity, Protocol};
use crate::event::{Decoded, Effect, Event, Reading, Sender, Subject, Turn, Weight};
use crate::text::{HIDDEN, head, is_harmless, is_mentioned, printable, shorten, without_ids};

const TEXT_MAX: usize = 100;
const SETUP_COMMANDS: [&str; 4] = ["AUTH", "CLIENT", "HELLO", "SELECT"];
/// A command only reads if its name has a part of the first list, and none of the second.
const NAME_PARTS: [&[&str]; 2] = [
    &[
        "CARD", "EXISTS", "GET", "INFO", "KEYS", "LEN", "MEMBER", "PING", "RANGE", "SCAN", "SCORE",
        "TTL",
    ],
    &["DEL", "REM", "SET", "STORE"],
];

pub(crate) fn starts(sender: Sender, bytes: &[u8]) -> bool {
    sender == Sender::Client && matches!(bytes, [b'*', digit, ..] if digit.is_ascii_digit())
}

#[derive(Default)]
pub(crate) struct Connection {
    /// Whether one of the latest commands names a secret, which any string in their replies could then be.
    asks_for_secret: bool,
    is_answered: bool,
    replies: Replies,
}

/// Follows the frames of a server across its writes, so that no value is taken for an error.
#[derive(Default)]
struct Replies {
    /// The start of a line that has not ended.
    line: Vec<u8>,
    /// The bytes that a string lacks, with its line break.
    missing: usize,
}

impl Replies {
    /// Also finds those within an array, such as the reply to `EXEC`. Returns `None` if a length is malformed.
    fn errors(&mut self, mut bytes: &[u8]) -> Option<Vec<String>> {
        let mut errors = Vec::new();
        loop {
            self.missing -= bytes.split_off(..self.missing.min(bytes.len()))?.len();
            let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
                self.line.extend(head(bytes));
                self.line.truncate(head(&self.line).len());
                return Some(errors);
            };
            self.line.extend(head(bytes.split_off(..=end)?));
            let line = std::mem::take(&mut self.line);
            if let [b'$' | b'!' | b'=', digits @ ..] = line.trim_ascii_end()
                && digits != b"-1"
            {
                self.missing =
                    str::from_utf8(digits).ok()?.parse::<usize>().ok()?.checked_add(2)?;
            }
            if let [b'-' | b'!', text @ ..] = line.trim_ascii_end() {
                errors.push(String::from_utf8_lossy(text).into_owned());
            }
        }
    }
}

impl Protocol for Connection {
    fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Reading, Opacity> {
        let was_answered = std::mem::replace(&mut self.is_answered, sender == Sender::Server);
        if sender == Sender::Client {
            self.asks_for_secret =
                (self.asks_for_secret && !was_answered) || is_mentioned(head(bytes));
        }
        let line = decode(sender, bytes, self.asks_for_secret && sender == Sender::Server);
        let event = match (sender, &line) {
            (Sender::Client, Some((_, commands))) => turn(commands).into(),
            (Sender::Client, None) => Turn::Rest.into(),
            (Sender::Server, _) => {
                let errors = self.replies.errors(bytes).ok_or(Opacity::Malformed)?;
                Event { errors, ..Turn::Reply.into() }
            }
        };
        let weight = if event.turn == Turn::Setup { Weight::Setup } else { Weight::Work };
        let decoded = line.map(|(text, _)| Decoded {
            topic: text.clone(),
            text,
            weight,
            ..Decoded::default()
        });
        Ok(Reading { decoded, events: vec![event], ..Reading::default() })
    }
}

fn turn(commands: &[String]) -> Turn {
    let is_setup = |command: &String| {
        let name = command.split(' ').next().unwrap_or_default();
        SETUP_COMMANDS.iter().any(|setup| setup.eq_ignore_ascii_case(name))
    };
    if commands.iter().all(is_setup) {
        return Turn::Setup;
    }
    let (names, writes): (Vec<_>, Vec<_>) = commands.iter().map(|it| name_of(it)).unzip();
    let effect = if writes.contains(&true) { Effect::Commit } else { Effect::None };
    Turn::Request(Subject::statement(&names.join("; "), effect))
}

/// Returns a command with the first part of its key, and whether it can write.
fn name_of(text: &str) -> (String, bool) {
    let mut words = text.split(' ');
    let (command, key) = (words.next().unwrap_or_default().to_uppercase(), words.next());
    let key = key.map_or_default(|key| match key.split_once(':') {
        Some((prefix, _)) => format!(" {}:*", without_ids(prefix)),
        None => format!(" {}", without_ids(key)),
    });
    let [reads, changes] = NAME_PARTS.map(|parts| parts.iter().any(|it| command.contains(it)));
    (command + &key, !reads || changes)
}

/// Returns the text of a write, and that of each command or reply in it. That is `None` if it starts inside a value.
fn decode(sender: Sender, mut bytes: &[u8], hides_strings: bool) -> Option<(String, Vec<String>)> {
    let mut text = String::new();
    // The number of values that each open array lacks.
    let mut open = Vec::<usize>::new();
    // A command is an array, but reads better without brackets.
    let [opening, closing] = if sender == Sender::Client { ["", ""] } else { ["[", "]"] };
    // The values of this command or reply so far.
    let mut earlier = Vec::new();
    // Where each command or reply starts in the text.
    let mut starts = Vec::new();
    while !bytes.is_empty() && text.len() <= TEXT_MAX {
        let Some((item, size)) = next_item(bytes) else {
            text += if text.is_empty() { return None } else { "…" };
            break;
        };
        starts.extend(open.is_empty().then_some(text.len()));
        let is_string = matches!(bytes, [b'$', digit, ..] if digit.is_ascii_digit());
        bytes = &bytes[size..];
        match item {
            Item::Value(value) => {
                let is_asked = hides_strings && is_string && !is_harmless(value.as_bytes());
                text += if is_asked || is_secret(&earlier, &value) { HIDDEN } else { &value };
                earlier.push(value);
            }
            Item::Array(0) => text += "[]",
            Item::Array(length) => {
                text += opening;
                open.push(length);
                continue;
            }
        }
        while open.pop_if(|missing| *missing == 1).is_some() {
            text += closing;
        }
        open.last_mut().into_iter().for_each(|missing| *missing -= 1);
        if open.is_empty() {
            earlier.clear();
        }
        text += if open.is_empty() { "; " } else { " " };
    }
    starts.push(text.len());
    let part = |&[start, end]: &[usize; 2]| shorten(text[start..end].trim_suffix("; "), TEXT_MAX);
    let parts = Vec::from_iter(starts.array_windows().map(part));
    Some((shorten(text.trim_end_matches("; "), TEXT_MAX), parts))
}

/// Finds the arguments of `AUTH`, also within `HELLO` and `MIGRATE`, a password of `ACL SETUSER`, and a field's value.
fn is_secret(earlier: &[String], value: &str) -> bool {
    let is_in = |words: &[String], name| words.iter().any(|word| word.eq_ignore_ascii_case(name));
    let (command, last_two) =
        (&earlier[..earlier.len().min(1)], &earlier[earlier.len().saturating_sub(2)..]);
    let takes_password = ["AUTH", "HELLO", "MIGRATE"].into_iter().any(|name| is_in(command, name));
    takes_password && (is_in(last_two, "AUTH") || is_in(last_two, "AUTH2"))
        || is_in(command, "ACL") && value.starts_with(['>', '<'])
        || earlier.last().is_some_and(|name| is_mentioned(name.as_bytes()))
            && !is_harmless(value.as_bytes())
}

enum Item {
    Value(String),
    /// The header of this many values.
    Array(usize),
}

/// Also returns its size.
fn next_item(bytes: &[u8]) -> Option<(Item, usize)> {
    let line = bytes.split_inclusive(|byte| *byte == b'\n').next()?;
    let length = || str::from_utf8(&line[1..]).ok()?.trim_end().parse::<usize>().ok();
    let item = match line {
        b"$-1\r\n" | b"*-1\r\n" => Item::Value("nil".to_owned()),
        [b'*' | b'~' | b'>', ..] => Item::Array(length()?),
        [b'%' | b'|', ..] => Item::Array(length()?.checked_mul(2)?),
        [b'$' | b'!' | b'=', ..] if length()? > bytes.len() => return None,
        _ => {
            let (frame, size) = complete::decode(bytes).ok()??;
            let value = match &frame {
                OwnedFrame::Null => "nil".to_owned(),
                OwnedFrame::BlobString { data, .. } if data.is_empty() => "\"\"".to_owned(),
                OwnedFrame::BlobString { data, .. } => printable(data),
                OwnedFrame::Boolean { data, .. } => data.to_string(),
                _ => frame.to_string()?,
            };
            return (size <= bytes.len()).then_some((Item::Value(value), size));
        }
    };
    Some((item, line.len()))
}

#[test]
fn only_an_error_frame_is_an_error_wherever_the_writes_end() {
    for (replies, expected) in [
        (&b"$2\r\n-1\r\n:-5\r\n$-1\r\n*-1\r\n,-1.5\r\n"[..], &[][..]),
        (b"$12\r\na\r\n-ERR no\r\n\r\n+OK\r\n", &[]),
        (b"=8\r\ntxt:\r\n-x\r\n-LOADING wait\r\n", &["LOADING wait"]),
        (b"*2\r\n+OK\r\n-WRONGTYPE no\r\n!3\r\nBAD\r\n", &["WRONGTYPE no", "3"]),
    ] {
        for size in 1..=replies.len() {
            let mut state = Replies::default();
            let errors = replies.chunks(size).flat_map(|it| state.errors(it).expect("valid"));
            assert_eq!(Vec::from_iter(errors), expected, "{size}");
        }
    }
}

#[test]
fn name_has_the_command_and_the_start_of_its_key() {
    assert_eq!(name_of("hset user:ada age 3"), ("HSET user:*".to_owned(), true));
    assert_eq!(name_of("GET k1"), ("GET *".to_owned(), false));
    assert!(name_of("GETDEL a").1 && name_of("ZREMRANGEBYRANK a 0 1").1);
}
