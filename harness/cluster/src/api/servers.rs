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

    /// Changes the etcd cluster that was added before, or else a single member. Several [factors](crate::Study::factor)
    /// can use this, whereas each call of [`etcd`](Self::etcd) replaces the cluster.
    #[cfg(feature = "etcd")]
    pub fn change_etcd(mut self, change: impl FnOnce(Etcd) -> Etcd) -> Self {
        let etcd = change(self.etcd.take().unwrap_or_else(|| Etcd::members(1)));
        self.etcd(etcd)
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

    /// Sets the number of apiservers, and adds Kubernetes 1.35 if necessary. The default is one.
    ///
    /// Several run on the hosts `apiserver-1`, `apiserver-2` and so on, in the zones `a`, `b` and `c` in turn. All clients
    /// then reach them through the program `load-balancer` on `control-plane`. It gives each new connection to the next
    /// apiserver, and leaves one out after two failed health checks, which are 5 s apart.
    ///
    /// # Panics
    /// If the number is 0.
    #[track_caller]
    #[cfg(feature = "kubernetes")]
    pub fn apiservers(mut self, apiservers: u8) -> Self {
        assert!(apiservers > 0, "Kubernetes needs at least one apiserver");
        self.kubernetes_settings().apiservers = apiservers;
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

    /// Sets how often the [mesh](Self::mesh) may repeat requests that have not reached a pod, as linkerd's `retries.budget`
    /// does. Within each period of `ttl`, it allows `min_per_second` retries each second, and `ratio` more for each
    /// request. The defaults are 10, 0.2 and 10 s.
    ///
    /// # Panics
    /// Unless `ratio` is between 0 and 1,000, and `ttl` between 1 and 60 whole seconds.
    #[track_caller]
    #[cfg(feature = "mesh")]
    pub fn retry_budget(self, min_per_second: u32, ratio: f64, ttl: std::time::Duration) -> Self {
        assert!(
            (0.0..=1000.0).contains(&ratio),
            "the ratio must be between 0 and 1000, not {ratio}"
        );
        let is_valid = (1..=60).contains(&ttl.as_secs()) && ttl.subsec_nanos() == 0;
        assert!(is_valid, "the TTL must be between 1 and 60 whole seconds, not {ttl:?}");
        let retries =
            mini_mesh::Retries { min_per_second, ratio, ttl_seconds: ttl.as_secs() as u8 };
        Builder { retries, ..self }
    }

    #[cfg(feature = "kubernetes")]
    fn kubernetes_settings(&mut self) -> &mut Settings {
        self.etcd.get_or_insert_with(|| Etcd::members(1));
        self.kubernetes.get_or_insert(Settings {
            version: mini_apiserver::Version::V1_35,
            nodes: 3,
            apiservers: 1,
        })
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
            crate::servers::mesh::start(version, self.retries);
        }
        Ok(())
    }
}
