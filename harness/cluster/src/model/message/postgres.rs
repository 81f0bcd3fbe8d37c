//! PostgreSQL. A session remembers its prepared statements, because a client sends their SQL and gets their types
//! only once.

use std::collections::{BTreeMap, VecDeque};

use bytes::BytesMut;
use pgwire::messages::extendedquery::TARGET_TYPE_BYTE_STATEMENT;
use pgwire::messages::response::TransactionStatus;
use pgwire::messages::simplequery::Query;
use pgwire::messages::{
    DecodeContext, Message, PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend,
    SslNegotiationMetaMessage as Negotiation,
};

use super::{Decoded, Exchange, Sender, Unreadable, shorten, values};

/// A session with a larger message is not decoded any further.
const MESSAGE_MAX: usize = 4 << 20;
/// A larger request could fill the connection's window while it is discarded.
const REPLACED_MAX: usize = 16 << 10;
const SQL_MAX: usize = 100;
const TEXT_MAX: usize = 200;
const SHOWN_ROWS: usize = 3;
/// The first half of the codes that ask for encryption or a cancellation.
const SPECIAL_REQUEST: [u8; 2] = 1234_u16.to_be_bytes();
/// An error in these leaves a transaction in another state than an error in an ordinary statement.
const TRANSACTION_CONTROL: [&str; 9] =
    ["abort", "begin", "commit", "end", "prepare", "release", "rollback", "savepoint", "start"];

/// Returns a request that the server cancels. A statement takes no virtual time, so a cancellation from another
/// connection would never meet one. The answer is the same as if the replaced request had been cancelled at its
/// start: an error, and then `ReadyForQuery`.
pub(crate) fn cancellation() -> Vec<u8> {
    signal_itself("pg_cancel_backend")
}

/// Like [`cancellation`], but the server ends the session.
pub(crate) fn termination() -> Vec<u8> {
    signal_itself("pg_terminate_backend")
}

fn signal_itself(function: &str) -> Vec<u8> {
    // Only the role that has logged in may signal the session.
    let sql = format!(
        "do $$ begin set local role none; perform {function}(pg_backend_pid()), pg_sleep(1); end $$"
    );
    let mut bytes = BytesMut::new();
    Query::new(sql).encode(&mut bytes).expect("it is short");
    bytes.into()
}

pub(super) fn is_start(bytes: &[u8]) -> bool {
    matches!(*bytes, [0, 0, _, _, a, b, _, _, ..] if [a, b] == [0, 3] || [a, b] == SPECIAL_REQUEST)
}

#[derive(Default)]
pub(crate) struct Session {
    context: DecodeContext,
    /// The incomplete message of each side.
    requests: BytesMut,
    replies: BytesMut,
    statements: BTreeMap<Name, Statement>,
    /// That of the latest `Bind`. Clients execute a portal before they bind another.
    portal: Portal,
    awaited: VecDeque<Awaited>,
    /// Whether the client has sent requests that no `Sync` has ended yet.
    is_unsynced: bool,
    /// `None` until the client has logged in.
    status: Option<TransactionStatus>,
}

type Name = Option<String>;

#[derive(Default)]
struct Statement {
    sql: String,
    parameter_types: Vec<u32>,
    column_types: Vec<u32>,
}

#[derive(Clone, Default)]
struct Portal {
    statement: Name,
    parameters: String,
    column_formats: Vec<i16>,
}

/// What the server has yet to send.
enum Awaited {
    EncryptionAnswer,
    Description(Name),
    Rows(Portal),
    Ready,
}

/// Collects what one write says.
#[derive(Default)]
struct Line {
    texts: Vec<String>,
    topics: Vec<String>,
    /// It is shown only if there is nothing else.
    setup: String,
    rows: Vec<String>,
}

impl Session {
    pub(super) fn is_in_transaction(&self) -> bool {
        self.status.is_some_and(|status| status != TransactionStatus::Idle)
    }

    pub(super) fn decode(&mut self, sender: Sender, bytes: &[u8]) -> Result<Decoded, Unreadable> {
        if self.requests.len().max(self.replies.len()) > MESSAGE_MAX {
            return Err(Unreadable);
        }
        match sender {
            Sender::Client => self.decode_requests(bytes),
            Sender::Server => self.decode_replies(bytes),
        }
    }

