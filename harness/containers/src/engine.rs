//! The runtime as the kubelet of one node sees it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Stream;
use harness_env::host::BoxFuture;
use mini_apiserver::kubelet::engine::{ContainerConfig, Engine, Files, Instance};
use tokio::time::{sleep, timeout};

use crate::container::{self, Container};
use crate::pod::Pod;
use crate::runtime::{Notice, Shared};
use crate::volumes;

/// The longest sleep for a time that can be endless.
const SLEEP_MAX: Duration = Duration::from_secs(24 * 3600);

pub(crate) struct NodeEngine {
    pub shared: Arc<Shared>,
    pub machine: String,
}

impl NodeEngine {
    fn containers(&self, pod: &str) -> Vec<Arc<Container>> {
        let state = self.shared.state.lock();
        let runs = state.runs.range((pod.to_owned(), String::new())..);
        runs.take_while(|((uid, _), _)| uid == pod).flat_map(|(_, runs)| runs.clone()).collect()
    }
}

impl Engine for NodeEngine {
    fn has_program(&self, image: &str) -> bool {
        self.shared.state.lock().requested.insert(image.to_owned());
        self.shared.image(image).is_some()
    }

    fn write_volume(&self, pod: &str, volume: &str, files: &Files) {
        let (store, folder) = (&self.shared.store, volumes::of_pod(pod, volume));
        if let Err(error) = volumes::replace(store, &folder, self.shared.next_number(), files) {
            self.refuse(format!("cannot write the volume {volume}: {error}"));
        }
        // A program can wait for the change.
        self.containers(pod).iter().for_each(|container| container.wake());
    }

    fn start(
        &self,
        config: ContainerConfig,
    ) -> BoxFuture<'static, Result<Arc<dyn Instance>, String>> {
        let (shared, machine) = (self.shared.clone(), self.machine.clone());
        Box::pin(async move {
            await_turn(&shared, &container::name_of(&config)).await;
            let pod = match Pod::find_or_create(&shared, &machine, &config.pod).await {
                Ok(pod) => pod,
                Err(error) => {
                    shared.fail(format!("cannot write the files of a pod: {error}")).await
                }
            };
            Ok(Container::start(shared, pod, config).await? as Arc<dyn Instance>)
        })
    }

    fn instances(&self, pod: &str, container: &str) -> Vec<Arc<dyn Instance>> {
        let state = self.shared.state.lock();
        let runs = state.runs.get(&(pod.to_owned(), container.to_owned()));
        runs.into_iter().flatten().map(|run| run.clone() as Arc<dyn Instance>).collect()
    }

    fn connect(&self, pod: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let pod = self.shared.state.lock().pods.get(pod).cloned();
        pod.ok_or(io::ErrorKind::ConnectionRefused)?.interface.connect(port)
    }

    fn remove_pod(&self, uid: &str) {
        self.containers(uid).iter().for_each(|container| container.kill());
        let Some(pod) = self.shared.state.lock().pods.remove(uid) else { return };
        self.shared.world.kill(&pod.process);
        self.shared.store.remove(volumes::pod_folder(uid));
    }

    fn refuse(&self, why: String) {
        self.shared.notify(Notice::Failure(why));
    }
}

/// Waits until a container may start.
async fn await_turn(shared: &Shared, name: &str) {
    let mut opens_at = shared.opens_at.subscribe();
    loop {
        let wait = opens_at.borrow_and_update().saturating_sub(shared.world.now());
        if wait.is_zero() {
            break;
        }
        let _ = timeout(wait.min(SLEEP_MAX), opens_at.changed()).await;
    }
    let hold = shared.state.lock().holds.get(name).copied();
    if let Some(wait) = hold.and_then(|time| time.checked_sub(shared.world.now())) {
        sleep(wait).await;
    }
}
