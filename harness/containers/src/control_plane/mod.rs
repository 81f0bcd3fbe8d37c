//! Runs kube-apiserver, kube-controller-manager and kube-scheduler, unchanged, as processes of simulated machines.
//!
//! Each program owns its sockets, so a fault can select it as it selects ours. Our kubelets, staff and gateway speak
//! plain HTTP, and the real apiserver speaks only TLS. Its process therefore also has a [`front`] at the port of our
//! apiserver, and an adapter for its calls to the [`kubelets`]. A cluster with the real volume controllers needs a
//! [`storage`] driver, which in ours is a part of those controllers.

mod binary;
mod flags;
mod front;
mod kubelets;
pub mod storage;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use harness_env::{Env, Tasks};
use harness_programs::{Spec, Supervisor};
use harness_sim::World;
use harness_vtime::{Directory, Error, Isolation, Network, Record};
use mini_apiserver::tls::{Acceptor, Authority, Connector, KeyPair};

pub use binary::{Binary, Component};
pub use flags::{Client, Server, client_flags};

/// The port of a real apiserver.
pub const SECURE_PORT: u16 = 8443;
/// The name in its certificate that its clients verify.
const SERVER_NAME: &str = "localhost";
/// The name in the certificate of the front.
const FRONT: &str = "front";

/// What the real programs of one run share.
pub struct Plane {
    /// The run.
    pub world: World,
    network: Network,
    authority: String,
    /// The certificate of the apiservers. Its key also signs the tokens of service accounts.
    pair: KeyPair,
    connector: Connector,
    acceptor: Acceptor,
}

/// The part that a program plays.
#[derive(Clone, Debug)]
pub enum Role {
    /// The apiserver.
    Server(Server),
    /// A controller-manager or a scheduler.
    Client(Client),
}

struct Addresses;

impl Directory for Addresses {
    fn resolve(&self, _: &str) -> Vec<Record> {
        Vec::new()
    }

    fn route(&self, from: Ipv4Addr, to: SocketAddr) -> Option<SocketAddr> {
        let is_kubelet = to.port() == mini_apiserver::kubelet::server::PORT;
        Some(if is_kubelet { (from, kubelets::PORT).into() } else { to })
    }

    fn has_shared_addresses(&self) -> bool {
        true
    }
}

impl Plane {
    /// Makes the keys of a run. Call it inside the simulation, so that they depend only on the seed.
    pub fn new(world: World) -> Arc<Self> {
        let make = || -> Result<Self, mini_apiserver::tls::Error> {
            let authority = Authority::new("control-plane-ca")?;
            let (pair, front) = (authority.server(&[SERVER_NAME])?, authority.client(FRONT, None)?);
            let authority = authority.certificate().to_owned();
            Ok(Plane {
                world,
                network: Network::new(Arc::new(Addresses)),
                connector: Connector::new(authority.as_bytes())?.with_certificate(&front)?,
                acceptor: Acceptor::new(&pair)?,
                authority,
                pair,
            })
        };
        Arc::new(make().expect("a run has random numbers, and the names are valid"))
    }

    /// Starts a program for the process of `env`, which has to drive it. The tasks serve its plain ports.
    ///
    /// # Errors
    /// It cannot run in virtual time.
    pub fn spawn(
        &self,
        env: &Env,
        binary: &Binary,
        role: &Role,
    ) -> Result<(Supervisor, Tasks), Error> {
        let (own, files) = match role {
            Role::Server(server) => self.server_flags(env.ip(), server),
            Role::Client(client) => self.client_flags(binary.component, client),
        };
        let flags = own.into_iter().chain(binary.flags.iter().cloned());
        let words = [binary.path.clone().into_os_string()].into_iter().chain(flags.map(Into::into));
        let mut launch = Spec::new(words).launch(&Isolation::Namespaces)?;
        launch.own_address().hostname(&env.identity().machine).directory("/");
        launch.seed(env.rng(&format!("program at {:?}", self.world.now())).bits());
        files.into_iter().for_each(|(name, content)| _ = launch.file(name, content));
        let mut supervisor = Supervisor::start(self.world, launch)?;
        let (interface, tasks) = (self.network.attach(env), env.tasks());
        supervisor.child.join(&interface);
        if let Role::Server(server) = role {
            let front = Arc::new(front::Front {
                env: env.clone(),
                executor: tasks.executor(),
                interface,
                connector: self.connector.clone(),
                connections: Default::default(),
            });
            tasks.spawn(kubelets::serve(env.clone(), front.clone(), self.acceptor.clone()));
            tasks.spawn(front.serve(server.plain_port));
        }
        Ok((supervisor, tasks))
    }
}
