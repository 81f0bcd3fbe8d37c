//! Methods under the names that they had in the first release of this crate.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use mini_etcd::client;
use serde_json::{Value, json};

use super::apiserver::server::Server;
use super::apiserver::timeout::TimeoutRunner;
use super::cacher::window::{Change, Window};
use super::objects::Kind;
use crate::Version;
use crate::common::rest_client::{Client, Error};
use crate::common::server::in_flight::{InFlightLimit, InFlightPermit};
use crate::common::server::request::Verb;
use crate::common::storage::etcd::Etcd;
use crate::common::storage::etcd_client::EtcdClient;

impl InFlightLimit {
    /// As [`InFlightLimit::acquire`].
    pub fn take(&self) -> Option<InFlightPermit> {
        self.acquire()
    }

    /// As [`InFlightLimit::count`].
    pub fn taken(&self) -> usize {
        self.count()
    }
}

impl TimeoutRunner {
    /// As [`TimeoutRunner::run`].
    pub async fn within<T: Send + 'static>(
        &self,
        limit: Duration,
        work: Pin<Box<dyn Future<Output = T> + Send>>,
    ) -> Option<T> {
        self.run(limit, work).await
    }
}

impl Verb {
    /// As [`Verb::is_mutating`].
    pub fn mutates(self) -> bool {
        self.is_mutating()
    }
}

impl Server {
    /// As [`Server::timeout_runner`].
    pub fn patience(&self) -> &TimeoutRunner {
        self.timeout_runner()
    }

    /// As [`Server::log_timeout`].
    pub fn timed_out(&self, resource: &'static str, verb: Verb, limit: Duration) {
        self.log_timeout(resource, verb, limit)
    }
}

impl Window {
    /// As [`Window::initial_events`].
    pub fn everything(&self) -> Vec<Arc<Change>> {
        self.initial_events()
    }
}

impl Kind {
    /// As [`Kind::is_namespaced`].
    pub fn namespaced(self) -> bool {
        self.is_namespaced()
    }

    /// As [`Kind::is_served`].
    pub fn served(self, group_version: &str, version: Version) -> bool {
        self.is_served(group_version, version)
    }
}

impl EtcdClient {
    /// Creates the client of a resource.
    pub fn connect(env: &Env, name: &str, config: client::Config) -> Arc<dyn Etcd> {
        Arc::new(EtcdClient(client::Client::new(env, name, config)))
    }
}

impl Client {
    /// Scales a Deployment of a release up to 1.10.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn scale(
        &self,
        namespace: &str,
        deployment: &str,
        replicas: u32,
    ) -> Result<Value, Error> {
        let path = format!(
            "/apis/extensions/v1beta1/namespaces/{namespace}/deployments/{deployment}/scale"
        );
        self.patch_merge(&path, &json!({ "spec": { "replicas": replicas } })).await
    }
}
