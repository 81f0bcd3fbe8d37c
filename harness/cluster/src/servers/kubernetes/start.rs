//! Starts the control plane and the nodes, and restarts etcd under them.

use std::sync::Arc;
use std::time::Duration;

use harness_http::balancer::{self, Backends};
use mini_apiserver::Version;
use mini_apiserver::cluster::Program;
use mini_apiserver::rest_client::accessors;
use mini_etcd::client::Direction;
use tokio::time::{sleep, timeout};

use super::cluster::{Kubernetes, Settings, kubernetes};
use super::kubectl::Kubectl;
use super::layout::{self, APISERVER_PORT, CONTROL_PLANE, node_name};
use super::proxy::ClusterServices;
use super::runtime::Functions;
use super::{access, dns};
use crate::faults::process::restart;
use crate::hosts::services::provide;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::servers::etcd::cluster::members;
use crate::state::report::{Effect, Shown, report};
use crate::state::{self, world};

const BALANCER: &str = "load-balancer";

/// Kubernetes 1.7 reads all Endpoints every 30 s, so calls overlap at least that often.
const RACE_TIMEOUT: Duration = Duration::from_secs(90);

/// What pods need in place of a service account in the older releases.
const LEGACY_TOKEN: &str = "/api/v1/namespaces/default/secrets/default-token";

/// Returns once all nodes are ready.
pub(crate) async fn start(settings @ Settings { version, nodes, .. }: Settings) -> Result {
    state::add(Kubernetes::new(version));
    provide(&ClusterServices);
    let mut description = layout::describe(world(), nodes, Some(&members())).release(version);
    description.apiserver.etcd_settings.race = Some(kubernetes().race.clone());
    if version >= Version::V1_35 && nodes > 0 {
        access::create_api_certificate(&mut description)?;
    }
    for mut program in description.programs() {
        if program.name == "kube-apiserver" && settings.apiservers > 1 {
            start_apiservers(&settings.apiserver_hosts(), &program);
            continue;
        }
        let host = program.node.map_or(CONTROL_PLANE.to_owned(), node_name);
        if let Some(number) = program.node {
            let runtime = |default| Arc::new(Functions::new(&host, default)) as _;
            program = description.kubelet_with_runtime(number, runtime);
        }
        units().start(&host.clone(), program.name, move || layout::start(world(), &host, &program));
    }
    let path = if version >= Version::V1_35 { layout::DEFAULT_ACCOUNT } else { LEGACY_TOKEN };
    layout::wait_until_ready(world(), description.address, path, |_| false).await;
    units().start(CONTROL_PLANE, "kube-dns", || world().start(CONTROL_PLANE, "kube-dns", dns::run));
    loop {
        sleep(layout::POLL_INTERVAL).await;
        let list = Kubectl::new().get("/api/v1/nodes").await?;
        let items = accessors::items(&list, "/items");
        if items.iter().filter(|node| accessors::is_ready(node)).count() == usize::from(nodes) {
            return Ok(());
        }
    }
}

fn start_apiservers(hosts: &[String], program: &Program) {
    for host in hosts {
        let (own, program) = (host.clone(), program.clone());
        units().start(host, program.name, move || layout::start(world(), &own, &program));
    }
    let addresses = Vec::from_iter(hosts.iter().map(|it| (world().ip(it), APISERVER_PORT).into()));
    units().start(CONTROL_PLANE, BALANCER, move || {
        let backends = Backends::new(&addresses);
        world().start(CONTROL_PLANE, BALANCER, |env| balancer::serve(env, APISERVER_PORT, backends))
    });
}

/// See [`Sim::restart_etcd_with_race`](crate::Sim::restart_etcd_with_race).
pub(crate) async fn restart_etcd_with_race(resource: &str) {
    let race = kubernetes().race.clone();
    let known = race.clients();
    assert!(
        known.contains(resource),
        "the apiserver has no etcd client for {resource:?}; expected one of {known:?}"
    );
    race.direct(resource, Some(Direction::Once));
    restart(Shown::Always, &"etcd".into());
    let has_raced = timeout(RACE_TIMEOUT, race.changed(resource, &Direction::Once)).await.is_ok();
    race.direct(resource, None);
    let text = format!("race in the apiserver's etcd client for {resource}");
    report().log(Shown::Always, text, Effect::Known(has_raced));
}
