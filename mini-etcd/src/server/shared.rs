//! The state that the tasks of a member share, and the way to propose a request and get its result.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anatomy_proto::etcdserverpb::{InternalRaftRequest, RequestHeader};
use anatomy_proto::raftpb::{ConfChange, ConfChangeType};
use harness_env::{Lock, WallTime};
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::apply::Outcome;
use super::config::Config;
use super::counters::Metrics;
use super::database_size::Database;
use super::entry;
use super::input::Input;
use super::membership::ChangeContext;
use super::peer::Transport;
use super::peer::pending::PendingRequests;
use super::rpc_error::RpcError;
use super::signal::Signal;
use super::state::State;
use super::subscriptions::Subscriptions;
use super::tick_monitor::TickMonitor;
use crate::raft::{MemStorage, NONE};

/// The leader, as known to this member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Leader {
    /// The leader, or [`NONE`].
    pub id: u64,
    /// Raft's term.
    pub term: u64,
    /// The number of leader changes.
    pub elected: u64,
    /// The time of the last leader change that this member recorded.
    pub since: Instant,
}

/// The progress of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Progress {
    pub commit: u64,
    pub applied: u64,
}

/// The shared state of a member.
pub(crate) struct Shared {
    pub id: u64,
    pub config: Config,
    state: Lock<State>,
    /// The keys that watch streams wait for.
    pub subscriptions: Subscriptions,
    pub progress: Signal<Progress>,
    pub leader: Signal<Leader>,
    pub tick_monitor: TickMonitor,
    /// Whether leases can expire on this member.
    pub leases: Signal<bool>,
    /// Whether the member is part of the cluster and has published its attributes.
    pub ready: Signal<bool>,
    pub stopping: Signal<bool>,
    /// Whether the member was removed from the cluster.
    pub removed: Signal<bool>,
    /// Another handle to the node's log, for reading.
    pub log: MemStorage,
    pub inputs: mpsc::Sender<Input>,
    pub reads: mpsc::Sender<oneshot::Sender<Result<(), RpcError>>>,
    pub transport: Transport,
    pub pending_requests: PendingRequests,
    pub database: Database,
    pub metrics: Metrics,
    waiters: Lock<BTreeMap<u64, oneshot::Sender<Outcome>>>,
    ids: Ids,
}

/// The input queues of the tasks.
pub(crate) struct Channels {
    pub inputs: mpsc::Sender<Input>,
    pub reads: mpsc::Sender<oneshot::Sender<Result<(), RpcError>>>,
}

/// Creates ids that are unique across members and restarts: the member, the start time in
/// milliseconds, and a counter (etcd pkg/idutil).
struct Ids {
    prefix: u64,
    count: AtomicU64,
}

impl Ids {
    fn new(member: u64, started: WallTime) -> Self {
        let millis = (started.0 / 1_000_000) as u64 & ((1 << 40) - 1);
        Ids { prefix: member << 48, count: AtomicU64::new(millis << 8) }
    }

    fn next(&self) -> u64 {
        let count = self.count.fetch_add(1, Ordering::Relaxed) + 1;
        self.prefix | (count & ((1 << 48) - 1))
    }
}

impl Shared {
    pub fn new(
        id: u64,
        config: Config,
        state: State,
        transport: Transport,
        channels: Channels,
        log: MemStorage,
        started: WallTime,
    ) -> Self {
        let leader = Leader { id: NONE, term: 0, elected: 0, since: Instant::now() };
        Shared {
            id,
            tick_monitor: TickMonitor::new(Instant::now(), config.heartbeat),
            config,
            subscriptions: Subscriptions::default(),
            state: Lock::new(state),
            progress: Signal::new(Progress::default()),
            leader: Signal::new(leader),
            leases: Signal::new(false),
            ready: Signal::new(false),
            stopping: Signal::new(false),
            removed: Signal::new(false),
            log,
            inputs: channels.inputs,
            reads: channels.reads,
            transport,
            pending_requests: PendingRequests::default(),
            database: Database::default(),
            metrics: Metrics::default(),
            waiters: Lock::default(),
            ids: Ids::new(id, started),
        }
    }

