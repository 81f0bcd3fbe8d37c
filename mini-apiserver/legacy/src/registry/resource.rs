//! The operations on one resource.

use std::sync::Arc;

use harness_env::{Env, Lock, Tasks};
use mini_apiserver_common::storage::etcd::Etcd;
use mini_apiserver_common::storage::names::Names;
use mini_apiserver_common::version::Version;
use serde_json::{Value, json};

use super::defaults;
use super::patch::{self, Format};
use super::selector::Selector;
use super::store::{ObjectList, Store};
use super::strategy::{self, Part};
use crate::cacher::Cacher;
use crate::cacher::watcher::Watcher;
use crate::objects::pod_status::PodCondition;
use crate::objects::values::Time;
use crate::objects::{Kind, Object};
use crate::status::Status;

/// One resource: its storage and its watch cache.
pub struct Resource {
    kind: Kind,
    version: Version,
    env: Env,
    store: Store,
    cacher: Cacher,
    names: Lock<Names>,
}

/// The options of a deletion.
#[derive(Clone, Debug, Default)]
pub struct DeleteOptions {
    /// The grace period in seconds; `None` for the object's own.
    pub grace: Option<i64>,
    /// Delete the object only if it has this uid.
    pub uid: Option<String>,
}

/// The result of a deletion.
pub enum DeleteResult {
    /// The object was removed.
    Removed(Object),
    /// The object was marked for deletion and is terminating.
    Terminating(Object),
}

impl Resource {
    /// Starts the resource of `kind` with its watch cache.
    pub fn start(
        env: &Env,
        tasks: &Tasks,
        etcd: Arc<dyn Etcd>,
        kind: Kind,
        version: Version,
    ) -> Self {
        let store = Store::new(etcd, kind, version);
        let cacher = Cacher::start(tasks, store.clone(), version);
        let names = Lock::new(Names::new(env, kind.resource()));
        Resource { kind, version, env: env.clone(), store, cacher, names }
    }

    /// Returns the storage.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns `None` if a read must bypass the watch cache. Since 1.8 a read of any version (`0`)
    /// does so while the cache is not ready (inferred for 1.8 from the source of 1.9).
    fn cached(&self, revision: Option<i64>) -> Option<i64> {
        match revision {
            Some(0) if self.version >= Version::V1_8 && !self.cacher.is_ready() => None,
            revision => revision,
        }
    }

    /// Reads one object: from etcd if `revision` is `None`, else from the watch cache.
    ///
    /// # Errors
    /// 404, 500, 504.
    pub async fn get(
        &self,
        namespace: &str,
        name: &str,
        revision: Option<i64>,
    ) -> Result<Arc<Object>, Status> {
        let key = self.kind.key(namespace, name);
        let object = match self.cached(revision) {
            None => self.store.get(&key).await?.map(Arc::new),
            Some(revision) => self.cacher.get(&key, revision).await?,
        };
        object.ok_or_else(|| Status::not_found(self.kind, name))
    }

    fn prefix(&self, namespace: Option<&str>) -> String {
        match namespace {
            Some(namespace) => self.kind.key(namespace, ""),
            None => self.kind.prefix(),
        }
    }

    /// Returns the keys of the objects that lists leave out, because they are unreadable.
    pub(crate) fn unreadable(&self, namespace: Option<&str>) -> Vec<String> {
        self.store.unreadable(&self.prefix(namespace))
    }

    /// Reads all selected objects: from etcd if `revision` is `None`, else from the watch cache.
    ///
    /// # Errors
    /// 500, 504.
    pub async fn list(
        &self,
        namespace: Option<&str>,
        selector: &Selector,
        revision: Option<i64>,
    ) -> Result<ObjectList, Status> {
        let prefix = self.prefix(namespace);
        let mut listed = match self.cached(revision) {
            None => self.store.list(&prefix).await?,
            Some(revision) => self.cacher.list(&prefix, revision).await?,
        };
        listed.items.retain(|object| selector.matches(object));
        Ok(listed)
    }

    /// Watches all selected objects.
    ///
    /// # Errors
    /// 410, which the client receives as an event.
    pub async fn watch(
        &self,
        namespace: Option<&str>,
        selector: Selector,
        revision: i64,
    ) -> Result<Watcher, Status> {
        self.cacher.watch(self.prefix(namespace), selector, revision).await
    }

    /// Writes a new object.
    ///
    /// # Errors
    /// 400, 409, 422, 500.
    pub async fn create(
        &self,
        namespace: &str,
        mut object: Object,
        group_version: &str,
    ) -> Result<Object, Status> {
        self.set_namespace(namespace, &mut object)?;
        defaults::fill(&mut object, group_version);
        let uid = {
            let mut names = self.names.lock();
            let meta = object.meta_mut();
            if meta.name.is_empty() && !meta.generate_name.is_empty() {
                meta.name = names.generate(&meta.generate_name);
            }
            names.uid()
        };
        strategy::create(&mut object, uid, self.env.wall().unix())?;
        self.store.create(&object).await
    }

    /// Sets the object's namespace to that of the path.
    fn set_namespace(&self, namespace: &str, object: &mut Object) -> Result<(), Status> {
        let meta = object.meta_mut();
        if !self.kind.is_namespaced() {
            meta.namespace.clear();
            return Ok(());
        }
        if meta.namespace.is_empty() {
            meta.namespace = namespace.to_string();
        }
        if meta.namespace != namespace {
            return Err(Status::bad_request(
                "the namespace of the provided object does not match the namespace sent on the \
                 request",
            ));
        }
        Ok(())
    }

