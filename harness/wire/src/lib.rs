//! Internal to anatomy: all knowledge of protocols. It does no I/O, and knows no simulator.
//!
//! A [`Decoder`] follows one connection, and turns each write into a line for a report and into typed [`Event`]s. Each
//! event says which [`Fault`]s a real server or proxy could cause there, and the decoder turns such a fault into
//! [`Edit`]s of the bytes.
//!
//! To add a protocol, implement `Protocol` in a new module, and add a row to the table in `decoder`.
//!
//! | module | content |
//! |---|---|
//! | `decoder` | the table of protocols, and the choice among them |
//! | `event`, `fault` | what a protocol returns, and what it can inject |
//! | `http`, `http2`, `postgres`, `redis` | the protocols |
//! | `text` | words, names and secrets, which need no protocol |

mod decoder;
mod event;
mod fault;
mod http;
mod http2;
mod postgres;
mod redis;
#[cfg(test)]
mod tests;
mod text;

pub use self::decoder::{Decoder, Opacity};
pub use self::event::{
    Call, Decoded, Effect, Event, Progress, Reading, Sender, Subject, Turn, Weight,
};
pub use self::fault::{Edit, Fault, Injection, Opening};
pub use self::http2::grpc_subject;
pub use self::postgres::Execution;
pub use self::text::{
    Secrets, contains, head, hide, hide_bytes, readable_text, shorten, show, stable_words,
    without_ids, words,
};
