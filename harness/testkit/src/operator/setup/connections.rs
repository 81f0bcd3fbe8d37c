//! What a function of a test can reach.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Env;
use harness_env::host::BoxFuture;

use crate::search::Outcome;
use crate::service::{ClientSettings, HttpService, Stamp};

/// An operator, a workload or a check.
pub(crate) type Program =
    Arc<dyn Fn(Connections) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

pub(crate) fn program<F>(run: impl Fn(Connections) -> F + Send + Sync + 'static) -> Program
where
    F: Future<Output: Outcome> + Send + 'static,
{
    Arc::new(move |connections| {
        let result = run(connections);
        Box::pin(async move { result.await.into_result() })
    })
}

/// Connections to the servers that an operator, workload or check can use.
#[derive(Clone)]
pub struct Connections {
    pub(crate) env: Env,
    pub(crate) apiserver: SocketAddr,
    pub(crate) namespace: String,
    pub(crate) outside: Vec<(String, SocketAddr)>,
    pub(crate) settings: ClientSettings,
    pub(crate) stamp: Option<Stamp>,
}

impl Connections {
    /// Returns an apiserver connection to pass to `kube::Client::new`. Works with `kube` 0.89 and newer.
    pub fn apiserver(&self) -> HttpService {
        HttpService::new(&self.env, self.apiserver, &self.settings, self.stamp.clone())
    }

    /// Returns the default namespace. If the operator has a service account, this is the account's namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns a client for the `kube` version that this crate depends on.
    #[cfg(feature = "kube")]
    pub fn kube_client(&self) -> kube::Client {
        let Connections { env, apiserver, namespace, settings, stamp, .. } = self;
        anatomy_cluster::internal::kube_client_with(
            env,
            *apiserver,
            namespace,
            settings,
            stamp.clone(),
        )
    }

    /// Returns a connection to an external system's stub, without timeouts or retries.
    ///
    /// # Panics
    /// Panics if the test has no external system with this name.
    pub fn outside(&self, name: &str) -> HttpService {
        HttpService::new(
            &self.env,
            self.outside_address(name),
            &ClientSettings::default(),
            self.stamp.clone(),
        )
    }

    /// Returns an external system's address, for a client that takes a [`Connector`](anatomy_cluster::Connector).
    ///
    /// # Panics
    /// Panics if the test has no external system with this name.
    pub fn outside_address(&self, name: &str) -> SocketAddr {
        let found = self.outside.iter().find(|(other, _)| other == name);
        found
            .unwrap_or_else(|| {
                panic!("unknown external system {name:?}; add it with `.outside(…)`")
            })
            .1
    }

    /// Returns the environment of the machine that the function runs on.
    pub fn env(&self) -> &Env {
        &self.env
    }
}
