//! Reads and writes objects in etcd.
//!
//! Follows kubernetes 1.7.8 pkg/storage/etcd3/store.go. A create is a transaction that requires the
//! key's absence. An update requires the revision of the cached object; it therefore needs no read
//! before the write.

use std::collections::BTreeSet;
use std::sync::Arc;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;
use harness_env::Lock;
use mini_apiserver_common::storage::etcd::{Etcd, EtcdError, EtcdWatch};
use mini_apiserver_common::version::Version;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;
use pb::response_op::Response;

use crate::objects::{Kind, Object, codec};
use crate::status::Status;
pub use mini_apiserver_common::storage::prefix_end;

/// The storage of one resource.
#[derive(Clone)]
pub struct Store {
    etcd: Arc<dyn Etcd>,
    kind: Kind,
    version: Version,
    /// The result of the last list. The next list decodes only the pairs that differ from it.
    last_list: Arc<Lock<DecodedList>>,
    /// The keys whose values could not be decoded when they were last read.
    unreadable: Arc<Lock<BTreeSet<String>>>,
}

/// A list as etcd sent it, and the object of each pair.
#[derive(Default)]
struct DecodedList {
    kvs: Vec<KeyValue>,
    objects: Vec<Arc<Object>>,
}

/// All objects under a prefix, as of a revision.
pub struct ObjectList {
    /// The objects, ordered by key.
    pub items: Vec<Arc<Object>>,
    /// The revision.
    pub revision: i64,
}

impl From<EtcdError> for Status {
    fn from(error: EtcdError) -> Self {
        Status::internal(error.to_string())
    }
}

impl Store {
    /// Creates the storage of `kind`.
    pub fn new(etcd: Arc<dyn Etcd>, kind: Kind, version: Version) -> Self {
        Store { etcd, kind, version, last_list: Arc::default(), unreadable: Arc::default() }
    }

    /// Returns the etcd client.
    pub fn etcd(&self) -> &Arc<dyn Etcd> {
        &self.etcd
    }

