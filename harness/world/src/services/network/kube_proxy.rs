//! Keeps a worker's tables up to date. Like iptables rules, they stay in force while kube-proxy is down.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Env;
use harness_sim::World;
use mini_apiserver::rest_client::Identity;
use mini_apiserver::rest_client::informer::{Informer, Store};
use tokio::time::Instant;

use super::endpoints::Table;
use super::policy::Policies;
use super::routes::Routes;

/// The name of the process.
pub const KUBE_PROXY: &str = "kube-proxy";

#[derive(Default)]
pub(super) struct Tables {
    /// The endpoints, with the boot of the machine in which they were read.
    pub endpoints: Option<(u64, Table)>,
    /// Empty unless the scenario needs Services.
    pub services: Store,
    pub policies: Store,
    /// Built from `policies` by the first call after a change.
    pub policy_index: Option<Arc<Policies>>,
    /// When the worker last had a ready pod of each service that users call.
    pub last_local: BTreeMap<String, Instant>,
    /// The stream address of the worker's latest pod of each route source.
    pub local_sources: BTreeMap<String, SocketAddr>,
}

impl Routes {
    /// Runs kube-proxy.
    pub async fn follow(self, world: World, env: Env) -> Result<(), String> {
        let (boot, mechanisms) = (world.boot(&env.identity().machine), self.directory.mechanisms);
        self.tables.lock().endpoints.take_if(|(known, _)| *known != boot);
        let user = Identity::User("system:kube-proxy".to_owned());
        let client = self.directory.api.client(&env, KUBE_PROXY, user);
        let tasks = env.tasks();
        let watch = |path: &'static str| {
            let informer = Informer::start_lean(&env, &tasks, &client, path);
            async move {
                informer.synced().await;
                informer
            }
        };
        let table =
            self.directory.endpoints_table(watch(self.directory.endpoints_path()).await.store);
        if mechanisms.services {
            let services = watch("/api/v1/services").await;
            self.tables.lock().services = services.store;
        }
        if mechanisms.network_policies {
            let policies = watch("/apis/networking.k8s.io/v1/networkpolicies").await;
            self.tables.lock().policies = policies.store.clone();
            let routes = self.clone();
            policies.subscribe(move |_| {
                routes.tables.lock().policy_index = None;
                routes.directory.watch_pods(world);
            });
        }
        self.tables.lock().endpoints = Some((boot, table));
        std::future::pending().await
    }
}
