//! Discards the old revisions in etcd.
//!
//! Follows `storage/etcd3/compact.go` of k8s.io/apiserver. In each round, the apiserver that succeeds
//! in writing `compact_rev_key` compacts up to the revision of its previous round. Unlike in
//! Kubernetes, a round also begins after [`VOLUME_MAX`] bytes of writes: the store of mini-etcd is in
//! memory, and one client can write gigabytes within an interval.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use async_trait::async_trait;
use mini_etcd::client::{self, Client};
use pb::response_op::Response;
use prost::Message;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::etcd::{Etcd, EtcdError, EtcdWatch};
use super::transaction;

/// `--etcd-compaction-interval`.
const INTERVAL: Duration = Duration::from_mins(5);
/// The bytes of writes after which a round begins early.
const VOLUME_MAX: usize = 8 << 20;
/// The time after which a round is given up.
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);
const KEY: &str = "compact_rev_key";

/// The compactor of one apiserver.
#[derive(Default)]
pub struct Compactor {
    /// The bytes that the apiserver has written since the last round.
    volume: AtomicUsize,
    is_due: Notify,
}

/// What the previous round has seen.
#[derive(Clone, Copy, Default)]
struct Round {
    /// The revision of [`KEY`].
    key: i64,
    /// The revision of the store; 0 before the first round.
    store: i64,
}

impl Compactor {
    /// Returns a client whose writes count towards the next round.
    pub fn meter(self: &Arc<Self>, etcd: impl Etcd) -> Arc<dyn Etcd> {
        Arc::new(Metered { etcd, compactor: self.clone() })
    }

    /// Compacts forever.
    pub async fn run(self: Arc<Self>, etcd: Client) {
        let mut previous = Round::default();
        loop {
            // The end of the interval is no error.
            let _ = timeout(INTERVAL, self.is_due.notified()).await;
            self.volume.store(0, Ordering::Relaxed);
            let result = timeout(ROUND_TIMEOUT, compact(&etcd, &mut previous)).await;
            if let Err(error) = result
                .map_err(|late| late.to_string())
                .and_then(|it| it.map_err(|error| error.to_string()))
            {
                tracing::debug!(kind = "apiserver.compaction-failed", %error, "cannot compact etcd: {error}");
            }
        }
    }
}

async fn compact(etcd: &Client, previous: &mut Round) -> Result<(), client::Error> {
    let revision = previous.store;
    let response =
        etcd.txn(transaction::put_at(KEY, revision.to_string().into(), previous.key)).await?;
    let store = response.header.unwrap_or_default().revision;
    let key = match response.responses.first().and_then(|op| op.response.as_ref()) {
        Some(Response::ResponseRange(range)) => range.kvs.first().map_or(0, |kv| kv.mod_revision),
        _ => store,
    };
    *previous = Round { key, store };
    if response.succeeded && revision > 0 {
        etcd.compact(pb::CompactionRequest { revision, physical: false }).await?;
    }
    Ok(())
}

struct Metered<E> {
    etcd: E,
    compactor: Arc<Compactor>,
}

#[async_trait]
impl<E: Etcd> Etcd for Metered<E> {
    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, EtcdError> {
        self.etcd.range(request).await
    }

    async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, EtcdError> {
        // The apiservers write only with a condition.
        let bytes = if request.compare.is_empty() { 0 } else { request.encoded_len() };
        let response = self.etcd.txn(request).await?;
        if response.succeeded {
            let before = self.compactor.volume.fetch_add(bytes, Ordering::Relaxed);
            if before < VOLUME_MAX && before + bytes >= VOLUME_MAX {
                self.compactor.is_due.notify_one();
            }
        }
        Ok(response)
    }

    async fn watch(
        &self,
        request: pb::WatchCreateRequest,
    ) -> Result<Box<dyn EtcdWatch>, EtcdError> {
        self.etcd.watch(request).await
    }

    async fn grant_lease(&self, lifetime: Duration) -> Result<i64, EtcdError> {
        self.etcd.grant_lease(lifetime).await
    }

    fn pools(&self) -> Value {
        self.etcd.pools()
    }
}
