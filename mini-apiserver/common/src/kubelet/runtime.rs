//! The interface between the kubelet and a container runtime.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::BoxFuture;

use super::engine::Engine;
use super::model::Model;

/// Runs sandboxes. It outlives the kubelet, like a container engine.
pub trait Runtime: Send + Sync {
    /// Starts a sandbox and returns when its program runs.
    ///
    /// # Errors
    /// The reason why the sandbox did not start.
    fn start(&self, sandbox: Sandbox) -> BoxFuture<'static, Result<(), String>>;

    /// Stops a sandbox, kills it after `grace`, and returns when it has ended.
    fn stop(&self, uid: &str, grace: Duration) -> BoxFuture<'static, ()>;

    /// Returns the uids of the running sandboxes.
    fn running(&self) -> Vec<String>;

    /// Whether a text can be the name of an image. In 1.35 any other gives `InvalidImageName`.
    fn accepts_image(&self, _name: &str) -> bool {
        true
    }

    /// Returns the engine for single containers, if the node has one. Only 1.35 uses it.
    fn engine(&self) -> Option<Arc<dyn Engine>> {
        None
    }

    /// Returns the model of the containers without a program, if the node has one. Only 1.35 uses it.
    fn model(&self) -> Option<Arc<dyn Model>> {
        None
    }
}

/// A pod as its runtime sees it. A pod runs one program here: that of its first container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sandbox {
    /// The pod's uid.
    pub uid: String,
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub name: String,
    /// The image of the first container.
    pub image: String,
    /// The pod's own address, or the node's with `hostNetwork`.
    pub ip: IpAddr,
    /// The environment variables of all containers; the first container takes precedence.
    pub env: BTreeMap<String, String>,
    /// The mounted ConfigMaps and Secrets: content by path. Invalid UTF-8 is replaced.
    pub files: BTreeMap<String, String>,
    /// The ports that the containers declare.
    pub ports: Vec<Port>,
    /// Whether the pod belongs to a Job, so that its program is expected to end.
    pub is_task: bool,
}

/// A declared port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    /// Its name, possibly empty.
    pub name: String,
    /// The port at the pod's address.
    pub port: u16,
    /// The port at the node's address, if any.
    pub host_port: Option<u16>,
}
