//! The client port: the v3 gRPC services and a few HTTP endpoints.

mod auth;
mod authority;
mod check;
mod cluster;
mod election;
pub(super) mod embedded;
mod header;
mod http;
mod kv;
mod lease;
mod limits;
mod lock;
mod maintenance;
mod queue;
mod reflection;
mod routes;
pub(super) mod serve;
mod watch;
mod watchers;

use std::sync::Arc;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use harness_env::Env;
use tonic_health::server::HealthReporter;

use super::apply::Outcome;
use super::rpc_error::RpcError;
use super::shared::Shared;

/// The maximum number of committed entries that are not applied; above it, requests are rejected
/// (etcd 3.2 etcdserver/v3_server.go `maxGapBetweenApplyAndCommitIndex`).
const APPLY_GAP_MAX: u64 = 5000;

/// The services of one member.
#[derive(Clone)]
pub(super) struct Api {
    shared: Arc<Shared>,
    env: Env,
    /// As in etcd, it reports healthy as soon as the member serves.
    health: HealthReporter,
}

impl Api {
    /// Proposes a client's request and waits for its result.
    async fn request(&self, request: InternalRaftRequest) -> Outcome {
        self.shared.check_quota(&request).await?;
        let progress = self.shared.progress.get();
        if progress.commit > progress.applied + APPLY_GAP_MAX {
            return Err(RpcError::TooManyRequests);
        }
        self.shared.propose(request).await
    }
}
