//! The service mesh: one linkerd proxy per node.

use crate::error::parse_version;
use crate::kubernetes::layout::apiserver;
use crate::{Builder, Result, Sim};

const MESH: &str = "mesh";

impl Builder {
    /// Runs a proxy on each Kubernetes node that behaves like linkerd `"0.9.1"` or `"1.0.0"`. This
    /// adds [Kubernetes](Self::kubernetes) if necessary.
    ///
    /// The proxies listen on `mesh:4140`, and route by the `Host` header to the port named `http` of
    /// the Services in the `default` namespace.
    ///
    /// # Panics
    /// If the release is not one of these.
    #[track_caller]
    pub fn mesh(mut self, version: &str) -> Self {
        self.kubernetes_settings();
        self.mesh = Some(parse_version(version));
        self
    }
}

/// Sends requests through the mesh. See [`Sim::mesh`].
#[derive(Clone, Copy)]
pub struct Mesh {
    sim: Sim,
}

impl Mesh {
    /// Sends a GET request to a Service through one of the proxies.
    ///
    /// # Errors
    /// No proxy is reachable. A proxy that cannot reach the Service responds with status 502.
    pub async fn get(self, service: &str, path: &str) -> Result<http::Response<String>> {
        let env = self.sim.env();
        // Otherwise a misspelt name would look like an outage.
        crate::net::names::resolve(&env, service)?;
        crate::net::get(&env, "mesh:4140", service, path).await
    }
}

impl Sim {
    /// Returns a mesh client.
    ///
    /// # Panics
    /// If the simulation has no mesh.
    #[track_caller]
    pub fn mesh(self) -> Mesh {
        assert!(
            self.state().config.mesh.is_some(),
            "this simulation has no mesh; add `.mesh(\"1.0.0\")`"
        );
        Mesh { sim: self }
    }

    pub(crate) fn start_mesh(self) {
        let Some(version) = self.state().config.mesh else { return };
        assert!(self.kubernetes_config().nodes > 0, "the mesh needs at least one node");
        for node in self.hosts("kubelet") {
            self.start_unit(&node.clone(), MESH, move || {
                let config = mini_mesh::Config::new(apiserver(self.world), version);
                self.world.start(&node, MESH, async |env| {
                    mini_mesh::run(env, config).await.map_err(|error| error.to_string())
                })
            });
        }
        self.publish(MESH);
    }
}
