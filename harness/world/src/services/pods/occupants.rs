//! The pod at each address, in a scenario with real programs.
//!
//! A simulated pod listens on one port, whatever its manifest declares, and a real program on its own. So each side of a
//! call between the two has to know the other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use harness_env::Lock;

use crate::services::network::routes::Ports;

/// A pod with a real program.
#[derive(Clone)]
pub struct RealPod {
    pub service: String,
    pub machine: String,
    /// The number of its container in the record of the run.
    pub container: u32,
}

#[derive(Clone)]
pub enum Occupant {
    /// The ports of its manifest, and the one on which it listens.
    Simulated(Ports, u16),
    Real(RealPod),
}

/// The last pod at each address of a pod, and the last one of each service at the address of a node.
pub struct Occupants {
    nodes: Vec<IpAddr>,
    all: Lock<BTreeMap<IpAddr, BTreeMap<String, Occupant>>>,
}

impl Occupants {
    pub fn new(nodes: Vec<IpAddr>) -> Self {
        Occupants { nodes, all: Lock::default() }
    }

    /// Notes a pod that starts.
    pub fn add(&self, ip: IpAddr, service: &str, occupant: Occupant) {
        let mut all = self.all.lock();
        let own = all.entry(ip).or_default();
        if !self.nodes.contains(&ip) {
            own.clear();
        }
        own.insert(service.to_owned(), occupant);
    }

    /// Returns the real pod at an address. At that of a node, it is the one of `service`, or any without that name.
    pub fn real_at(&self, ip: IpAddr, service: Option<&str>) -> Option<RealPod> {
        self.all.lock().get(&ip)?.iter().find_map(|(own, occupant)| match occupant {
            Occupant::Real(pod)
                if service.is_none_or(|it| it == own) || !self.nodes.contains(&ip) =>
            {
                Some(pod.clone())
            }
            _ => None,
        })
    }

    /// Returns the service of the pod that a connection to an address reaches, and the port on which that pod accepts
    /// it; none if a simulated pod has no such port.
    pub fn find(&self, to: SocketAddr) -> Option<(String, Option<u16>)> {
        let is_node = self.nodes.contains(&to.ip());
        self.all.lock().get(&to.ip())?.iter().find_map(|(service, occupant)| {
            let port = match occupant {
                // The other ports of a node belong to its own programs.
                Occupant::Simulated(None, _) | Occupant::Real(_) if is_node => None,
                Occupant::Simulated(Some(open), _) if !open.contains(&to.port().into()) => None,
                Occupant::Simulated(_, port) => Some(*port),
                Occupant::Real(_) => Some(to.port()),
            };
            (port.is_some() || !is_node).then(|| (service.clone(), port))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_reaches_the_last_pod_of_an_address_at_its_declared_ports() {
        let (node, pod) = (IpAddr::from([10, 3, 0, 1]), IpAddr::from([100, 64, 0, 1]));
        let occupants = Occupants::new(vec![node]);
        let find = |ip, port| occupants.find(SocketAddr::new(ip, port));
        let web = |port| Some(("web".to_owned(), port));
        occupants.add(pod, "web", Occupant::Simulated(Some([80].into()), 8000));
        assert_eq!([find(pod, 80), find(pod, 81)], [web(Some(8000)), web(None)]);

        occupants.add(node, "agent", Occupant::Simulated(None, 11_000));
        occupants.add(node, "web", Occupant::Simulated(Some([80].into()), 11_001));
        assert_eq!([find(node, 80), find(node, 10_250)], [web(Some(11_001)), None]);

        let real = RealPod { service: "proxy".into(), machine: "node-1".into(), container: 0 };
        for ip in [pod, node] {
            occupants.add(ip, "proxy", Occupant::Real(real.clone()));
        }
        assert_eq!(find(pod, 80), Some(("proxy".to_owned(), Some(80))));
        let is_real = |ip, service| occupants.real_at(ip, Some(service)).is_some();
        assert!(is_real(pod, "web") && is_real(node, "proxy") && !is_real(node, "web"));
    }
}