    /// Locks the replicated state. The lock must not be held across an await.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub fn is_leader(&self) -> bool {
        self.leader.get().id == self.id
    }

    pub fn next_id(&self) -> u64 {
        self.ids.next()
    }

    /// Proposes a request and waits for its result, up to etcd's timeout.
    pub async fn propose(&self, mut request: InternalRaftRequest) -> Outcome {
        let id = self.next_id();
        request.header = Some(RequestHeader { id, ..RequestHeader::default() });
        let data = entry::encode(&request, self.config.max_request_bytes)?;
        self.outcome(id, Input::Propose { id, data }, true).await
    }

    /// Proposes a decision of this member as leader of `term`, if it still leads.
    pub async fn propose_in_term(&self, term: u64, mut request: InternalRaftRequest) {
        let id = self.next_id();
        request.header = Some(RequestHeader { id, ..RequestHeader::default() });
        let data = request.encode_to_vec().into();
        drop(self.inputs.send(Input::ProposeInTerm { term, data }).await);
    }

    /// Proposes a membership change and waits for its result. etcd 3.1–3.4 has no timeout here
    /// except the caller's deadline, so a change that Raft drops hangs. Here it fails after the
    /// request timeout, with the same error.
    pub async fn configure(&self, kind: ConfChangeType, node: u64, to: ChangeContext) -> Outcome {
        let id = self.next_id();
        let context = to.encode_to_vec().into();
        let change = ConfChange { id, r#type: kind.into(), node_id: node, context };
        self.outcome(id, Input::Configure { id, change }, false).await
    }

    async fn outcome(&self, id: u64, input: Input, explain: bool) -> Outcome {
        let started = Instant::now();
        let (sender, receiver) = oneshot::channel();
        self.waiters().insert(id, sender);
        let _remove = RemoveWaiter { shared: self, id };
        if self.inputs.send(input).await.is_err() {
            return Err(RpcError::Stopped);
        }
        let failed = match timeout(self.config.request_timeout(), receiver).await {
            Ok(Ok(outcome)) => return outcome,
            Ok(Err(_)) => RpcError::Stopped,
            Err(_) if explain => self.explain_timeout(started),
            Err(_) => RpcError::Timeout,
        };
        self.metrics.proposals_failed.add(1);
        Err(failed)
    }

    fn waiters(&self) -> MutexGuard<'_, BTreeMap<u64, oneshot::Sender<Outcome>>> {
        self.waiters.lock()
    }

    /// Returns the number of requests that wait for their result.
    pub fn pending(&self) -> usize {
        self.waiters().len()
    }

    /// Whether a caller still waits for the request.
    pub fn is_awaited(&self, id: u64) -> bool {
        self.waiters().contains_key(&id)
    }

    /// Sends a result to the waiting caller.
    pub fn resolve(&self, id: u64, outcome: Outcome) {
        if let Some(waiter) = self.waiters().remove(&id) {
            drop(waiter.send(outcome));
        }
    }

    /// Selects the timeout error that etcd returns (etcd 3.2 etcdserver/server.go
    /// `parseProposeCtxErr`).
    fn explain_timeout(&self, started: Instant) -> RpcError {
        let leader = self.leader.get();
        let lost = leader.since.checked_sub(2 * self.config.election);
        if started < leader.since && lost.is_none_or(|lost| started > lost) {
            return RpcError::TimeoutLeaderFailed;
        }
        let connected = match leader.id {
            NONE => true,
            id if id == self.id => {
                let (connected, all) = self.connected_since(started);
                connected > all / 2
            }
            id => self.transport.active_since(id).is_some_and(|since| since < started),
        };
        if connected { RpcError::Timeout } else { RpcError::TimeoutConnectionLost }
    }

    /// Returns how many voters have been connected since `since`, including this one, and the
    /// number of all voters.
    pub fn connected_since(&self, since: Instant) -> (usize, usize) {
        let members: Vec<u64> = self.state().membership.voters().map(|member| member.id).collect();
        let connected = members.iter().filter(|id| {
            **id == self.id || self.transport.active_since(**id).is_some_and(|at| at < since)
        });
        (connected.count(), members.len())
    }

    /// Waits until this member has applied all entries that were committed before the call.
    pub async fn linearize(&self) -> Result<(), RpcError> {
        let (sender, receiver) = oneshot::channel();
        if self.reads.send(sender).await.is_err() {
            return Err(RpcError::Stopped);
        }
        receiver.await.unwrap_or(Err(RpcError::Stopped))
    }

    /// Transfers the leadership to `to` and waits until the transfer is complete.
    pub async fn transfer_leader(&self, to: u64, within: Duration) -> Result<(), RpcError> {
        if self.inputs.send(Input::Transfer(to)).await.is_err() {
            return Err(RpcError::Stopped);
        }
        let done = timeout(within, self.leader.wait(|leader| leader.id == to)).await;
        done.map(drop).map_err(|_| RpcError::TimeoutTransfer)
    }
}

/// Removes the waiter of a request when its caller stops waiting.
struct RemoveWaiter<'a> {
    shared: &'a Shared,
    id: u64,
}

impl Drop for RemoveWaiter<'_> {
    fn drop(&mut self) {
        self.shared.waiters().remove(&self.id);
    }
}
