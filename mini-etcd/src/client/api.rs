//! The public client. Each call has the retry rules of clientv3 3.1.5.

use std::net::SocketAddr;
use std::sync::Arc;

use anatomy_proto::etcdserverpb as pb;
use harness_env::{Env, Task, Tasks};
use tonic::{Code, Status};

use super::Generation;
use super::addr_conn::MIN_CONNECT_TIMEOUT;
use super::bidi::Bidi;
use super::channel::{Failure, failure};
use super::conn::{self, Conn};
use super::dialler::{Dialler, Stage};
use super::error::Error;
use super::lease_stream;
use super::metrics::PoolState;
use super::options::Options;
use super::quota::StreamKind;
use super::retry::{Call, halts};
use super::transport::{Pings, Transport};
use super::watch::{self, WatchStream, Watcher};

/// The configuration of a [`Client`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The members' client addresses; each gets one connection.
    pub endpoints: Vec<SocketAddr>,
    /// The release whose behaviour the client has.
    pub generation: Generation,
}

/// An etcd client. Clones share its connections; dropping the last one stops its tasks.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

struct Inner {
    conn: Arc<Conn>,
    watcher: Watcher,
    tasks: Tasks,
}

impl Client {
    /// Creates a client, which connects at once. `name` is its purpose (`endpoints`). It keys the
    /// random streams and events, so two clients of one process need different names.
    pub fn new(env: &Env, name: &str, config: Config) -> Client {
        Client::with_pings(env, name, config, None)
    }

    /// As [`Client::new`]. With `pings`, the client checks each connection that has an open call or watch.
    pub fn with_pings(env: &Env, name: &str, config: Config, pings: Option<Pings>) -> Client {
        Client::with_options(env, name, config, Options { pings, ..Options::default() })
    }

    /// As [`Client::new`], with further settings.
    pub fn with_options(env: &Env, name: &str, config: Config, options: Options) -> Client {
        let Config { endpoints, generation } = config;
        if let Some(race) = &options.race {
            race.register(name);
        }
        let dialler = Dialler { env: env.clone(), name: name.into(), generation, options };
        let (tasks, conn) = (env.tasks(), Arc::new(Conn::new(dialler, &endpoints)));
        for addr_conn in conn.addr_conns() {
            let (addr_conn, conn) = (addr_conn.clone(), conn.clone());
            tasks.spawn(async move {
                addr_conn.run(conn.dialler(), conn.balancer()).await;
                conn.count_abandoned();
            });
        }
        if conn.dialler().options.idle_lease_stream {
            tasks.spawn(lease_stream::run(conn.clone()));
        }
        let (watcher, commands) = Watcher::new();
        tasks.spawn(watch::run(conn.clone(), commands));
        Client { inner: Arc::new(Inner { conn, watcher, tasks }) }
    }

