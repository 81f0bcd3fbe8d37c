//! The flags of a control plane. Those that kube-apiserver has too keep its names and forms.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use mini_apiserver::Version;
use mini_apiserver::current::selection::Controllers;
use mini_apiserver::kubelet::Rule;
use mini_etcd::client::Generation;
use mini_etcd::server::config::parse_url;

/// The flags.
#[derive(Args)]
pub struct Flags {
    /// The address to listen on [default: 127.0.0.1]
    #[arg(long, value_name = "IP")]
    pub bind_address: Option<IpAddr>,

    /// The HTTPS port; 0 picks a free port [default: 6443, or a free port if that is in use]
    #[arg(long, value_name = "PORT", conflicts_with = "secure_port")]
    pub port: Option<u16>,

    /// The number of simulated nodes [default: 3; 0 for envtest]
    #[arg(long, value_name = "N")]
    pub nodes: Option<u8>,

    /// Run without nodes, so pods stay pending
    #[arg(long, conflicts_with = "nodes")]
    pub no_nodes: bool,

    /// Make containers fail, for example 'image=db:* exit=1 after=30s'; can be repeated
    #[arg(long, value_name = "RULE", conflicts_with = "no_nodes")]
    pub containers: Vec<Rule>,

    /// The controllers to run, in kube-controller-manager's syntax: `*`, NAME and -NAME, separated
    /// by commas [default: all; for envtest, only those that complete deletions]
    #[arg(long, value_name = "LIST", allow_hyphen_values = true)]
    pub controllers: Option<Controllers>,

    /// Store the embedded etcd's data and the generated certificates in this directory [default: in
    /// memory]
    #[arg(long, value_name = "DIR", conflicts_with = "etcd_servers")]
    pub data_dir: Option<PathBuf>,

    /// Use these etcd members instead of the embedded etcd: IP:PORT, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "ADDR", value_parser = address)]
    pub etcd_servers: Vec<SocketAddr>,

    /// Add the cluster to this kubeconfig and make it the current context; other entries are kept
    /// [default: a file in the temporary directory]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,

    /// The Kubernetes release: 1.35, 1.2, 1.5, 1.7, 1.8 or 1.10. The old releases need
    /// --insecure-port, and run without controllers and nodes [default: the release of the stored
    /// data; 1.35 for an empty etcd]
    #[arg(long, value_name = "VERSION")]
    pub version_profile: Option<Version>,

    /// The etcd client version for a historical release: grpc-1.0.0, grpc-1.0.4, grpc-1.0.5,
    /// grpc-1.7.5 or grpc-1.27
    #[arg(long, default_value = "grpc-1.0.4", value_name = "GENERATION")]
    pub etcd_client: Generation,

    /// Log events and client requests; -vv or level 2 also logs requests from cluster components
    #[arg(short, long = "v", alias = "verbose", value_name = "LEVEL", value_parser = level)]
    #[arg(num_args = 0..=1, default_value = "0", default_missing_value = "1")]
    pub verbosity: usize,

    #[command(flatten)]
    pub tls: Tls,

    #[command(flatten)]
    pub plain: Plain,

    #[command(flatten)]
    pub access: Access,

    #[command(flatten)]
    pub behaviour: Behaviour,
}

impl Flags {
    /// Whether the user has asked for plain HTTP, and no flag asks for TLS as well.
    pub fn is_plain_only(&self) -> bool {
        let tls = &self.tls;
        let files = [&tls.cert_dir, &tls.tls_cert_file, &tls.client_ca_file, &tls.token_auth_file];
        self.plain.insecure_port.is_some()
            && self.port.or(tls.secure_port).is_none()
            && tls.anonymous_auth.is_none()
            && files.iter().all(|file| file.is_none())
    }
}

/// The flags of the secure port.
#[derive(Args)]
#[command(next_help_heading = "TLS and authentication (1.35 only)")]
pub struct Tls {
    /// kube-apiserver's name for --port
    #[arg(long, value_name = "PORT")]
    pub secure_port: Option<u16>,

    /// The directory for apiserver.crt and apiserver.key, which are generated if missing [default:
    /// `certificates` in --data-dir, or else in memory]
    #[arg(long, value_name = "DIR")]
    pub cert_dir: Option<PathBuf>,

    /// The server certificate; overrides the one in --cert-dir
    #[arg(long, value_name = "FILE", requires = "tls_private_key_file")]
    pub tls_cert_file: Option<PathBuf>,

    /// The CA bundle for client certificates. A certificate's common name is the user, and its
    /// organisations are the groups
    #[arg(long, value_name = "FILE")]
    pub client_ca_file: Option<PathBuf>,

