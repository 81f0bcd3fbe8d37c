//! The interface between the registry and etcd.
//!
//! Each resource has its own client and therefore its own connections: `newETCD3Storage` creates
//! one per storage (kubernetes 1.7.8 pkg/storage/storagebackend/factory/etcd3.go). Calls have no
//! deadline, because the server passes contexts without one. One resource can therefore hang while
//! the others work.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use async_trait::async_trait;
use mini_etcd::client::Code;
use serde_json::Value;

use super::transaction;

/// A failed call to etcd.
#[derive(Clone, Debug, thiserror::Error)]
#[error("etcd: {message}")]
pub struct EtcdError {
    /// The error of the client.
    pub message: String,
    /// The gRPC code, if etcd answered.
    pub code: Option<Code>,
}

impl EtcdError {
    /// Whether etcd has compacted the requested revision, or does not have it yet.
    pub fn is_out_of_range(&self) -> bool {
        self.code == Some(Code::OutOfRange)
    }
}

/// A key-value store with revisions.
#[async_trait]
pub trait Etcd: Send + Sync + 'static {
    /// Reads keys.
    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, EtcdError>;
    /// Runs a transaction.
    async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, EtcdError>;
    /// Watches keys.
    async fn watch(&self, request: pb::WatchCreateRequest)
    -> Result<Box<dyn EtcdWatch>, EtcdError>;
    /// Returns a new lease, or 0 if the store has none and its keys do not expire.
    async fn grant_lease(&self, _lifetime: Duration) -> Result<i64, EtcdError> {
        Ok(0)
    }
    /// Returns the state of the client's connections, for `/debug/etcd-clients`.
    fn pools(&self) -> Value;
}

/// The events of a watch.
#[async_trait]
pub trait EtcdWatch: Send + 'static {
    /// Returns the next events; `None` after the end of the watch.
    async fn next(&mut self) -> Option<Result<pb::WatchResponse, EtcdError>>;
}

/// The time in which etcd has to answer a health check (`--etcd-healthcheck-timeout`).
pub const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether etcd accepts writes now. The check changes nothing.
pub async fn is_writable(etcd: &dyn Etcd) -> bool {
    matches!(tokio::time::timeout(HEALTH_TIMEOUT, etcd.txn(transaction::probe())).await, Ok(Ok(_)))
}
