//! Adds etcd, Kubernetes and the mesh to a simulation, and starts them.

use harness_sim::MachineSpec;

use super::builder::Builder;
use crate::model::error::Result;
#[cfg(feature = "etcd")]
use crate::servers::etcd::{self, Etcd, Etcdctl};
#[cfg(feature = "kubernetes")]
use {
    crate::model::error::parse_version,
    crate::servers::kubernetes::{cluster::Settings, start},
};

/// # Servers
impl Builder {
    /// Adds an etcd cluster. It has a leader when the test starts.
    #[cfg(feature = "etcd")]
    pub fn etcd(self, etcd: Etcd) -> Self {
        Builder { etcd: Some(etcd), ..self }
    }

    /// Adds Kubernetes `"1.2"`, `"1.5"`, `"1.7"`, `"1.8"`, `"1.10"` or `"1.35"`, and a single etcd
    /// member unless [`etcd`](Self::etcd) is set.
    ///
    /// The apiserver, controllers and scheduler run on the host `control-plane`, which is in no
    /// zone. The apiserver serves plain HTTP on port 6443.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    #[cfg(feature = "kubernetes")]
    pub fn kubernetes(mut self, version: &str) -> Self {
        self.kubernetes_settings().version = parse_version(version);
        self
    }

    /// Sets the number of nodes, and adds Kubernetes 1.35 if necessary. The default is three.
    /// They are called `node-1`, `node-2` and so on, and are in the zones `a`, `b` and `c` in turn.
    #[cfg(feature = "kubernetes")]
    pub fn nodes(mut self, nodes: u8) -> Self {
        self.kubernetes_settings().nodes = nodes;
        self
    }

    /// Runs a proxy on each Kubernetes node that behaves like linkerd `"0.9.1"` or `"1.0.0"`. This
    /// adds [Kubernetes](Self::kubernetes) if necessary.
    ///
    /// The proxies listen on `mesh:4140`, and route by the `Host` header to the port named `http` of
    /// the Services in the `default` namespace.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    #[cfg(feature = "mesh")]
    pub fn mesh(mut self, version: &str) -> Self {
        self.kubernetes_settings();
        self.mesh = Some(parse_version(version));
        self
    }

    #[cfg(feature = "kubernetes")]
    fn kubernetes_settings(&mut self) -> &mut Settings {
        self.etcd.get_or_insert_with(|| Etcd::members(1));
        self.kubernetes
            .get_or_insert(Settings { version: mini_apiserver::Version::V1_35, nodes: 3 })
    }

    pub(super) fn server_machines(&self) -> Vec<MachineSpec> {
        let machines = std::iter::empty();
        #[cfg(feature = "etcd")]
        let machines = machines.chain(self.etcd.iter().flat_map(Etcd::machines));
        #[cfg(feature = "kubernetes")]
        let machines =
            machines.chain(self.kubernetes.iter().flat_map(|settings| settings.machines()));
        machines.collect()
    }

    /// Returns once they are ready.
    pub(super) async fn start_servers(&self) -> Result {
        #[cfg(feature = "etcd")]
        if let Some(members) = &self.etcd {
            etcd::cluster::start(members);
            Etcdctl::new().leader().await?;
        }
        #[cfg(feature = "kubernetes")]
        if let Some(settings) = self.kubernetes {
            start::start(settings).await?;
        }
        #[cfg(feature = "mesh")]
        if let Some(version) = self.mesh {
            crate::servers::mesh::start(version);
        }
        Ok(())
    }
}
