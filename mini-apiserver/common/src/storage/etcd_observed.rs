//! Reports the writes that an etcd client sees, without sending a request of its own.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::etcdserverpb::request_op::Request;
use async_trait::async_trait;
use serde_json::Value;

use super::etcd::{Etcd, EtcdError, EtcdWatch};
use super::etcd_client::EtcdClient;

/// Receives a write's revision, key and value. A deletion has an empty value.
///
/// A write can be reported more than once and out of order. It appears in its transaction's
/// response and in every watch, and a fault can lose any of these.
pub type WriteObserver = fn(i64, &[u8], &[u8]);

/// An etcd client with an optional observer.
pub struct EtcdObserved(pub EtcdClient, pub Option<WriteObserver>);

#[async_trait]
impl Etcd for EtcdObserved {
    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, EtcdError> {
        self.0.range(request).await
    }

    async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, EtcdError> {
        let Some(observe) = self.1 else { return self.0.txn(request).await };
        let operations = request.success.clone();
        let response = self.0.txn(request).await?;
        if let Some(header) = response.header.as_ref().filter(|_| response.succeeded) {
            for operation in operations {
                match operation.request {
                    Some(Request::RequestPut(it)) => observe(header.revision, &it.key, &it.value),
                    Some(Request::RequestDeleteRange(it)) => observe(header.revision, &it.key, &[]),
                    _ => {}
                }
            }
        }
        Ok(response)
    }

    async fn watch(
        &self,
        request: pb::WatchCreateRequest,
    ) -> Result<Box<dyn EtcdWatch>, EtcdError> {
        let mut watch = self.0.watch(request).await?;
        if let Some(observe) = self.1 {
            watch = Box::new(ObservedWatch(watch, observe));
        }
        Ok(watch)
    }

    async fn grant_lease(&self, lifetime: Duration) -> Result<i64, EtcdError> {
        self.0.grant_lease(lifetime).await
    }

    fn pools(&self) -> Value {
        self.0.pools()
    }
}

struct ObservedWatch(Box<dyn EtcdWatch>, WriteObserver);

#[async_trait]
impl EtcdWatch for ObservedWatch {
    async fn next(&mut self) -> Option<Result<pb::WatchResponse, EtcdError>> {
        let next = self.0.next().await;
        if let Some(Ok(response)) = &next {
            for written in response.events.iter().filter_map(|it| it.kv.as_ref()) {
                (self.1)(written.mod_revision, &written.key, &written.value);
            }
        }
        next
    }
}
