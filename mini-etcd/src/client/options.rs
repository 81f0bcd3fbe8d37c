//! The settings that an application chooses for its client.

use std::sync::Arc;

use super::transport::Pings;
use crate::tls::Handshake;

/// Optional settings of a [`Client`](super::Client). All are off by default.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Checks each connection that has an open call or watch.
    pub pings: Option<Pings>,
    /// Whether watches end with an error when their member has no leader (`WithRequireLeader`).
    pub watches_require_leader: bool,
    /// Whether the client always holds a stream for lease keep-alives, as clientv3 did before 3.2.
    pub idle_lease_stream: bool,
    /// The client's side of the TLS handshake.
    pub tls: Option<Arc<dyn Handshake>>,
    /// Dictates the order of calls and the idle lease stream after a lost connection.
    pub race: Option<super::Race>,
}
