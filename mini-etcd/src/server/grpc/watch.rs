//! The watch service.
//!
//! Each stream is a loop over the client's requests and the changes of the store. It runs only when
//! the client reads responses, so no responses accumulate for a slow client. A client that closes its
//! sending half still gets events (etcd 3.1 etcdserver/api/v3rpc/watch.go `recvLoop`).

use std::collections::VecDeque;
use std::pin::Pin;

use anatomy_proto::etcdserverpb::watch_request::RequestUnion;
use anatomy_proto::etcdserverpb::watch_server::Watch;
use anatomy_proto::etcdserverpb::{WatchRequest, WatchResponse};
use futures_util::future::OptionFuture;
use futures_util::stream::{Stream, unfold};
use tokio::time::sleep_until;
use tonic::{Request, Response, Status, Streaming};

use super::Api;
use super::header::wants_leader;
use super::limits::message_bytes;
use super::watchers::Watchers;
use crate::mvcc::Store;
use crate::server::apply_kv::header;
use crate::server::rpc_error::RpcError;

struct Session {
    api: Api,
    requests: Streaming<WatchRequest>,
    /// Whether the client has closed its sending half.
    is_half_closed: bool,
    watchers: Watchers,
    out: VecDeque<WatchResponse>,
    /// The number of progress requests without a response.
    progress_requests: usize,
    needs_leader: bool,
}

impl Api {
    /// Returns the watches of a new stream.
    pub(super) fn watchers(&self) -> Result<Watchers, RpcError> {
        let config = &self.shared.config;
        let largest = message_bytes(config.max_request_bytes);
        let subscription = self.shared.subscriptions.subscribe().ok_or(RpcError::TooManyWatches)?;
        let mut watchers = Watchers::new(largest, subscription);
        watchers.plant(config.defects);
        Ok(watchers)
    }
}

#[tonic::async_trait]
impl Watch for Api {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchResponse, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.admit(request.metadata())?;
        let watchers = self.watchers()?;
        let session = Session {
            api: self.clone(),
            needs_leader: wants_leader(request.metadata()),
            requests: request.into_inner(),
            is_half_closed: false,
            watchers,
            progress_requests: 0,
            out: VecDeque::new(),
        };
        // `unfold` moves its state several times for each response, and a session is large.
        let answers = unfold(Some(Box::new(session)), |session| async move {
            let mut session = session?;
            match session.next().await {
                Ok(mut response) => {
                    response.header = session.api.filled(response.header);
                    Some((Ok(response), Some(session)))
                }
                Err(status) => Some((Err(status), None)),
            }
        });
        Ok(Response::new(Box::pin(answers)))
    }
}

impl Session {
    /// Returns the next response. The stream ends when the client cancels it.
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            if let Some(response) = self.out.pop_front() {
                return Ok(response);
            }
            let shared = self.api.shared.clone();
            let interval = shared.config.progress_interval;
            let due = self.watchers.next_progress(interval);
            tokio::select! {
                biased;
                request = self.requests.message(), if !self.is_half_closed => match request? {
                    Some(request) => self.handle(request),
                    None => self.is_half_closed = true,
                },
                () = self.watchers.changed() => {
                    let state = shared.state();
                    self.out.extend(self.watchers.poll(&state.store));
                    if self.watchers.is_behind() {
                        self.watchers.wake();
                    } else if self.progress_requests > 0 {
                        self.send_progress(&state.store);
                    }
                }
                () = self.api.no_leader(), if self.needs_leader => {
                    return Err(RpcError::NoLeader.into());
                }
                Some(()) = OptionFuture::from(due.map(sleep_until)) => {
                    let state = shared.state();
                    self.out.extend(self.watchers.progress(&state.store, interval));
                }
            }
        }
    }

    fn handle(&mut self, request: WatchRequest) {
        let state = self.api.shared.state();
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                self.out.push_back(self.watchers.create(create, &state.store));
            }
            Some(RequestUnion::CancelRequest(cancel)) => {
                self.out.extend(self.watchers.cancel(cancel.watch_id, &state.store));
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.progress_requests += 1;
                // The response follows after all watches are up to date.
                self.watchers.wake();
            }
            None => {}
        }
    }

    /// Responds to progress requests: no event up to this revision follows. (etcd 3.4 responded at
    /// once, even if a watch was behind: etcd#15220.)
    fn send_progress(&mut self, store: &Store) {
        let header = header(store.revision());
        let response = WatchResponse { header, watch_id: -1, ..WatchResponse::default() };
        let count = std::mem::take(&mut self.progress_requests);
        self.out.extend(std::iter::repeat_n(response, count));
    }
}
