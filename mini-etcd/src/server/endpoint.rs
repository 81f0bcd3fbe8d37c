//! Where a member listens or is reached: a port of TCP, or a Unix socket.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use anatomy_proto::etcdserverpb::Member;
use harness_env::{Env, Listener, Stream};

use super::config::{parse_url, url};
use super::error::Error;

/// The place that a URL names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    /// `http://ADDRESS:PORT`.
    Tcp(SocketAddr),
    /// `unix://PATH`. As in etcd, `unix://localhost:2379` is the file `localhost:2379` in the working directory.
    Unix(PathBuf),
}

impl Endpoint {
    /// Reads a URL.
    pub fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("unix://") {
            Some(path) => (!path.is_empty()).then(|| Endpoint::Unix(path.into())),
            None => parse_url(text).map(Endpoint::Tcp),
        }
    }

    /// Returns the URL.
    pub fn url(&self) -> String {
        match self {
            Endpoint::Tcp(addr) => url(*addr),
            Endpoint::Unix(_) => self.to_string(),
        }
    }

    /// Returns where the other members reach a member.
    pub(crate) fn of_peer(member: &Member) -> Option<Self> {
        member.peer_ur_ls.iter().find_map(|url| Endpoint::parse(url))
    }

    pub(crate) async fn listen(&self, env: &Env) -> Result<Box<dyn Listener>, Error> {
        match self {
            Endpoint::Tcp(addr) => {
                env.listen(*addr).await.map_err(|source| Error::Listen { addr: *addr, source })
            }
            Endpoint::Unix(path) => {
                let failed = |source| Error::ListenOnSocket { path: path.clone(), source };
                env.listen_unix(path).await.map_err(failed)
            }
        }
    }

    pub(crate) async fn connect(&self, env: &Env) -> io::Result<Box<dyn Stream>> {
        match self {
            Endpoint::Tcp(addr) => env.connect(*addr).await,
            Endpoint::Unix(path) => env.connect_unix(path).await,
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::Tcp(addr) => addr.fmt(f),
            Endpoint::Unix(path) => write!(f, "unix://{}", path.display()),
        }
    }
}
