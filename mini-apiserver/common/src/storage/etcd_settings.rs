//! The settings of an apiserver's etcd clients, and their defaults in each release.

use std::sync::Arc;
use std::time::Duration;

use mini_etcd::client::{Generation, Options, Pings, Race};
use mini_etcd::server::Embedded;
use mini_etcd::tls::Handshake;

use super::etcd_observed::WriteObserver;
use crate::version::Version;

/// How an apiserver connects to etcd. A setting that is `None` is that of the release.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EtcdSettings {
    /// Whether clients send keepalive pings: since 1.10 (kubernetes#58008).
    pub keepalive: Option<bool>,
    /// The times of the pings.
    pub pings: Pings,
    /// Whether watches require a leader: since 1.19 (kubernetes#89488).
    pub watches_require_leader: Option<bool>,
    /// The client's side of the TLS handshake (`--etcd-cafile`); `None` without TLS.
    pub tls: Option<Arc<dyn Handshake>>,
    /// The member, if it runs in this process. Only 1.35 calls it directly.
    pub embedded: Option<Embedded>,
    /// Dictates the race for the stream quota.
    pub race: Option<Race>,
    /// Receives the writes that the clients see.
    pub observer: Option<WriteObserver>,
}

// A handshake does not change its settings.
impl std::panic::UnwindSafe for EtcdSettings {}
impl std::panic::RefUnwindSafe for EtcdSettings {}

impl Default for EtcdSettings {
    /// Returns `keepaliveTime` and `keepaliveTimeout` of `storagebackend/factory/etcd3.go`.
    fn default() -> Self {
        let pings = Pings { interval: Duration::from_secs(30), timeout: Duration::from_secs(10) };
        EtcdSettings {
            keepalive: None,
            pings,
            watches_require_leader: None,
            tls: None,
            embedded: None,
            race: None,
            observer: None,
        }
    }
}

impl EtcdSettings {
    /// Returns the options of a client. A generation brings the settings of the release that was
    /// linked with it.
    pub fn options(&self, version: Version, generation: Generation) -> Options {
        let has_keepalive = version >= Version::V1_35 || generation >= Generation::Grpc175;
        let mut options = Options::default();
        options.pings = self.keepalive.unwrap_or(has_keepalive).then_some(self.pings);
        options.watches_require_leader =
            self.watches_require_leader.unwrap_or(generation >= Generation::Grpc127);
        // The releases without pings are those with a clientv3 before 3.2.
        options.idle_lease_stream = !has_keepalive;
        options.tls.clone_from(&self.tls);
        options.race.clone_from(&self.race);
        options
    }
}
