//! The configuration of a member. Names and defaults are those of etcd's flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::observer::Observer;
use crate::Profile;
use crate::defects::Defects;
use crate::tls::SecurePort;

/// Whether a member starts a cluster or joins one. Ignored if the member has a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialState {
    /// All members of `initial_cluster` start together.
    New,
    /// The member was added to a running cluster.
    Existing,
}

/// The settings of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The member's name, unique in the cluster.
    pub name: String,
    /// The directory of the log and the snapshots.
    pub data_dir: PathBuf,
    /// The addresses to listen on for clients. The unspecified address means the machine's own.
    pub client_addrs: Vec<SocketAddr>,
    /// The addresses to listen on for members.
    pub peer_addrs: Vec<SocketAddr>,
    /// The addresses to advertise to clients.
    pub advertise_clients: Vec<SocketAddr>,
    /// The address to advertise to members.
    pub advertise_peer: SocketAddr,
    /// Names and peer addresses of all members, this one included.
    pub initial_cluster: Vec<(String, SocketAddr)>,
    /// Whether to start or to join a cluster.
    pub initial_state: InitialState,
    /// Distinguishes the ids of clusters with the same addresses.
    pub token: String,
    /// The version of etcd to behave as.
    pub profile: Profile,
    /// The heartbeat interval, which is also Raft's tick.
    pub heartbeat: Duration,
    /// The election timeout; the actual one is random, up to twice as long.
    pub election: Duration,
    /// The number of entries between snapshots.
    pub snapshot_count: u64,
    /// The bytes of a snapshot that are encoded in one turn, so that other work is not blocked. The
    /// default, 128 KiB, takes a fraction of a millisecond.
    pub snapshot_portion: usize,
    /// Entries kept before a snapshot for slow followers (etcd: 5,000).
    pub catch_up_entries: u64,
    /// Whether to reject membership changes that could lose the quorum.
    pub strict_reconfig_check: bool,
    /// Receives the member's actions.
    pub observer: Option<Arc<dyn Observer>>,
    /// Deliberate defects, to test the checkers.
    pub defects: Defects,
    /// Whether to run a pre-vote before an election.
    pub pre_vote: bool,
    /// The maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// The maximum size of a request in bytes.
    pub max_request_bytes: usize,
    /// The store size in bytes at which writes are rejected; `None` for no limit.
    pub quota_bytes: Option<u64>,
    /// The number of stored revisions of keys that has the same effect; `None` for no limit.
    pub quota_revisions: Option<u64>,
    /// The interval at which the remaining time of long leases is logged.
    pub lease_checkpoints: Option<Duration>,
    /// The policy of automatic compaction.
    pub auto_compaction: Option<AutoCompaction>,
    /// A further address for clients, with TLS. The member then stops as one that has only TLS.
    pub secure_port: Option<SecurePort>,
}

/// How much history automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// The history of this duration.
    Periodic(Duration),
    /// This number of revisions.
    Revisions(i64),
}

impl Config {
    /// Lowers the quotas under this process's `ulimit -v`, so that writes are refused before the memory
    /// ends. The store is in memory. A snapshot needs several times its size, and a key needs up to
    /// 1.5 KiB while a transaction returns and deletes it.
    pub fn fit_quota_to_address_space(&mut self) {
        let limit = rlimit::Resource::AS.get_soft().ok().filter(|bytes| *bytes != rlimit::INFINITY);
        if let (Some(quota), Some(bytes)) = (&mut self.quota_bytes, limit) {
            *quota = (*quota).min(bytes / 8);
            self.quota_revisions = Some(bytes / 4096);
        }
    }

    /// Returns the configuration of a member with etcd's defaults: heartbeat 100 ms, election
    /// timeout 1 s, a snapshot every 10,000 entries, 128 operations per transaction, requests of
    /// 1.5 MiB, a store of 2 GiB (etcd 3.2 embed/config.go, etcdserver/server.go,
    /// etcdserver/quota.go). It advertises the addresses that it listens on.
    ///
    /// Two options are off in etcd 3.4 and on here under that profile: pre-votes (on by default
    /// from 3.5) and lease checkpoints every 5 minutes (lease/lessor.go
    /// `defaultLeaseCheckpointInterval`), without which every new leader extends all leases to
    /// their full time.
    pub fn new(name: &str, client: SocketAddr, peer: SocketAddr, profile: Profile) -> Self {
        Config {
            name: name.to_owned(),
            data_dir: format!("{name}.etcd").into(),
            client_addrs: vec![client],
            peer_addrs: vec![peer],
            advertise_clients: vec![client],
            advertise_peer: peer,
            initial_cluster: vec![(name.to_owned(), peer)],
            initial_state: InitialState::New,
            token: "etcd-cluster".to_owned(),
            profile,
            heartbeat: Duration::from_millis(100),
            election: Duration::from_secs(1),
            snapshot_count: 10_000,
            snapshot_portion: 128 << 10,
            catch_up_entries: 5_000,
            strict_reconfig_check: true,
            observer: None,
            defects: Defects::default(),
            pre_vote: profile >= Profile::V3_4,
            max_txn_ops: 128,
            max_request_bytes: 1536 << 10,
            quota_bytes: Some(2 << 30),
            quota_revisions: None,
            lease_checkpoints: (profile >= Profile::V3_4).then_some(Duration::from_secs(300)),
            auto_compaction: None,
            secure_port: None,
        }
    }

    /// Returns the request timeout: 5 s for the disk and two election timeouts (etcd 3.2
    /// etcdserver/config.go `ReqTimeout`).
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election
    }

    /// Returns the timeout for connecting to a member (etcd 3.2 etcdserver/config.go
    /// `peerDialTimeout`).
    pub fn peer_dial_timeout(&self) -> Duration {
        Duration::from_secs(1) + self.election / 5
    }

    /// Whether it starts a cluster with one member.
    pub(crate) fn is_alone(&self) -> bool {
        self.initial_state == InitialState::New && self.initial_cluster.len() == 1
    }

    /// Returns the election timeout in ticks.
    pub(crate) fn election_ticks(&self) -> u32 {
        (self.election.as_millis() / self.heartbeat.as_millis().max(1)).max(2) as u32
    }
}

/// Returns the URL of an address.
pub fn url(addr: SocketAddr) -> String {
    format!("http://{addr}")
}

/// Returns the address in a URL. Hosts must be IP addresses or `localhost`, since there is no DNS.
pub fn parse_url(url: &str) -> Option<SocketAddr> {
    let rest = url.strip_prefix("http://")?.trim_end_matches('/');
    match rest.strip_prefix("localhost:") {
        Some(port) => Some(SocketAddr::from(([127, 0, 0, 1], port.parse().ok()?))),
        None => rest.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_timeouts_equal_those_of_etcd() {
        let addr = SocketAddr::from(([127, 0, 0, 1], 2379));
        let config = Config::new("a", addr, addr, Profile::V3_2_9);
        assert_eq!(config.request_timeout(), Duration::from_secs(7));
        assert_eq!(config.peer_dial_timeout(), Duration::from_millis(1200));
        assert_eq!(config.election_ticks(), 10);
    }

    #[test]
    fn url_of_an_address_parses_to_the_same_address() {
        let addr = SocketAddr::from(([10, 0, 0, 1], 2380));
        assert_eq!(parse_url(&url(addr)), Some(addr));
        assert_eq!(parse_url("http://localhost:1/"), Some(([127, 0, 0, 1], 1).into()));
        assert_eq!(parse_url("https://10.0.0.1:2380"), None);
        assert_eq!(parse_url("http://etcd-1:2380"), None);
    }
}
