//! What Kubernetes adds to names, routes and targets. It is a trait because the servers are a higher layer.

use std::net::{IpAddr, SocketAddr};

use crate::model::pod::Pod;
use crate::state;

/// The default methods describe a run without Kubernetes.
pub(crate) trait Services {
    /// Returns the names that are valid targets even before they have pods.
    fn target_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn selects(&self, _service: &str, _pod: &Pod) -> bool {
        false
    }

    /// Resolves a name without its `.svc.cluster.local` suffix, for a caller in a namespace.
    fn addresses(&self, _name: &str, _namespace: &str) -> Option<Vec<IpAddr>> {
        None
    }

    /// See [`System::route`](harness_sim::posix::System::route).
    fn route(
        &self,
        _from: IpAddr,
        to: SocketAddr,
        _is_udp: bool,
        _former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        Some(to)
    }

    /// Returns the kubeconfig of a pod, or else of an administrator.
    fn kubeconfig(&self, _pod: Option<&Pod>) -> Option<Kubeconfig> {
        None
    }
}

pub(crate) struct Kubeconfig {
    /// Equal names have equal texts.
    pub file_name: String,
    pub text: String,
}

struct NoServices;

impl Services for NoServices {}

pub(crate) fn services() -> &'static dyn Services {
    state::find::<&'static dyn Services>().map_or(&NoServices, |services| *services)
}

#[cfg(feature = "kubernetes")]
pub(crate) fn provide(services: &'static dyn Services) {
    state::add(services);
}
