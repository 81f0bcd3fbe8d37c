//! Selects the hosts and processes that a fault applies to.

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;

use super::machines::machines;
use super::services::services;
use super::unit::Unit;
use super::units::units;
use crate::model::schedule::ZONE;
use crate::state::world;

/// What a fault applies to. It converts from:
///
/// - a host name, such as `"etcd-2"`, `"node-1"`, `"control-plane"` or one of your own;
/// - a program name, which selects all its replicas: `"etcd"`, `"kube-apiserver"`,
///   `"kube-controller-manager"`, `"kube-scheduler"`, `"kubelet"`, `"mesh"` or a Service;
/// - one [pod](crate::Sim::pods), or the name of an image or workload that runs your code;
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
    Target { parts: vec![Part::Zone(name.to_owned())], label: format!("{ZONE}{name}") }
}

/// Returns every name that a target may contain.
pub(crate) fn target_names() -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(machines().names());
    names.extend(units().history().values().flat_map(|unit| unit.names()).cloned());
    names.extend(services().target_names());
    names
}

/// Converts the user's target. Panics if it is empty or has an unknown name.
#[track_caller]
pub(crate) fn checked(target: impl Into<Target>) -> Target {
    let target = target.into();
    assert!(!target.parts.is_empty(), "the list of targets is empty");
    for part in &target.parts {
        let (what, name, known) = match part {
            Part::Name(name) => ("host or program", name, target_names()),
            Part::Zone(name) => ("zone", name, machines().zones()),
            Part::Replica { .. } | Part::Pod(_) => continue,
        };
        assert!(known.contains(name), "unknown {what} {name:?}; expected one of {known:?}");
    }
    target
}

impl Target {
    pub(crate) fn all_hosts() -> Target {
        Target::from(machines().names()).labelled("all hosts")
    }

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

    /// Returns the hosts that it selects, or on which it selects a program.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let units = self.units();
        let mut hosts = machines().names();
        hosts.retain(|host| self.covers_host(host) || units.iter().any(|unit| unit.host == *host));
        hosts
    }

    /// Returns the zones that can fail as a whole: those that it names, and those of which it has every host besides
    /// a host elsewhere. A zone with one host is no more than that host.
    pub(crate) fn whole_zones(&self) -> Vec<Target> {
        let own = self.hosts();
        let is_whole = |name: &String| {
            let hosts = zone(name).hosts();
            let is_meant = self.parts.contains(&Part::Zone(name.clone()))
                || own.iter().any(|host| ![name.as_str(), ""].contains(&&*world().zone(host)));
            hosts.len() > 1 && is_meant && hosts.iter().all(|host| own.contains(host))
        };
        machines().zones().into_iter().filter(is_whole).map(|name| zone(&name)).collect()
    }

    pub(crate) fn units(&self) -> Vec<Rc<Unit>> {
        let mut units = units().current();
        units.retain(|unit| self.covers(unit));
        units
    }

    pub(crate) fn covers(&self, unit: &Unit) -> bool {
        self.names_unit(unit) || self.covers_host(&unit.host)
    }

    pub(crate) fn covers_host(&self, host: &str) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Name(name) => name == host,
            Part::Zone(zone) => *zone == world().zone(host),
            Part::Replica { .. } | Part::Pod(_) => false,
        })
    }

    fn names_unit(&self, unit: &Unit) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Name(name) => unit.has_name(name),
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
        let label = Vec::from_iter(targets.iter().map(|target| target.label.as_str())).join(", ");
        Target { parts: targets.into_iter().flat_map(|target| target.parts).collect(), label }
    }
}

impl<T: Into<Target>, const N: usize> From<[T; N]> for Target {
    fn from(targets: [T; N]) -> Self {
        Vec::from(targets).into()
    }
}
