//! The interface to an implementation of TLS, which the user of this crate supplies.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::host::BoxFuture;
use harness_env::{Env, Stream};

/// One side of a TLS handshake.
pub trait Handshake: Debug + Send + Sync {
    /// Secures a new connection.
    ///
    /// # Errors
    /// The handshake has failed. An error of the connection keeps its kind, and the end of the
    /// connection is [`io::ErrorKind::UnexpectedEof`].
    fn secure<'a>(
        &'a self,
        env: &'a Env,
        stream: Box<dyn Stream>,
    ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>>;
}

/// An address at which a member serves clients over TLS.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SecurePort {
    /// The address to listen on.
    pub addr: SocketAddr,
    /// The server's side of the handshake.
    pub handshake: Arc<dyn Handshake>,
}

impl SecurePort {
    /// Returns a port.
    pub fn new(addr: SocketAddr, handshake: Arc<dyn Handshake>) -> Self {
        SecurePort { addr, handshake }
    }
}
