//! The containers of all nodes of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::World;
use harness_vtime::{Network, Store};
use mini_apiserver::kubelet::engine::Engine;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use crate::container::Container;
use crate::engine::NodeEngine;
use crate::image::{Image, Selector};
use crate::pod::Pod;
use crate::services::Services;

/// Something that has happened to the containers of a run.
pub enum Notice {
    /// A container has written a line at this time.
    Line(Arc<Container>, Duration, String),
    /// Its program has ended at this time, and the kubelet had not asked for that.
    Exited(Arc<Container>, Duration, harness_vtime::Exit),
    /// A sentence on something that differs from a real cluster.
    Warning(String),
    /// A sentence on why the run cannot go on.
    Failure(String),
}

/// The container runtime of a simulated cluster. Clones are the same runtime.
#[derive(Clone)]
pub struct Runtime(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub world: World,
    pub store: Arc<Store>,
    pub network: Network,
    pub services: Arc<Services>,
    pub notices: UnboundedSender<Notice>,
    /// The first that matches counts.
    images: Vec<(Selector, Arc<Image>)>,
    /// The time before which no container starts.
    pub opens_at: watch::Sender<Duration>,
    /// Is held while a sandbox is created.
    pub creation: tokio::sync::Mutex<()>,
    pub state: Lock<State>,
    pub on_start: OnceLock<StartHandler>,
}

type StartHandler = Box<dyn Fn(&Container) + Send + Sync>;

#[derive(Default)]
pub(crate) struct State {
    /// By their uid.
    pub pods: BTreeMap<String, Arc<Pod>>,
    /// The latest two runs of each container, by the uid of its pod and its name.
    pub runs: BTreeMap<(String, String), Vec<Arc<Container>>>,
    /// The time before which a container does not start again, by [`Container::name`].
    pub holds: BTreeMap<String, Duration>,
    /// The images that the kubelets have asked for.
    pub requested: BTreeSet<String>,
    /// The last number in the name of a folder of the store.
    pub folders: u64,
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
        let services = Arc::new(Services::new(world, selectors, notices.clone()));
        let shared = Shared {
            world,
            store: Arc::new(Store::new().map_err(|error| error.to_string())?),
            network: Network::new(services.clone()),
            services,
            notices,
            images,
            opens_at: watch::Sender::new(Duration::ZERO),
            creation: Default::default(),
            state: Lock::default(),
            on_start: OnceLock::new(),
        };
        Ok((Runtime(Arc::new(shared)), receiver))
    }

    /// Returns the engine for the kubelet of a machine, which has to have the addresses of its pods.
    pub fn engine(&self, machine: &str) -> Arc<dyn Engine> {
        Arc::new(NodeEngine { shared: self.0.clone(), machine: machine.to_owned() })
    }

    /// Follows the Services of a cluster, as its name server and the proxies of its nodes do, until it is dropped.
    pub async fn follow_services(self, env: Env, apiserver: SocketAddr) {
        self.0.services.follow(env, apiserver).await;
    }

    /// Passes the connections of pods to `from` on to `to`.
    pub fn redirect(&self, from: SocketAddr, to: SocketAddr) {
        self.0.services.redirect(from, to);
    }

    /// Lets pods reach `server` at a port of the host `name`, which is outside of the cluster.
    pub fn add_host(&self, name: &str, port: u16, server: SocketAddr) {
        self.0.services.add_host(name, port, server);
    }

    /// Calls `handler` for each container that has started. Only the first handler counts.
    #[doc(hidden)]
    pub fn on_start(&self, handler: impl Fn(&Container) + Send + Sync + 'static) {
        self.0.on_start.get_or_init(|| Box::new(handler));
    }

    /// Lets no container start before `time`.
    pub fn open_at(&self, time: Duration) {
        self.0.opens_at.send_replace(time);
    }

    /// Does not let the container with this [`Container::name`] start again before `time`.
    pub fn hold(&self, name: &str, time: Duration) {
        self.0.state.lock().holds.insert(name.to_owned(), time);
    }

    /// Returns the container whose connection a simulated server has accepted from `peer`.
    pub fn container_at(&self, peer: SocketAddr) -> Option<Arc<Container>> {
        let (sender, state) = (self.0.network.sender(peer)?, self.0.state.lock());
        state.runs.values().flatten().find(|it| it.is_sender(sender)).cloned()
    }

    /// Returns the container with this [`Container::name`], if it runs.
    pub fn running(&self, name: &str) -> Option<Arc<Container>> {
        let state = self.0.state.lock();
        state.runs.values().flatten().find(|it| it.name == name && it.process().is_alive()).cloned()
    }

    /// Returns when a program wrote the latest bytes of that connection.
    pub fn sent(&self, peer: SocketAddr) -> Option<Duration> {
        self.0.network.sent(peer).map(|at| self.0.world.now().saturating_sub(at.elapsed()))
    }

    /// Returns the selectors of the images that have programs.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.0.images.iter().map(|(selector, _)| selector)
    }

    /// Returns the images of all containers so far, with a program or without.
    pub fn requested_images(&self) -> BTreeSet<String> {
        self.0.state.lock().requested.clone()
    }

    /// Returns whether a process with this name holds the address of a pod.
    pub fn is_pod(process: &str) -> bool {
        process.starts_with(Pod::PREFIX)
    }
}

impl Shared {
    pub fn image(&self, reference: &str) -> Option<Arc<Image>> {
        let mut images = self.images.iter();
        images.find(|(selector, _)| selector.matches(reference)).map(|(_, image)| image.clone())
    }

    pub fn notify(&self, notice: Notice) {
        let _ = self.notices.send(notice);
    }

    /// Ends the run.
    pub async fn fail<T>(&self, why: impl ToString) -> T {
        self.notify(Notice::Failure(why.to_string()));
        std::future::pending().await
    }

    pub fn next_number(&self) -> u64 {
        let mut state = self.state.lock();
        state.folders += 1;
        state.folders
    }
}
