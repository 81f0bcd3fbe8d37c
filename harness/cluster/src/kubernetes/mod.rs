//! The Kubernetes control plane and its nodes.

mod access;
pub(crate) mod client_settings;
mod container;
mod diagnosis;
mod dns;
mod engine;
mod image;
#[cfg(feature = "kube")]
pub(crate) mod kube_client;
mod kubectl;
pub(crate) mod layout;
mod proxy;
mod runtime;
mod service;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_sim::MachineSpec;
pub use kubectl::Kubectl;
use layout::{CONTROL_PLANE, node_name};
use mini_apiserver::Version;
use mini_apiserver::cluster::pod_addresses;
use mini_apiserver::rest_client::accessors;
use mini_apiserver::tls::Acceptor;
use mini_etcd::client::{Direction, Race};
use tokio::time::{sleep, timeout};

use crate::error::parse_version;
use crate::hosts::Main;
use crate::report::Effect;
use crate::{Builder, Etcd, Result, Sim};

/// Kubernetes 1.7 reads all Endpoints every 30 s, so calls overlap at least that often.
const RACE_TIMEOUT: Duration = Duration::from_secs(90);

/// What pods need in place of a service account in the older releases.
const LEGACY_TOKEN: &str = "/api/v1/namespaces/default/secrets/default-token";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    version: Version,
    pub nodes: u8,
}

impl Settings {
    pub fn machines(self) -> impl Iterator<Item = MachineSpec> {
        let nodes = (1..=self.nodes).zip(["a", "b", "c"].into_iter().cycle());
        let node = |(number, zone)| {
            MachineSpec::new(node_name(number)).zone(zone).pod_ips(pod_addresses(number))
        };
        [MachineSpec::new(CONTROL_PLANE)].into_iter().chain(nodes.map(node))
    }
}

#[derive(Default)]
pub(crate) struct State {
    /// The Service and the function behind each image name.
    images: RefCell<BTreeMap<String, (String, Main)>>,
    /// The calls of [`Sim::image`].
    functions: RefCell<Vec<image::Function>>,
    /// The names of the workloads and Services that the test has applied.
    applied: RefCell<BTreeSet<String>>,
    /// The pods that each workload has started, in order.
    pods: RefCell<BTreeMap<String, Vec<String>>>,
    proxy: RefCell<Option<proxy::Proxy>>,
    /// Serves the API over TLS, if pods can run images.
    acceptor: OnceCell<Acceptor>,
    race: Race,
}

impl State {
    /// Returns a Service's name once for each of its images.
    fn services(&self) -> Vec<String> {
        self.images.borrow().values().map(|(service, _)| service.clone()).collect()
    }

    /// Returns the names that are valid targets even before they have pods.
    pub fn target_names(&self) -> Vec<String> {
        let mut names = self.services();
        if self.has_functions() {
            names.extend(self.functions.borrow().iter().map(|it| it.name.clone()));
            names.extend(self.applied.borrow().iter().cloned());
            names.extend(self.proxy.borrow().iter().flat_map(proxy::Proxy::service_names));
        }
        names
    }

    fn has_functions(&self) -> bool {
        !self.functions.borrow().is_empty()
    }

    /// See [`Pod::alias`](crate::unit::Pod::alias).
    fn alias(&self, workload: &str, pod: &str) -> String {
        let mut all = self.pods.borrow_mut();
        let pods = all.entry(workload.to_owned()).or_default();
        let index = pods.iter().position(|it| it == pod).unwrap_or(pods.len());
        if index == pods.len() {
            pods.push(pod.to_owned());
        }
        format!("{workload}#{}", index + 1)
    }
}