    /// Returns the kind.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    fn decode(&self, kv: &KeyValue) -> Result<Object, Status> {
        codec::decode(self.kind, &kv.value, kv.mod_revision).map_err(|error| {
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            let status = Status::internal(format!("{key}: {error}"));
            self.unreadable.lock().insert(key);
            status
        })
    }

    /// Returns the keys under a prefix that lists leave out, because their values are unreadable.
    pub(crate) fn unreadable(&self, prefix: &str) -> Vec<String> {
        self.unreadable.lock().iter().filter(|key| key.starts_with(prefix)).cloned().collect()
    }

    /// Deletes a key if its value is unreadable, and returns whether it did.
    pub(crate) async fn delete_unreadable(&self, key: &str) -> Result<bool, Status> {
        if !self.unreadable.lock().contains(key) {
            return Ok(false);
        }
        let bytes = Bytes::copy_from_slice(key.as_bytes());
        let read =
            self.etcd.range(pb::RangeRequest { key: bytes.clone(), ..Default::default() }).await?;
        let Some(kv) = read.kvs.first().filter(|kv| self.decode(kv).is_err()) else {
            return Ok(false);
        };
        let delete = pb::DeleteRangeRequest { key: bytes, ..Default::default() };
        let request = pb::TxnRequest {
            compare: vec![compare_mod(key, kv.mod_revision)],
            success: vec![op(Request::RequestDeleteRange(delete))],
            failure: vec![],
        };
        let is_deleted = self.etcd.txn(request).await?.succeeded;
        self.unreadable.lock().remove(key);
        Ok(is_deleted)
    }

    /// Reads one object. The read is serializable: any member answers from its local state
    /// (`--etcd-quorum-read` was off by default until 1.9).
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn get(&self, key: &str) -> Result<Option<Object>, Status> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let request = pb::RangeRequest { key, serializable: true, ..Default::default() };
        let response = self.etcd.range(request).await?;
        response.kvs.first().map(|kv| self.decode(kv)).transpose()
    }

    /// Reads all objects under a prefix, except unreadable ones. The read is linearizable.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn list(&self, prefix: &str) -> Result<ObjectList, Status> {
        let request = pb::RangeRequest {
            key: Bytes::copy_from_slice(prefix.as_bytes()),
            range_end: prefix_end(prefix),
            ..Default::default()
        };
        let response = self.etcd.range(request).await?;
        let mut last_list = self.last_list.lock();
        let DecodedList { kvs, objects } = &*last_list;
        let decode = |kv: &KeyValue| match kvs.binary_search_by_key(&&kv.key, |old| &old.key) {
            // The revision alone is not enough: after a restore of etcd, it can have another value.
            Ok(n) if kvs[n] == *kv => Ok(objects[n].clone()),
            _ => self.decode(kv).map(Arc::new),
        };
        self.unreadable.lock().retain(|key| !key.starts_with(prefix));
        let readable = response.kvs.into_iter().filter_map(|kv| Some((decode(&kv).ok()?, kv)));
        let (items, kvs): (Vec<_>, Vec<_>) = readable.unzip();
        *last_list = DecodedList { kvs, objects: items.clone() };
        Ok(ObjectList { items, revision: response.header.unwrap_or_default().revision })
    }

    /// Watches all objects of the kind, from the revision after `revision`.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn watch(&self, revision: i64) -> Result<Box<dyn EtcdWatch>, Status> {
        let prefix = self.kind.prefix();
        let request = pb::WatchCreateRequest {
            key: Bytes::copy_from_slice(prefix.as_bytes()),
            range_end: prefix_end(&prefix),
            start_revision: revision + 1,
            prev_kv: true,
            ..Default::default()
        };
        Ok(self.etcd.watch(request).await?)
    }

    /// Writes a new object and returns it as stored.
    ///
    /// # Errors
    /// 409 if the key exists, 500 if etcd fails.
    pub async fn create(&self, object: &Object) -> Result<Object, Status> {
        let key = object.key();
        let value = codec::encode(object, self.version);
        let stored = self.read_back(&value)?;
        let absent = compare_mod(&key, 0);
        let request = pb::TxnRequest {
            compare: vec![absent],
            success: vec![put(&key, value)],
            failure: vec![],
        };
        let response = self.etcd.txn(request).await?;
        if !response.succeeded {
            return Err(Status::already_exists(self.kind, &object.meta().name));
        }
        Ok(stored.at_revision(response.header.unwrap_or_default().revision))
    }

    /// Decodes a value before it is written, so that nothing unreadable is stored.
    fn read_back(&self, value: &[u8]) -> Result<Object, Status> {
        codec::read(self.kind, value)
            .map_err(|error| Status::bad_request(format!("the object cannot be stored: {error}")))
    }

    /// Updates an object. `change` receives the current object, possibly several times: first
    /// `suggestion`, and then the state in etcd if its revision differs.
    ///
    /// An error that `change` returns for an outdated suggestion is final, as until 1.16
    /// (kubernetes#82303).
    ///
    /// # Errors
    /// 404 if the object does not exist, 500 if etcd fails, and the errors of `change`.
    pub async fn update(
        &self,
        key: &str,
        suggestion: Option<Arc<Object>>,
        mut change: impl FnMut(&Object) -> Result<Object, Status> + Send,
    ) -> Result<Object, Status> {
        let name = key.rsplit('/').next().unwrap_or_default();
        let mut suggested = suggestion.is_some();
        let mut current = match suggestion {
            Some(object) => Object::clone(&object),
            None => self.existing(key, name).await?,
        };
        loop {
            let value = codec::encode(&change(&current)?, self.version);
            if value == codec::encode(&current, self.version) {
                if !suggested {
                    return Ok(current);
                }
                // Nothing to write, unless the suggestion is outdated: compare it with etcd.
                suggested = false;
                let revision = current.revision();
                current = self.existing(key, name).await?;
                if current.revision() == revision {
                    return Ok(current);
                }
                continue;
            }
            let stored = self.read_back(&value)?;
            let request = pb::TxnRequest {
                compare: vec![compare_mod(key, current.revision())],
                success: vec![put(key, value)],
                failure: vec![get(key)],
            };
            let response = self.etcd.txn(request).await?;
            if response.succeeded {
                return Ok(stored.at_revision(response.header.unwrap_or_default().revision));
            }
            tracing::debug!(kind = "apiserver.update-retried", key, "the object has changed");
            suggested = false;
            current = match read_in(response) {
                Some(kv) => self.decode(&kv)?,
                None => return Err(Status::not_found(self.kind, name)),
            };
        }
    }

    async fn existing(&self, key: &str, name: &str) -> Result<Object, Status> {
        self.get(key).await?.ok_or_else(|| Status::not_found(self.kind, name))
    }

    /// Deletes an object if `allowed` accepts it, and returns its last state.
    ///
    /// # Errors
    /// 404 if the object does not exist, 500 if etcd fails, and the errors of `allowed`.
    pub async fn delete(
        &self,
        key: &str,
        allowed: impl Fn(&Object) -> Result<(), Status> + Send,
    ) -> Result<Object, Status> {
        let name = key.rsplit('/').next().unwrap_or_default();
        let mut current = self.existing(key, name).await?;
        loop {
            allowed(&current)?;
            let key = Bytes::copy_from_slice(key.as_bytes());
            let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
            let text = String::from_utf8_lossy(&key).into_owned();
            let request = pb::TxnRequest {
                compare: vec![compare_mod(&text, current.revision())],
                success: vec![op(Request::RequestDeleteRange(delete))],
                failure: vec![get(&text)],
            };
            let response = self.etcd.txn(request).await?;
            if response.succeeded {
                return Ok(current);
            }
            current = match read_in(response) {
                Some(kv) => self.decode(&kv)?,
                None => return Err(Status::not_found(self.kind, name)),
            };
        }
    }
}

fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

fn put(key: &str, value: Bytes) -> pb::RequestOp {
    let key = Bytes::copy_from_slice(key.as_bytes());
    op(Request::RequestPut(pb::PutRequest { key, value, ..Default::default() }))
}

fn get(key: &str) -> pb::RequestOp {
    let key = Bytes::copy_from_slice(key.as_bytes());
    op(Request::RequestRange(pb::RangeRequest { key, ..Default::default() }))
}

fn compare_mod(key: &str, revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: Bytes::copy_from_slice(key.as_bytes()),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Default::default()
    }
}

fn read_in(response: pb::TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        Response::ResponseRange(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::registry::fake::Fake;

    /// Returns the storage of a new etcd with two ConfigMaps. The second has this value.
    async fn store_with(value: &str) -> Store {
        let store = Store::new(Fake::new(), Kind::ConfigMap, Version::V1_7);
        for (name, value) in [("a", "same"), ("b", value)] {
            let metadata = json!({"name": name, "namespace": "default"});
            let document = json!({"metadata": metadata, "data": {"key": value}});
            store.create(&Object::read(Kind::ConfigMap, document).unwrap()).await.unwrap();
        }
        store
    }

    #[tokio::test]
    async fn list_reuses_unchanged_objects_but_not_another_value_with_the_same_revision() {
        let prefix = Kind::ConfigMap.prefix();
        let (store, restored) = (store_with("old").await, store_with("new").await);
        let before = store.list(&prefix).await.unwrap().items;
        let store = Store { etcd: restored.etcd.clone(), ..store };
        let after = store.list(&prefix).await.unwrap().items;
        assert!(Arc::ptr_eq(&before[0], &after[0]));
        assert_eq!(before[1].revision(), after[1].revision());
        assert_eq!(after, restored.list(&prefix).await.unwrap().items);
    }
}
