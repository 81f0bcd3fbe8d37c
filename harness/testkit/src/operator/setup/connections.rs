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

/// The servers that an operator, a workload or a check can use.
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
    /// Returns the apiserver, for `kube::Client::new` of any release since 0.89.
    pub fn apiserver(&self) -> HttpService {
        HttpService::new(&self.env, self.apiserver, &self.settings, self.stamp.clone())
    }

    /// Returns the default namespace: for an operator with a service account, that of the account.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns a client of the `kube` that this crate is built with.
    #[cfg(feature = "kube")]
    pub fn kube_client(&self) -> kube::Client {
        let Connections { env, apiserver, namespace, settings, stamp, .. } = self;
        crate::kube_client::kube_client_with(env, *apiserver, namespace, settings, stamp.clone())
    }

    /// Returns an outside system of the test. The service has no time limits and repeats nothing.
    ///
    /// # Panics
    /// If the test has no such system.
    pub fn outside(&self, name: &str) -> HttpService {
        HttpService::new(
            &self.env,
            self.outside_address(name),
            &ClientSettings::default(),
            self.stamp.clone(),
        )
    }

    /// Returns the address of an outside system, for a client that takes a [`Connector`](crate::Connector).
    ///
    /// # Panics
    /// If the test has no such system.
    pub fn outside_address(&self, name: &str) -> SocketAddr {
        let found = self.outside.iter().find(|(other, _)| other == name);
        found
            .unwrap_or_else(|| {
                panic!("no outside system is called {name:?}; add it with `.outside(…)`")
            })
            .1
    }

    /// Returns the machine of the function.
    pub fn env(&self) -> &Env {
        &self.env
    }
}
