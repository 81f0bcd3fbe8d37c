//! Divides a query into statements by the lexical rules of PostgreSQL, and guesses their effect.
//!
//! A crate with a tokenizer would bring its parser along, which every user of `sim()` would have to compile.

use super::replaceable::skip_comments;
use crate::event::{Effect, Subject, Turn};
use crate::text::without_ids;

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
/// The beginnings of the built-in functions that often come first in a query.
const READING_FUNCTIONS: [&str; 26] = [
    "array",
    "avg",
    "bool_",
    "cast",
    "coalesce",
    "count",
    "current_",
    "date_",
    "distinct",
    "exists",
    "extract",
    "generate_",
    "json",
    "length",
    "lower",
    "max",
    "min",
    "now",
    "pg_",
    "row_",
    "set_config",
    "string_",
    "sum",
    "to_",
    "unnest",
    "version",
];

/// Returns what the queries of one write are to their session.
pub(super) fn turn(queries: &[String], is_in_transaction: bool) -> Turn {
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
    Turn::Request(Subject::statement(&without_ids(&statements.join("; ")), effect))
}

/// Returns each statement from its first word on, with a `*` in place of each string.
fn statements(query: &str) -> Vec<String> {
    let (mut all, mut statement, mut rest) = (Vec::new(), String::new(), query);
    while let Some(letter) = rest.chars().next() {
        let follows_word = statement.ends_with(|it: char| it.is_alphanumeric() || it == '_');
        let (size, is_string) = match rest.as_bytes() {
            [b'\'', ..] => (quoted(rest, statement.ends_with(['E', 'e'])), true),
            [b'"', ..] => (quoted(rest, false), false),
            [b'-', b'-', ..] => (rest.find('\n').unwrap_or(rest.len()), false),
            [b'/', b'*', ..] => (comment(rest), false),
            [b'$', ..] if !follows_word && let Some(size) = dollar_quoted(rest) => (size, true),
            _ => (letter.len_utf8(), false),
        };
        match letter {
            ';' => all.push(std::mem::take(&mut statement)),
            _ => statement += if is_string { "*" } else { &rest[..size] },
        }
        rest = &rest[size..];
    }
    all.push(statement);
    all.iter().map(|statement| skip_comments(statement).trim_end().to_owned()).collect()
}

/// Returns the size of a text in quotes. Two quotes in a row stand for one.
fn quoted(text: &str, has_escapes: bool) -> usize {
    let (bytes, mut at) = (text.as_bytes(), 1);
    loop {
        at += match bytes[at..] {
            [] => return at,
            [b'\\', _, ..] if has_escapes => 2,
            [one, next, ..] if [one, next] == [bytes[0]; 2] => 2,
            [last, ..] if last == bytes[0] => return at + 1,
            _ => 1,
        }
    }
}

/// Block comments nest.
fn comment(text: &str) -> usize {
    let (mut depth, mut at) = (0, 0);
    loop {
        (depth, at) = match text.as_bytes()[at..] {
            [] => return at,
            [b'*', b'/', ..] if depth == 1 => return at + 2,
            [b'*', b'/', ..] => (depth - 1, at + 2),
            [b'/', b'*', ..] => (depth + 1, at + 2),
            _ => (depth, at + 1),
        }
    }
}

/// Returns the size of `$tag$text$tag$`, or `None` for a parameter such as `$1`.
fn dollar_quoted(text: &str) -> Option<usize> {
    let name = text[1..].split(|it: char| !it.is_alphanumeric() && it != '_').next()?;
    let tag = text.get(..name.len() + 2).filter(|it| it.ends_with('$'))?;
    Some(text[tag.len()..].find(tag).map_or(text.len(), |end| end + 2 * tag.len()))
}

/// Returns whether a statement begins like `select pay(1)` or `select * from pay(1)`. Such a function can write.
fn calls_procedure(statement: &str) -> bool {
    let Some((start, _)) = statement.split_once('(') else { return false };
    let start = start.to_lowercase();
    match Vec::from_iter(start.split_whitespace())[..] {
        ["select", name] | ["select", "*", "from", name] => {
            start.ends_with(name) && !READING_FUNCTIONS.iter().any(|it| name.starts_with(it))
        }
        _ => false,
    }
}

#[test]
fn semicolon_in_a_string_a_name_or_a_comment_ends_no_statement() {
    for (query, expected) in [
        ("a 'x;''y'; b", &["a *", "b"][..]),
        (r"a E'\';é\é', '\'; b", &["a E*, *", "b"]),
        ("a \"x;\"\"\" $1; b $2", &["a \"x;\"\"\" $1", "b $2"]),
        ("do $f$ a; $$ $f$; b $$;$$", &["do *", "b *"]),
        ("/* ; /* ' */ ; */ a -- it's; x\n; b", &["a -- it's; x", "b"]),
        ("a 'cut; off", &["a *"]),
    ] {
        assert_eq!(statements(query), expected);
    }
}

#[test]
fn only_a_function_of_the_application_can_write() {
    for (statement, expected) in [
        ("SELECT shop.pay(1)", true),
        ("select * from pay($1)", true),
        ("select count(*) from a", false),
        ("select pg_catalog.version()", false),
        ("select a from b where c in (1)", false),
        ("select (1)", false),
    ] {
        assert_eq!(calls_procedure(statement), expected, "{statement}");
    }
}

#[test]
fn statement_commits_unless_a_transaction_is_open() {
    let request = |name: &str, effect| {
        Turn::Request(Subject { name: name.to_owned(), is_statement: true, effect })
    };
    for (text, is_open, expected) in [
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
        assert_eq!(turn(&[text.to_owned()], is_open), expected, "{text}");
    }
}
