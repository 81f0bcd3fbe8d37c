//! Runs unchanged Linux programs as hosts, clients and pods, through `harness-programs`.
//!
//! An ordinary future of a simulated process drives each program, so faults and the search need no
//! special case for it.
//!
//! * `program`, `function`, `image`, `postgres` and `redis` describe what to run. `host` and `pod` say where, and
//!   `compose` starts many hosts.
//! * `driver` executes a program once, and `policy` judges its output, its `assertions`, its `start` and its end.
//! * `exec` passes commands, such as a pod's probes and hooks, to the driver of a running program.
//! * `postgres_setup` runs the SQL, the `migrations` and the commands that prepare a database, and `recipe`
//!   promotes one or switches it over.
//! * `drives` keeps the disks of a run, and `names` answers DNS queries.

pub(crate) mod assertions;
#[cfg(feature = "images")]
pub(crate) mod compose;
pub(crate) mod deadlocks;
mod driver;
pub(crate) mod drives;
pub(crate) mod exec;
#[expect(unsafe_code, reason = "calls a function by its address")]
mod function;
pub(crate) mod gateway;
pub(crate) mod host;
#[cfg(feature = "images")]
mod image;
mod migrations;
mod names;
#[cfg(feature = "kubernetes")]
pub(crate) mod pod;
mod policy;
mod postgres;
mod postgres_setup;
mod program;
pub(crate) mod recipe;
mod redis;
pub(crate) mod stack;
mod start;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
pub use postgres::Postgres;
pub use program::Program;
pub use redis::Redis;

/// Encodes a user name, password or database for a URL.
fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}
