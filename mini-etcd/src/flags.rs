//! The command line: etcd's flags, defaults and checks (etcd 3.4 etcdmain/config.go,
//! embed/config.go).

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::Profile;
use crate::server::config::{AutoCompaction, parse_url};
use crate::server::{Config, InitialState};
use clap::{ArgAction, Parser, ValueEnum};
use jiff::SignedDuration;

/// A small etcd. The flags are etcd's; URLs hold IP addresses (or `localhost`), without TLS.
/// Variables can replace flags: `ETCD_DATA_DIR` stands for `--data-dir`.
#[derive(Parser)]
#[command(version)]
pub struct Flags {
    /// Human-readable name of this member
    #[arg(long, default_value = "default")]
    name: String,
    /// Path to the data directory [default: NAME.etcd]
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// URLs to listen on for clients
    #[arg(long, default_value = "http://localhost:2379", value_delimiter = ',', value_parser = url)]
    listen_client_urls: Vec<SocketAddr>,
    /// URLs to listen on for members
    #[arg(long, default_value = "http://localhost:2380", value_delimiter = ',', value_parser = url)]
    listen_peer_urls: Vec<SocketAddr>,
    /// Client URLs to advertise to the cluster [default: http://localhost:2379]
    #[arg(long, value_delimiter = ',', value_parser = url)]
    advertise_client_urls: Vec<SocketAddr>,
    /// Peer URL to advertise to the cluster
    #[arg(long, default_value = "http://localhost:2380", value_parser = url)]
    initial_advertise_peer_urls: SocketAddr,
    /// All members: NAME=URL,NAME=URL [default: only this one]
    #[arg(long, value_delimiter = ',', value_parser = member)]
    initial_cluster: Vec<(String, SocketAddr)>,
    /// Whether to start a new cluster or to join one that this member was added to
    #[arg(long, value_enum, default_value_t = State::New)]
    initial_cluster_state: State,
    /// Token that distinguishes clusters with the same addresses
    #[arg(long, default_value = "etcd-cluster")]
    initial_cluster_token: String,
    /// Version of etcd to behave as: 3.1.8, 3.2.9 or 3.4
    #[arg(long, default_value = "3.4")]
    version_profile: Profile,
    /// Time between heartbeats in milliseconds
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    heartbeat_interval: u64,
    /// Election timeout in milliseconds
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=50_000))]
    election_timeout: u64,
    /// Run a pre-vote before an election [default: true from 3.4 on]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = boolean)]
    pre_vote: Option<bool>,
    /// Number of entries between snapshots
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    snapshot_count: u64,
    /// Reject membership changes that would lose the quorum
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, action = ArgAction::Set, value_parser = boolean)]
    strict_reconfig_check: bool,
    /// Size of the store in bytes at which writes are rejected: 0 means 2 GiB, or an eighth of
    /// `ulimit -v` if that is less; a negative size means no limit
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    quota_backend_bytes: i64,
    /// History to keep: hours or a duration such as 10m, or a number of revisions; 0 for all
    #[arg(long, default_value = "0")]
    auto_compaction_retention: String,
    /// Unit of `--auto-compaction-retention`
    #[arg(long, value_enum, default_value_t = Mode::Periodic)]
    auto_compaction_mode: Mode,
    /// Maximum number of operations in a transaction
    #[arg(long, default_value_t = 128)]
    max_txn_ops: usize,
    /// Maximum size of a request in bytes
    #[arg(long, default_value_t = 1536 << 10)]
    max_request_bytes: usize,
    /// Keep the remaining time of long leases across a change of the leader [default: true from
    /// 3.4 on]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = boolean)]
    experimental_enable_lease_checkpoint: Option<bool>,
    /// Log format: text or JSON
    #[arg(long, value_enum, default_value_t = Logger::Capnslog)]
    pub logger: Logger,
    /// Minimum level of logged events
    #[arg(long, value_enum, default_value_t = Level::Info)]
    pub log_level: Level,
    /// Enable a defect, to test checkers (can be repeated)
    #[cfg(feature = "defects")]
    #[arg(long)]
    defect: Vec<crate::defects::Defect>,
    /// Not supported: only `false` is accepted
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false, action = ArgAction::Set, value_parser = boolean)]
    enable_pprof: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum State {
    New,
    Existing,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Mode {
    Periodic,
    Revision,
}

/// The log format.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Logger {
    /// Text.
    Capnslog,
    /// JSON.
    Zap,
}

