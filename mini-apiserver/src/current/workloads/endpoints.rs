//! Endpoints and EndpointSlices: the addresses of the pods behind a service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::context::{Context, collection_path, enqueue, path};
use super::template;
use crate::common::controller::queue::Queue;
use crate::common::rest_client::informer::Change;
use crate::common::rest_client::{Error, accessors, ignore_not_found};
use crate::current::selection::Controller;

/// `--concurrent-service-endpoint-syncs`.
const WORKERS: usize = 5;
/// `--max-endpoints-per-slice`.
const SLICE_MAX: usize = 100;
const SERVICE: &str = "kubernetes.io/service-name";
const MANAGER: &str = "endpointslice.kubernetes.io/managed-by";
const CHANGED: &str = "endpoints.kubernetes.io/last-change-trigger-time";

/// Starts the controllers.
pub(super) fn start(context: &Arc<Context>) {
    let queue = Arc::new(Queue::default());
    enqueue(&context.services, &queue);
    context.pods.subscribe({
        let (queue, services) = (queue.clone(), context.services.store.clone());
        move |change| {
            let (old, new) = match change {
                Change::Updated(old, new) => (old, new),
                Change::Added(pod) | Change::Deleted(pod) => (pod, pod),
            };
            for service in services.namespace(accessors::namespace(new)) {
                let selector = accessors::map(&service, "/spec/selector");
                let selects = |pod| accessors::has_labels(pod, &selector);
                if !selector.is_empty() && (selects(new) || selects(old)) {
                    queue.add(&accessors::key(&service));
                }
            }
        }
    });
    context.slices.subscribe({
        let (queue, context) = (queue.clone(), Arc::downgrade(context));
        move |change| {
            let (slice, Some(context)) = (change.object(), context.upgrade()) else { return };
            let (service, key) = (accessors::controller_uid(slice), accessors::key(slice));
            context.expectations.created(service, &key);
            let name = accessors::text(slice, "/metadata/labels/kubernetes.io~1service-name");
            queue.add(&accessors::join(accessors::namespace(slice), name));
        }
    });
    context.work("endpoints", &queue, WORKERS, sync);
}

async fn sync(context: Arc<Context>, key: String) -> Result<Option<Duration>, Error> {
    let Some(service) = context.services.store.get(&key) else {
        // The garbage collector deletes the slices.
        let (namespace, name) = accessors::split(&key);
        if context.endpoints.store.get(&key).is_some() {
            let path = format!("/api/v1/namespaces/{namespace}/endpoints/{name}");
            ignore_not_found(context.client.delete(&path).await)?;
        }
        return Ok(None);
    };
    let selector = accessors::map(&service, "/spec/selector");
    if selector.is_empty() || accessors::is_terminating(&service) {
        return Ok(None);
    }
    let mut pods = context.pods.store.with_labels(accessors::namespace(&service), &selector);
    pods.retain(|pod| {
        !accessors::is_finished(pod) && !accessors::text(pod, "/status/podIP").is_empty()
    });
    // Pods can resolve named ports differently: group them by their ports.
    let mut groups = Groups::new();
    // Pods with the same named ports are in the same group.
    let mut keys = BTreeMap::new();
    for pod in &pods {
        let key = keys.entry(accessors::named_ports(pod)).or_insert_with_key(|named| {
            let ports = ports(&service, named);
            let key = json!(ports).to_string();
            groups.entry(key.clone()).or_insert((ports, Vec::new()));
            key
        });
        if let Some((_, pods)) = groups.get_mut(key) {
            pods.push(pod);
        }
    }
    if context.selected.has(Controller::Endpoints) {
        write_endpoints(&context, &service, &groups).await?;
    }
    // The informer lags behind: without this check, the controller could create a slice twice.
    if context.selected.has(Controller::EndpointSlice)
        && context.expectations.is_satisfied(accessors::uid(&service))
    {
        write_slices(&context, &service, &groups).await?;
    }
    Ok(None)
}

