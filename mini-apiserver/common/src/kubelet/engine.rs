//! The interface between the kubelet of 1.35 and an engine that runs programs as containers.
//!
//! It is cut as the Container Runtime Interface is: the kubelet reads the API and decides, and the engine gets
//! finished arguments, variables and files. An engine outlives its kubelet.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use harness_env::Stream;
use harness_env::host::BoxFuture;
use tokio::sync::{mpsc, oneshot, watch};

pub use super::log::Log;

/// Runs the containers of one node. A pod is named by its uid.
pub trait Engine: Send + Sync {
    /// Whether an image has a program. The kubelet only simulates the other containers.
    fn has_program(&self, image: &str) -> bool;

    /// Replaces the files of a volume of a pod, all at once.
    fn write_volume(&self, pod: &str, volume: &str, files: &Files);

    /// Returns the reason and the message with which a container waits, if its image does not allow it to be created.
    fn obstacle(&self, _config: &ContainerConfig) -> Option<(&'static str, String)> {
        None
    }

    /// Starts a container, and before it the sandbox of its pod if there is none.
    ///
    /// # Errors
    /// The reason why the program did not start.
    fn start(
        &self,
        config: ContainerConfig,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>>;

    /// Returns the latest two runs of a container, the latest first.
    fn instances(&self, pod: &str, container: &str) -> Vec<Arc<dyn Instance>>;

    /// Connects to a port of a pod's loopback interface.
    ///
    /// # Errors
    /// As `connect(2)`.
    fn connect(&self, pod: &str, port: u16) -> io::Result<Box<dyn Stream>>;

    /// Kills what still runs of a pod, and frees its address and its volumes. The logs stay.
    fn remove_pod(&self, pod: &str);

    /// Notes a sentence on something that a pod asks for and the kubelet cannot provide.
    fn refuse(&self, why: String);
}

/// One run of a container.
pub trait Instance: Send + Sync {
    /// Waits for its end, and returns its exit code.
    fn exited(&self) -> BoxFuture<'static, i64>;

    /// Whether it has ended for lack of memory.
    fn is_out_of_memory(&self) -> bool {
        false
    }

    /// Executes a probe or a hook in place of the kubelet, as a container without a program has to. `name` is
    /// `Startup`, `Liveness`, `Readiness`, `postStart` or `preStop`.
    fn answer(
        &self,
        _name: &str,
        _action: &serde_json::Value,
    ) -> Option<BoxFuture<'static, Result<(), String>>> {
        None
    }

    /// Sends `SIGTERM`, or the signal that its image names for that.
    fn terminate(&self);

    /// Sends `SIGKILL`.
    fn kill(&self);

    /// Returns the content of its [`ContainerConfig::message_path`].
    fn message(&self) -> String;

    /// Returns its output, which grows while it runs.
    fn log(&self) -> watch::Receiver<Log>;

    /// Starts a command in the container. With a terminal, all that it writes is [`Output::Standard`].
    ///
    /// # Errors
    /// The container has ended, or has no such program.
    fn exec(
        &self,
        command: Vec<String>,
        has_terminal: bool,
    ) -> BoxFuture<'static, Result<Execution, String>>;

    /// The same with a terminal whose columns and rows can change.
    fn exec_in_terminal(
        &self,
        command: Vec<String>,
        _size: watch::Receiver<[u16; 2]>,
    ) -> BoxFuture<'static, Result<Execution, String>> {
        self.exec(command, true)
    }
}

/// The content and the mode of each file of a volume, by its relative path.
pub type Files = BTreeMap<String, (Vec<u8>, u32)>;

/// What the containers of a pod share.
#[derive(Clone, Debug)]
pub struct PodConfig {
    /// The pod as the API has it.
    pub object: Arc<serde_json::Value>,
    /// Its own address, or that of the node.
    pub ip: IpAddr,
    /// Its host name.
    pub hostname: String,
    /// The content of `/etc/hosts`.
    pub hosts: String,
    /// The content of `/etc/resolv.conf`.
    pub resolver: String,
}

/// A container that is about to start.
#[derive(Clone, Debug)]
pub struct ContainerConfig {
    /// Its pod.
    pub pod: PodConfig,
    /// Its name in the pod.
    pub name: String,
    /// Its image.
    pub image: String,
    /// The words that replace the entry point of the image, if any.
    pub command: Vec<String>,
    /// The words that follow.
    pub args: Vec<String>,
    /// The variables besides those of the image.
    pub variables: BTreeMap<String, String>,
    /// The working directory, if not that of the image.
    pub directory: Option<String>,
    /// `runAsUser`.
    pub user: Option<u32>,
    /// `runAsGroup`.
    pub group: Option<u32>,
    /// `runAsNonRoot`.
    pub is_non_root: bool,
    /// `readOnlyRootFilesystem`.
    pub is_read_only: bool,
    /// Each follows the one in which it lies.
    pub mounts: Vec<VolumeMount>,
    /// `terminationMessagePath`.
    pub message_path: String,
}

/// A volume in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeMount {
    /// The folder, which is empty if nothing has been written to it.
    pub volume: Volume,
    /// The relative path of the part that is mounted; empty for all.
    pub sub_path: String,
    /// The absolute path in the container.
    pub path: String,
    /// Whether the container cannot write to it.
    pub is_read_only: bool,
}

/// A folder, by how long it lives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Volume {
    /// A volume of the pod, by its name.
    Pod(String),
    /// A PersistentVolume, by its name.
    Persistent(String),
    /// A folder of the node, by its path.
    Node(String),
}

/// A command in a container. It goes on if this is dropped.
pub struct Execution {
    /// Its standard input, which ends when this is dropped.
    pub input: mpsc::UnboundedSender<Vec<u8>>,
    /// What it writes, and at last its end.
    pub output: mpsc::UnboundedReceiver<Output>,
    /// Kills it.
    pub kill: oneshot::Sender<()>,
}

/// What a command does.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Bytes on standard output.
    Standard(Vec<u8>),
    /// Bytes on standard error.
    Error(Vec<u8>),
    /// Its exit code.
    Exit(i64),
}
