//! The command line: etcd's flags, defaults and checks (etcd 3.4 etcdmain/config.go,
//! embed/config.go).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::Profile;
use crate::logging::{self, Output};
use crate::server::config::AutoCompaction;
use crate::server::endpoint::Endpoint;
use crate::server::{Config, InitialState};
use clap::{ArgAction, Parser, ValueEnum};
use jiff::SignedDuration;

/// The shortest interval of progress notifications (etcd 3.5 v3rpc/watch.go `minWatchProgressInterval`).
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// A small etcd. The flags are etcd's, with one dash or two. URLs are `http://ADDRESS:PORT`, with
/// an IP address or `localhost`, or `unix://PATH`. Flags can also be set as environment variables:
/// `ETCD_DATA_DIR` sets `--data-dir`.
#[derive(Parser)]
#[command(version, args_override_self = true)]
pub struct Flags {
    /// Human-readable name of this member
    #[arg(long, default_value = "default")]
    name: String,
    /// Path to the data directory [default: NAME.etcd]
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// URLs to listen on for client traffic
    #[arg(long, default_value = "http://localhost:2379", value_delimiter = ',', value_parser = url)]
    listen_client_urls: Vec<Endpoint>,
    /// URLs to listen on for peer traffic
    #[arg(long, default_value = "http://localhost:2380", value_delimiter = ',', value_parser = url)]
    listen_peer_urls: Vec<Endpoint>,
    /// Additional URLs that serve /metrics and /health
    #[arg(long, value_parser = urls)]
    listen_metrics_urls: Option<Urls>,
    /// URLs that serve /metrics, /health and /version; the client URLs then serve only gRPC
    #[arg(long, value_parser = urls)]
    listen_client_http_urls: Option<Urls>,
    /// Client URLs to advertise to the cluster [default: http://localhost:2379]
    #[arg(long, value_delimiter = ',', value_parser = client_url)]
    advertise_client_urls: Vec<String>,
    /// Peer URL to advertise to the cluster
    #[arg(long, default_value = "http://localhost:2380", value_parser = url)]
    initial_advertise_peer_urls: Endpoint,
    /// All members: NAME=URL,NAME=URL [default: only this one]
    #[arg(long, value_delimiter = ',', value_parser = member)]
    initial_cluster: Vec<(String, Endpoint)>,
    /// Whether to start a new cluster or to join one that this member was added to
    #[arg(long, value_enum, default_value_t = State::New)]
    initial_cluster_state: State,
    /// Token that distinguishes clusters with the same addresses
    #[arg(long, default_value = "etcd-cluster")]
    initial_cluster_token: String,
    /// etcd version to emulate: 3.1.8, 3.2.9 or 3.4
    #[arg(long, default_value = "3.4")]
    version_profile: Profile,
    /// Time between heartbeats in milliseconds
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    heartbeat_interval: u64,
    /// Election timeout in milliseconds
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=50_000))]
    election_timeout: u64,
    /// Run a pre-vote before an election [default: true since 3.4]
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
    /// Preserve the remaining TTL of long leases across leader changes [default: true since 3.4]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = boolean)]
    experimental_enable_lease_checkpoint: Option<bool>,
    /// Interval between progress notifications on an idle watch; 0 means 10m
    #[arg(long, visible_alias = "watch-progress-notify-interval", default_value = "0",
          value_parser = go_duration)]
    experimental_watch_progress_notify_interval: Duration,
    /// Number of entries before a snapshot that are kept for slow followers
    #[arg(long, visible_alias = "snapshot-catchup-entries", default_value_t = 5000)]
    experimental_snapshot_catchup_entries: u64,
    /// Maximum number of concurrent streams per client connection
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    max_concurrent_streams: Option<u32>,
    /// Idle time before the server pings a client; 0 disables pings
    #[arg(long, default_value = "0", value_parser = go_duration)]
    grpc_keepalive_interval: Duration,
    /// Time to wait for a ping response; 0 disables pings
    #[arg(long, default_value = "20s", value_parser = go_duration)]
    grpc_keepalive_timeout: Duration,
    /// Disable fsync; a power failure can destroy the data
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false, action = ArgAction::Set, value_parser = boolean)]
    unsafe_no_fsync: bool,
    /// Log format: text or JSON
    #[arg(long, value_enum, default_value_t = Logger::Capnslog)]
    pub logger: Logger,
    /// Minimum level of logged events
    #[arg(long, value_enum, default_value_t = Level::Info)]
    pub log_level: Level,
    /// Where to write the log: stderr, stdout or file paths
    #[arg(long, visible_alias = "log-output", default_value = "stderr", value_delimiter = ',')]
    log_outputs: Vec<String>,
    /// Overrides `--logger`
    #[arg(long, value_parser = ["json", "console"])]
    log_format: Option<String>,
    /// Overrides `--log-level`: *=LEVEL, with a capnslog level such as NOTICE
    #[arg(long, value_parser = package_level)]
    log_package_levels: Option<Level>,
    /// Same as `--log-level debug`
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false, action = ArgAction::Set, value_parser = boolean)]
    debug: bool,
    /// Enable a defect, to test checkers (can be repeated)
    #[cfg(feature = "defects")]
    #[arg(long)]
    defect: Vec<crate::defects::Defect>,
    /// Not supported: only `false` is accepted
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false, action = ArgAction::Set, value_parser = boolean)]
    enable_pprof: bool,
}