    /// Bearer tokens, one per line: TOKEN,USER,UID,"GROUP,GROUP"
    #[arg(long, value_name = "FILE")]
    pub token_auth_file: Option<PathBuf>,

    /// Serve requests without credentials as the user system:anonymous [default: true]
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    pub anonymous_auth: Option<bool>,

    /// The private key for --tls-cert-file
    #[arg(long, value_name = "FILE", requires = "tls_cert_file")]
    pub tls_private_key_file: Option<PathBuf>,

    /// An additional IP address for the generated certificate
    #[arg(long, value_name = "IP")]
    pub advertise_address: Option<IpAddr>,

    /// An additional host name for the generated certificate
    #[arg(long, value_name = "NAME")]
    pub external_hostname: Option<String>,
}

/// The flags of the port without TLS.
#[derive(Args)]
#[command(next_help_heading = "Plain HTTP, where every client is an administrator")]
pub struct Plain {
    /// Serve plain HTTP instead of TLS; 0 picks a free port. Together with --port or one of the
    /// first six TLS flags, it is an additional port, and 0 disables it
    #[arg(long, value_name = "PORT")]
    pub insecure_port: Option<u16>,

    /// The address for --insecure-port [default: --bind-address, or 127.0.0.1 with TLS]
    #[arg(long, value_name = "IP")]
    pub insecure_bind_address: Option<IpAddr>,
}

/// The flags of permissions and of the tokens of service accounts.
#[derive(Args)]
#[command(next_help_heading = "Authorization and tokens (1.35 only)")]
pub struct Access {
    /// The authorizers, separated by commas; Node is ignored
    #[arg(long, value_delimiter = ',', default_value = "RBAC", value_name = "MODE")]
    pub authorization_mode: Vec<Mode>,

    /// The issuer of new tokens. If the flag is repeated, tokens from the other issuers are
    /// accepted too [default: https://kubernetes.default.svc.cluster.local]
    #[arg(long, value_name = "URL")]
    pub service_account_issuer: Vec<String>,

    /// The private key that signs tokens [default: a secret in etcd]
    #[arg(long, value_name = "FILE")]
    pub service_account_signing_key_file: Option<PathBuf>,

    /// Additional keys or certificates for verifying tokens
    #[arg(long, value_name = "FILE")]
    pub service_account_key_file: Vec<PathBuf>,

    /// The accepted token audiences [default: the issuers]
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub api_audiences: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mode {
    #[value(name = "RBAC")]
    Rbac,
    AlwaysAllow,
    AlwaysDeny,
    Node,
}

/// The flags of admission and of limits.
#[derive(Args)]
#[command(next_help_heading = "Admission and Services (1.35 only), and request limits")]
pub struct Behaviour {
    /// Admission plugins to enable. Of those disabled by default, only
    /// OwnerReferencesPermissionEnforcement is implemented
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub enable_admission_plugins: Vec<String>,

    /// Admission plugins to disable, for example ServiceAccount
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub disable_admission_plugins: Vec<String>,

    /// Whether containers can be privileged [default: true]
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    pub allow_privileged: Option<bool>,

    /// The IP range for Services [default: 10.96.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub service_cluster_ip_range: Option<String>,

    /// The port range for NodePort Services [default: 30000-32767]
    #[arg(long, value_name = "FIRST-LAST", value_parser = ports)]
    pub service_node_port_range: Option<RangeInclusive<u32>>,

    /// The maximum number of concurrent reads; 0 is unlimited [default: 400]
    #[arg(long, value_name = "N")]
    pub max_requests_inflight: Option<usize>,

    /// The maximum number of concurrent writes; 0 is unlimited [default: 200]
    #[arg(long, value_name = "N")]
    pub max_mutating_requests_inflight: Option<usize>,

    /// The minimum watch timeout in seconds [default: 1800]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..))]
    pub min_request_timeout: Option<u32>,
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let found = parse_url(text).or_else(|| parse_url(&format!("http://{text}")));
    found.ok_or_else(|| format!("expected IP:PORT, found {text:?}"))
}

/// Reads a number, or the further letters of `-vv`.
fn level(text: &str) -> Result<usize, String> {
    match text.bytes().all(|letter| letter == b'v') {
        true => Ok(text.len() + 1),
        false => text.parse().map_err(|_| "expected a number".to_string()),
    }
}

fn ports(text: &str) -> Result<RangeInclusive<u32>, String> {
    let port = |text: &str| text.trim().parse::<u16>().ok().map(u32::from);
    let range = text.split_once('-').and_then(|(first, last)| Some(port(first)?..=port(last)?));
    let range = range.filter(|range| !range.is_empty() && *range.start() > 0);
    range.ok_or_else(|| "expected two ports, for example 30000-32767".to_string())
}
