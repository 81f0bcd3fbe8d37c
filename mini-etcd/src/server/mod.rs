//! A member: one future that replicates a log and serves clients from the resulting state.
//!
//! ```text
//!  client ──gRPC──> grpc ──propose──> node ──> Raft core, log on disk, peer connections
//!                    ^  ^               │ applies
//!        reads/watch │  └───outcome─────┤
//!                    └──── state <──────┘
//! ```
//! One loop ([`node`]) owns Raft and the disk. All other parts are tasks that share the state, and
//! they stop when the future returned by [`run`] is dropped.

pub mod apply;
pub(crate) mod apply_kv;
pub(crate) mod apply_txn;
mod backup;
mod bootstrap;
mod compactor;
pub mod config;
mod counters;
mod database;
mod database_size;
pub(crate) mod endpoint;
pub mod entry;
pub(crate) mod error;
mod expiry;
mod grpc;
mod input;
pub mod membership;
mod metrics;
mod node;
pub mod observer;
mod peer;
mod quota;
mod reads;
mod reconfigure;
mod restored;
pub(crate) mod rpc_error;
mod shared;
mod signal;
mod slots;
pub mod state;
mod stop;
mod subscriptions;
mod tick_monitor;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use harness_env::host::BoxFuture;
use harness_env::{Env, Listener};
use tokio::sync::mpsc;

pub use config::{Config, Costs, InitialState};
pub use error::Error;
pub use grpc::embedded::{Embedded, EmbeddedWatch};
pub use restored::restore_backup;
pub use rpc_error::RpcError;

use crate::storage::{Directory, unsynced};
use endpoint::Endpoint;
use grpc::embedded::Entrance;
use grpc::serve::{Offer, Port};
use node::{Growth, Load, Node};
use peer::admission::Admission;
use shared::{Channels, Shared};
use slots::Slots;

/// The size of the node's input queue (etcd 3.2 rafthttp `recvBufSize`).
const INPUTS: usize = 4096;
/// A removed member runs on for this long, so that the others also learn of its removal (etcd 3.2
/// etcdserver/server.go `stopWithDelay`).
const FAREWELL: Duration = Duration::from_secs(1);

/// Runs a member until `stop` resolves and it has stopped as its release does, or until it is
/// removed from the cluster.
///
/// ```no_run
/// use harness_env::real::Machine;
/// use mini_etcd::Profile;
/// use mini_etcd::server::{Config, run};
///
/// # async fn example() -> Result<(), mini_etcd::server::Error> {
/// let (client, peer) = (([127, 0, 0, 1], 2379).into(), ([127, 0, 0, 1], 2380).into());
/// let config = Config::new("default", client, peer, Profile::V3_2_9);
/// run(Machine::new("etcd", ".").env(), config, std::future::pending()).await
/// # }
/// ```
///
/// # Errors
/// If another member uses its data directory, it cannot listen, its disk fails, or there is no
/// cluster for it.
pub fn run<'a>(
    env: Env,
    config: Config,
    stop: impl Future<Output = ()> + Send + 'a,
) -> BoxFuture<'a, Result<(), Error>> {
    run_boxed(env, config, None, Box::pin(stop))
}

/// Returns the future of [`run`], and a handle through which this process calls the member directly.
pub fn embed<'a>(
    env: Env,
    config: Config,
    stop: impl Future<Output = ()> + Send + 'a,
) -> (BoxFuture<'a, Result<(), Error>>, Embedded) {
    let (entrance, embedded) = Entrance::new();
    (run_boxed(env, config, Some(entrance), Box::pin(stop)), embedded)
}

/// Not generic, so that other crates do not compile the member again.
fn run_boxed(
    env: Env,
    config: Config,
    entrance: Option<Entrance>,
    stop: BoxFuture<'_, ()>,
) -> BoxFuture<'_, Result<(), Error>> {
    Box::pin(run_until(env, config, entrance, stop))
}

