//! Objects in etcd, as JSON.

use std::sync::Arc;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::KeyValue;
use apimachinery::{Status, json_text};
use bytes::Bytes;
use harness_env::tasks::Executor;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;
use pb::response_op::Response;
use serde_json::Value;

use super::cache::Cache;
use super::revisions::Revisions;
use super::stored::Stored;
use crate::common::storage::etcd::{Etcd, EtcdError};
use crate::common::storage::prefix_end;

/// Some objects below a prefix, as of a revision.
pub struct Page {
    /// The objects, ordered by key.
    pub items: Vec<(String, Arc<Stored>)>,
    /// The revision.
    pub revision: i64,
    /// The number of objects after the last one of the page, if it is known.
    pub remaining: Option<i64>,
}

/// Reads and writes objects in etcd.
pub struct Store {
    etcd: Arc<dyn Etcd>,
    revisions: Arc<Revisions>,
    cache: Arc<Cache>,
}

/// A key that must have a revision for a write to succeed, and that the write changes.
#[derive(Clone, Copy, Debug)]
pub struct Guard {
    /// The key.
    pub key: &'static str,
    /// The revision; 0 if the key is absent.
    pub revision: i64,
}

/// The result of a conditional write.
pub enum Written {
    /// The object was written at this revision.
    Done(i64),
    /// The key has another revision than expected; this is its current object.
    Changed(Option<Arc<Stored>>),
}

fn failed(error: EtcdError) -> Status {
    Status::internal(error.to_string())
}

impl Store {
    /// Creates a store; `cache` is used for objects that it has in the requested revision.
    pub fn new(etcd: Arc<dyn Etcd>, cache: Arc<Cache>, executor: Executor) -> Self {
        let revisions = Revisions::new(etcd.clone(), executor);
        Store { etcd, revisions, cache }
    }

    /// Reads one object. The read is linearizable.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn get(&self, key: &str) -> Result<Option<Arc<Stored>>, Status> {
        let revision = self.revision(key).await?;
        if revision == 0 {
            return Ok(None);
        }
        if let Some(object) = self.cache.get_at(key, revision) {
            return Ok(Some(object));
        }
        let key = Bytes::copy_from_slice(key.as_bytes());
        let request = pb::RangeRequest { key, ..Default::default() };
        let response = self.etcd.range(request).await.map_err(failed)?;
        response.kvs.first().map(|kv| Stored::decode(kv).map(Arc::new)).transpose()
    }

    /// Reads objects below a prefix: those after the key `after`, at most `limit` (0: all), as of
    /// `revision` (0: now). The read is linearizable.
    ///
    /// # Errors
    /// 410 if etcd has compacted the revision, 500 if etcd fails.
    pub async fn list(
        &self,
        prefix: &str,
        after: &str,
        limit: i64,
        revision: i64,
    ) -> Result<Page, Status> {
        let from = if after.is_empty() { prefix.to_string() } else { format!("{after}\0") };
        let request = pb::RangeRequest {
            key: from.into(),
            range_end: prefix_end(prefix),
            limit,
            revision,
            keys_only: true,
            ..Default::default()
        };
        let read = async |request| {
            self.etcd.range(request).await.map_err(|error| match error.is_out_of_range() {
                true => Status::expired("the requested revision has been compacted"),
                false => failed(error),
            })
        };
        let response = read(request.clone()).await?;
        let at = response.header.unwrap_or_default().revision;
        let revision = if revision == 0 { at } else { revision };
        let remaining = Some((response.count - response.kvs.len() as i64).max(0));
        let cached = response.kvs.iter().map(|kv| {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            let object = self.cache.get_at(&key, kv.mod_revision)?;
            Some((key, object))
        });
        if let Some(items) = cached.collect::<Option<Vec<_>>>() {
            return Ok(Page { items, revision, remaining });
        }
        let request = pb::RangeRequest { revision, keys_only: false, ..request };
        let items = read(request).await?.kvs;
        let decode = |kv: &KeyValue| {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            Ok((key, Arc::new(Stored::decode(kv)?)))
        };
        let items = items.iter().map(decode).collect::<Result<_, Status>>()?;
        Ok(Page { items, revision, remaining })
    }

    /// Returns the revision of the last write to a key; 0 if it is absent.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn revision(&self, key: &str) -> Result<i64, Status> {
        self.revisions.get(key).await.map_err(failed)
    }

    /// Writes an object if its key has the revision `expected` (0: the key is absent).
    ///
    /// # Errors
    /// 500 if etcd fails. The write may have been applied then.
    pub async fn put(&self, key: &str, value: &Value, expected: i64) -> Result<Written, Status> {
        self.put_guarded(key, value, expected, None).await
    }

    /// Writes an object as [`Store::put`] does, if the guard also has its revision.
    ///
    /// # Errors
    /// As [`Store::put`].
    pub async fn put_guarded(
        &self,
        key: &str,
        value: &Value,
        expected: i64,
        guard: Option<Guard>,
    ) -> Result<Written, Status> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let value = json_text::encode_without(value, &["metadata", "resourceVersion"]).into();
        let put = pb::PutRequest { key: key.clone(), value, ..Default::default() };
        self.write(key, Request::RequestPut(put), expected, guard).await
    }

    /// Deletes an object if its key has the revision `expected`.
    ///
    /// # Errors
    /// As [`Store::put`].
    pub async fn delete(&self, key: &str, expected: i64) -> Result<Written, Status> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
        self.write(key, Request::RequestDeleteRange(delete), expected, None).await
    }

    async fn write(
        &self,
        key: Bytes,
        write: Request,
        expected: i64,
        guard: Option<Guard>,
    ) -> Result<Written, Status> {
        let read = pb::RangeRequest { key: key.clone(), ..Default::default() };
        let has_revision = |key: Bytes, revision: i64| pb::Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key,
            target_union: Some(TargetUnion::ModRevision(revision)),
            ..Default::default()
        };
        let mut request = pb::TxnRequest {
            compare: vec![has_revision(key, expected)],
            success: vec![pb::RequestOp { request: Some(write) }],
            failure: vec![pb::RequestOp { request: Some(Request::RequestRange(read)) }],
        };
        if let Some(guard) = guard {
            let put = pb::PutRequest { key: guard.key.into(), ..Default::default() };
            request.compare.push(has_revision(guard.key.into(), guard.revision));
            request.success.push(pb::RequestOp { request: Some(Request::RequestPut(put)) });
        }
        let response = self.etcd.txn(request).await.map_err(failed)?;
        if response.succeeded {
            return Ok(Written::Done(response.header.unwrap_or_default().revision));
        }
        let current = match response.responses.into_iter().next().and_then(|op| op.response) {
            Some(Response::ResponseRange(range)) => range.kvs.into_iter().next(),
            _ => None,
        };
        let current = current.map(|kv| Stored::decode(&kv).map(Arc::new)).transpose()?;
        Ok(Written::Changed(current))
    }
}
