//! Calls the services of a member from its own process, without gRPC and HTTP/2.
//!
//! A call passes the same checks, the same log and the same disk as one from the client port.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, OnceLock};

use anatomy_proto::etcdserverpb as pb;
use harness_env::Env;
use pb::kv_server::Kv;
use prost::Message;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Status};

use super::watchers::Watchers;
use super::{Api, limits};
use crate::client::Error;
use crate::server::rpc_error::RpcError;
use crate::server::shared::Shared;
use crate::server::signal::Signal;

/// A member in this process; see [`embed`](crate::server::embed). Calls wait until it is ready, and
/// are never repeated.
#[derive(Clone)]
pub struct Embedded(Arc<Member>);

#[derive(Default)]
struct Member {
    api: OnceLock<Api>,
    phase: Signal<Phase>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Starting,
    Ready,
    Stopped,
}

/// The member's side of an [`Embedded`]. Dropping it refuses new calls and ends the watches.
pub(crate) struct Entrance(Arc<Member>);

impl Entrance {
    pub fn new() -> (Entrance, Embedded) {
        let member = Arc::<Member>::default();
        (Entrance(member.clone()), Embedded(member))
    }

    /// Lets calls in once the member is ready, until it stops accepting.
    pub async fn serve(self, env: Env, shared: Arc<Shared>) {
        shared.ready.wait(|ready| ready).await;
        let api = self.0.api.get_or_init(|| Api { shared, env, health: Default::default() });
        self.0.phase.set(Phase::Ready);
        api.shared.stopping.wait(|stopping| stopping).await;
    }
}

impl Drop for Entrance {
    fn drop(&mut self) {
        self.0.phase.set(Phase::Stopped);
    }
}

impl fmt::Debug for Embedded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Embedded").field(&self.0.phase.get()).finish()
    }
}

fn failed(status: impl Into<Status>) -> Error {
    let status: Status = status.into();
    Error::Status(status.code(), status.message().to_owned())
}

impl Embedded {
    /// Reads keys.
    ///
    /// # Errors
    /// [`Error::Status`] if the member rejects the request, times out or has stopped.
    pub async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Error> {
        let api = self.admit(request.encoded_len()).await?;
        Ok(api.range(Request::new(request)).await.map_err(failed)?.into_inner())
    }

    /// Executes a transaction.
    ///
    /// # Errors
    /// As [`Embedded::range`]. After a timeout or a stop, the write may have been applied.
    pub async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, Error> {
        let api = self.admit(request.encoded_len()).await?;
        Ok(api.txn(Request::new(request)).await.map_err(failed)?.into_inner())
    }

    /// Watches keys. The watch gets no progress notifications, and does not require a leader.
    ///
    /// # Errors
    /// As [`Embedded::range`].
    pub async fn watch(&self, request: pb::WatchCreateRequest) -> Result<EmbeddedWatch, Error> {
        let api = self.admit(request.encoded_len()).await?;
        api.admit(&MetadataMap::new()).map_err(failed)?;
        let mut watchers = api.watchers().map_err(failed)?;
        let created = watchers.create(request, &api.shared.state().store);
        let out = VecDeque::from_iter(created.canceled.then_some(created));
        Ok(EmbeddedWatch { member: self.0.clone(), watchers, out, is_canceled: false })
    }

    /// Returns the services for a request of this size.
    async fn admit(&self, bytes: usize) -> Result<&Api, Error> {
        let phase = match self.0.phase.get() {
            Phase::Starting => self.0.phase.wait(|phase| phase != Phase::Starting).await,
            phase => phase,
        };
        let api = self.0.api.get().filter(|_| phase == Phase::Ready);
        let api = api.ok_or_else(|| failed(RpcError::Stopped))?;
        let largest = limits::message_bytes(api.shared.config.max_request_bytes);
        if bytes > largest {
            return Err(Error::Status(Code::ResourceExhausted, limits::too_large(bytes, largest)));
        }
        Ok(api)
    }
}

/// A watch of an [`Embedded`] member. Dropping it cancels the watch.
pub struct EmbeddedWatch {
    member: Arc<Member>,
    watchers: Watchers,
    out: VecDeque<pb::WatchResponse>,
    is_canceled: bool,
}

impl EmbeddedWatch {
    /// Returns the next events; `None` after a response that cancels the watch, and when the member
    /// has stopped. Cancel-safe.
    pub async fn next(&mut self) -> Option<pb::WatchResponse> {
        let api = self.member.api.get()?;
        while !self.is_canceled {
            if let Some(mut response) = self.out.pop_front() {
                response.header = api.filled(response.header);
                self.is_canceled = response.canceled;
                return Some(response);
            }
            tokio::select! {
                biased;
                () = self.watchers.changed() => {}
                _ = self.member.phase.wait(|phase| phase == Phase::Stopped) => break,
            }
            self.out.extend(self.watchers.poll(&api.shared.state().store));
            if self.watchers.is_behind() {
                self.watchers.wake();
            }
        }
        None
    }
}
