//! Finds the pod and the Namespace behind an address, for NetworkPolicy selectors.
//!
//! All workers share one index, because a pod watch on every worker would cost more than the rest of the run.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use harness_env::{Env, Lock};
use mini_apiserver::rest_client::Identity;
use mini_apiserver::rest_client::accessors::{self, text};
use mini_apiserver::rest_client::informer::{Change, Informer, Store};
use serde_json::Value;

use super::policy::End;
use crate::base::api_endpoint::ApiEndpoint;

#[derive(Default)]
pub struct PodIndex {
    /// A new pod can get an address before the object of its previous holder is gone. The last updated pod is last.
    pods: Lock<BTreeMap<IpAddr, Vec<Arc<Value>>>>,
    /// Set once both watches have synced.
    pub namespaces: OnceLock<Store>,
}

impl PodIndex {
    pub async fn follow(self: Arc<Self>, env: Env, api: ApiEndpoint) -> Result<(), String> {
        let user = Identity::User("system:kube-controller-manager".to_owned());
        let client = api.client(&env, "network-plugin", user);
        let tasks = env.tasks();
        let [namespaces, pods] = ["/api/v1/namespaces", "/api/v1/pods"]
            .map(|path| Informer::start_lean(&env, &tasks, &client, path));
        let index = self.clone();
        pods.subscribe(move |change| index.apply(change));
        namespaces.synced().await;
        pods.synced().await;
        self.namespaces.get_or_init(|| namespaces.store.clone());
        std::future::pending().await
    }

    pub fn apply(&self, change: &Change) {
        let mut pods = self.pods.lock();
        let address = |pod: &Value| text(pod, "/status/podIP").parse::<IpAddr>().ok();
        if let Change::Updated(old, _) | Change::Deleted(old) = change
            && let Some(holders) = address(old).and_then(|ip| pods.get_mut(&ip))
        {
            holders.retain(|it| accessors::key(it) != accessors::key(old));
        }
        if let Change::Added(new) | Change::Updated(_, new) = change
            && let Some(ip) = address(new).filter(|_| !accessors::is_finished(new))
        {
            pods.entry(ip).or_default().push(new.clone());
        }
    }

    pub fn end(&self, ip: IpAddr) -> End {
        let pod = self.pods.lock().get(&ip).and_then(|holders| holders.last().cloned());
        match pod.zip(self.namespaces.get()) {
            Some((pod, _)) if pod["spec"]["hostNetwork"] == true => End::HostNetwork(ip),
            Some((pod, namespaces)) => {
                let namespace = namespaces.get(accessors::namespace(&pod)).unwrap_or_default();
                End::Pod { ip, pod, namespace }
            }
            None => End::Unassigned(ip),
        }
    }
}
