//! Resolves each Service to its ready pods, as for a headless Service.
//!
//! The addresses come from watching Endpoints, so they go stale when the control plane does.

use std::net::IpAddr;

use mini_apiserver::rest_client::informer::{Change, Informer};
use mini_apiserver::rest_client::{Client, Identity, accessors};
use serde_json::Value;

use super::layout::apiserver;
use crate::{Env, Sim};

pub(super) async fn run(sim: Sim, env: Env) -> Result<(), String> {
    let user = Identity::User("system:kube-dns".to_owned());
    let client = Client::new(&env, "kube-dns", apiserver(sim.world), user)
        .for_release(&env, sim.kubernetes_config().version);
    let tasks = env.tasks();
    let informer = Informer::start(&env, &tasks, &client, "/api/v1/endpoints");
    informer.subscribe(move |change| {
        let endpoints = change.object();
        let ips =
            if matches!(change, Change::Deleted(_)) { Vec::new() } else { addresses(endpoints) };
        sim.state().names.borrow_mut().insert(name(endpoints), ips);
    });
    std::future::pending().await
}

/// Returns the short DNS name of a Service or its Endpoints.
pub(super) fn name(object: &Value) -> String {
    match accessors::namespace(object) {
        "" | "default" => accessors::name(object).to_owned(),
        namespace => format!("{}.{namespace}", accessors::name(object)),
    }
}

fn addresses(endpoints: &Value) -> Vec<IpAddr> {
    let subsets = accessors::items(endpoints, "/subsets").iter();
    let ready = subsets.flat_map(|subset| accessors::items(subset, "/addresses"));
    ready.filter_map(|address| accessors::text(address, "/ip").parse().ok()).collect()
}
