//! Starts a cluster in one process.
//!
//! Its programs are those that run in the simulator. They reach each other through memory; only the
//! apiserver listens on a port of the system. The apiserver starts when its release is known to fit
//! the data in etcd.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use harness_env::host::BoxFuture;
use harness_env::local::LocalNet;
use harness_env::{Listener, Stream};
use mini_etcd::{Profile, server};

use super::apiserver::{self, SecurePort};
use super::description::Description;
use super::stored::{self, Choice};
use crate::Version;

/// The address of the control plane's own machine in its network.
const MASTER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
/// The time after which an idle connection is closed. Kubernetes does so after 90 s, like its clients. This
/// server waits longer, because in HTTP/1.1 a request can meet the end of its connection.
const IDLE_TIME: Duration = Duration::from_mins(3);
/// The number of writes between two snapshots of the embedded etcd, which holds them in memory.
const SNAPSHOT_COUNT: u64 = 2_000;

/// A cluster in one process.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Local {
    /// The cluster.
    pub cluster: Description,
    /// The directory of the cluster's own etcd member; `None` keeps its data in memory.
    pub data_dir: Option<PathBuf>,
    /// Whether the release of the stored data replaces that of `cluster`. Otherwise the two must fit.
    pub follows_data: bool,
    /// Whether the apiserver of 1.35 calls the cluster's own etcd member without gRPC. Earlier releases
    /// never do, because they model the connections of their etcd clients.
    pub calls_etcd_directly: bool,
}

/// Why a cluster stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The embedded etcd failed.
    #[error("etcd: {0}")]
    Etcd(#[from] server::Error),
    /// The data in etcd cannot be served.
    #[error(transparent)]
    Stored(#[from] stored::Error),
    /// The apiserver failed.
    #[error(transparent)]
    Apiserver(#[from] apiserver::Error),
    /// A release before 1.35 got a port with TLS.
    #[error("TLS is not supported for Kubernetes {0}")]
    NoTls(Version),
    /// Another program failed.
    #[error("{0}")]
    Program(String),
}

type Ports = (Option<Box<dyn Listener>>, Option<SecurePort>);
type Prepare<'a> = Box<dyn FnOnce(Choice, &mut Description) -> Result<(), String> + Send + 'a>;

impl Default for Local {
    fn default() -> Self {
        Local::new()
    }
}

impl Local {
    /// Returns a cluster as [`Description::new`] describes it, with its data in memory.
    pub fn new() -> Self {
        let at = |port| SocketAddr::new(MASTER, port);
        let mut member = server::Config::new("default", at(2379), at(2380), Profile::V3_4);
        member.data_dir = "etcd".into();
        // A single member has no followers that need old entries.
        (member.snapshot_count, member.catch_up_entries) = (SNAPSHOT_COUNT, 0);
        let mut cluster = Description::new(at(443)).etcd_member(member);
        cluster.apiserver.idle_time = Some(IDLE_TIME);
        Local { cluster, data_dir: None, follows_data: false, calls_etcd_directly: true }
    }

    /// Runs the cluster until `stop` resolves. Its apiserver serves plain HTTP on `listener`, whose
    /// clients are administrators.
    ///
    /// # Errors
    /// A program failed, or the data in etcd cannot be served.
    pub fn run<'a>(
        self,
        listener: Box<dyn Listener>,
        stop: impl Future<Output = ()> + Send + 'a,
    ) -> BoxFuture<'a, Result<(), Error>> {
        self.run_on(Some(listener), None, |_, _| Ok(()), stop)
    }

    /// As [`Local::run`], on a plain port, a port with TLS, or both. `prepare` learns the release before the
    /// apiserver starts, and can change the cluster except for its etcd.
    ///
    /// # Errors
    /// As [`Local::run`], and the error of `prepare`; also if a release before 1.35 gets a port with TLS.
    pub fn run_on<'a>(
        self,
        plain: Option<Box<dyn Listener>>,
        secure: Option<SecurePort>,
        prepare: impl FnOnce(Choice, &mut Description) -> Result<(), String> + Send + 'a,
        stop: impl Future<Output = ()> + Send + 'a,
    ) -> BoxFuture<'a, Result<(), Error>> {
        self.run_boxed((plain, secure), Box::new(prepare), Box::pin(stop))
    }

    /// Not generic, so that other crates do not compile the programs again.
    fn run_boxed<'a>(
        mut self,
        ports: Ports,
        prepare: Prepare<'a>,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let net = LocalNet::default();
            let disk = self.data_dir.as_ref().map(|_| PathBuf::from("."));
            let env = net.env("etcd", self.cluster.address.ip(), disk);
            let etcd: BoxFuture<'a, _> = match self.cluster.etcd.clone() {
                Some(mut member) => {
                    // The whole path, so that errors name it.
                    member.data_dir =
                        self.data_dir.clone().unwrap_or_default().join(member.data_dir);
                    let apiserver = &mut self.cluster.apiserver;
                    let is_direct =
                        self.calls_etcd_directly && apiserver.etcd == member.advertise_clients;
                    let (running, embedded) = server::embed(env, member, stop);
                    apiserver.etcd_settings.embedded = is_direct.then_some(embedded);
                    running
                }
                None => Box::pin(async {
                    stop.await;
                    Ok(())
                }),
            };
            tokio::select! {
            // etcd listens before its clients connect.
            biased;
            stopped = etcd => Ok(stopped?),
            stopped = self.run_on_etcd(&net, ports, prepare) => stopped,
            }
        })
    }

    async fn run_on_etcd(
        self,
        net: &LocalNet,
        (plain, secure): Ports,
        prepare: Prepare<'_>,
    ) -> Result<(), Error> {
        let master = self.cluster.address.ip();
        let env = net.env("apiserver", master, None);
        let wanted = (!self.follows_data).then_some(self.cluster.apiserver.version);
        let choice = stored::claim(&env, &self.cluster.apiserver.etcd, wanted).await?;
        if secure.is_some() && choice.release < Version::V1_35 {
            return Err(Error::NoTls(choice.release));
        }
        let mut cluster = self.cluster.release(choice.release);
        prepare(choice, &mut cluster).map_err(Error::Program)?;
        let inside = apiserver::listen(&env, cluster.address.port()).await?;
        let listener = match plain {
            Some(outside) => Box::new(Both { inside, outside }),
            None => inside,
        };
        let (config, settings) = (cluster.apiserver.clone(), cluster.apiserver_settings());
        let apiserver = apiserver::serve_and_compact(env, config, settings, listener, secure);
        let clients = cluster.clients().into_iter().map(|program| {
            let ip = program.node.map_or(master, |number| IpAddr::from([10, 0, 1, number]));
            program.run(net.env(program.name, ip, None))
        });
        let clients = try_join_all(clients);
        let apiserver = async { Ok(apiserver.await?) };
        let clients = async { clients.await.map_err(Error::Program) };
        tokio::try_join!(biased; apiserver, clients).map(drop)
    }
}

/// Accepts connections of two listeners.
struct Both {
    inside: Box<dyn Listener>,
    outside: Box<dyn Listener>,
}

#[async_trait]
impl Listener for Both {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        tokio::select! {
            accepted = self.inside.accept() => accepted,
            accepted = self.outside.accept() => accepted,
        }
    }

    fn local_addr(&self) -> SocketAddr {
        self.outside.local_addr()
    }
}
