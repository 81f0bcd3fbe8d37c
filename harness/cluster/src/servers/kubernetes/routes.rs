//! What kube-proxy last knew about Services and their pods.

use std::sync::Arc;

use mini_apiserver::cluster::services::{Balancer, Objects};
use mini_apiserver::rest_client::accessors;
use mini_apiserver::rest_client::informer::Store;
use serde_json::Value;

pub(super) struct Routes {
    pub objects: Objects,
    /// Only for failure reports.
    pub replica_sets: Store,
    pub balancer: Balancer,
}

impl Routes {
    pub fn service_names(&self) -> Vec<String> {
        self.objects.services.all().iter().map(|it| accessors::name(it).to_owned()).collect()
    }

    pub fn service(&self, namespace: &str, name: &str) -> Option<Arc<Value>> {
        self.objects.services.get(&accessors::join(namespace, name))
    }

    /// Finds `[HOST.]SERVICE[.NAMESPACE]`, and returns the Service and the host.
    pub fn find<'a>(
        &self,
        name: &'a str,
        namespace: &str,
    ) -> Option<(Arc<Value>, Option<&'a str>)> {
        let found = |host, name, namespace| Some((self.service(namespace, name)?, host));
        match Vec::from_iter(name.split('.'))[..] {
            [name] => found(None, name, namespace),
            [first, second] => {
                found(None, first, second).or_else(|| found(Some(first), second, namespace))
            }
            [host, name, namespace] => found(Some(host), name, namespace),
            _ => None,
        }
    }
}