/// A list that can be empty.
#[derive(Clone, Default)]
struct Urls(Vec<Endpoint>);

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

fn url(text: &str) -> Result<Endpoint, String> {
    Endpoint::parse(text).ok_or_else(|| {
        format!(
            "`{text}`: expected http://ADDRESS:PORT, with an IP address or `localhost`, or unix://PATH"
        )
    })
}

fn urls(text: &str) -> Result<Urls, String> {
    text.split_terminator(',').map(url).collect::<Result<_, _>>().map(Urls)
}

/// Only clients resolve the host of such a URL, so it can have any name.
fn client_url(text: &str) -> Result<String, String> {
    let authority =
        text.strip_prefix("http://").and_then(|it| it.parse::<http::uri::Authority>().ok());
    match authority.is_some_and(|it| it.port().is_some()) || Endpoint::parse(text).is_some() {
        true => Ok(text.to_owned()),
        false => Err(format!("`{text}`: expected http://HOST:PORT or unix://PATH")),
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub(crate) fn boolean(text: &str) -> Result<bool, &'static str> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err("expected true or false"),
    }
}

fn member(text: &str) -> Result<(String, Endpoint), String> {
    let (name, peer) =
        text.split_once('=').ok_or_else(|| format!("`{text}`: expected NAME=URL"))?;
    Ok((name.to_owned(), url(peer)?))
}

/// Parses a Go duration such as `1h30m`, `10s` or `1.5h`.
fn duration(text: &str) -> Option<Duration> {
    Duration::try_from(text.parse::<SignedDuration>().ok()?).ok()
}

pub(crate) fn go_duration(text: &str) -> Result<Duration, &'static str> {
    duration(text)
        .or((text == "0").then_some(Duration::ZERO))
        .ok_or("expected a duration such as 5s")
}

fn package_level(text: &str) -> Result<Level, &'static str> {
    match text.strip_prefix("*=") {
        Some("CRITICAL" | "ERROR") => Ok(Level::Error),
        Some("WARNING" | "NOTICE") => Ok(Level::Warn),
        Some("INFO") => Ok(Level::Info),
        Some("DEBUG" | "TRACE") => Ok(Level::Debug),
        _ => Err("expected *=LEVEL, such as *=NOTICE: mini-etcd has one level for all packages"),
    }
}

