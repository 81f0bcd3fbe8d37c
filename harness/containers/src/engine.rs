//! The runtime as the kubelet of one node sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Lock, Stream};
use mini_apiserver::kubelet::engine::{ContainerConfig, Engine, Files, Instance, PodConfig};
use mini_apiserver::rest_client::accessors;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::container::{self, Container, Notice};
use crate::pod::Pod;
use crate::shared::Shared;
use crate::{program, volumes};

/// The longest sleep for a time that can be endless.
const SLEEP_MAX: Duration = Duration::from_hours(24);

/// The pods and containers of all nodes.
pub(crate) struct Registry {
    notices: UnboundedSender<Notice>,
    /// The time before which no container starts.
    pub opens_at: watch::Sender<Duration>,
    /// Is held while a sandbox is created.
    creation: tokio::sync::Mutex<()>,
    pub state: Lock<State>,
    pub on_start: OnceLock<StartHandler>,
}

type StartHandler = Box<dyn Fn(&Container) + Send + Sync>;

#[derive(Default)]
pub(crate) struct State {
    /// By their uid.
    pods: BTreeMap<String, Arc<Pod>>,
    /// The latest two runs of each container, by the uid of its pod and its name.
    pub runs: BTreeMap<(String, String), Vec<Arc<Container>>>,
    /// The time before which a container does not start again, by [`Container::name`].
    pub holds: BTreeMap<String, Duration>,
    /// The folders, versions and files of the volumes that are written when the runtime opens.
    pub unwritten: Vec<(PathBuf, u64, Files)>,
    /// The images that the kubelets have asked for.
    pub requested: BTreeSet<String>,
}

impl Registry {
    pub fn new(notices: UnboundedSender<Notice>) -> Self {
        let (opens_at, creation, state, on_start) = Default::default();
        Registry { notices, opens_at, creation, state, on_start }
    }
}

#[derive(Clone)]
pub(crate) struct NodeEngine {
    pub shared: Arc<Shared>,
    pub registry: Arc<Registry>,
    pub machine: String,
}

impl NodeEngine {
    fn containers(&self, pod: &str) -> Vec<Arc<Container>> {
        let state = self.registry.state.lock();
        let runs = state.runs.range((pod.to_owned(), String::new())..);
        runs.take_while(|((uid, _), _)| uid == pod).flat_map(|(_, runs)| runs.clone()).collect()
    }

    async fn start_container(self, config: ContainerConfig) -> Result<Arc<dyn Instance>, String> {
        self.await_turn(&container::name_of(&config)).await;
        let pod = match self.find_or_create(&config.pod).await {
            Ok(pod) => pod,
            Err(error) => self.shared.fail(format!("cannot write a pod's files: {error}")).await,
        };
        let (registry, key) = (self.registry, (pod.uid().to_owned(), config.name.clone()));
        let previous = registry.state.lock().runs.get(&key).and_then(|runs| runs.first().cloned());
        // A kubelet that has ended during `postStart` has not reported its container.
        previous.iter().filter(|it| it.process().is_alive()).for_each(|it| it.kill());
        let incarnation = previous.as_ref().map_or(0, |previous| previous.incarnation + 1);
        let container =
            Container::start(self.shared, registry.notices.clone(), pod, config, incarnation)
                .await?;
        registry
            .state
            .lock()
            .runs
            .insert(key, [container.clone()].into_iter().chain(previous).collect());
        registry.on_start.get().inspect(|handler| handler(&container));
        Ok(container)
    }

    /// Returns the sandbox of a pod. After the loss of its node it is a new one.
    async fn find_or_create(&self, config: &PodConfig) -> io::Result<Arc<Pod>> {
        // Several containers of a pod start at the same time.
        let _turn = self.registry.creation.lock().await;
        let uid = accessors::uid(&config.object);
        let known = self.registry.state.lock().pods.get(uid).cloned();
        if let Some(pod) = known.filter(|pod| pod.process.is_alive()) {
            return Ok(pod);
        }
        let pod = Pod::create(&self.shared, &self.machine, config).await?;
        self.registry.state.lock().pods.insert(uid.to_owned(), pod.clone());
        Ok(pod)
    }

    /// Waits until a container may start.
    async fn await_turn(&self, name: &str) {
        let mut opens_at = self.registry.opens_at.subscribe();
        loop {
            let wait = opens_at.borrow_and_update().saturating_sub(self.shared.world.now());
            if wait.is_zero() {
                break;
            }
            let _ = timeout(wait.min(SLEEP_MAX), opens_at.changed()).await;
        }
        let hold = self.registry.state.lock().holds.get(name).copied();
        if let Some(wait) = hold.and_then(|time| time.checked_sub(self.shared.world.now())) {
            sleep(wait).await;
        }
    }
}

impl Engine for NodeEngine {
    fn has_program(&self, image: &str) -> bool {
        self.registry.state.lock().requested.insert(image.to_owned());
        self.shared.image(image).is_some()
    }

    fn write_volume(&self, pod: &str, volume: &str, files: &Files) {
        let (folder, version) = (volumes::of_pod(pod, volume), self.shared.next_number());
        if *self.registry.opens_at.borrow() == Duration::MAX {
            return self.registry.state.lock().unwritten.push((folder, version, files.clone()));
        }
        self.shared.write_volume(&folder, version, files);
        // A program can wait for the change.
        self.containers(pod).iter().for_each(|container| container.wake());
    }

    fn obstacle(&self, config: &ContainerConfig) -> Option<(&'static str, String)> {
        let obstacle = program::find_obstacle(&self.shared, config);
        obstacle.inspect(|(_, why)| container::warn_of_start(&self.shared, config, why))
    }

    fn start(
        &self,
        config: ContainerConfig,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>> {
        Box::pin(self.clone().start_container(config))
    }

    fn instances(&self, pod: &str, container: &str) -> Vec<Arc<dyn Instance>> {
        let state = self.registry.state.lock();
        let runs = state.runs.get(&(pod.to_owned(), container.to_owned()));
        runs.into_iter().flatten().map(|run| run.clone() as Arc<dyn Instance>).collect()
    }

    fn connect(&self, pod: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let pod = self.registry.state.lock().pods.get(pod).cloned();
        pod.ok_or(io::ErrorKind::ConnectionRefused)?.interface.connect(port)
    }

    fn remove_pod(&self, uid: &str) {
        self.containers(uid).iter().for_each(|container| container.kill());
        let Some(pod) = self.registry.state.lock().pods.remove(uid) else { return };
        self.shared.world.kill(&pod.process);
        self.shared.store.remove(volumes::pod_folder(uid));
    }

    fn refuse(&self, why: String) {
        (self.shared.on_failure)(why);
    }
}
