//! The objects that kube-apiserver derives from its settings and from other objects: APIServices, the
//! ServiceCIDR, IPAddresses, FlowSchemas and priority levels.
//!
//! Most clusters of tests never read them. So a server begins to keep the objects of a resource with the
//! first request for it, and brings them up to date before each such request.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use apimachinery::apply::{managed, server_side};
use apimachinery::deletion::Options;
use apimachinery::{Resource, Status};
use hyper::rt::Executor;
use serde_json::{Value, json};

use super::{api_services, initial};
use crate::apiserver::admission::list;
use crate::apiserver::auth;
use crate::apiserver::handlers::{delete, write};
use crate::apiserver::request::{Target, writer};
use crate::apiserver::server::Server;
use crate::apiserver::storage::cache::DEFINITIONS;
use crate::apiserver::storage::stored::Stored;

const FLOW: &str = "flowcontrol.apiserver.k8s.io";
const NETWORK: &str = "networking.k8s.io";
const MANAGED_BY: &str = "ipaddress.kubernetes.io/managed-by";
const ALLOCATOR: &str = "ipallocator.k8s.io";
const SERVICES: &str = "/registry/services/specs/";
/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// Objects that are kept together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Set {
    Addresses,
    ApiServices,
    FlowControl,
    Ranges,
}

impl Set {
    fn of(resource: &Resource) -> Option<Self> {
        Some(match resource.id() {
            (NETWORK, "ipaddresses") => Set::Addresses,
            (api_services::GROUP, "apiservices") => Set::ApiServices,
            (FLOW, "flowschemas" | "prioritylevelconfigurations") => Set::FlowControl,
            (NETWORK, "servicecidrs") => Set::Ranges,
            _ => return None,
        })
    }

    /// Returns the prefixes of the objects from which the set follows.
    fn sources(self) -> &'static [&'static str] {
        match self {
            Set::Addresses => &[SERVICES],
            Set::ApiServices => {
                &[api_services::PREFIX, DEFINITIONS, SERVICES, "/registry/endpointslices/"]
            }
            Set::FlowControl => {
                &["/registry/flowschemas/", "/registry/prioritylevelconfigurations/"]
            }
            Set::Ranges => &["/registry/servicecidrs/"],
        }
    }

    async fn update(self, server: &Server) -> Result<(), Status> {
        auth::catch_up(server).await;
        match self {
            Set::Addresses => addresses(server).await?,
            Set::ApiServices => api_services::update(server).await?,
            Set::FlowControl => flow_control(server).await?,
            Set::Ranges => range(server).await?,
        }
        auth::catch_up(server).await;
        Ok(())
    }
}

/// Whether an object is one that the apiserver keeps from the first request for its resource on.
pub fn is_derived(object: &Value) -> bool {
    let meta = &object["metadata"];
    meta["labels"][MANAGED_BY] == ALLOCATOR
        || meta["labels"][api_services::LABEL].is_string()
        || meta["annotations"]["apf.kubernetes.io/autoupdate-spec"] == "true"
        || meta["name"] == "kubernetes" && object["spec"]["cidrs"].is_array()
}

/// Brings the objects of a resource up to date, if it has derived ones.
///
/// # Errors
/// 500 if etcd fails.
pub async fn prepare(server: &Arc<Server>, resource: &Resource) -> Result<(), Status> {
    let Some(set) = Set::of(resource) else { return Ok(()) };
    let mut followed = server.derived.lock().await;
    if followed.insert(set) {
        server.executor.execute(follow(server.clone(), set));
    }
    Box::pin(set.update(server)).await
}

async fn follow(server: Arc<Server>, set: Set) {
    loop {
        let revision = server.cache.revision();
        let step = async {
            let turn = server.derived.lock().await;
            set.update(&server).await?;
            drop(turn);
            let watchers = set.sources().iter().map(|prefix| server.cache.watch(prefix, revision));
            let mut watchers = watchers.collect::<Result<Vec<_>, Status>>()?;
            poll_fn(|cx| match watchers.iter_mut().any(|it| it.poll_next(cx).is_ready()) {
                true => Poll::Ready(Ok::<(), Status>(())),
                false => Poll::Pending,
            })
            .await
        };
        if let Err(error) = step.await {
            tracing::debug!(kind = "apiserver.derived-failed", "derived objects: {error}");
            tokio::time::sleep(PAUSE).await;
        }
    }
}

pub(super) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn target(server: &Server, (group, plural): (&str, &str), name: &str, subresource: &str) -> Target {
    let resource = server.catalog().find(group, "v1", plural).expect("a built-in resource").clone();
    let (name, subresource) = (name.to_string(), subresource.to_string());
    Target { resource, namespace: String::new(), name, subresource, is_watch: false }
}

/// Only a failure of etcd counts: the object can be gone, or a user can have made it invalid.
fn unless_refused<T>(result: Result<T, Status>) -> Result<(), Status> {
    result.err().filter(|status| status.code >= 500).map_or(Ok(()), Err)
}

/// Creates the `wanted` objects, and deletes the others for which `is_own` holds.
pub(super) async fn keep(
    server: &Server,
    id: (&str, &str),
    wanted: Vec<Value>,
    is_own: impl Fn(&Value) -> bool,
) -> Result<(), Status> {
    let key = |it: &Value| (name(it).to_string(), it["spec"]["parentRef"]["name"].to_string());
    let keys: BTreeSet<_> = wanted.iter().map(key).collect();
    let mut stale = list(server, id.0, id.1, "");
    stale.retain(|it| is_own(&it.value) && !keys.contains(&key(&it.value)));
    for object in &stale {
        let target = target(server, id, name(&object.value), "");
        unless_refused(delete::remove(server, &target, Options::default()).await)?;
    }
    if !stale.is_empty() {
        auth::catch_up(server).await;
    }
    for object in wanted {
        initial::try_create(server, id.0, id.1, "", object).await?;
    }
    auth::catch_up(server).await;
    Ok(())
}