/// The minimum level of logged events.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Level {
    /// All events.
    Debug,
    /// Rare events, such as elections.
    Info,
    /// Unexpected events.
    Warn,
    /// Failures.
    Error,
    /// Same as `error`.
    Panic,
    /// Same as `error`.
    Fatal,
}

fn url(text: &str) -> Result<SocketAddr, String> {
    parse_url(text).ok_or_else(|| {
        format!("`{text}`: expected http://ADDRESS:PORT, with an IP address or `localhost`")
    })
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
fn boolean(text: &str) -> Result<bool, &'static str> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err("expected true or false"),
    }
}

fn member(text: &str) -> Result<(String, SocketAddr), String> {
    let (name, peer) =
        text.split_once('=').ok_or_else(|| format!("`{text}`: expected NAME=URL"))?;
    Ok((name.to_owned(), url(peer)?))
}

/// Parses a Go duration such as `1h30m`, `10s` or `1.5h`.
fn duration(text: &str) -> Option<Duration> {
    Duration::try_from(text.parse::<SignedDuration>().ok()?).ok()
}

impl Flags {
    /// Returns the configuration of the member.
    ///
    /// # Errors
    /// The flags contradict each other.
    pub fn config(&self) -> Result<Config, String> {
        let (heartbeat, election) = (self.heartbeat_interval, self.election_timeout);
        if 5 * heartbeat > election {
            return Err(format!(
                "--election-timeout[{election}ms] should be at least as 5 times as \
                 --heartbeat-interval[{heartbeat}ms]"
            ));
        }
        if self.enable_pprof {
            return Err("--enable-pprof is not supported: mini-etcd has no Go profiles".into());
        }
        let default_client = SocketAddr::from(([127, 0, 0, 1], 2379));
        let advertised = match &self.advertise_client_urls[..] {
            [] if self.listen_client_urls == [default_client] => vec![default_client],
            [] => {
                return Err(
                    "--advertise-client-urls is required when --listen-client-urls is set \
                            explicitly"
                        .into(),
                );
            }
            given => given.to_vec(),
        };
        let peer = self.initial_advertise_peer_urls;
        let mut config = Config::new(&self.name, default_client, peer, self.version_profile);
        config.client_addrs.clone_from(&self.listen_client_urls);
        config.peer_addrs.clone_from(&self.listen_peer_urls);
        config.advertise_clients = advertised;
        if let Some(dir) = &self.data_dir {
            config.data_dir.clone_from(dir);
        }
        if !self.initial_cluster.is_empty() {
            config.initial_cluster.clone_from(&self.initial_cluster);
        }
        config.initial_state = match self.initial_cluster_state {
            State::New => InitialState::New,
            State::Existing => InitialState::Existing,
        };
        config.token.clone_from(&self.initial_cluster_token);
        config.heartbeat = Duration::from_millis(heartbeat);
        config.election = Duration::from_millis(election);
        config.pre_vote = self.pre_vote.unwrap_or(config.pre_vote);
        config.snapshot_count = self.snapshot_count;
        config.strict_reconfig_check = self.strict_reconfig_check;
        match self.quota_backend_bytes {
            0 => config.fit_quota_to_address_space(),
            bytes => config.quota_bytes = u64::try_from(bytes).ok(),
        }
        config.auto_compaction = self.auto_compaction()?;
        config.max_txn_ops = self.max_txn_ops;
        config.max_request_bytes = self.max_request_bytes;
        match self.experimental_enable_lease_checkpoint {
            Some(false) => config.lease_checkpoints = None,
            Some(true) if config.lease_checkpoints.is_none() => {
                return Err("--experimental-enable-lease-checkpoint exists from 3.4 on".into());
            }
            _ => {}
        }
        #[cfg(feature = "defects")]
        {
            config.defects = self.defect.iter().copied().collect();
        }
        Ok(config)
    }