    /// Starts a task that stops when its handle is dropped.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Task {
        self.inner.tasks.spawn_owned(task)
    }

    /// Starts a task that stops with the client.
    pub(super) fn spawn_on(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.inner.tasks.spawn(task);
    }

    /// Reads keys. Repeats the request until there is a response, without a time limit.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request, for example for a compacted revision.
    pub fn range(&self, request: pb::RangeRequest) -> Call<'_, pb::RangeResponse> {
        self.inner.conn.read("/etcdserverpb.KV/Range", request)
    }

    /// Writes a key.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request or it times out. After [`Code::Internal`] the
    /// connection broke, and the write may have been applied.
    pub fn put(&self, request: pb::PutRequest) -> Call<'_, pb::PutResponse> {
        self.inner.conn.write("/etcdserverpb.KV/Put", request)
    }

    /// Deletes keys.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub fn delete_range(
        &self,
        request: pb::DeleteRangeRequest,
    ) -> Call<'_, pb::DeleteRangeResponse> {
        self.inner.conn.write("/etcdserverpb.KV/DeleteRange", request)
    }

    /// Executes a transaction.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub fn txn(&self, request: pb::TxnRequest) -> Call<'_, pb::TxnResponse> {
        self.inner.conn.write("/etcdserverpb.KV/Txn", request)
    }

    /// Compacts the history up to a revision.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub fn compact(&self, request: pb::CompactionRequest) -> Call<'_, pb::CompactionResponse> {
        self.inner.conn.write("/etcdserverpb.KV/Compact", request)
    }

    /// Grants a lease. Repeats the request until there is a response.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request.
    pub fn lease_grant(&self, request: pb::LeaseGrantRequest) -> Call<'_, pb::LeaseGrantResponse> {
        self.inner.conn.write_repeatable("/etcdserverpb.Lease/LeaseGrant", request)
    }

    /// Revokes a lease and deletes its keys. Repeats the request until there is a response.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request, for example for a missing lease.
    pub fn lease_revoke(
        &self,
        request: pb::LeaseRevokeRequest,
    ) -> Call<'_, pb::LeaseRevokeResponse> {
        self.inner.conn.write_repeatable("/etcdserverpb.Lease/LeaseRevoke", request)
    }

    /// Renews a lease once (`KeepAliveOnce`). Repeats the request until there is a response.
    ///
    /// # Errors
    /// [`Error::Status`] with [`Code::NotFound`] if the lease does not exist.
    pub async fn lease_keep_alive(&self, id: i64) -> Result<pb::LeaseKeepAliveResponse, Error> {
        loop {
            match self.keep_alive_once(id).await {
                Ok(answer) if answer.ttl > 0 => return Ok(answer),
                Ok(_) => {
                    let gone = "etcdserver: requested lease not found";
                    return Err(Error::Status(Code::NotFound, gone.into()));
                }
                Err(status) if halts(&status) => return Err(Error::from_status(&status)),
                Err(_) => self.inner.conn.retry_pause().await,
            }
        }
    }

    async fn keep_alive_once(&self, id: i64) -> Result<pb::LeaseKeepAliveResponse, Status> {
        let mut stream =
            Bidi::open(&self.inner.conn, StreamKind::Unary, lease_stream::PATH).await?;
        stream.send(pb::LeaseKeepAliveRequest { id });
        stream.next().await?.ok_or_else(|| Status::unknown("EOF"))
    }

    /// Returns the members of the cluster. Repeats the request until there is a response.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request.
    pub fn member_list(&self) -> Call<'_, pb::MemberListResponse> {
        let request = pb::MemberListRequest::default();
        self.inner.conn.read("/etcdserverpb.Cluster/MemberList", request)
    }

    /// Adds a voting member with these peer URLs.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub fn member_add(&self, peer_urls: Vec<String>) -> Call<'_, pb::MemberAddResponse> {
        let request = pb::MemberAddRequest { peer_ur_ls: peer_urls, ..Default::default() };
        self.inner.conn.write("/etcdserverpb.Cluster/MemberAdd", request)
    }

    /// Removes a member.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub fn member_remove(&self, id: u64) -> Call<'_, pb::MemberRemoveResponse> {
        let request = pb::MemberRemoveRequest { id };
        self.inner.conn.write("/etcdserverpb.Cluster/MemberRemove", request)
    }

    /// Returns the status of one member, over a separate connection.
    ///
    /// # Errors
    /// [`Error::Dial`] and [`Error::Timeout`] if the member is not reachable, [`Error::Status`] if
    /// it returns an error or the connection breaks.
    pub async fn status(&self, endpoint: SocketAddr) -> Result<pb::StatusResponse, Error> {
        self.call_member(endpoint, "/etcdserverpb.Maintenance/Status", pb::StatusRequest::default())
            .await
    }

    /// Releases the space of compacted revisions on one member.
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn defragment(&self, endpoint: SocketAddr) -> Result<pb::DefragmentResponse, Error> {
        self.call_member(
            endpoint,
            "/etcdserverpb.Maintenance/Defragment",
            pb::DefragmentRequest::default(),
        )
        .await
    }

    /// Lists, raises or disarms alarms.
    ///
    /// # Errors
    /// As [`Client::range`].
    pub fn alarm(&self, request: pb::AlarmRequest) -> Call<'_, pb::AlarmResponse> {
        self.inner.conn.read("/etcdserverpb.Maintenance/Alarm", request)
    }

    async fn call_member<Q, A>(
        &self,
        endpoint: SocketAddr,
        path: &'static str,
        request: Q,
    ) -> Result<A, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        let mut points = self.inner.conn.next_points().into();
        let call = |transport: Arc<Transport>| async move {
            conn::unary(&transport, path, request, &mut points).await
        };
        self.with_member(endpoint, call).await
    }

    /// Opens a connection for one call.
    async fn with_member<A, F: Future<Output = Result<A, Failure>>>(
        &self,
        endpoint: SocketAddr,
        call: impl FnOnce(Arc<Transport>) -> F,
    ) -> Result<A, Error> {
        let (after, stage) = (MIN_CONNECT_TIMEOUT, Stage::default());
        let dial = self.inner.conn.dialler().dial(endpoint, self.inner.conn.next_points(), &stage);
        let transport = tokio::time::timeout(after, dial)
            .await
            .map_err(|_| Error::Timeout { endpoint, after })?
            .map_err(|error| Error::Dial { endpoint, reason: error.to_string() })?;

        // This connection has no monitor that would close it, so its failure must end the call
        // here.
        let answer = tokio::select! {
            biased;
            answer = call(transport.clone()) => answer,
            () = transport.signals.broken.wait() => Err(Failure::Lost),
        };
        transport.close();
        answer.map_err(|failure| Error::from_status(&Error::status_of(failure)))
    }

    /// Returns a backup of one member, as `etcdctl snapshot save` does.
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn snapshot(&self, endpoint: SocketAddr) -> Result<Vec<u8>, Error> {
        let call = |transport: Arc<Transport>| async move {
            let path = http::uri::PathAndQuery::from_static("/etcdserverpb.Maintenance/Snapshot");
            let request = tonic::Request::new(pb::SnapshotRequest::default());
            let codec = tonic_prost::ProstCodec::<_, pb::SnapshotResponse>::default();
            let response = transport.grpc().server_streaming(request, path, codec).await;
            let (mut pieces, mut file) = (response.map_err(failure)?.into_inner(), Vec::new());
            while let Some(piece) = pieces.message().await.map_err(failure)? {
                file.extend_from_slice(&piece.blob);
            }
            Ok(file)
        };
        self.with_member(endpoint, call).await
    }

    /// Watches keys. Returns after etcd has created the watch, which then survives its connection.
    ///
    /// # Errors
    /// [`Error::Status`] if etcd rejects the request, or if the watch requires a leader and the
    /// member has none.
    pub async fn watch(&self, request: pb::WatchCreateRequest) -> Result<WatchStream, Error> {
        self.inner.watcher.watch(request).await
    }

    /// Returns the state of the connections and their quota pools, one entry per endpoint.
    pub fn pools(&self) -> Vec<PoolState> {
        let pin = self.inner.conn.balancer().get();
        self.inner.conn.addr_conns().map(|addr_conn| PoolState::of(addr_conn, pin)).collect()
    }
}