/// Returns the addresses and the sockets among endpoints. One that is repeated counts once.
fn divide(endpoints: &[Endpoint]) -> (Vec<SocketAddr>, Vec<PathBuf>) {
    let (mut addrs, mut sockets, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for endpoint in endpoints.iter().filter(|it| seen.insert(*it)) {
        match endpoint {
            Endpoint::Tcp(addr) => addrs.push(*addr),
            Endpoint::Unix(path) => sockets.push(path.clone()),
        }
    }
    (addrs, sockets)
}

impl Flags {
    /// Starts the log of this process.
    pub(crate) fn start_logging(&self) -> Result<(), String> {
        let names = self.log_outputs.iter().map(|it| if it == "default" { "stderr" } else { it });
        let open = |name| Output::open(name).map_err(|why| format!("--log-outputs {name}: {why}"));
        let outputs = BTreeSet::from_iter(names).into_iter().map(open).collect::<Result<_, _>>()?;
        let logger = match self.log_format.as_deref() {
            Some("json") => Logger::Zap,
            Some(_) => Logger::Capnslog,
            None => self.logger,
        };
        let level = self.log_package_levels.or(self.debug.then_some(Level::Debug));
        logging::start_at(logger, level.unwrap_or(self.log_level), outputs);
        Ok(())
    }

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
        let mut config = self.config_of_urls()?;
        if let Some(dir) = &self.data_dir {
            config.data_dir.clone_from(dir);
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
        if !self.experimental_watch_progress_notify_interval.is_zero() {
            let interval = self.experimental_watch_progress_notify_interval;
            config.progress_interval = interval.max(PROGRESS_INTERVAL_MIN);
        }
        config.catch_up_entries = self.experimental_snapshot_catchup_entries;
        config.unsafe_no_fsync = self.unsafe_no_fsync;
        config.program.streams_max = self.max_concurrent_streams;
        config.program.keepalive =
            Some((self.grpc_keepalive_interval, self.grpc_keepalive_timeout))
                .filter(|(interval, timeout)| !interval.is_zero() && !timeout.is_zero());
        config.program.logs_readiness = true;
        config.max_txn_ops = self.max_txn_ops;
        config.max_request_bytes = self.max_request_bytes;
        match self.experimental_enable_lease_checkpoint {
            Some(false) => config.lease_checkpoints = None,
            Some(true) if config.lease_checkpoints.is_none() => {
                return Err(
                    "--experimental-enable-lease-checkpoint requires version 3.4 or later".into()
                );
            }
            _ => {}
        }
        #[cfg(feature = "defects")]
        {
            config.defects = self.defect.iter().copied().collect();
        }
        Ok(config)
    }

    /// Returns the default configuration for the name and the URLs.
    fn config_of_urls(&self) -> Result<Config, String> {
        let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let mut config = Config::new(&self.name, local(2379), local(2380), self.version_profile);
        let program = &mut config.program;
        if !self.advertise_client_urls.is_empty() {
            config.advertise_clients.clear();
        } else if self.listen_client_urls != [Endpoint::Tcp(local(2379))] {
            return Err(
                "--advertise-client-urls is required when --listen-client-urls is set explicitly"
                    .into(),
            );
        }
        for url in &self.advertise_client_urls {
            match Endpoint::parse(url) {
                Some(Endpoint::Tcp(addr)) => config.advertise_clients.push(addr),
                _ => program.client_urls.push(url.clone()),
            }
        }
        (config.client_addrs, program.client_sockets) = divide(&self.listen_client_urls);
        (config.peer_addrs, program.peer_sockets) = divide(&self.listen_peer_urls);
        program.metrics = self.listen_metrics_urls.clone().unwrap_or_default().0;
        program.pages = self.listen_client_http_urls.clone().unwrap_or_default().0;
        match &self.initial_advertise_peer_urls {
            Endpoint::Tcp(addr) => config.advertise_peer = *addr,
            Endpoint::Unix(path) => program.advertised_socket = Some(path.clone()),
        }
        let alone = [(self.name.clone(), self.initial_advertise_peer_urls.clone())];
        let members =
            if self.initial_cluster.is_empty() { &alone } else { &self.initial_cluster[..] };
        config.initial_cluster.clear();
        for (name, endpoint) in members.iter().cloned() {
            match endpoint {
                Endpoint::Tcp(addr) => config.initial_cluster.push((name, addr)),
                Endpoint::Unix(path) => program.initial_sockets.push((name, path)),
            }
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
                Some(AutoCompaction::Periodic(Duration::from_hours(1) * hours))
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
        let period = Duration::from_mins(90);
        assert_eq!(config.auto_compaction, Some(AutoCompaction::Periodic(period)));
        assert!(!config.strict_reconfig_check && !config.pre_vote);
    }

    #[test]
    fn flags_of_test_suites_reach_the_configuration() {
        let interval = |flags| config(flags).unwrap().progress_interval.as_millis();
        assert_eq!(interval("--experimental-watch-progress-notify-interval 1s"), 1000);
        assert_eq!(interval("--watch-progress-notify-interval=1ms"), 100);
        assert_eq!(interval("--watch-progress-notify-interval=0"), 600_000);
        let config = config(
            "--name a --name b --unsafe-no-fsync --snapshot-catchup-entries 7 --listen-metrics-urls= \
             --max-concurrent-streams 9 --grpc-keepalive-interval 1m --grpc-keepalive-timeout 2s \
             --listen-client-urls unix://a:1,unix:///b,unix://a:1 \
             --advertise-client-urls http://etcd:2379,http://localhost:1",
        );
        let config = config.unwrap();
        assert_eq!(
            (&*config.name, config.unsafe_no_fsync, config.catch_up_entries),
            ("b", true, 7)
        );
        assert_eq!(config.stream_limit(false), Some(9));
        assert_eq!(
            config.program.keepalive,
            Some((Duration::from_secs(60), Duration::from_secs(2)))
        );
        assert_eq!(config.program.client_sockets, ["a:1", "/b"].map(PathBuf::from));
        assert_eq!(config.program.client_urls, ["http://etcd:2379"]);
        assert_eq!((config.client_addrs.len(), config.advertise_clients.len()), (0, 1));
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
            ("--listen-metrics-urls unixs://a:1", "or unix://PATH"),
            ("--advertise-client-urls http://etcd", "expected http://HOST:PORT"),
            ("--watch-progress-notify-interval 5", "a duration such as 5s"),
            ("--log-package-levels raft=DEBUG", "one level for all packages"),
            ("--enable-pprof", "is not supported"),
            ("--version-profile 3.2.9 --experimental-enable-lease-checkpoint", "3.4 or later"),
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
