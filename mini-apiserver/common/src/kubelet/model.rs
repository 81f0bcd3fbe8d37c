//! The interface between the kubelet of 1.35 and containers that behave without having a program.
//!
//! A model gives a container what [`Rule`](super::Rule)s cannot: probes whose result depends on its load, and an
//! end for lack of memory. It outlives its kubelet, as an [`Engine`](super::engine::Engine) does.

use std::net::IpAddr;
use std::sync::Arc;

use harness_env::host::BoxFuture;
use serde_json::Value;

use super::engine::Instance;

/// Models the containers of one node. A pod is named by its uid.
pub trait Model: Send + Sync {
    /// Whether it models a container of a pod. The kubelet only simulates the others.
    fn covers(&self, pod: &Value, container: &Value) -> bool;

    /// Starts a container that it covers.
    ///
    /// # Errors
    /// The reason why the container did not start.
    fn start(
        &self,
        pod: Arc<Value>,
        container: Value,
        ip: IpAddr,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>>;

    /// Returns the latest run of a container.
    fn instance(&self, pod: &str, container: &str) -> Option<Arc<dyn Instance>>;

    /// Kills what still runs of a pod.
    fn remove_pod(&self, pod: &str);

    /// Returns when the volume of a bound claim is attached to the node.
    fn attach(&self, _claim: Value) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Fetches the image of a container, unless the node has it and its pull policy allows that.
    ///
    /// # Errors
    /// The message of the container runtime.
    fn pull(&self, pod: &Value, container: &Value) -> Result<(), String>;
}
