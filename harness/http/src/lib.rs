//! HTTP over `harness-env`: a pool of HTTP/1.1 connections, a shared HTTP/2 connection and an accept loop.
//!
//! Timeouts, retries and limits on bodies stay with each program, because they model different
//! clients and servers.

mod http2;
mod peek;
mod pool;
mod serve;

pub use http2::SharedConnection;
pub use peek::{PREFACE, peek};
pub use pool::{Connection, Pool};
pub use serve::{Limits, serve, serve_within, try_serve};
