//! The service mesh: one linkerd proxy per node.

use super::kubernetes::layout::apiserver;
use crate::hosts::names::{names, resolve};
use crate::hosts::net;
use crate::hosts::target::Target;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::error::Result;
use crate::state::{self, world};

const MESH: &str = "mesh";

/// Sends requests through the mesh. See [`Sim::mesh`](crate::Sim::mesh).
#[derive(Clone, Copy, Debug)]
pub struct Mesh(());

impl Mesh {
    #[track_caller]
    pub(crate) fn of_run() -> Self {
        *state::require::<Mesh>("this simulation has no mesh; add `.mesh(\"1.0.0\")`")
    }

    /// Sends a GET request to a Service through one of the proxies.
    ///
    /// # Errors
    /// No proxy is reachable. A proxy that cannot reach the Service responds with status 502.
    pub async fn get(self, service: &str, path: &str) -> Result<http::Response<String>> {
        let env = user_code().env();
        // Otherwise a misspelt name would look like an outage.
        resolve(&env, service)?;
        net::get(&env, "mesh:4140", service, path).await
    }
}

pub(crate) fn start(version: mini_mesh::Version, retries: mini_mesh::Retries) {
    let nodes = Target::from("kubelet").hosts();
    assert!(!nodes.is_empty(), "the mesh needs at least one node");
    state::add(Mesh(()));
    for node in nodes {
        units().start(&node.clone(), MESH, move || {
            let config = mini_mesh::Config {
                retries,
                ..mini_mesh::Config::new(apiserver(world()), version)
            };
            world().start(&node, MESH, async |env| {
                mini_mesh::run(env, config).await.map_err(|error| error.to_string())
            })
        });
    }
    names().publish_program(MESH);
}
