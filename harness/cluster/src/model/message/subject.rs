//! Says what a request is about, without its values, so that a search can give each distinct one its faults.

use serde::{Deserialize, Serialize};

use super::secrets::show;
use super::sql::{calls_procedure, statements};
use super::{Decoded, Decoder, head, hide_bytes, readable_text, stable_words};

const NAME_MAX: usize = 80;
/// Statements that begin with these concern only their session.
const SESSION_WORDS: [&str; 10] = [
    "",
    "begin",
    "deallocate",
    "discard",
    "release",
    "reset",
    "rollback",
    "savepoint",
    "set",
    "start",
];
const READING_WORDS: [&str; 4] = ["explain", "fetch", "select", "show"];
/// A command of Redis only reads if its name has a part of the first list, and none of the second.
const REDIS_PARTS: [&[&str]; 2] = [
    &[
        "CARD", "EXISTS", "GET", "INFO", "KEYS", "LEN", "MEMBER", "PING", "RANGE", "SCAN", "SCORE",
        "TTL",
    ],
    &["DEL", "REM", "SET", "STORE"],
];

/// What a request leaves behind. This only ranks faults, so a wrong guess costs runs and nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Effect {
    None,
    /// A change that a later commit makes durable.
    Pending,
    Commit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Subject {
    pub name: String,
    /// Whether it is for PostgreSQL or Redis.
    pub is_statement: bool,
    pub effect: Effect,
}

/// What a client's write is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Request(Subject),
    /// A bare `COMMIT`, which is about the changes before it.
    Commit,
    /// A further part of the previous request.
    Rest,
    /// A login or the like.
    Setup,
}

impl Decoder {
    /// `decoded` is what it has just made of these bytes of the client.
    pub fn turn(&self, decoded: Option<&Decoded>, bytes: &[u8]) -> Turn {
        let request = |name: &str, is_statement, writes| {
            let effect = if writes { Effect::Commit } else { Effect::None };
            Turn::Request(Subject { name: show(name, NAME_MAX), is_statement, effect })
        };
        match (self, decoded) {
            (_, Some(Decoded { is_setup: true, .. })) => Turn::Setup,
            (Decoder::Postgres(_), Some(Decoded { parts, .. })) => {
                sql(parts, self.is_in_transaction())
            }
            (Decoder::Redis(_), Some(Decoded { parts, .. })) => {
                let commands = Vec::from_iter(parts.iter().map(|it| redis_command(it)));
                let names = Vec::from_iter(commands.iter().map(|(name, _)| name.as_str()));
                request(&names.join("; "), true, commands.iter().any(|(_, writes)| *writes))
            }
            (Decoder::Http(_), Some(Decoded { topic, .. })) => {
                let reads = ["GET ", "HEAD ", "OPTIONS "].iter().any(|it| topic.starts_with(it));
                request(&without_ids(topic), false, !reads)
            }
            (Decoder::Http(_) | Decoder::Redis(_), None) => Turn::Rest,
            _ => request(&guess(head(bytes), bytes.len()), false, true),
        }
    }
}

fn sql(queries: &[String], is_in_transaction: bool) -> Turn {
    let verb = |statement: &str| {
        let word = statement.split(|letter: char| !letter.is_alphabetic()).next();
        word.unwrap_or_default().to_lowercase()
    };
    let all = queries.iter().flat_map(|query| statements(query));
    let (mut statements, mut is_open, mut commits) = (Vec::new(), is_in_transaction, false);
    for statement in all {
        match &*verb(&statement) {
            "commit" | "end" => commits = true,
            "begin" | "start" => is_open = true,
            verb if SESSION_WORDS.contains(&verb) => {}
            _ => statements.push(statement),
        }
    }
    let writes =
        statements.iter().any(|it| !READING_WORDS.contains(&&*verb(it)) || calls_procedure(it));
    let effect = match () {
        () if statements.is_empty() => return if commits { Turn::Commit } else { Turn::Setup },
        () if commits || (writes && !is_open) => Effect::Commit,
        () if writes => Effect::Pending,
        () => Effect::None,
    };
    let name = show(&without_ids(&statements.join("; ")), NAME_MAX);
    Turn::Request(Subject { name, is_statement: true, effect })
}

/// Returns a command with the first part of its key, and whether it can write.
fn redis_command(text: &str) -> (String, bool) {
    let mut words = text.split(' ');
    let (command, key) = (words.next().unwrap_or_default().to_uppercase(), words.next());
    let key = key.map_or_default(|key| match key.split_once(':') {
        Some((prefix, _)) => format!(" {}:*", without_ids(prefix)),
        None => format!(" {}", without_ids(key)),
    });
    let [reads, changes] = REDIS_PARTS.map(|parts| parts.iter().any(|it| command.contains(it)));
    (command + &key, !reads || changes)
}

/// Names a message of an unknown protocol.
fn guess(head: &[u8], size: usize) -> String {
    let words = stable_words(&hide_bytes(head)).join(" ");
    let text = || without_ids(&readable_text(head));
    let name = if words.is_empty() { text() } else { words };
    if name.is_empty() { format!("a message of {size} bytes") } else { name }
}

/// Puts a `*` in place of each word with a digit, except for a version such as `v2` and a parameter such as `$1`.
pub(crate) fn without_ids(text: &str) -> String {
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
    assert_eq!(redis_command("hset user:ada age 3"), ("HSET user:*".to_owned(), true));
    assert_eq!(redis_command("GET k1"), ("GET *".to_owned(), false));
    assert!(redis_command("GETDEL a").1 && redis_command("ZREMRANGEBYRANK a 0 1").1);
}

#[test]
fn statement_commits_unless_a_transaction_is_open() {
    let request = |name: &str, effect| {
        Turn::Request(Subject { name: name.to_owned(), is_statement: true, effect })
    };
    for (text, is_open, turn) in [
        (
            "insert into t values ('a', 1)",
            false,
            request("insert into t values (*, *)", Effect::Commit),
        ),
        ("delete from t", true, request("delete from t", Effect::Pending)),
        ("BEGIN; /* app */ delete from t", false, request("delete from t", Effect::Pending)),
        ("select a from t", true, request("select a from t", Effect::None)),
        ("select pay(1)", false, request("select pay(*)", Effect::Commit)),
        ("select 'a; commit'", true, request("select *", Effect::None)),
        ("COMMIT", true, Turn::Commit),
        ("BEGIN; SET a = 1;", false, Turn::Setup),
    ] {
        assert_eq!(sql(&[text.to_owned()], is_open), turn, "{text}");
    }
}
