//! Reads messages for the timeline, the pins and the planner. All knowledge of protocols is here.
//!
//! A [`Decoder`] follows one connection. Whatever it does not understand is left to `words`, which
//! needs no protocol. A fuzz target includes this module, so it imports nothing from this crate.

mod http;
mod known_secrets;
mod postgres;
mod redis;
mod replaceable;
mod secret_names;
mod secrets;
mod sql;
mod subject;
#[cfg(test)]
mod tests;
mod values;
mod words;

pub(crate) use self::http::UNAVAILABLE;
pub use self::known_secrets::Secrets;
pub(crate) use self::postgres::{cancellation, termination};
pub(crate) use self::replaceable::Execution;
#[cfg(feature = "programs")]
pub(crate) use self::secrets::show;
pub(crate) use self::secrets::{hide, hide_bytes};
pub(crate) use self::subject::{Effect, Subject, Turn, without_ids};
pub(crate) use self::words::{contains, head, readable_text, stable_words, words};

/// What one write to a connection says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Decoded {
    /// A line for a report. It is empty for a mere acknowledgement.
    pub text: String,
    /// What it is about, without parameters and rows.
    pub topic: String,
    /// The queries or commands that the topic has joined.
    pub parts: Vec<String>,
    /// Whether it makes PostgreSQL execute its topic.
    pub executes: bool,
    /// Whether it only logs in, or prepares or closes a statement.
    pub is_setup: bool,
    pub exchange: Option<Exchange>,
    /// Its SQL statements, apart from transaction control.
    pub executions: Vec<Execution>,
    /// The code and the text of each error of PostgreSQL.
    pub errors: Vec<String>,
}

/// A message that an error can take the place of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exchange {
    /// A request to PostgreSQL, by its place among all bytes that the client has sent.
    Statement {
        start: u64,
        end: u64,
    },
    HttpRequest,
    HttpResponse,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Client,
    Server,
}

/// The client's first write selects the protocol.
#[derive(Default)]
pub(crate) enum Decoder {
    #[default]
    New,
    Http(http::Connection),
    Postgres(Box<postgres::Session>),
    /// It has become [`Unreadable`].
    HiddenPostgres,
    Redis(redis::Connection),
    Unknown,
}

/// The rest of a connection is encrypted, malformed or in another protocol.
struct Unreadable;

impl Decoder {
    /// It has to get every write, in order.
    pub fn decode(&mut self, sender: Sender, bytes: &[u8]) -> Option<Decoded> {
        if let Decoder::New = self {
            *self = match sender {
                Sender::Server => Decoder::Unknown,
                _ if postgres::is_start(bytes) => Decoder::Postgres(Box::default()),
                _ if redis::is_start(bytes) => Decoder::Redis(redis::Connection::default()),
                _ if http::request(bytes).is_some() => Decoder::Http(http::Connection::default()),
                _ => Decoder::Unknown,
            };
        }
        let decoded = match self {
            Decoder::Http(connection) => connection.decode(sender, bytes),
            Decoder::Postgres(session) => session.decode(sender, bytes).map(Some),
            Decoder::Redis(connection) => Ok(connection.decode(sender, bytes)),
            Decoder::New | Decoder::HiddenPostgres | Decoder::Unknown => Ok(None),
        };
        decoded.unwrap_or_else(|Unreadable| {
            let was_postgres = matches!(self, Decoder::Postgres(_));
            *self = if was_postgres { Decoder::HiddenPostgres } else { Decoder::Unknown };
            None
        })
    }

    /// Decodes a write of the server, and returns its errors. That is `None` for an unknown protocol.
    #[cfg(any(feature = "programs", test))]
    pub fn errors(&mut self, bytes: &[u8]) -> Option<Vec<String>> {
        let decoded = self.decode(Sender::Server, bytes);
        match self {
            Decoder::Postgres(_) => Some(decoded?.errors),
            Decoder::Redis(connection) => connection.replies.errors(bytes),
            _ => None,
        }
    }

    pub fn is_for_database(&self) -> bool {
        matches!(self, Decoder::Postgres(_) | Decoder::HiddenPostgres | Decoder::Redis(_))
    }

    /// Returns whether PostgreSQL has a transaction open on this connection.
    pub fn is_in_transaction(&self) -> bool {
        matches!(self, Decoder::Postgres(session) if session.is_in_transaction())
    }
}

/// Returns at most `length` characters of `text` as one line, without any that would control a terminal.
pub(crate) fn shorten(text: &str, length: usize) -> String {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let mut letters = words
        .filter(|word| !word.is_empty())
        .flat_map(|word| " ".chars().chain(word.chars()))
        .skip(1);
    let line = String::from_iter(letters.by_ref().take(length));
    if letters.next().is_some() { line + "…" } else { line }
}
