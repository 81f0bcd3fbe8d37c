//! The state of a run's Kubernetes cluster.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use harness_env::host::BoxFuture;
use harness_sim::{MachineSpec, ProcessId};
use mini_apiserver::Version;
use mini_apiserver::cluster::pod_addresses;
use mini_apiserver::tls::Acceptor;
use mini_etcd::client::Race;
use serde_json::Value;

use super::layout::{CONTROL_PLANE, node_name};
use super::routes::Routes;
use crate::hosts::launch::Main;
use crate::state;

const ZONES: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub version: Version,
    pub nodes: u8,
    pub apiservers: u8,
}

impl Settings {
    pub fn machines(self) -> impl Iterator<Item = MachineSpec> {
        let nodes = (1..=self.nodes).zip(ZONES.into_iter().cycle());
        let node = |(number, zone)| {
            MachineSpec::new(node_name(number)).zone(zone).pod_ips(pod_addresses(number))
        };
        let apiservers = self.apiserver_hosts().into_iter().zip(ZONES.into_iter().cycle());
        let apiservers = apiservers.map(|(host, zone)| MachineSpec::new(host).zone(zone));
        [MachineSpec::new(CONTROL_PLANE)].into_iter().chain(nodes.map(node)).chain(apiservers)
    }

    /// A single apiserver has no host of its own.
    pub fn apiserver_hosts(self) -> Vec<String> {
        let numbers = (1..=self.apiservers).filter(|_| self.apiservers > 1);
        numbers.map(|number| format!("apiserver-{number}")).collect()
    }
}

pub(super) struct Kubernetes {
    pub version: Version,
    /// The Service and the function behind each image name of [`Sim::deploy`](crate::Sim::deploy).
    pub images: RefCell<BTreeMap<String, (String, Main)>>,
    /// The calls of [`Sim::image`](crate::Sim::image).
    pub functions: RefCell<Vec<Function>>,
    /// The names of the workloads and Services that the test has applied.
    pub applied: RefCell<BTreeSet<String>>,
    /// The pods that each workload has started, in order.
    pods: RefCell<BTreeMap<String, Vec<String>>>,
    /// Every NetworkPolicy that has existed.
    pub policies: RefCell<Vec<Value>>,
    /// Set once kube-proxy has started.
    pub routes: RefCell<Option<Routes>>,
    /// Serves the API over TLS, if pods can run images.
    pub acceptor: OnceCell<Acceptor>,
    pub race: Race,
}

#[track_caller]
pub(super) fn kubernetes() -> Rc<Kubernetes> {
    state::require("this simulation has no Kubernetes; add `.kubernetes(\"1.35\")`")
}

/// Runs a command in the container of a process.
pub(crate) type Exec = fn(ProcessId, Vec<String>) -> BoxFuture<'static, Result<(), String>>;

#[derive(Clone)]
pub(super) struct Function {
    pub name: String,
    pub main: Main,
    /// Set if `main` starts a real program, which also receives its container's arguments.
    pub exec: Option<Exec>,
}

impl Kubernetes {
    pub fn new(version: Version) -> Self {
        Kubernetes {
            version,
            images: RefCell::default(),
            functions: RefCell::default(),
            applied: RefCell::default(),
            pods: RefCell::default(),
            policies: RefCell::default(),
            routes: RefCell::default(),
            acceptor: OnceCell::new(),
            race: Race::default(),
        }
    }

    /// Returns a Service's name once for each of its images.
    pub fn services(&self) -> Vec<String> {
        self.images.borrow().values().map(|(service, _)| service.clone()).collect()
    }

    /// Returns the names that are valid targets even before they have pods.
    pub fn target_names(&self) -> Vec<String> {
        let mut names = self.services();
        if self.has_functions() {
            names.extend(self.functions.borrow().iter().map(|it| it.name.clone()));
            names.extend(self.applied.borrow().iter().cloned());
            names.extend(self.routes.borrow().iter().flat_map(Routes::service_names));
        }
        names
    }

    pub fn has_functions(&self) -> bool {
        !self.functions.borrow().is_empty()
    }

    /// See [`Pod::alias`](crate::model::pod::Pod::alias).
    pub fn alias(&self, workload: &str, pod: &str) -> String {
        let mut all = self.pods.borrow_mut();
        let pods = all.entry(workload.to_owned()).or_default();
        let index = pods.iter().position(|it| it == pod).unwrap_or(pods.len());
        if index == pods.len() {
            pods.push(pod.to_owned());
        }
        format!("{workload}#{}", index + 1)
    }
}
