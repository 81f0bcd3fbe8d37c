//! The Kubernetes namer: resolves a service to the addresses of its pods.
//!
//! It creates one cache for each namespace at the first lookup and watches it forever (linkerd
//! 0.9.1 `Ns.scala`). One unreadable object therefore affects all services of the namespace. Since
//! 1.2.0 linkerd watches each service on its own.

pub mod cache;
pub mod exception;
pub mod namespace;
pub mod service;
pub mod watch;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::{Env, Lock, Tasks};

pub use namespace::Namespace;
pub use service::Service;

use crate::Version;
use crate::k8s::Api;

/// A namer with the caches of all namespaces that were looked up.
pub struct Namer {
    env: Env,
    tasks: Tasks,
    apiserver: SocketAddr,
    token: Option<String>,
    version: Version,
    namespaces: Lock<BTreeMap<String, Arc<Namespace>>>,
}

impl Namer {
    /// Returns a namer that sends its first request to `apiserver` at the first lookup.
    pub fn new(env: &Env, apiserver: SocketAddr, token: Option<String>, version: Version) -> Self {
        Namer {
            env: env.clone(),
            tasks: env.tasks(),
            apiserver,
            token,
            version,
            namespaces: Lock::default(),
        }
    }

    /// Returns the namespace `name`. The first call starts its watch.
    pub fn namespace(&self, name: &str) -> Arc<Namespace> {
        let mut namespaces = self.namespaces.lock();
        if let Some(namespace) = namespaces.get(name) {
            return Arc::clone(namespace);
        }
        let namespace = Arc::new(Namespace::new(name, self.version));
        namespaces.insert(name.to_owned(), Arc::clone(&namespace));
        let api = Api::new(&self.env, self.apiserver, self.token.clone(), name);
        self.tasks.spawn(watch::run(self.env.clone(), api, Arc::clone(&namespace)));
        namespace
    }

    /// Returns the namespaces that were looked up, sorted by name.
    pub fn namespaces(&self) -> Vec<Arc<Namespace>> {
        self.namespaces.lock().values().cloned().collect()
    }
}
