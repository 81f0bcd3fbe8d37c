//! `token`: issues a token of a service account.

use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::{Cause, Resource, Status};
use serde_json::{Value, json};

use crate::apiserver::auth::tokens;
use crate::apiserver::request::call::Call;
use crate::apiserver::request::respond::Response;
use crate::apiserver::request::writer;
use crate::apiserver::server::Server;

const GROUP: &str = "authentication.k8s.io";
const VERSION: &str = "authentication.k8s.io/v1";
/// The range of lifetimes in seconds.
const LIFETIMES: std::ops::RangeInclusive<i64> = 600..=1 << 32;

/// Answers POST.
pub async fn create(
    server: &Arc<Server>,
    call: &Call,
    warnings: &mut Vec<String>,
) -> Result<Response, Status> {
    let mut request = super::read(server, call, VERSION, "TokenRequest", warnings)?;
    let target = &call.target;
    let account = server.store.get(&target.key()).await?;
    let account = account.ok_or_else(|| Status::not_found(&target.resource, &target.name))?;
    check_metadata(&request["metadata"], &account.value["metadata"])?;
    let seconds = request["spec"]["expirationSeconds"].as_i64().unwrap_or(3600);
    if !LIFETIMES.contains(&seconds) {
        let why = match seconds < *LIFETIMES.start() {
            true => "may not specify a duration less than 10 minutes",
            false => "may not specify a duration larger than 2^32 seconds",
        };
        let cause = Cause::invalid("spec.expirationSeconds", &seconds.into(), why);
        return Err(Status::invalid_kind(GROUP, "TokenRequest", "", &[cause]));
    }
    request["spec"]["expirationSeconds"] = seconds.into();
    if request["spec"]["audiences"].as_array().is_none_or(Vec::is_empty) {
        request["spec"]["audiences"] = json!(tokens::audiences(server));
    }
    let bound = bind(server, call, &request["spec"]["boundObjectRef"]).await?;
    let schema = target.resource.schema.clone();
    let ty = schema.find("authentication.v1.TokenRequest").expect("a built-in type");
    let resource = Resource {
        group: GROUP.to_string(),
        kind: "TokenRequest".to_string(),
        ty,
        ..(*target.resource).clone()
    };
    managed::update(&resource, &writer::of(server, call, "CreateOptions")?, None, &mut request);
    let now = server.env.wall().unix();
    let expires = now + seconds;
    let audiences = &request["spec"]["audiences"];
    let token = tokens::issue(server, &account.value, bound, audiences, (now, expires)).await?;
    let meta = &account.value["metadata"];
    for field in ["name", "namespace", "uid"] {
        request["metadata"][field] = meta[field].clone();
    }
    request["metadata"]["creationTimestamp"] = server.now().to_string().into();
    let expires = jiff::Timestamp::from_second(expires).unwrap_or_default();
    request["status"] = json!({ "token": token, "expirationTimestamp": expires.to_string() });
    request["apiVersion"] = Value::from(VERSION);
    request["kind"] = "TokenRequest".into();
    let [group, kind] = ["authentication.k8s.io", "TokenRequest"].map(String::from);
    let resource = apimachinery::Resource { group, kind, ..(*call.target.resource).clone() };
    super::created(call, &resource, request)
}

/// Checks that a request names no other account than its URL.
fn check_metadata(named: &Value, account: &Value) -> Result<(), Status> {
    let differs = |field: &str| named[field].is_string() && named[field] != account[field];
    let name = account["name"].as_str().unwrap_or_default();
    if differs("name") {
        let why = "must match the service account name if specified";
        let cause = Cause::invalid("metadata.name", &named["name"], why);
        return Err(Status::invalid_kind(GROUP, "TokenRequest", name, &[cause]));
    }
    if differs("uid") {
        let [named, own] = [named, account].map(|it| it["uid"].as_str().unwrap_or_default());
        let message = format!(
            "Operation cannot be fulfilled on TokenRequest.{GROUP} {name:?}: the UID in the token \
             request ({named}) does not match the UID of the service account ({own})"
        );
        return Err(Status::new(409, "Conflict", message).about(name, GROUP, "TokenRequest"));
    }
    Ok(())
}

/// Returns the claims that bind a token to the object of a reference.
async fn bind(server: &Server, call: &Call, reference: &Value) -> Result<Value, Status> {
    let mut bound = json!({});
    if reference.is_null() {
        return Ok(bound);
    }
    let [version, kind, name, uid] =
        ["apiVersion", "kind", "name", "uid"].map(|it| reference[it].as_str().unwrap_or_default());
    let (group, version) = version.split_once('/').unwrap_or(("", version));
    if !group.is_empty() || !["Node", "Pod", "Secret"].contains(&kind) {
        let message = format!("cannot bind token to object of type {group}/{version}, Kind={kind}");
        return Err(Status::bad_request(message));
    }
    if name.is_empty() {
        return Err(Status::bad_request("Name parameter required."));
    }
    let (catalog, claim) = (server.catalog(), kind.to_lowercase());
    let resource = |plural: &str| catalog.find("", "v1", plural).expect("a built-in resource");
    let of_object = resource(&format!("{claim}s"));
    let namespace = if of_object.is_namespaced { &call.target.namespace } else { "" };
    let object = server.store.get(&of_object.key(namespace, name)).await?;
    let object = &object.ok_or_else(|| Status::not_found(of_object, name))?.value;
    if kind == "Pod" && object["spec"]["serviceAccountName"] != call.target.name {
        return Err(Status::bad_request(format!(
            "cannot bind token for serviceaccount {:?} to pod running with different \
             serviceaccount name.",
            call.target.name
        )));
    }
    if !uid.is_empty() && object["metadata"]["uid"] != uid {
        let message = format!(
            "Operation cannot be fulfilled on {kind} {name:?}: the UID in the bound object \
             reference ({uid}) does not match the UID in record. The object might have been \
             deleted and then recreated"
        );
        return Err(Status::new(409, "Conflict", message).about(name, "", kind));
    }
    bound[claim] = tokens::reference(object);
    if let Some(node) = object["spec"]["nodeName"].as_str() {
        let found = server.cache.get(&resource("nodes").key("", node));
        bound["node"] = found.map_or(json!({ "name": node }), |it| tokens::reference(&it.value));
    }
    Ok(bound)
}
