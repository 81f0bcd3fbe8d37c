//! The masters with the real programs of Kubernetes. As with ours, the clients on a master use its own apiserver.

use std::sync::Arc;

use harness_containers::control_plane::{
    Binary, Client, Plane, Role, SECURE_PORT, Server, storage,
};
use harness_env::Lock;
use harness_scenario::platform::Keys;
use harness_sim::World;
use mini_apiserver::controllers::RateLimit;

use super::control_plane::{Config, ControlPlane};
use crate::base::topology::{Host, Topology, port};
use crate::base::unit::{SupervisedMachine, Unit};
use crate::programs::Programs;

/// Starts them, and the storage driver of the cloud.
pub(crate) fn start(
    world: World,
    topology: &Topology,
    (programs, mut binaries): (&Programs, [Binary; 3]),
    config: &Config,
    RateLimit { qps, burst }: RateLimit,
    keys: Arc<Lock<Keys>>,
    root_certificate: &str,
) -> ControlPlane {
    binaries[1].flags = vec![format!("--kube-api-qps={qps}"), format!("--kube-api-burst={burst}")];
    let (plane, api) = (Plane::new(world), topology.api());
    let (etcd, plain_port) = (config.apiserver.etcd.clone(), port::APISERVER);
    let server = Role::Server(Server { etcd, plain_port, stores_json: false, is_advertised: true });
    let start = |host: &Host| {
        let (address, root_certificate) = (host.port(SECURE_PORT), root_certificate.to_owned());
        let client = Role::Client(Client { server: address, is_elected: true, root_certificate });
        let units = binaries.iter().zip([&server, &client, &client]).map(|(binary, role)| {
            let program = programs.of_plane(&plane, binary.clone(), role.clone());
            Unit::started(world, &host.name, binary.component.name(), program)
        });
        SupervisedMachine { host: host.clone(), units: units.collect() }
    };
    let masters = topology.masters.iter().map(start).collect();
    world.start(&topology.office.name, "volume-driver", move |env| storage::run(env, api));
    ControlPlane::of_masters(masters, keys)
}