    fn decode_requests(&mut self, bytes: &[u8]) -> Result<Decoded, Unreadable> {
        let mut line = Line::default();
        let mut is_alone = self.requests.is_empty()
            && self.awaited.is_empty()
            && !self.is_unsynced
            && self.status.is_some_and(|status| status != TransactionStatus::Error)
            && matches!(bytes, [b'Q' | b'P' | b'B', ..]);
        let mut exchange = None;
        self.requests.extend_from_slice(bytes);
        while let Some(request) =
            Frontend::decode(&mut self.requests, &self.context).map_err(|_| Unreadable)?
        {
            self.on_request(request, &mut line);
            if !self.is_unsynced && std::mem::take(&mut is_alone) {
                let size = bytes.len() - self.requests.len();
                let is_ordinary = line.topics.first().is_some_and(|sql| !controls_transaction(sql));
                exchange =
                    (is_ordinary && size <= REPLACED_MAX).then_some(Exchange::Statement { size });
            }
        }
        Ok(Decoded { executes: !line.topics.is_empty(), exchange, ..line.finish() })
    }

    fn on_request(&mut self, request: Frontend, line: &mut Line) {
        self.is_unsynced |= request.is_extended_query();
        match request {
            Frontend::SslNegotiation(Negotiation::None) => {
                self.context.awaiting_frontend_ssl = false
            }
            Frontend::SslNegotiation(_) => self.awaited.push_back(Awaited::EncryptionAnswer),
            Frontend::Startup(_) => {
                self.context.awaiting_frontend_startup = false;
                self.awaited.push_back(Awaited::Ready);
                line.setup = "log in".to_owned();
            }
            Frontend::CancelRequest(_) => line.setup = "cancel a statement".to_owned(),
            Frontend::Terminate(_) => line.setup = "log out".to_owned(),
            Frontend::Query(query) => {
                line.add(&query.query, "");
                self.is_unsynced = false;
                self.awaited.push_back(Awaited::Ready);
            }
            Frontend::Sync(_) => {
                self.is_unsynced = false;
                self.awaited.push_back(Awaited::Ready);
            }
            Frontend::Parse(parse) => {
                line.setup = format!("prepare {}", shorten(&parse.query, SQL_MAX));
                let (sql, parameter_types) = (parse.query, parse.type_oids);
                let statement = Statement { sql, parameter_types, column_types: Vec::new() };
                self.statements.insert(parse.name, statement);
            }
            Frontend::Bind(bind) => {
                let statement = self.statements.get(&bind.statement_name);
                let types = statement.map_or(&[][..], |it| &it.parameter_types);
                let parameters = Vec::from_iter(bind.parameters.iter().map(Option::as_deref));
                self.portal = Portal {
                    parameters: values::list(&parameters, types, &bind.parameter_format_codes),
                    statement: bind.statement_name,
                    column_formats: bind.result_column_format_codes,
                };
            }
            Frontend::Describe(describe) => {
                let is_statement = describe.target_type == TARGET_TYPE_BYTE_STATEMENT;
                let name = if is_statement { describe.name } else { self.portal.statement.clone() };
                self.awaited.push_back(Awaited::Description(name));
            }
            Frontend::Execute(_) => {
                let Portal { statement: name, parameters, .. } = &self.portal;
                // The SQL command `PREPARE` also creates statements.
                let sql = self.statements.get(name).map(|it| &*it.sql).or(name.as_deref());
                let parameters =
                    if parameters.is_empty() { "" } else { &format!(" [{parameters}]") };
                line.add(sql.unwrap_or_default(), parameters);
                self.awaited.push_back(Awaited::Rows(self.portal.clone()));
            }
            Frontend::Close(close) if close.target_type == TARGET_TYPE_BYTE_STATEMENT => {
                self.statements.remove(&close.name);
            }
            _ => {}
        }
    }

