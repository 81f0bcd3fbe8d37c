//! Finds the requests to PostgreSQL that an error can take the place of.
//!
//! After an error the server skips all requests up to the next `Sync`, and then sends `ReadyForQuery`. A simple query
//! that fails has the same two replies. So it can replace a simple query, or a statement with the rest of its batch.

use std::ops::Range;

/// An error in these leaves a transaction in another state than an error in an ordinary statement.
const TRANSACTION_CONTROL: [&str; 7] =
    ["abort", "commit", "end", "prepare", "release", "rollback", "savepoint"];

/// What a request's SQL does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Ordinary,
    /// It only begins a transaction.
    Begin,
    /// It is other transaction control, or empty.
    Control,
}

impl Kind {
    pub fn of(sql: &str) -> Kind {
        let code = skip_comments(sql);
        let word = code.split(|letter: char| !letter.is_alphabetic()).next().unwrap_or_default();
        let is_in = |words: &[&str]| words.iter().any(|it| it.eq_ignore_ascii_case(word));
        if is_in(&["begin", "start"]) {
            // The server can fail a query with several statements before it runs the first.
            let rest = code.split_once(';').map(|(_, rest)| Kind::of_next(rest));
            rest.unwrap_or(Kind::Begin)
        } else if word.is_empty() || is_in(&TRANSACTION_CONTROL) {
            Kind::Control
        } else {
            Kind::Ordinary
        }
    }

    fn of_next(sql: &str) -> Kind {
        if skip_comments(sql).is_empty() { Kind::Begin } else { Kind::Ordinary }
    }
}

/// Returns the SQL from its first word on.
pub(super) fn skip_comments(mut sql: &str) -> &str {
    // Block comments nest.
    let mut depth = 0_usize;
    loop {
        sql = match sql.as_bytes() {
            [b'/', b'*', ..] => {
                depth += 1;
                &sql[2..]
            }
            [b'*', b'/', ..] if depth > 0 => {
                depth -= 1;
                &sql[2..]
            }
            [b'-', b'-', ..] if depth == 0 => sql.split_once('\n').map_or("", |(_, rest)| rest),
            [byte, ..] if depth > 0 || byte.is_ascii_whitespace() || b"(;".contains(byte) => {
                &sql[sql.ceil_char_boundary(1)..]
            }
            _ => return sql,
        };
    }
}

/// A statement that a write executes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    /// Its start, without comments and secrets.
    pub sql: String,
    /// Whether the write's error would fail it.
    pub is_reached: bool,
}

/// Follows the requests of one write. Positions count the bytes that the client has sent.
#[derive(Default)]
pub(super) struct Finder {
    /// Where the requests of the next statement have begun.
    start: Option<u64>,
    /// The first of the executions since then.
    first: Option<usize>,
    /// Whether the batch so far is a `BEGIN`, which cannot fail.
    pub has_begun: bool,
    pub found: Option<Range<u64>>,
    /// The ordinary statements.
    pub executions: Vec<Execution>,
}

impl Finder {
    /// Notes a request at which the server will certainly not be skipping.
    pub fn open(&mut self, position: u64) {
        self.start.get_or_insert(position);
    }

    /// `is_idle` says that nothing was under way before this write.
    pub fn execute(&mut self, kind: Kind, sql: String, is_idle: bool) {
        if kind == Kind::Ordinary {
            self.first.get_or_insert(self.executions.len());
            self.executions.push(Execution { sql, is_reached: false });
            self.has_begun = false;
        } else if self.first.is_none() {
            self.has_begun = self.start.take().is_some() && kind == Kind::Begin && is_idle;
        }
    }

    /// Notes the end of a batch or a simple query.
    pub fn close(&mut self, end: u64) {
        self.has_begun = false;
        if let (Some(start), Some(first), None) =
            (self.start.take(), self.first.take(), &self.found)
        {
            self.found = Some(start..end);
            self.executions[first..].iter_mut().for_each(|it| it.is_reached = true);
        }
    }
}
