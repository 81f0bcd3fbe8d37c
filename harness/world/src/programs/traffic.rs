//! Connects the pods with real programs to the simulated ones: their ports, their NetworkPolicies, and the record.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use harness_containers::{Container, Passage};
use harness_sim::World;
use mini_apiserver::rest_client::accessors::{self, items};

use crate::record::telemetry::{self, Connection, Fate, Load, PodRecord};
use crate::services::network::directory::Directory;
use crate::services::pods::model::service_of;
use crate::services::pods::occupants::{Occupant, RealPod};
use crate::services::pods::real_pods::has_program;
use crate::services::simulated_images::Images;

/// No machine has this address, so the network loses the packets to it.
const NOWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(100, 127, 255, 254));

pub(super) struct Traffic {
    world: World,
    images: Arc<Images>,
    directory: Arc<Directory>,
    /// The simulated services to which journeys lead through a real program.
    backends: BTreeSet<String>,
}

/// The queue and the memory of a real program are unknown.
struct Unmeasured;

impl Load for Unmeasured {
    fn load(&self) -> (u32, u64) {
        (0, 0)
    }
}

impl Traffic {
    /// Returns none for a cluster with the mesh, which has no real pods.
    pub fn new(world: World, images: &Arc<Images>) -> Option<Self> {
        let directory = images.directory.clone()?;
        let real = &directory.real;
        let backends = images.workload.journeys.iter().flat_map(|journey| {
            real.called.iter().filter_map(|service| real.backend(journey, service).cloned())
        });
        let backends = backends.collect();
        Some(Traffic { world, images: images.clone(), directory, backends })
    }

    /// Notes a container that starts. If its service is called, the record has its life.
    pub fn add(&self, container: &Container) {
        let (scenario, pod) = (&self.images.scenario, container.pod());
        let of_pod =
            |it: &serde_json::Value| service_of(scenario, &pod, accessors::text(it, "/name"));
        let Some((main, (service, _))) =
            items(&pod, "/spec/containers").iter().map(|it| (it, of_pod(it))).find(|it| it.1.1)
        else {
            return;
        };
        let (ip, machine) = (container.address(), container.machine().to_owned());
        let is_main = container.name.rsplit('/').next() == main["name"].as_str();
        let serves = is_main || !container.is_task && !has_program(&scenario.manifests, main);
        let known = self.directory.occupants.real_at(ip, Some(&service));
        let mut number =
            known.filter(|it| it.service == service).map_or(u32::MAX, |it| it.container);
        if serves && self.directory.real.called.contains(&service) {
            let (load, process) = (Arc::new(Unmeasured), container.process().clone());
            let record = PodRecord::start_program(
                Arc::<Unmeasured>::downgrade(&load),
                [machine.clone(), accessors::name(&pod).to_owned()],
                (&service, container.image.clone()),
                container.incarnation > 0,
            );
            number = record.0.unwrap_or_default() as u32;
            self.world.spawn(async move {
                process.exited().await;
                drop((record, load));
            });
        }
        let real = RealPod { service: service.clone(), machine, container: number };
        self.directory.occupants.add(ip, &service, Occupant::Real(real));
    }

    /// Returns where a connection of a real pod to another pod goes.
    pub fn pass(&self, from: Ipv4Addr, to: SocketAddr) -> Option<Passage> {
        let occupants = &self.directory.occupants;
        let (caller, (callee, port)) = (occupants.real_at(from.into(), None)?, occupants.find(to)?);
        let routes = self.images.routes_on(&caller.machine)?;
        let (fate, address) = match port {
            _ if !routes.allows(from.into(), &callee, to) => {
                (Fate::Dropped, (NOWHERE, to.port()).into())
            }
            Some(port) => (Fate::Sent, (to.ip(), port).into()),
            None => (Fate::Closed, to),
        };
        let is_expected = self.backends.contains(&callee);
        if self.directory.real.called.contains(&caller.service) {
            let RealPod { service: caller, machine, .. } = caller;
            telemetry::connects(Connection {
                at: 0.0,
                caller,
                machine,
                callee,
                target: to.ip(),
                fate,
            });
        }
        Some(Passage { address, is_expected })
    }
}