    /// Replaces an object, or its status.
    ///
    /// # Errors
    /// 400, 404, 409, 422, 500.
    pub async fn replace(
        &self,
        namespace: &str,
        name: &str,
        mut object: Object,
        part: Part,
        group_version: &str,
    ) -> Result<Object, Status> {
        self.set_namespace(namespace, &mut object)?;
        if object.meta().name != name {
            return Err(Status::bad_request(format!(
                "the name of the object ({}) does not match the name on the URL ({name})",
                object.meta().name
            )));
        }
        defaults::fill(&mut object, group_version);
        self.change(namespace, name, move |old| {
            let mut new = object.clone();
            strategy::update(old, &mut new, part)?;
            Ok(new)
        })
        .await
    }

    /// Patches an object, or its status.
    ///
    /// # Errors
    /// 400, 404, 409, 422, 500.
    pub async fn patch(
        &self,
        namespace: &str,
        name: &str,
        (format, patch): (Format, Value),
        part: Part,
        group_version: &str,
    ) -> Result<Object, Status> {
        let (kind, version) = (self.kind, self.version);
        self.change(namespace, name, move |old| {
            let mut document = old.to_value(group_version, version);
            patch::apply(format, &mut document, &patch)?;
            let mut new = Object::read(kind, document)
                .map_err(|error| Status::bad_request(error.to_string()))?;
            if new.meta().name != old.meta().name || new.meta().namespace != old.meta().namespace {
                return Err(Status::bad_request("a patch cannot change name or namespace"));
            }
            defaults::fill(&mut new, group_version);
            strategy::update(old, &mut new, part)?;
            Ok(new)
        })
        .await
    }

    /// Updates an object, starting with the cached one.
    ///
    /// # Errors
    /// 404, 500, and the errors of `change`.
    pub async fn change(
        &self,
        namespace: &str,
        name: &str,
        change: impl FnMut(&Object) -> Result<Object, Status> + Send,
    ) -> Result<Object, Status> {
        let key = self.kind.key(namespace, name);
        self.store.update(&key, self.cacher.peek(&key), change).await
    }

    /// Deletes an object. A running pod is first marked as terminating.
    ///
    /// # Errors
    /// 404, 409, 500.
    pub async fn delete(
        &self,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<DeleteResult, Status> {
        let kind = self.kind;
        let allowed = |object: &Object| match &options.uid {
            Some(uid) if *uid != object.meta().uid => {
                let found = &object.meta().uid;
                let why = format!(
                    "the UID in the precondition ({uid}) does not match the UID in record ({found})"
                );
                Err(Status::conflict(kind, name, why))
            }
            _ => Ok(()),
        };
        let key = kind.key(namespace, name);
        let current = match self.get(namespace, name, None).await {
            Err(_) if options.uid.is_none() && self.store.delete_unreadable(&key).await? => {
                let rest = json!({ "metadata": { "namespace": namespace, "name": name } });
                let rest =
                    Object::read(kind, rest).map_err(|error| Status::internal(error.to_string()));
                return rest.map(DeleteResult::Removed);
            }
            current => current?,
        };
        allowed(&current)?;
        let grace = grace(&current, options);
        if grace == 0 {
            return self.store.delete(&key, allowed).await.map(DeleteResult::Removed);
        }
        let now = self.env.wall().unix();
        let going = self.change(namespace, name, |old| {
            allowed(old)?;
            let mut new = old.clone();
            let meta = new.meta_mut();
            let deadline = Time::from_unix(now + grace);
            if meta.deletion_timestamp.0.is_none() || deadline < meta.deletion_timestamp {
                meta.deletion_timestamp = deadline;
                meta.deletion_grace_period_seconds = Some(grace);
            }
            Ok(new)
        });
        going.await.map(DeleteResult::Terminating)
    }

    /// Assigns a pod to a node (`pods/binding`).
    ///
    /// # Errors
    /// 404, 409 if it already has a node, 500.
    pub async fn bind(&self, namespace: &str, name: &str, node: &str) -> Result<Object, Status> {
        let now = self.env.wall().unix();
        self.change(namespace, name, |old| {
            let mut new = old.clone();
            let Object::Pod(pod) = &mut new else { return Err(Status::no_such_path()) };
            if !pod.spec.node_name.is_empty() {
                let why =
                    format!("pod {name} is already assigned to node {:?}", pod.spec.node_name);
                return Err(Status::conflict(Kind::Pod, name, why));
            }
            if pod.metadata.deletion_timestamp.0.is_some() {
                let why = format!("pod {name} is being deleted, cannot be assigned to a host");
                return Err(Status::conflict(Kind::Pod, name, why));
            }
            pod.spec.node_name = node.to_string();
            let conditions = pod.status.conditions.get_or_insert_default();
            conditions.retain(|condition| condition.r#type != "PodScheduled");
            conditions.push(PodCondition {
                r#type: "PodScheduled".into(),
                status: "True".into(),
                last_transition_time: Time::from_unix(now),
                ..Default::default()
            });
            Ok(new)
        })
        .await
    }

    /// Returns the state of the etcd client and of the watch cache, for `/debug/etcd-clients`.
    pub fn inspect(&self) -> Value {
        json!({ "pools": self.store.etcd().pools(), "watchCacheReady": self.cacher.is_ready() })
    }
}

/// Returns the grace period of a deletion in seconds: 0 except for running pods.
fn grace(object: &Object, options: &DeleteOptions) -> i64 {
    let Object::Pod(pod) = object else { return 0 };
    if pod.spec.node_name.is_empty() || matches!(&*pod.status.phase, "Succeeded" | "Failed") {
        return 0;
    }
    let own = pod.spec.termination_grace_period_seconds.unwrap_or(30);
    options.grace.unwrap_or(own).clamp(0, u32::MAX.into())
}