impl Builder {
    /// Adds Kubernetes `"1.2"`, `"1.5"`, `"1.7"`, `"1.8"`, `"1.10"` or `"1.35"`, and a single etcd
    /// member unless [`etcd`](Self::etcd) is set.
    ///
    /// The apiserver, controllers and scheduler run on the host `control-plane`, which is in no
    /// zone. The apiserver serves plain HTTP on port 6443.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    pub fn kubernetes(mut self, version: &str) -> Self {
        self.kubernetes_settings().version = parse_version(version);
        self
    }

    /// Sets the number of nodes, and adds Kubernetes 1.35 if necessary. The default is three.
    /// They are called `node-1`, `node-2` and so on, and are in the zones `a`, `b` and `c` in turn.
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.kubernetes_settings().nodes = nodes;
        self
    }

    pub(crate) fn kubernetes_settings(&mut self) -> &mut Settings {
        self.etcd.get_or_insert_with(|| Etcd::members(1));
        self.kubernetes.get_or_insert(Settings { version: Version::V1_35, nodes: 3 })
    }
}

impl Sim {
    /// Restarts etcd, and forces the interleaving of [grpc-go#1005] when the apiserver's client for
    /// `resource` (such as `"endpoints"`) reconnects.
    ///
    /// Like a failpoint, this only delays goroutines. Whether the client then hangs depends on its
    /// [release](Etcd::client). The race needs two overlapping calls; if there are none within 90 s,
    /// the log marks it as having no effect.
    ///
    /// # Panics
    /// If the apiserver has no such client. Kubernetes 1.35 has only one, `"registry"`.
    ///
    /// [grpc-go#1005]: https://github.com/grpc/grpc-go/pull/1005
    pub async fn restart_etcd_with_race(self, resource: &str) {
        self.kubernetes_config();
        let race = self.state().kubernetes.race.clone();
        let known = race.clients();
        assert!(
            known.contains(resource),
            "the apiserver has no etcd client for {resource:?}; expected one of {known:?}"
        );
        race.direct(resource, Some(Direction::Once));
        self.restart("etcd");
        let has_raced =
            timeout(RACE_TIMEOUT, race.changed(resource, &Direction::Once)).await.is_ok();
        race.direct(resource, None);
        self.log(
            format!("race in the apiserver's etcd client for {resource}"),
            Effect::Known(has_raced),
        );
    }

    #[track_caller]
    pub(crate) fn kubernetes_config(self) -> Settings {
        self.state()
            .config
            .kubernetes
            .expect("this simulation has no Kubernetes; add `.kubernetes(\"1.35\")`")
    }

    pub(crate) async fn start_kubernetes(self) -> Result {
        let Some(Settings { version, nodes }) = self.state().config.kubernetes else {
            return Ok(());
        };
        let mut description =
            layout::describe(self.world, nodes, Some(&self.etcd_config())).release(version);
        description.apiserver.etcd_settings.race = Some(self.state().kubernetes.race.clone());
        if version >= Version::V1_35 && nodes > 0 {
            self.create_api_certificate(&mut description)?;
        }
        for mut program in description.programs() {
            let host = program.node.map_or(CONTROL_PLANE.to_owned(), node_name);
            if let Some(number) = program.node {
                let runtime =
                    |default| Arc::new(runtime::Functions::new(self, &host, default)) as _;
                program = description.kubelet_with_runtime(number, runtime);
            }
            self.start_unit(&host.clone(), program.name, move || {
                layout::start(self.world, &host, &program)
            });
        }
        let path = if version >= Version::V1_35 { layout::DEFAULT_ACCOUNT } else { LEGACY_TOKEN };
        layout::wait_until_ready(self.world, description.address, path, |_| false).await;
        self.start_unit(CONTROL_PLANE, "kube-dns", move || {
            self.world.start(CONTROL_PLANE, "kube-dns", move |env| dns::run(self, env))
        });
        loop {
            sleep(layout::POLL_INTERVAL).await;
            let list = self.kubectl().get("/api/v1/nodes").await?;
            if accessors::items(&list, "/items").iter().filter(|it| accessors::is_ready(it)).count()
                == usize::from(nodes)
            {
                return Ok(());
            }
        }
    }
}
