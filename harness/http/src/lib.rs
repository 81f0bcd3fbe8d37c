//! Internal to anatomy: HTTP over `harness-env`, with pooled HTTP/1.1, shared HTTP/2, an accept loop and
//! a load balancer.
//!
//! Each program chooses its timeouts, its limits on bodies and its retries of processed requests, because they
//! model different clients and servers.

pub mod balancer;
mod dial;
mod http2;
mod http2_limits;
mod peek;
mod pool;
mod serve;
mod stall;

pub use dial::dial;
pub use http2::{HealthCheck, SharedConnection};
pub use http2_limits::Http2Limits;
pub use peek::{PREFACE, peek, peek_up_to};
pub use pool::{Connection, Pool};
pub use serve::{Limits, accept, serve, serve_stream, serve_until, serve_within};
