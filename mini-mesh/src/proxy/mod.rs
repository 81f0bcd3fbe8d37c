//! The server: forwards requests on one port and serves administration on another.
//!
//! The proxy reads whole bodies of at most [`BODY_BYTES_MAX`], so that it can send a request again.
//! linkerd streams the bodies of chunked messages.
//!
//! The same port takes HTTP/2 and gRPC, whose bodies pass as they come. linkerd needs a second router and port for them.

mod admin;
mod message;
mod server;

pub use message::BODY_BYTES_MAX;
pub use server::{Server, run};
