//! Uses etcd, Kubernetes and the mesh.

use super::Sim;
use crate::servers::etcd::Etcdctl;
#[cfg(feature = "kubernetes")]
use {
    crate::hosts::launch::erase,
    crate::model::error::Result,
    crate::servers::kubernetes::{deploy, image, kubectl::Kubectl, start},
    harness_env::Env,
};

/// # etcd
impl Sim {
    /// Returns a simple etcd client.
    ///
    /// # Panics
    /// If the simulation has no etcd.
    #[track_caller]
    pub fn etcd(self) -> Etcdctl {
        Etcdctl::new()
    }
}

/// # Kubernetes
#[cfg(feature = "kubernetes")]
impl Sim {
    /// Returns a Kubernetes client.
    ///
    /// # Panics
    /// If the simulation has no Kubernetes.
    #[track_caller]
    pub fn kubectl(self) -> Kubectl {
        Kubectl::new()
    }

    /// Creates a Deployment whose pods run `main`, and a Service for them, in the `default`
    /// namespace. Returns when the rollout is complete.
    ///
    /// The name resolves to the ready pods, on any port. The mesh sends its requests to port 80.
    /// Deploying the same name again starts a rolling update. An old pod stops immediately, unless it
    /// waits for [`Env::terminated`]. An error or a panic in a pod fails the test.
    ///
    /// # Errors
    /// The apiserver rejects an object, or the rollout takes more than two minutes.
    pub async fn deploy(
        self,
        name: &str,
        replicas: usize,
        main: impl AsyncFn(Env) -> Result + 'static,
    ) -> Result {
        deploy::deploy(name, replicas, erase(main)).await
    }

    /// Runs `main` in every container with this image. Call it before you [apply](crate::Kubectl::apply)
    /// the manifests.
    ///
    /// The image `example.com/acme/shop:1.2` matches `"shop"`, `"example.com/acme/shop"` and its full
    /// reference. If several calls match, the last one wins. `name` is also a fault target.
    ///
    /// A container gets its variables, volumes and service account, and the kubelet runs its HTTP,
    /// TCP and gRPC probes. From now on, the Services of manifests have cluster IPs and port mappings.
    ///
    /// # Panics
    /// Unless the simulation has Kubernetes 1.35 with a node, and [`simulate_os`](crate::Builder::simulate_os) is on.
    #[track_caller]
    pub fn image(self, name: &str, main: impl AsyncFn(Env) -> Result + 'static) {
        image::add(name, erase(main), None);
    }

    /// Like [`image`](Self::image), for a real program.
    ///
    /// The program gets its container's variables, volumes, working directory and service account.
    /// The container's `args` follow its own arguments. The first word of a `command` selects a shell,
    /// or an executable beside the program. Any other word stands for the program itself.
    ///
    /// Its disk, `/data`, is the volume at that path, or else its first persistent volume. Without
    /// either, each pod gets a new disk. Power losses and disk faults affect its other volumes too.
    ///
    /// # Panics
    /// As [`image`](Self::image).
    #[track_caller]
    #[cfg(feature = "programs")]
    pub fn program_image(self, name: &str, program: impl Into<crate::servers::programs::Program>) {
        crate::servers::programs::pod::add_image(name, program.into());
    }

    /// Restarts etcd, and forces the interleaving of [grpc-go#1005] when the apiserver's client for
    /// `resource` (such as `"endpoints"`) reconnects.
    ///
    /// Like a failpoint, this only delays goroutines. Whether the client then hangs depends on its
    /// [release](crate::Etcd::client). The race needs two overlapping calls; if there are none within 90 s,
    /// the log marks it as having no effect.
    ///
    /// # Panics
    /// If the apiserver has no such client. Kubernetes 1.35 has only one, `"registry"`.
    ///
    /// [grpc-go#1005]: https://github.com/grpc/grpc-go/pull/1005
    pub async fn restart_etcd_with_race(self, resource: &str) {
        start::restart_etcd_with_race(resource).await;
    }

    /// Returns a mesh client.
    ///
    /// # Panics
    /// If the simulation has no mesh.
    #[track_caller]
    #[cfg(feature = "mesh")]
    pub fn mesh(self) -> crate::servers::mesh::Mesh {
        crate::servers::mesh::Mesh::of_run()
    }
}
