//! The masters with the real programs of Kubernetes. As with ours, the clients on a master use its own apiserver.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_containers::control_plane::{
    Binary, Client, Plane, Role, SECURE_PORT, Server, storage,
};
use harness_env::Lock;
use harness_scenario::platform::Keys;
use harness_sim::World;
use mini_apiserver::controllers::RateLimit;

use super::control_plane::ControlPlane;
use crate::base::topology::{Host, Topology, port};
use crate::base::unit::{SupervisedMachine, Unit};
use crate::programs::Programs;

/// What the real programs of the masters need.
pub(crate) struct RealMasters<'a> {
    pub programs: &'a Programs,
    pub binaries: [Binary; 3],
    pub etcd: Vec<SocketAddr>,
    pub limit: RateLimit,
    pub root_certificate: &'a str,
}

impl RealMasters<'_> {
    /// Starts them, and the storage driver of the cloud.
    pub fn start(
        mut self,
        world: World,
        topology: &Topology,
        keys: Arc<Lock<Keys>>,
    ) -> ControlPlane {
        let RateLimit { qps, burst } = self.limit;
        self.binaries[1].flags =
            vec![format!("--kube-api-qps={qps}"), format!("--kube-api-burst={burst}")];
        let (plane, api) = (Plane::new(world), topology.api());
        let start = |host: &Host| {
            let (etcd, root_certificate) = (self.etcd.clone(), self.root_certificate.to_owned());
            let server = Server {
                etcd,
                plain_port: port::APISERVER,
                stores_json: false,
                is_advertised: true,
            };
            let client =
                Client { server: host.port(SECURE_PORT), is_elected: true, root_certificate };
            let roles = [Role::Server(server), Role::Client(client.clone()), Role::Client(client)];
            let unit = |(binary, role): (&Binary, Role)| {
                let program = self.programs.of_plane(&plane, binary.clone(), role);
                Unit::started(world, &host.name, binary.component.name(), program)
            };
            SupervisedMachine {
                host: host.clone(),
                units: self.binaries.iter().zip(roles).map(unit).collect(),
            }
        };
        let masters = topology.masters.iter().map(start).collect();
        world.start(&topology.office.name, "volume-driver", move |env| storage::run(env, api));
        ControlPlane::of_masters(masters, keys)
    }
}
