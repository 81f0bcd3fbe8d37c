//! Selects the hosts and processes that a fault applies to.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;

use crate::Sim;
use crate::unit::Unit;

/// What a fault applies to. It converts from:
///
/// - a host name, such as `"etcd-2"`, `"node-1"`, `"control-plane"` or one of your own;
/// - a program name, which selects all its replicas: `"etcd"`, `"kube-apiserver"`,
///   `"kube-controller-manager"`, `"kube-scheduler"`, `"kubelet"`, `"mesh"` or a Service;
/// - one [pod](Sim::pods), or the name of an image or workload that runs your code;
/// - a [`zone`], or the [etcd leader](crate::etcd::Etcdctl::leader);
/// - an array or `Vec` of these.
///
/// Killing, restarting or pausing a program affects only that program. So does a network fault on pods.
/// All other faults affect the hosts that it runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    parts: Vec<Part>,
    label: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Name(String),
    Zone(String),
    Replica { host: String, name: String },
    Pod(String),
}

/// Selects every host in an availability zone.
pub fn zone(name: &str) -> Target {
    Target { parts: vec![Part::Zone(name.to_owned())], label: format!("zone {name}") }
}

impl Target {
    /// Hides a name that depends on the seed from the log.
    pub(crate) fn labelled(self, label: &str) -> Self {
        Target { label: label.to_owned(), ..self }
    }

    /// Selects one program on one host, or one pod.
    pub(crate) fn of(unit: &Unit) -> Target {
        let part = match &unit.pod {
            Some(pod) => Part::Pod(pod.name.clone()),
            None => Part::Replica { host: unit.host.clone(), name: unit.name.clone() },
        };
        Target { parts: vec![part], label: unit.label() }
    }

    pub(crate) fn covers(&self, sim: Sim, unit: &Unit) -> bool {
        self.names_unit(sim, unit) || self.covers_host(sim, &unit.host)
    }

    pub(crate) fn covers_host(&self, sim: Sim, host: &str) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Name(name) => name == host,
            Part::Zone(zone) => *zone == sim.world.zone(host),
            Part::Replica { .. } | Part::Pod(_) => false,
        })
    }

    fn names_unit(&self, sim: Sim, unit: &Unit) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Name(name) => unit.has_name(sim, name),
            Part::Pod(name) => unit.pod.as_ref().is_some_and(|pod| pod.name == *name),
            Part::Zone(_) => false,
            Part::Replica { host, name } => *host == unit.host && *name == unit.name,
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.label)
    }
}

impl From<String> for Target {
    fn from(name: String) -> Self {
        Target { parts: vec![Part::Name(name.clone())], label: name }
    }
}

impl From<&str> for Target {
    fn from(name: &str) -> Self {
        name.to_owned().into()
    }
}

impl From<&String> for Target {
    fn from(name: &String) -> Self {
        name.clone().into()
    }
}

impl From<&Target> for Target {
    fn from(target: &Target) -> Self {
        target.clone()
    }
}

impl<T: Into<Target>> From<Vec<T>> for Target {
    fn from(targets: Vec<T>) -> Self {
        let targets = Vec::from_iter(targets.into_iter().map(T::into));
        let label = Vec::from_iter(targets.iter().map(|it| it.label.as_str())).join(", ");
        Target { parts: targets.into_iter().flat_map(|it| it.parts).collect(), label }
    }
}

impl<T: Into<Target>, const N: usize> From<[T; N]> for Target {
    fn from(targets: [T; N]) -> Self {
        Vec::from(targets).into()
    }
}

impl Sim {
    /// Returns the names of the hosts that `target` selects.
    #[track_caller]
    pub fn hosts(self, target: impl Into<Target>) -> Vec<String> {
        self.hosts_of(&self.checked(target))
    }

    /// Returns the names of the running pods that `target` selects. Each name is a target itself.
    ///
    /// These names depend on the seed. `"web#2"`, the second pod that `web` has started, does not.
    #[track_caller]
    pub fn pods(self, target: impl Into<Target>) -> Vec<String> {
        let units = self.units_of(&self.checked(target));
        let pods =
            units.iter().filter(|unit| unit.process().is_alive()).filter_map(|it| it.pod.as_ref());
        BTreeSet::from_iter(pods.map(|pod| pod.name.clone())).into_iter().collect()
    }

    pub(crate) fn all_hosts(self) -> Target {
        Target::from(self.state().hosts.borrow().clone()).labelled("all hosts")
    }

    /// Panics if the target is empty or has an unknown name.
    #[track_caller]
    pub(crate) fn checked(self, target: impl Into<Target>) -> Target {
        let target = target.into();
        assert!(!target.parts.is_empty(), "the list of targets is empty");
        for part in &target.parts {
            let (what, name, known) = match part {
                Part::Name(name) => ("host or program", name, self.target_names()),
                Part::Zone(name) => ("zone", name, self.zones()),
                Part::Replica { .. } | Part::Pod(_) => continue,
            };
            assert!(known.contains(name), "unknown {what} {name:?}; expected one of {known:?}");
        }
        target
    }

    pub(crate) fn target_names(self) -> BTreeSet<String> {
        let state = self.state();
        let mut names = BTreeSet::from_iter(state.hosts.borrow().clone());
        names.extend(state.processes.borrow().values().flat_map(|unit| unit.names()).cloned());
        #[cfg(feature = "kubernetes")]
        names.extend(state.kubernetes.target_names());
        names
    }

    fn zones(self) -> BTreeSet<String> {
        let hosts = self.state().hosts.borrow().clone();
        hosts.iter().map(|host| self.world.zone(host)).filter(|zone| !zone.is_empty()).collect()
    }

    pub(crate) fn hosts_of(self, target: &Target) -> Vec<String> {
        let (mut hosts, units) = (self.state().hosts.borrow().clone(), self.units_of(target));
        hosts.retain(|host| {
            target.covers_host(self, host) || units.iter().any(|it| it.host == *host)
        });
        hosts
    }

    pub(crate) fn units_of(self, target: &Target) -> Vec<Rc<Unit>> {
        let mut units = self.state().units.borrow().clone();
        units.retain(|unit| target.covers(self, unit));
        units
    }
}
