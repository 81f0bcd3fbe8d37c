//! The configuration of a member. Names and defaults are those of etcd's flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::endpoint::Endpoint;
use super::error::Error;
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
    /// The time without events after which a watch gets a progress notification, if it asks for them.
    pub progress_interval: Duration,
    /// Whether to skip all syncs of the disk, so that a power loss can destroy the data.
    pub unsafe_no_fsync: bool,
    /// The time that requests take beyond what this implementation needs.
    pub costs: Costs,
    /// The settings that only the program has.
    pub program: ProgramSettings,
}

/// What requests cost a member, so that a few of them can stand for the load of a large cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// The CPU time to apply an entry of the log.
    pub cpu_per_write: Duration,
    /// The time that an entry adds to the sync of the log.
    pub disk_per_write: Duration,
    /// The CPU time for each key that a range returns.
    pub cpu_per_key: Duration,
}

/// The settings that only the command line gives.
#[derive(Clone, Debug, Default)]
pub struct ProgramSettings {
    /// Unix sockets besides `client_addrs` and `peer_addrs`.
    pub(crate) client_sockets: Vec<PathBuf>,
    pub(crate) peer_sockets: Vec<PathBuf>,
    /// URLs besides `advertise_clients`, with a socket or the name of a host.
    pub(crate) client_urls: Vec<String>,
    /// Replaces `advertise_peer`.
    pub(crate) advertised_socket: Option<PathBuf>,
    /// Members besides `initial_cluster`.
    pub(crate) initial_sockets: Vec<(String, PathBuf)>,
    pub(crate) metrics: Vec<Endpoint>,
    /// If there are any, the other listeners for clients serve only gRPC.
    pub(crate) pages: Vec<Endpoint>,
    /// Replaces the limit of the profile.
    pub(crate) streams_max: Option<u32>,
    /// The silence after which a client gets a ping of HTTP/2, and the time for its answer.
    pub(crate) keepalive: Option<(Duration, Duration)>,
    /// Whether to log the line for which test suites wait.
    pub(crate) logs_readiness: bool,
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
            lease_checkpoints: (profile >= Profile::V3_4).then_some(Duration::from_mins(5)),
            auto_compaction: None,
            secure_port: None,
            // etcd 3.2 etcdserver/api/v3rpc/watch.go `progressReportInterval`.
            progress_interval: Duration::from_mins(10),
            unsafe_no_fsync: false,
            costs: Costs::default(),
            program: ProgramSettings::default(),
        }
    }

    /// Returns the request timeout: 5 s for the disk and two election timeouts (etcd 3.2
    /// etcdserver/config.go `ReqTimeout`).
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election
    }

    /// Returns the timeout for connecting to a member (etcd 3.2 etcdserver/config.go
    /// `peerDialTimeout`).
    pub(crate) fn peer_dial_timeout(&self) -> Duration {
        Duration::from_secs(1) + self.election / 5
    }

    /// Whether it starts a cluster with one member.
    pub(crate) fn is_alone(&self) -> bool {
        self.initial_state == InitialState::New && self.initial_members().len() == 1
    }

    /// Returns where the other members reach this one.
    pub(crate) fn own_endpoint(&self) -> Endpoint {
        self.program
            .advertised_socket
            .clone()
            .map_or(Endpoint::Tcp(self.advertise_peer), Endpoint::Unix)
    }

    /// Returns the names and the endpoints of all members.
    pub(crate) fn initial_members(&self) -> Vec<(&str, Endpoint)> {
        let ports = self.initial_cluster.iter().map(|(name, it)| (&**name, Endpoint::Tcp(*it)));
        let sockets = self.program.initial_sockets.iter();
        ports.chain(sockets.map(|(name, it)| (&**name, Endpoint::Unix(it.clone())))).collect()
    }

    /// Returns the error for initial members without this one.
    pub(crate) fn not_in_cluster(&self) -> Error {
        let name = self.name.clone();
        match self.own_endpoint() {
            Endpoint::Tcp(addr) => Error::NotInCluster { name, addr },
            Endpoint::Unix(path) => Error::SocketNotInCluster { name, path },
        }
    }

    /// Returns the limit on the streams of a client's connection.
    pub(crate) fn stream_limit(&self, has_tls: bool) -> Option<u32> {
        self.program.streams_max.or(self.profile.stream_limit(has_tls))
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
