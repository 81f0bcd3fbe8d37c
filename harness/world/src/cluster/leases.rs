//! Follows the holders of Leases, for faults that select one.
//!
//! It watches every apiserver from the office, which no fault cuts off, so one that serves is enough.

use std::sync::Arc;

use harness_env::Lock;
use harness_sim::World;
use mini_apiserver::rest_client::accessors::text;
use mini_apiserver::rest_client::informer::{Informer, Store};
use mini_apiserver::rest_client::{Client, Identity};

use crate::base::topology::{Topology, port};

/// The Leases as each apiserver has last shown them. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Leases(Arc<Lock<Vec<Store>>>);

impl Leases {
    /// Follows them until the run ends.
    pub fn follow(world: World, topology: &Topology) -> Self {
        let leases = Leases::default();
        let servers = Vec::from_iter(topology.masters.iter().map(|it| it.port(port::APISERVER)));
        let stores = leases.0.clone();
        let release = topology.release;
        world.start(&topology.office.name, "leases", move |env| async move {
            let tasks = env.tasks();
            let follow = |(n, server)| {
                let client = Client::new(
                    &env,
                    &format!("leases-{n}"),
                    server,
                    Identity::User("chance".to_owned()),
                )
                .for_release(&env, release);
                Informer::start(&env, &tasks, &client, "/apis/coordination.k8s.io/v1/leases").store
            };
            *stores.lock() = servers.into_iter().enumerate().map(follow).collect();
            std::future::pending().await
        });
        leases
    }

    /// Returns the `holderIdentity` of the Lease `NAMESPACE/NAME`, unless it has none.
    pub fn holder(&self, key: &str) -> Option<String> {
        let known = Vec::from_iter(self.0.lock().iter().filter_map(|store| store.get(key)));
        let version = |it: &&Arc<serde_json::Value>| {
            text(it, "/metadata/resourceVersion").parse::<u64>().ok()
        };
        let holder = text(known.iter().max_by_key(version)?, "/spec/holderIdentity");
        (!holder.is_empty()).then(|| holder.to_owned())
    }
}
