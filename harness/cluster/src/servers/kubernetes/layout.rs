//! Places and starts the Kubernetes components, for both `sim()` and operator tests.

use std::net::SocketAddr;
use std::time::Duration;

use harness_sim::{Exit, Process, World};
use mini_apiserver::cluster::{Description, Program};
use mini_apiserver::rest_client::{Client, Error, Identity};
use tokio::time::sleep;

use crate::servers::etcd::Etcd;

/// The host of the apiserver, the controllers and the scheduler.
pub const CONTROL_PLANE: &str = "control-plane";
/// The apiserver's plain HTTP port.
pub const APISERVER_PORT: u16 = 6443;
/// The service account that pods need. A controller creates it.
pub const DEFAULT_ACCOUNT: &str = "/api/v1/namespaces/default/serviceaccounts/default";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the name of a node and its host.
pub fn node_name(number: u8) -> String {
    format!("node-{number}")
}

/// Returns the apiserver's address.
pub fn apiserver(world: World) -> SocketAddr {
    SocketAddr::new(world.ip(CONTROL_PLANE), APISERVER_PORT)
}

/// Describes a cluster. Without `etcd`, a single member runs on the control plane's host.
pub fn describe(world: World, nodes: u8, etcd: Option<&Etcd>) -> Description {
    let mut description = Description::new(apiserver(world)).nodes(nodes);
    description.has_scheduler = nodes > 0;
    let Some(etcd) = etcd else { return description };
    description.apiserver.etcd_client = etcd.generation;
    description.etcd_servers(etcd.endpoints(world))
}

/// Starts a component.
pub fn start(world: World, host: &str, program: &Program) -> Process {
    let program = program.clone();
    world.start(host, program.name, move |env| program.run(env))
}

/// Waits until an apiserver serves `path`.
/// `gives_up` is called after each failed attempt.
pub async fn wait_until_ready(
    world: World,
    server: SocketAddr,
    path: &'static str,
    gives_up: impl Fn(&Error) -> bool + Send + 'static,
) {
    let probe = world.start(CONTROL_PLANE, "readiness-probe", move |env| async move {
        let user = Identity::User("system:readiness-probe".to_owned());
        let client = Client::new(&env, "readiness-probe", server, user);
        while client.get(path).await.is_err_and(|error| !gives_up(&error)) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    });
    assert_eq!(probe.exited().await, Exit::Returned(Ok(())), "the cluster starts");
}