    fn auto_compaction(&self) -> Result<Option<AutoCompaction>, String> {
        let text = &self.auto_compaction_retention;
        let count = text.parse::<u32>().ok();
        let wrong = |expected| format!("--auto-compaction-retention `{text}`: expected {expected}");
        Ok(match (self.auto_compaction_mode, count) {
            (_, Some(0)) => None,
            (Mode::Periodic, Some(hours)) => {
                Some(AutoCompaction::Periodic(Duration::from_secs(3600) * hours))
            }
            (Mode::Periodic, None) => {
                let period =
                    duration(text).ok_or_else(|| wrong("hours, or a duration such as 10m"))?;
                (!period.is_zero()).then_some(AutoCompaction::Periodic(period))
            }
            (Mode::Revision, Some(kept)) => Some(AutoCompaction::Revisions(kept.into())),
            (Mode::Revision, None) => return Err(wrong("a number of revisions")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(flags: &str) -> Result<Config, String> {
        let all = std::iter::once("mini-etcd").chain(flags.split_whitespace());
        Flags::try_parse_from(all).map_err(|e| e.to_string())?.config()
    }

    #[test]
    fn flag_defaults_equal_those_of_etcd() {
        let config = config("").unwrap();
        let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
        assert_eq!(
            (config.client_addrs, config.advertise_clients),
            (vec![local(2379)], vec![local(2379)])
        );
        assert_eq!((config.peer_addrs, config.advertise_peer), (vec![local(2380)], local(2380)));
        assert_eq!(config.initial_cluster, [("default".to_owned(), local(2380))]);
        assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
        assert_eq!((config.snapshot_count, config.max_txn_ops), (10_000, 128));
        assert_eq!((config.quota_bytes, config.auto_compaction), (Some(2 << 30), None));
        assert!(config.pre_vote && config.strict_reconfig_check);
    }

    #[test]
    fn flags_of_a_typical_unit_file_are_accepted() {
        let config = config(
            "--name=m1 --data-dir /var/lib/etcd --listen-client-urls \
             http://127.0.0.1:2379,http://10.0.0.1:2379 --advertise-client-urls=http://10.0.0.1:2379 \
             --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 \
             --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380 \
             --initial-cluster-state=existing --initial-cluster-token t --logger zap --log-level debug \
             --strict-reconfig-check=false --enable-pprof=false --heartbeat-interval=50 \
             --election-timeout 500 --snapshot-count=5000 --quota-backend-bytes -1 \
             --auto-compaction-retention=1h30m --max-txn-ops=256 --max-request-bytes 1000 \
             --version-profile 3.1.8",
        );
        let config = config.unwrap();
        assert_eq!((config.client_addrs.len(), config.initial_cluster.len()), (2, 2));
        assert_eq!(config.quota_bytes, None);
        let period = Duration::from_secs(5400);
        assert_eq!(config.auto_compaction, Some(AutoCompaction::Periodic(period)));
        assert!(!config.strict_reconfig_check && !config.pre_vote);
    }

    #[test]
    fn invalid_flags_are_rejected_with_a_reason() {
        let cases = [
            ("--nonsense", "unexpected argument"),
            ("--listen-client-urls https://10.0.0.1:1", "expected http://ADDRESS:PORT"),
            ("--listen-client-urls http://10.0.0.1:1", "--advertise-client-urls is required"),
            ("--initial-cluster http://10.0.0.1:1", "expected NAME=URL"),
            ("--heartbeat-interval 300", "at least as 5 times"),
            ("--heartbeat-interval 0", "0 is not in 1.."),
            ("--election-timeout 60000", "60000 is not in 1..=50000"),
            ("--auto-compaction-retention soon", "a duration such as 10m"),
            (
                "--auto-compaction-mode revision --auto-compaction-retention 1h",
                "a number of revisions",
            ),
            ("--initial-cluster-state old", "possible values: new, existing"),
            ("--version-profile 2.3", "expected 3.1.8, 3.2.9 or 3.4"),
            ("--enable-pprof", "is not supported"),
            ("--version-profile 3.2.9 --experimental-enable-lease-checkpoint", "from 3.4 on"),
        ];
        for (flags, expected) in cases {
            let error = config(flags).err().unwrap_or_default();
            assert!(error.contains(expected), "{flags}: {error}");
        }
    }

    #[test]
    fn durations_use_go_syntax() {
        let cases = [
            ("1h30m", Some(5_400_000)),
            ("90s", Some(90_000)),
            ("1.5m", Some(90_000)),
            ("100ms", Some(100)),
            ("h", None),
            ("", None),
            ("5", None),
            ("-1h", None),
        ];
        for (text, millis) in cases {
            assert_eq!(duration(text), millis.map(Duration::from_millis), "{text}");
        }
    }
}