/// The owner of a condition.
#[derive(Clone, Copy)]
pub(super) enum Owner {
    None,
    /// The apiserver, by an update.
    Server,
    /// This manager, by server-side apply.
    Applier(&'static str),
}

/// Gives an object a condition, unless it has it.
pub(super) async fn set_condition(
    server: &Server,
    id: (&str, &str),
    object: &Stored,
    mut condition: Value,
    owner: Owner,
) -> Result<(), Status> {
    let mut all = object.value["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let known = all.iter().find(|known| known["type"] == condition["type"]);
    if known.is_some_and(|known| known["message"] == condition["message"]) {
        return Ok(());
    }
    let since = known.filter(|known| known["status"] == condition["status"]);
    condition["lastTransitionTime"] = since
        .map_or_else(|| server.now().to_string().into(), |it| it["lastTransitionTime"].clone());
    all.retain(|known| known["type"] != condition["type"]);
    all.push(condition.clone());
    let target = target(server, id, name(&object.value), "status");
    let resource = &*target.resource;
    let writer = |manager: &str| writer::named(server, manager.to_string(), "status");
    let changed = write::change(server, &target, false, |old| {
        let mut new = old.value.clone();
        match owner {
            // The change that came first brings this object again.
            _ if old.revision != object.revision => {}
            Owner::Applier(manager) => {
                let (version, status) =
                    (resource.api_version(), json!({ "conditions": [condition] }));
                let applied =
                    json!({ "apiVersion": version, "kind": resource.kind, "status": status });
                new = server_side::apply(resource, &writer(manager), Some(&new), &applied, true)?;
                write::conform(resource, &mut new, &mut Vec::new()).map_err(Status::bad_request)?;
            }
            Owner::None => new["status"]["conditions"] = json!(all),
            Owner::Server => {
                new["status"]["conditions"] = json!(all);
                managed::update(resource, &writer("kube-apiserver"), Some(&old.value), &mut new);
            }
        }
        Ok(new)
    });
    unless_refused(changed.await)
}

async fn addresses(server: &Server) -> Result<(), Status> {
    let address = |service: &Arc<Stored>| {
        let (meta, spec) = (&service.value["metadata"], &service.value["spec"]);
        let ip = spec["clusterIP"].as_str().filter(|ip| *ip != "None")?;
        let labels = json!({ "ipaddress.kubernetes.io/ip-family": "IPv4", MANAGED_BY: ALLOCATOR });
        let parent =
            json!({ "resource": "services", "namespace": meta["namespace"], "name": meta["name"] });
        Some(
            json!({ "metadata": { "name": ip, "labels": labels }, "spec": { "parentRef": parent } }),
        )
    };
    let wanted = list(server, "", "services", "").iter().filter_map(address).collect();
    keep(server, (NETWORK, "ipaddresses"), wanted, is_derived).await
}

async fn range(server: &Server) -> Result<(), Status> {
    let (id, cidr) = ((NETWORK, "servicecidrs"), server.settings().service_range.to_string());
    let wanted = json!({ "metadata": { "name": "kubernetes" }, "spec": { "cidrs": [cidr] } });
    keep(server, id, vec![wanted], |_| false).await?;
    let Some(range) = server.cache.get(&target(server, id, "kubernetes", "").key()) else {
        return Ok(());
    };
    // From then on, the condition belongs to the controller-manager, which has another message.
    let mut conditions = range.value["status"]["conditions"].as_array().into_iter().flatten();
    if conditions.any(|it| it["type"] == "Ready" && it["status"] != "Unknown") {
        return Ok(());
    }
    let message = "Kubernetes default Service CIDR is ready";
    let ready = json!({ "type": "Ready", "status": "True", "message": message });
    set_condition(server, id, &range, ready, Owner::Applier("kubernetes-service-cidr-controller"))
        .await
}

/// `flow_control.jsonl` has the objects of a new kube-apiserver 1.34.3.
async fn flow_control(server: &Server) -> Result<(), Status> {
    let (schemas, levels) = ("flowschemas", "prioritylevelconfigurations");
    for line in include_str!("flow_control.jsonl").lines() {
        let object: Value = serde_json::from_str(line).expect("a line of JSON");
        let plural = if object["kind"] == "FlowSchema" { schemas } else { levels };
        let manager = "api-priority-and-fairness-config-producer-v1";
        initial::create_as(server, manager, FLOW, plural, "", object).await?;
    }
    auth::catch_up(server).await;
    for schema in list(server, FLOW, schemas, "") {
        let level =
            schema.value["spec"]["priorityLevelConfiguration"]["name"].as_str().unwrap_or_default();
        let (status, reason, end) =
            match server.cache.get(&target(server, (FLOW, levels), level, "").key()) {
                Some(_) => ("False", "Found", "and it exists"),
                None => ("True", "NotFound", "but there is no such object"),
            };
        let message = format!(
            "This FlowSchema references the PriorityLevelConfiguration object named {level:?} {end}"
        );
        let condition =
            json!({ "type": "Dangling", "status": status, "reason": reason, "message": message });
        let owner = Owner::Applier("api-priority-and-fairness-config-consumer-v1");
        set_condition(server, (FLOW, schemas), &schema, condition, owner).await?;
    }
    Ok(())
}
