//! PostgreSQL. A session remembers its prepared statements, because a client sends their SQL and gets their types
//! only once.

mod replaceable;
mod sql;
mod values;

use std::collections::{BTreeMap, VecDeque};

use bytes::BytesMut;
use pgwire::messages::extendedquery::TARGET_TYPE_BYTE_STATEMENT;
use pgwire::messages::response::TransactionStatus;
use pgwire::messages::simplequery::Query;
use pgwire::messages::{
    DecodeContext, Message, PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend,
    SslNegotiationMetaMessage as Negotiation,
};

pub use self::replaceable::Execution;
use self::replaceable::{Finder, Kind, skip_comments};
use crate::decoder::{Opacity, Protocol};
use crate::event::{Decoded, Event, Reading, Sender, Turn, Weight};
use crate::fault::{Edit, Fault, Injection, Opening};
use crate::text::{is_mentioned, printable, shorten, show};

const SQL_MAX: usize = 100;
const TEXT_MAX: usize = 200;
const SHOWN_ROWS: usize = 3;
/// The first half of the codes that ask for encryption or a cancellation.
const SPECIAL_REQUEST: [u8; 2] = 1234_u16.to_be_bytes();

/// Returns a request in which the server calls `function` for its own session. A statement takes no virtual time, so a
/// cancellation from another connection would never meet one. The answer is the same as if the replaced request had
/// been cancelled at its start: an error, and then `ReadyForQuery`.
fn signal_itself(function: &str) -> Vec<u8> {
    // Only the role that has logged in may signal the session.
    let sql = format!(
        "do $$ begin set local role none; perform {function}(pg_backend_pid()), pg_sleep(1); end $$"
    );
    let mut bytes = BytesMut::new();
    Query::new(sql).encode(&mut bytes).expect("it is short");
    bytes.into()
}

pub(crate) fn starts(sender: Sender, bytes: &[u8]) -> bool {
    sender == Sender::Client
        && matches!(*bytes, [0, 0, _, _, a, b, _, _, ..] if [a, b] == [0, 3] || [a, b] == SPECIAL_REQUEST)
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
    /// The number of bytes that the client has sent.
    sent: u64,
    /// Whether the server skips all requests until the client sends a `Sync`.
    is_skipping: bool,
    /// `None` until the client has logged in.
    status: Option<TransactionStatus>,
}

type Name = Option<String>;

#[derive(Default)]
struct Statement {
    sql: String,
    /// Whether it names a secret, which any parameter could then be.
    has_secret: bool,
    parameter_types: Vec<u32>,
    column_types: Vec<u32>,
    /// Whether each column has the name of a secret.
    secret_columns: Vec<bool>,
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
    /// The end of a `Parse` or a `Bind`.
    Completion,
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
    errors: Vec<String>,
}

impl Protocol for Session {
    fn feed(&mut self, sender: Sender, bytes: &[u8]) -> Result<Reading, Opacity> {
        match sender {
            Sender::Client => self.decode_requests(bytes),
            Sender::Server => self.decode_replies(bytes),
        }
    }

    fn inject(&mut self, fault: Fault, at: Opening, [client, server]: [&str; 2]) -> Injection {
        let (function, what) = match fault {
            Fault::Cancel => ("pg_cancel_backend", "cancels this statement"),
            _ => ("pg_terminate_backend", "terminates this session"),
        };
        let (part, bytes) = (at.start..at.end, signal_itself(function));
        let edit = Edit::Replace { sender: Sender::Client, part, bytes, is_last: false };
        Injection { edits: vec![edit], text: format!("{server} {what} of {client}") }
    }

    fn is_in_transaction(&self) -> bool {
        self.status.is_some_and(|status| status != TransactionStatus::Idle)
    }
}

impl Session {
    fn decode_requests(&mut self, bytes: &[u8]) -> Result<Reading, Opacity> {
        let (mut line, mut finder) = (Line::default(), Finder::default());
        let (first, is_idle) = (self.sent, self.awaited.is_empty());
        self.sent += bytes.len() as u64;
        self.requests.extend_from_slice(bytes);
        let mut start = self.sent - self.requests.len() as u64;
        while let Some(request) =
            Frontend::decode(&mut self.requests, &self.context).map_err(|_| Opacity::Malformed)?
        {
            let end = self.sent - self.requests.len() as u64;
            let is_query = matches!(request, Frontend::Query(_));
            let opens = is_query || matches!(request, Frontend::Parse(_) | Frontend::Bind(_));
            // The server may have read what an earlier write has sent.
            if opens && start >= first && (finder.has_begun || self.will_execute()) {
                finder.open(start);
            }
            let (closes, count) =
                (is_query || matches!(request, Frontend::Sync(_)), line.topics.len());
            self.on_request(request, &mut line);
            if let Some(sql) = line.topics.get(count) {
                finder.execute(Kind::of(sql), show(skip_comments(sql), SQL_MAX), is_idle);
            }
            if closes {
                finder.close(end);
            }
            start = end;
        }
        let opening = finder.found.map(|part| {
            Opening::new(Sender::Client, [Fault::Cancel, Fault::EndSession]).at(0, part)
        });
        let (executes, executions) = (!line.topics.is_empty(), finder.executions);
        let event = Event { opening, ..sql::turn(&line.topics, self.is_in_transaction()).into() };
        let decoded = Some(Decoded { executes, executions, ..line.finish() });
        Ok(Reading { decoded, events: vec![event], ..Reading::default() })
    }