type Groups<'a> = BTreeMap<String, (Vec<Value>, Vec<&'a Value>)>;

/// Returns the ports of a service as a pod with these named ports offers them.
fn ports(service: &Value, named: &BTreeMap<&str, i64>) -> Vec<Value> {
    let mut ports = Vec::new();
    for port in accessors::items(service, "/spec/ports") {
        let target = match &port["targetPort"] {
            Value::String(name) => named.get(name.as_str()).copied(),
            Value::Null => port["port"].as_i64(),
            number => number.as_i64(),
        };
        let Some(target) = target else { continue };
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        let mut entry = json!({ "port": target, "protocol": protocol });
        if let Some(name) = port["name"].as_str().filter(|name| !name.is_empty()) {
            entry["name"] = name.into();
        }
        if let Some(protocol) = port["appProtocol"].as_str() {
            entry["appProtocol"] = protocol.into();
        }
        ports.push(entry);
    }
    ports
}

fn is_ready(service: &Value, pod: &Value) -> bool {
    service["spec"]["publishNotReadyAddresses"] == true
        || accessors::is_ready(pod) && !accessors::is_terminating(pod)
}

fn target(pod: &Value) -> Value {
    json!({
        "kind": "Pod",
        "namespace": accessors::namespace(pod),
        "name": accessors::name(pod),
        "uid": accessors::uid(pod),
    })
}

async fn write_endpoints(
    context: &Context,
    service: &Value,
    groups: &Groups<'_>,
) -> Result<(), Error> {
    let mut subsets = Vec::new();
    for (ports, pods) in groups.values() {
        let mut subset = json!({});
        for (field, wants_ready) in [("addresses", true), ("notReadyAddresses", false)] {
            let of_kind = pods.iter().filter(|pod| is_ready(service, pod) == wants_ready);
            let of_kind = of_kind.filter(|pod| wants_ready || !accessors::is_terminating(pod));
            let address = |pod: &&Value| {
                let mut address = json!({ "ip": accessors::text(pod, "/status/podIP"), "targetRef": target(pod) });
                if let Some(node) = pod["spec"]["nodeName"].as_str() {
                    address["nodeName"] = node.into();
                }
                if let Some(name) = pod["spec"]["hostname"].as_str() {
                    address["hostname"] = name.into();
                }
                address
            };
            let mut addresses: Vec<Value> = of_kind.map(address).collect();
            addresses.sort_by_key(|address| accessors::text(address, "/ip").to_string());
            if !addresses.is_empty() {
                subset[field] = addresses.into();
            }
        }
        if subset != json!({}) {
            if !ports.is_empty() {
                subset["ports"] = json!(ports);
            }
            subsets.push(subset);
        }
    }
    let old = context.endpoints.store.get(&accessors::key(service));
    let before = old.as_deref().map_or(&[][..], |old| accessors::items(old, "/subsets"));
    if old.is_some() && before == subsets {
        return Ok(());
    }
    let mut endpoints = match &old {
        Some(old) => (**old).clone(),
        None => json!({
            "metadata": {
                "name": accessors::name(service),
                "namespace": accessors::namespace(service),
                "labels": service["metadata"]["labels"].as_object().cloned().unwrap_or_default(),
            },
        }),
    };
    let labels = &mut endpoints["metadata"]["labels"];
    labels["endpoints.kubernetes.io/managed-by"] = "endpoint-controller".into();
    if service["spec"]["clusterIP"] == "None" {
        labels["service.kubernetes.io/headless"] = "".into();
    }
    if !groups.is_empty() {
        endpoints["metadata"]["annotations"][CHANGED] = context.timestamp();
    }
    endpoints["subsets"] = subsets.into();
    let collection = collection_path("v1/endpoints", service);
    match old {
        Some(_) => context.client.update(&path("v1/endpoints", service), &endpoints).await?,
        None => context.client.create(&collection, &endpoints).await?,
    };
    Ok(())
}

