//! TLS on the streams of an [`Env`](harness_env::Env), for servers and clients.
//!
//! Certificates are verified as Go's `crypto/x509` does it, after the handshake and by the clock of
//! the machine. The verifier of rustls refuses certificates that are common in clusters: those of
//! version 1, and a peer's own certificate in place of its authority.

mod authority;
mod client;
mod etcd;
mod handshake;
mod key_pair;
mod roots;
mod server;
pub mod x509;

pub use authority::Authority;
pub use client::Connector;
pub use key_pair::{Error, KeyPair};
pub use key_pair::{read_key, without_mark};
pub use roots::{Purpose, Roots};
pub use server::{Acceptor, Chain, serve};