    fn decode_replies(&mut self, bytes: &[u8]) -> Result<Decoded, Unreadable> {
        let mut line = Line::default();
        if let Some(Awaited::EncryptionAnswer) = self.awaited.front() {
            self.awaited.pop_front();
            return if bytes == b"N" { Ok(line.finish()) } else { Err(Unreadable) };
        }
        self.replies.extend_from_slice(bytes);
        while let Some(reply) =
            Backend::decode(&mut self.replies, &self.context).map_err(|_| Unreadable)?
        {
            self.on_reply(reply, &mut line);
        }
        Ok(line.finish())
    }

    fn on_reply(&mut self, reply: Backend, line: &mut Line) {
        match (reply, self.awaited.front()) {
            (Backend::ParameterDescription(description), Some(Awaited::Description(name))) => {
                self.statements.entry(name.clone()).or_default().parameter_types =
                    description.types;
            }
            (Backend::RowDescription(description), Some(Awaited::Description(name))) => {
                let types = description.fields.iter().map(|field| field.type_id);
                self.statements.entry(name.clone()).or_default().column_types = types.collect();
                self.awaited.pop_front();
            }
            (Backend::NoData(_), Some(Awaited::Description(_)))
            | (
                Backend::EmptyQueryResponse(_) | Backend::PortalSuspended(_),
                Some(Awaited::Rows(_)),
            ) => {
                self.awaited.pop_front();
            }
            (Backend::DataRow(_), _) if line.rows.len() > SHOWN_ROWS => {}
            (Backend::DataRow(_), _) if line.rows.len() == SHOWN_ROWS => {
                line.rows.push("…".to_owned())
            }
            (Backend::DataRow(row), awaited) => {
                let portal = if let Some(Awaited::Rows(portal)) = awaited {
                    portal
                } else {
                    &Portal::default()
                };
                let types =
                    self.statements.get(&portal.statement).map_or(&[][..], |it| &it.column_types);
                let row = values::list(&values::split(&row.data), types, &portal.column_formats);
                line.rows.push(format!("({row})"));
            }
            (Backend::CommandComplete(complete), awaited) => {
                if let Some(Awaited::Rows(_)) = awaited {
                    self.awaited.pop_front();
                }
                let rows = String::from_iter(line.rows.drain(..).map(|row| format!(" {row}")));
                line.add(&complete.tag, &rows);
            }
            (Backend::ErrorResponse(error), _) => {
                let field =
                    |code| error.fields.iter().find(|it| it.0 == code).map_or("", |it| &*it.1);
                let message = format!(": {}", shorten(field(b'M'), SQL_MAX));
                line.add(&format!("{} {}", field(b'S'), field(b'C')), &message);
            }
            (Backend::NotificationResponse(notification), _) => {
                let payload = format!(" {}", values::printable(notification.payload.as_bytes()));
                line.add(&format!("notification {}", notification.channel), &payload);
            }
            (Backend::ReadyForQuery(ready), _) => {
                self.status = Some(ready.status);
                // After an error, the server skips the requests up to this one.
                while self.awaited.pop_front().is_some_and(|it| !matches!(it, Awaited::Ready)) {}
            }
            _ => {}
        }
    }
}

impl Line {
    fn add(&mut self, topic: &str, values: &str) {
        self.texts.push(shorten(topic, SQL_MAX) + values);
        self.topics.push(topic.to_owned());
    }

    fn finish(mut self) -> Decoded {
        self.texts.extend((!self.rows.is_empty()).then(|| self.rows.join(" ")));
        let is_setup = self.texts.is_empty();
        let (text, topic) = match is_setup {
            true => (self.setup.clone(), self.setup),
            false => (shorten(&self.texts.join("; "), TEXT_MAX), self.topics.join("; ")),
        };
        Decoded { text, topic, is_setup, ..Decoded::default() }
    }
}

/// A statement that does not start with a word counts too, because a block comment could hide one.
fn controls_transaction(sql: &str) -> bool {
    let mut lines =
        sql.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("--"));
    let line = lines.next().unwrap_or_default();
    let word = line.split(|letter: char| !letter.is_alphabetic()).next().unwrap_or_default();
    word.is_empty() || TRANSACTION_CONTROL.iter().any(|control| control.eq_ignore_ascii_case(word))
}
