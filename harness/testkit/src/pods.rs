//! The parts of a cluster that only one with real programs has.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_containers::{Notice, Runtime, Selector, api_certificate};
use harness_programs::Image;
use harness_sim::World;
use mini_apiserver::cluster::Description;
use mini_apiserver::tls::Acceptor;
use tokio::sync::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::cluster::CONTROL_PLANE;
use crate::search::GATEWAY;

/// The port of the gateway that pods take for the apiserver.
pub(crate) const APISERVER_PORT: u16 = 6443;

/// The process that routes Services for the containers. It shares their runtime.
pub(crate) const PROXY: &str = "kube-proxy";

/// What runs for the images of a cluster.
pub(crate) type Images = Vec<(Selector, Arc<Image>)>;

/// The container runtime of a cluster, and the certificate with which its pods see the apiserver.
pub(crate) struct Pods {
    pub runtime: Runtime,
    pub notices: Mutex<UnboundedReceiver<Notice>>,
    pub acceptor: Acceptor,
}

impl Pods {
    /// Adds them to a cluster that is about to start. No container starts before [`Runtime::open_at`].
    pub fn new(world: World, images: Images, cluster: &mut Description) -> Result<Self, String> {
        let (runtime, notices) = Runtime::new(world, images)?;
        let (apiserver, services) = (cluster.address, runtime.clone());
        runtime.open_at(Duration::MAX);
        runtime.redirect(apiserver, SocketAddr::new(world.ip(GATEWAY), APISERVER_PORT));
        world.start(CONTROL_PLANE, PROXY, move |env| async move {
            services.follow_services(env, apiserver).await;
            Ok(())
        });
        let service =
            std::net::Ipv4Addr::from(cluster.settings.service_range.first().to_bits() + 1);
        let (acceptor, root) = api_certificate(&[service.into(), apiserver.ip()])?;
        cluster.root_certificate = Some(root);
        Ok(Pods { runtime, notices: notices.into(), acceptor })
    }
}
