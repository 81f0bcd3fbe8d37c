//! The containers of all nodes of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use harness_programs::Image;
use harness_sim::World;
use harness_vtime::{Network, Store};
use mini_apiserver::kubelet::engine::Engine;
use mini_apiserver::rest_client::accessors;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::container::{Container, Notice};
use crate::engine::{NodeEngine, Registry};
use crate::pod::Pod;
use crate::selector::Selector;
use crate::services::{Passage, Services};
use crate::shared::{Report, Shared};
use crate::volumes;

/// The container runtime of a simulated cluster. Clones are the same runtime.
#[derive(Clone)]
pub struct Runtime {
    shared: Arc<Shared>,
    registry: Arc<Registry>,
    services: Arc<Services>,
}

impl Runtime {
    /// Creates the runtime of a run, and the receiver of its notices.
    ///
    /// # Errors
    /// A sentence on the feature that the kernel withholds, with the remedy.
    pub fn new(
        world: World,
        images: Vec<(Selector, Arc<Image>)>,
    ) -> Result<(Self, UnboundedReceiver<Notice>), String> {
        let (notices, receiver) = unbounded_channel();
        let selectors = images.iter().map(|(selector, _)| selector.clone()).collect();
        let report = |notice: fn(String) -> Notice| -> Report {
            let notices = notices.clone();
            Arc::new(move |text| drop(notices.send(notice(text))))
        };
        let services = Arc::new(Services::new(world, selectors, report(Notice::Warning)));
        let shared = Arc::new(Shared {
            world,
            store: Arc::new(Store::new().map_err(|error| error.to_string())?),
            network: Network::new(services.clone()),
            images,
            on_warning: report(Notice::Warning),
            on_failure: report(Notice::Failure),
            folders: Default::default(),
            assertions: Default::default(),
        });
        Ok((Runtime { shared, registry: Arc::new(Registry::new(notices)), services }, receiver))
    }

    /// Returns the engine for the kubelet of a machine, which has to have the addresses of its pods.
    pub fn engine(&self, machine: &str) -> Arc<dyn Engine> {
        let (shared, registry) = (self.shared.clone(), self.registry.clone());
        Arc::new(NodeEngine { shared, registry, machine: machine.to_owned() })
    }

    /// Follows the Services of a cluster, as its name server and the proxies of its nodes do, until it is dropped.
    pub async fn follow_services(self, env: Env, apiserver: SocketAddr) {
        self.services.follow(env, apiserver).await;
    }

    /// Passes the connections of pods to `from` on to `to`.
    pub fn redirect(&self, from: SocketAddr, to: SocketAddr) {
        self.services.redirect(from, to);
    }

    /// Lets `router` decide on the connections from the address of a pod to another pod. Only the first router counts.
    pub fn route_with(
        &self,
        router: impl Fn(Ipv4Addr, SocketAddr) -> Option<Passage> + Send + Sync + 'static,
    ) {
        self.services.router.get_or_init(|| Box::new(router));
    }

    /// Lets pods reach `server` at a port of the host `name`, which is outside of the cluster.
    pub fn add_host(&self, name: &str, port: u16, server: SocketAddr) {
        self.services.add_host(name, port, server);
    }

    /// Calls `handler` for each container that has started. Only the first handler counts.
    pub fn on_start(&self, handler: impl Fn(&Container) + Send + Sync + 'static) {
        self.registry.on_start.get_or_init(|| Box::new(handler));
    }

    /// Lets no container start before `time`. After `Duration::MAX`, it writes no volume until the next call, so that a
    /// run without containers can fork.
    pub fn open_at(&self, time: Duration) {
        for (folder, version, files) in std::mem::take(&mut self.registry.state.lock().unwritten) {
            self.shared.write_volume(&folder, version, &files);
        }
        self.registry.opens_at.send_replace(time);
    }

    /// Does not let the container with this [`Container::name`] start again before `time`.
    pub fn hold(&self, name: &str, time: Duration) {
        self.registry.state.lock().holds.insert(name.to_owned(), time);
    }

    /// Returns the container whose connection a simulated server has accepted from `peer`.
    pub fn container_at(&self, peer: SocketAddr) -> Option<Arc<Container>> {
        let (sender, state) = (self.shared.network.sender(peer)?, self.registry.state.lock());
        state.runs.values().flatten().find(|it| it.is_sender(sender)).cloned()
    }

    /// Returns the container with this [`Container::name`], if it runs.
    pub fn running(&self, name: &str) -> Option<Arc<Container>> {
        let state = self.registry.state.lock();
        state.runs.values().flatten().find(|it| it.name == name && it.process().is_alive()).cloned()
    }

    /// Returns the containers that run.
    pub fn all_running(&self) -> Vec<Arc<Container>> {
        let state = self.registry.state.lock();
        state.runs.values().flatten().filter(|it| it.process().is_alive()).cloned().collect()
    }

    /// Returns the directories that hold volumes, each under a relative path that a user recognises.
    pub fn volumes(&self) -> BTreeMap<String, PathBuf> {
        let state = self.registry.state.lock();
        let pods = state.runs.values().flatten().map(|container| {
            let pod = container.pod();
            (format!("pods/{}", accessors::key(&pod)), volumes::of_pod(accessors::uid(&pod), ""))
        });
        let shared = [volumes::PERSISTENT, volumes::NODES].map(|it| (it.to_owned(), it.into()));
        let all = pods.chain(shared).map(|(name, path)| (name, self.shared.store.path(path)));
        all.filter(|(_, path)| path.exists()).collect()
    }

    /// Returns when a program wrote the latest bytes of that connection.
    pub fn sent(&self, peer: SocketAddr) -> Option<Duration> {
        self.shared
            .network
            .sent(peer)
            .map(|at| self.shared.world.now().saturating_sub(at.elapsed()))
    }

    /// Returns the assertions that the programs have reported so far.
    pub fn assertions(&self) -> crate::Assertions {
        self.shared.assertions.lock().clone()
    }

    /// Returns the selectors of the images that have programs.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.shared.images.iter().map(|(selector, _)| selector)
    }

    /// Returns the images of all containers so far, with a program or without.
    pub fn requested_images(&self) -> BTreeSet<String> {
        self.registry.state.lock().requested.clone()
    }

    /// Returns a selector that no container has met so far.
    pub fn find_unused(&self) -> Option<&Selector> {
        self.selectors().find(|it| !self.requested_images().iter().any(|image| it.matches(image)))
    }

    /// Returns whether a process with this name holds the address of a pod.
    pub fn is_pod(process: &str) -> bool {
        process.starts_with(Pod::PREFIX)
    }
}
