//! Resolves each Service to its ready pods, as for a headless Service.
//!
//! The addresses come from watching Endpoints, so they go stale when the control plane does.

use std::net::IpAddr;

use mini_apiserver::rest_client::informer::{Change, Informer};
use mini_apiserver::rest_client::{Client, Identity, accessors};
use serde_json::Value;

use super::cluster::kubernetes;
use super::layout::apiserver;
use crate::hosts::names::names;
use crate::state::world;
use harness_env::Env;

pub(super) async fn run(env: Env) -> Result<(), String> {
    let user = Identity::User("system:kube-dns".to_owned());
    let client = Client::new(&env, "kube-dns", apiserver(world()), user)
        .for_release(&env, kubernetes().version);
    let tasks = env.tasks();
    let informer = Informer::start(&env, &tasks, &client, "/api/v1/endpoints");
    informer.subscribe(move |change| {
        let endpoints = change.object();
        let ips =
            if matches!(change, Change::Deleted(_)) { Vec::new() } else { addresses(endpoints) };
        names().publish(name(endpoints), ips);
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
