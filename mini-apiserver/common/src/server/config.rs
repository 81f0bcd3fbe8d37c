//! Settings of the apiserver, with the defaults of Kubernetes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;
use mini_etcd::client::{self, Client, Generation};

use crate::storage::etcd_settings::EtcdSettings;
use crate::version::Version;

/// Settings of an apiserver.
#[derive(Clone, Debug)]
pub struct Config {
    /// `--insecure-port`.
    pub port: u16,
    /// `--etcd-servers`. Fixed while the process runs: the apiserver does not discover new members.
    pub etcd: Vec<SocketAddr>,
    /// The etcd client generation that the release was built with.
    pub etcd_client: Generation,
    /// The settings of the etcd clients.
    pub etcd_settings: EtcdSettings,
    /// The emulated release.
    pub version: Version,
    /// `--max-requests-inflight`: concurrent reads; 0 is unlimited.
    pub max_in_flight: usize,
    /// `--max-mutating-requests-inflight`: concurrent writes; 0 is unlimited.
    pub max_mutating_in_flight: usize,
    /// `--service-account-lookup`: whether each token is compared with its Secret in etcd.
    pub service_account_lookup: bool,
    /// Whether pods need a service account and get its token (admission plugin ServiceAccount of 1.35).
    pub admits_service_accounts: bool,
    /// `--service-account-issuer` of 1.35.
    pub issuer: String,
    /// `--min-request-timeout`: the minimum lifetime of a watch without `timeoutSeconds`; the
    /// maximum is twice as long.
    pub min_request_timeout: Duration,
    /// The time after which 1.35 closes an idle connection; `None` keeps it open.
    pub idle_time: Option<Duration>,
    /// Estimated CPU time of one request.
    pub request_cpu: Duration,
}

impl Config {
    /// Returns the defaults of 1.7 (kubernetes 1.7.8 pkg/server/config.go).
    pub fn new(
        port: u16,
        etcd: Vec<SocketAddr>,
        etcd_client: Generation,
        version: Version,
    ) -> Self {
        Config {
            port,
            etcd,
            etcd_client,
            etcd_settings: EtcdSettings::default(),
            version,
            max_in_flight: 400,
            max_mutating_in_flight: 200,
            service_account_lookup: true,
            admits_service_accounts: false,
            issuer: "https://kubernetes.default.svc.cluster.local".to_string(),
            min_request_timeout: Duration::from_mins(30),
            idle_time: None,
            request_cpu: Duration::from_micros(300),
        }
    }

    /// Returns a new client of etcd. `name` is its purpose.
    pub fn connect_to_etcd(&self, env: &Env, name: &str) -> Client {
        let config = client::Config { endpoints: self.etcd.clone(), generation: self.etcd_client };
        let options = self.etcd_settings.options(self.version, self.etcd_client);
        Client::with_options(env, name, config, options)
    }
}

/// Why an apiserver stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The port is in use, or the machine does not have the address.
    #[error("cannot listen on port {port}: {source}")]
    Listen {
        /// The port.
        port: u16,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Its lists have exceeded the limit of their memory.
    #[error("its lists need more memory than it has")]
    OutOfMemory,
    /// It could not write the ConfigMap that it needs to start.
    #[error("its start hook cannot write a ConfigMap in kube-system")]
    StartHook,
}
