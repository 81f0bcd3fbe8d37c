//! The two sides of a network fault: whole hosts, or some pods on them.

use std::collections::BTreeSet;
use std::sync::Arc;

use harness_sim::{Fault, ProcessFilter, Scope, Side};

use crate::hosts::machines::machines;
use crate::hosts::target::Target;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub host: String,
    part: Part,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    All,
    Pod(String),
    ExceptPods(BTreeSet<String>),
}

impl Part {
    fn filter(&self) -> Option<ProcessFilter> {
        match self.clone() {
            Part::All => None,
            Part::Pod(pod) => Some(Arc::new(move |process| pod_of(process) == pod)),
            Part::ExceptPods(pods) => {
                Some(Arc::new(move |process| !pods.contains(pod_of(process))))
            }
        }
    }
}

/// A pod's processes are called `POD` or `POD/CONTAINER`.
fn pod_of(process: &str) -> &str {
    process.split_once('/').map_or(process, |(pod, _)| pod)
}

/// The traffic from one place to another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Path {
    pub from: Place,
    pub to: Place,
}

impl Path {
    pub fn between(from: &[Place], to: &[Place]) -> Vec<Path> {
        let all =
            from.iter().flat_map(|a| to.iter().map(|b| Path { from: a.clone(), to: b.clone() }));
        all.filter(|path| path.from != path.to).collect()
    }

    /// Makes a path equal to its reverse.
    pub fn undirected(self) -> Path {
        if self.from <= self.to { self } else { Path { from: self.to, to: self.from } }
    }

    pub fn scope(&self) -> Scope {
        [self.from.part.filter(), self.to.part.filter()]
    }

    pub fn fault(self, create: impl Fn(Side, Side) -> Fault) -> Scoped {
        let fault = create(Side::Machine(self.from.host), Side::Machine(self.to.host));
        Scoped { fault, parts: [self.from.part, self.to.part] }
    }
}

/// One of the simulator's faults, limited to parts of its machines.
pub(super) struct Scoped {
    pub fault: Fault,
    parts: [Part; 2],
}

/// Identifies a [`Scoped`] among those of one library fault.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    machines: Vec<String>,
    parts: [Part; 2],
}

impl Key {
    pub fn is_path(&self) -> bool {
        self.machines.len() == 2
    }
}

impl Scoped {
    pub fn key(&self) -> Key {
        Key { machines: self.fault.targets(), parts: self.parts.clone() }
    }

    pub fn scope(&self) -> Scope {
        self.parts.each_ref().map(Part::filter)
    }
}

impl From<Fault> for Scoped {
    fn from(fault: Fault) -> Self {
        Scoped { fault, parts: [Part::All, Part::All] }
    }
}

pub(super) fn places(target: &Target) -> Vec<Place> {
    let mut places = Vec::new();
    for host in target.hosts() {
        let parts = match pods_on(target, &host) {
            Some(pods) => pods.into_iter().map(Part::Pod).collect(),
            None => vec![Part::All],
        };
        places.extend(parts.into_iter().map(|part| Place { host: host.clone(), part }));
    }
    places
}

pub(super) fn places_outside(target: &Target) -> Vec<Place> {
    let hosts = machines().names();
    let places = hosts.into_iter().filter_map(|host| {
        let pods = pods_on(target, &host)?;
        Some(Place { host, part: if pods.is_empty() { Part::All } else { Part::ExceptPods(pods) } })
    });
    places.collect()
}

/// Returns the pods that a target selects on a host, or `None` if it stands for the whole host.
fn pods_on(target: &Target, host: &str) -> Option<BTreeSet<String>> {
    if target.covers_host(host) {
        return None;
    }
    let units = target.units().into_iter().filter(|unit| unit.host == host);
    units.map(|unit| Some(unit.pod.as_ref()?.name.clone())).collect()
}