    /// Returns whether no request so far can make the server skip the next one.
    fn will_execute(&self) -> bool {
        !self.is_skipping
            && self.awaited.back().is_none_or(|last| matches!(last, Awaited::Ready))
            && self.status.is_some_and(|status| status != TransactionStatus::Error)
    }

    fn on_request(&mut self, request: Frontend, line: &mut Line) {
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
                self.awaited.push_back(Awaited::Ready);
            }
            Frontend::Sync(_) => {
                self.is_skipping = false;
                self.awaited.push_back(Awaited::Ready);
            }
            Frontend::Parse(parse) => {
                line.setup = format!("prepare {}", show(&parse.query, SQL_MAX));
                let (sql, parameter_types) = (parse.query, parse.type_oids);
                let has_secret = is_mentioned(sql.as_bytes());
                let statement =
                    Statement { sql, has_secret, parameter_types, ..Statement::default() };
                self.statements.insert(parse.name, statement);
                self.awaited.push_back(Awaited::Completion);
            }
            Frontend::Bind(bind) => {
                let statement = self.statements.get(&bind.statement_name);
                let types = statement.map_or(&[][..], |it| &it.parameter_types);
                let parameters = Vec::from_iter(bind.parameters.iter().map(Option::as_deref));
                let is_secret = statement.is_some_and(|it| it.has_secret);
                let formats = &bind.parameter_format_codes;
                self.awaited.push_back(Awaited::Completion);
                self.portal = Portal {
                    parameters: values::list(&parameters, types, formats, &|_| is_secret),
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

    fn decode_replies(&mut self, bytes: &[u8]) -> Result<Reading, Opacity> {
        let mut line = Line::default();
        if self.awaited.pop_front_if(|it| matches!(it, Awaited::EncryptionAnswer)).is_none() {
            self.replies.extend_from_slice(bytes);
        } else if bytes != b"N" {
            return Err(Opacity::Encrypted);
        }
        while let Some(reply) =
            Backend::decode(&mut self.replies, &self.context).map_err(|_| Opacity::Malformed)?
        {
            self.on_reply(reply, &mut line);
        }
        let event = Event { errors: std::mem::take(&mut line.errors), ..Turn::Reply.into() };
        Ok(Reading { decoded: Some(line.finish()), events: vec![event], ..Reading::default() })
    }

    fn on_reply(&mut self, reply: Backend, line: &mut Line) {
        match (reply, self.awaited.front()) {
            (Backend::ParameterDescription(description), Some(Awaited::Description(name))) => {
                self.statements.entry(name.clone()).or_default().parameter_types =
                    description.types;
            }
            (Backend::RowDescription(description), awaited) => {
                // A simple query takes the place of the unnamed statement.
                let name = match awaited {
                    Some(Awaited::Description(name)) => name.clone(),
                    _ => None,
                };
                self.awaited.pop_front_if(|it| matches!(it, Awaited::Description(_)));
                let (statement, fields) =
                    (self.statements.entry(name).or_default(), description.fields);
                statement.column_types = fields.iter().map(|field| field.type_id).collect();
                statement.secret_columns =
                    fields.iter().map(|field| is_mentioned(field.name.as_bytes())).collect();
            }
            // The server ignores the `Sync` behind the `Execute`, and the client sends another after the data.
            (Backend::CopyInResponse(_), Some(Awaited::Rows(_))) => {
                if let Some(Awaited::Ready) = self.awaited.get(1) {
                    self.awaited.remove(1);
                }
            }
            (Backend::ParseComplete(_) | Backend::BindComplete(_), Some(Awaited::Completion))
            | (Backend::NoData(_), Some(Awaited::Description(_)))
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
                let statement = self.statements.get(&portal.statement);
                let types = statement.map_or(&[][..], |it| &it.column_types);
                let is_secret =
                    |index| statement.is_some_and(|it| it.secret_columns.get(index) == Some(&true));
                let row = values::list(
                    &values::split(&row.data),
                    types,
                    &portal.column_formats,
                    &is_secret,
                );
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
                self.is_skipping = !self.awaited.iter().any(|it| matches!(it, Awaited::Ready));
                let field =
                    |code| error.fields.iter().find(|it| it.0 == code).map_or("", |it| &*it.1);
                let message = format!(": {}", show(field(b'M'), SQL_MAX));
                line.add(&format!("{} {}", field(b'S'), field(b'C')), &message);
                line.errors.push(format!("{}{message}", field(b'C')));
            }
            (Backend::NotificationResponse(notification), _) => {
                let payload = format!(" {}", printable(notification.payload.as_bytes()));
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
        self.texts.push(show(topic, SQL_MAX) + values);
        self.topics.push(topic.to_owned());
    }

    fn finish(mut self) -> Decoded {
        self.texts.extend((!self.rows.is_empty()).then(|| self.rows.join(" ")));
        let (text, topic, weight) = match self.texts.join("; ") {
            _ if self.texts.is_empty() => (self.setup.clone(), self.setup, Weight::Setup),
            text => (shorten(&text, TEXT_MAX), self.topics.join("; "), Weight::Work),
        };
        Decoded { text, topic, weight, ..Decoded::default() }
    }
}