async fn write_slices(
    context: &Context,
    service: &Value,
    groups: &Groups<'_>,
) -> Result<(), Error> {
    let mut wanted: Vec<(Value, Value)> = Vec::new();
    for (ports, pods) in groups.values() {
        let mut ports = ports.clone();
        for port in ports.iter_mut().filter(|port| port.get("name").is_none()) {
            port["name"] = "".into();
        }
        let endpoint = |pod: &&Value| {
            let is_terminating = accessors::is_terminating(pod);
            let mut endpoint = json!({
                "addresses": [accessors::text(pod, "/status/podIP")],
                "conditions": {
                    "ready": is_ready(service, pod),
                    "serving": accessors::is_ready(pod),
                    "terminating": is_terminating,
                },
                "targetRef": target(pod),
            });
            if let Some(node) = pod["spec"]["nodeName"].as_str() {
                endpoint["nodeName"] = node.into();
            }
            if let Some(name) = pod["spec"]["hostname"].as_str() {
                endpoint["hostname"] = name.into();
            }
            endpoint
        };
        let endpoints: Vec<Value> = pods.iter().map(endpoint).collect();
        let ports = if ports.is_empty() { Value::Null } else { json!(ports) };
        for chunk in endpoints.chunks(SLICE_MAX) {
            wanted.push((ports.clone(), json!(chunk)));
        }
    }
    if wanted.is_empty() {
        // A service without pods has one empty slice.
        wanted.push((Value::Null, Value::Null));
    }
    let in_namespace = context.slices.store.namespace(accessors::namespace(service));
    let uid = accessors::uid(service);
    let mut old: Vec<Arc<Value>> =
        in_namespace.into_iter().filter(|slice| accessors::controller_uid(slice) == uid).collect();
    let field = |slice: &Value, name: &str| match slice.get(name) {
        Some(Value::Array(items)) if items.is_empty() => Value::Null,
        value => value.cloned().unwrap_or_default(),
    };
    // Equal slices stay, others are reused.
    wanted.retain(|(ports, endpoints)| {
        let is_equal = |slice: &Arc<Value>| {
            field(slice, "ports") == *ports && field(slice, "endpoints") == *endpoints
        };
        let equal = old.iter().position(is_equal);
        equal.map(|at| old.remove(at)).is_none()
    });
    let collection = "discovery.k8s.io/v1/endpointslices";
    for (ports, endpoints) in wanted {
        let reused = old.pop();
        let mut slice = match &reused {
            Some(slice) => (**slice).clone(),
            None => new_slice(context, service),
        };
        if !endpoints.is_null() {
            slice["metadata"]["annotations"][CHANGED] = context.timestamp();
        }
        slice["ports"] = ports;
        slice["endpoints"] = endpoints;
        match reused {
            Some(old) => context.client.update(&path(collection, &old), &slice).await?,
            None => {
                let (uid, key) = (accessors::uid(service), accessors::key(&slice));
                context.expectations.expect(uid, std::slice::from_ref(&key), &[]);
                let path = collection_path(collection, service);
                let created = context.client.create(&path, &slice).await;
                created.inspect_err(|_| context.expectations.created(uid, &key))?
            }
        };
    }
    for slice in old {
        ignore_not_found(context.client.delete(&path(collection, &slice)).await)?;
    }
    Ok(())
}

fn new_slice(context: &Context, service: &Value) -> Value {
    let prefix = format!("{}-", accessors::name(service));
    let mut labels = service["metadata"]["labels"].clone();
    labels[MANAGER] = "endpointslice-controller.k8s.io".into();
    labels[SERVICE] = accessors::name(service).into();
    if service["spec"]["clusterIP"] == "None" {
        labels["service.kubernetes.io/headless"] = "".into();
    }
    json!({
        "metadata": {
            "name": context.random_name(&prefix),
            "generateName": prefix,
            "namespace": accessors::namespace(service),
            "labels": labels,
            "ownerReferences": [template::controller_reference("v1", "Service", service)],
        },
        "addressType": "IPv4",
    })
}