async fn run_until(
    env: Env,
    config: Config,
    entrance: Option<Entrance>,
    mut stop: BoxFuture<'_, ()>,
) -> Result<(), Error> {
    let name = config.name.clone();
    // Listen on the client port now, but accept connections only when the member is ready: until
    // then the kernel accepts them without a response (as etcd's `startClientListeners` before
    // `ReadyNotify`).
    let peers = listen(&env, endpoints(&config.peer_addrs, &config.program.peer_sockets)).await;
    let ports = listen_for_clients(&env, &config).await;
    let disk = if config.unsafe_no_fsync { unsynced::disk(env.disk()) } else { env.disk() };
    // If the same member runs twice, its directory explains that better than its ports.
    let directory = Directory::lock(disk, &config.data_dir).await?;
    let (peers, ports) = (peers?, ports?);
    let started = tokio::select! {
        biased;
        () = &mut stop => return Ok(()),
        started = bootstrap::start(&env, &config, directory) => started?,
    };
    let tasks = env.tasks();
    let (inputs, inputs_in) = mpsc::channel(INPUTS);
    let (reads, reads_in) = mpsc::channel(INPUTS);
    let (read_states, read_states_in) = mpsc::unbounded_channel();
    let known = &started.known.members;
    // Members that had published their names when this one joined.
    let participants: BTreeSet<u64> =
        known.keys().copied().filter(|id| started.known.has_started(*id)).collect();
    let is_admitted = !started.is_new || known.is_empty();
    let transport = peer::Transport::new(
        env.clone(),
        peer::dial::Local {
            id: started.id,
            cluster: started.state.membership.id,
            version: config.profile.version().to_owned(),
            url: config.own_endpoint().url(),
            dial_timeout: config.peer_dial_timeout(),
            inputs: inputs.clone(),
            admission: Arc::new(Admission::new(is_admitted, participants)),
        },
    );
    for (id, member) in known {
        if let Some(addr) = Endpoint::of_peer(member) {
            transport.add(*id, addr);
        }
    }
    let stored = started.state.store.bytes();
    let channels = Channels { inputs, reads };
    let (id, state, log) = (started.id, started.state, started.log.clone());
    let shared = Arc::new(Shared::new(id, config, state, transport, channels, log, env.wall()));
    let node = Node {
        raft: started.raft,
        log: started.log,
        storage: started.storage,
        shared: shared.clone(),
        inputs: inputs_in,
        read_states,
        members: started.members,
        snapshot: started.applied,
        saved: shared.state().store.extent(),
        growth: Growth::after(stored),
        draft: None,
        writing: None,
        applied: started.applied,
        blocked: VecDeque::new(),
        raising_alarm: false,
        load: Load::of(&env, &shared.config),
    };
    let (client_slots, peer_slots) = Slots::divide(env.descriptors_max());
    for listener in peers {
        tasks.spawn(peer::accept::run(shared.clone(), listener, peer_slots.clone(), env.tasks()));
    }
    tasks.spawn(reads::run(shared.clone(), reads_in, read_states_in));
    tasks.spawn(expiry::run(shared.clone()));
    tasks.spawn(publish(shared.clone()));
    tasks.spawn(compactor::run(shared.clone()));
    if let Some(entrance) = entrance {
        tasks.spawn(entrance.serve(env.clone(), shared.clone()));
    }
    let served = Arc::new(env.tasks());
    for port in ports {
        let (env, slots) = (env.clone(), client_slots.clone());
        tasks.spawn(grpc::serve::run(env, shared.clone(), port, slots, served.clone()));
    }

    let end = async {
        tokio::select! {
            biased;
            () = shared.transport.admission().refused() => Err(Error::Bootstrapped { id }),
            () = removed(&shared) => Ok(()),
            () = async {
                stop.await;
                stop::stop(&shared, grpc::serve::drained(&served)).await;
            } => Ok(()),
            never = shared.subscriptions.wake_backlog() => match never {},
        }
    };
    // Each message for the node wakes this task. `FuturesUnordered` polls `end` only if `end` was woken.
    let mut end = FuturesUnordered::from_iter([end]);
    tokio::select! {
        biased;
        error = node.run() => return Err(error),
        Some(result) = end.next() => result?,
    }
    tracing::info!(kind = "etcd.stopped", member = %name, "etcd member {name} stopped");
    Ok(())
}

fn endpoints(addrs: &[SocketAddr], sockets: &[PathBuf]) -> Vec<Endpoint> {
    let sockets = sockets.iter().cloned().map(Endpoint::Unix);
    addrs.iter().copied().map(Endpoint::Tcp).chain(sockets).collect()
}

async fn listen(env: &Env, endpoints: Vec<Endpoint>) -> Result<Vec<Box<dyn Listener>>, Error> {
    let mut listeners = Vec::new();
    for endpoint in endpoints {
        listeners.push(endpoint.listen(env).await?);
    }
    Ok(listeners)
}

async fn listen_for_clients(env: &Env, config: &Config) -> Result<Vec<Port>, Error> {
    let program = &config.program;
    let offer = if program.pages.is_empty() { Offer::All } else { Offer::Calls };
    let secure = config.secure_port.as_ref();
    let mut ports = Vec::new();
    for (endpoints, offer, tls) in [
        (endpoints(&config.client_addrs, &program.client_sockets), offer, None),
        (
            Vec::from_iter(secure.map(|it| Endpoint::Tcp(it.addr))),
            offer,
            secure.map(|it| &it.handshake),
        ),
        (program.pages.clone(), Offer::Pages, None),
        (program.metrics.clone(), Offer::Metrics, None),
    ] {
        let port = |listener| Port { listener, offer, tls: tls.cloned() };
        ports.extend(listen(env, endpoints).await?.into_iter().map(port));
    }
    Ok(ports)
}

async fn removed(shared: &Shared) {
    shared.removed.wait(|removed| removed).await;
    tokio::time::sleep(FAREWELL).await;
}

/// Publishes this member's name and client addresses, with retries; then the member is ready.
async fn publish(shared: Arc<Shared>) {
    let config = &shared.config;
    let urls = config.advertise_clients.iter().copied().map(config::url);
    let urls: Vec<String> = urls.chain(config.program.client_urls.iter().cloned()).collect();
    loop {
        let v2 = Some(apply::attributes(shared.id, &config.name, &urls));
        let request = InternalRaftRequest { v2, ..InternalRaftRequest::default() };
        match shared.propose(request).await {
            Ok(_) => break,
            Err(error) => tracing::debug!(
                kind = "etcd.publish.failed",
                member = %config.name,
                %error,
                "could not publish to the cluster"
            ),
        }
    }
    shared.ready.set(true);
    let (name, version) = (&config.name, config.profile.version());
    if config.program.logs_readiness {
        tracing::info!(kind = "etcd.serving", "ready to serve client requests");
    }
    match config.stream_limit(config.secure_port.is_some()) {
        Some(limit) => tracing::info!(
            kind = "etcd.ready", member = %name, version, stream_limit = limit,
            "etcd member {name} ({version}) serves clients with a limit of {limit} streams"
        ),
        None => tracing::info!(
            kind = "etcd.ready", member = %name, version,
            "etcd member {name} ({version}) serves clients"
        ),
    }
}
