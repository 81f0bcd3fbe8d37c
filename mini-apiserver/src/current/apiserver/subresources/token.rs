//! `token`: issues a token of a service account.

use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::{Cause, Resource, Status};
use serde_json::{Value, json};

use super::super::call::Call;
use super::super::respond::{self, Response};
use super::super::server::Server;
use super::super::{auth, writer};

const VERSION: &str = "authentication.k8s.io/v1";
/// The range of lifetimes in seconds.
const LIFETIMES: std::ops::RangeInclusive<i64> = 600..=1 << 32;

/// Answers POST.
pub async fn create(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let mut request = super::read(server, call, VERSION, "TokenRequest")?;
    let target = &call.target;
    let account = server.store.get(&target.key()).await?;
    let account = account.ok_or_else(|| Status::not_found(&target.resource, &target.name))?;
    let seconds = request["spec"]["expirationSeconds"].as_i64().unwrap_or(3600);
    if !LIFETIMES.contains(&seconds) {
        let why = match seconds < *LIFETIMES.start() {
            true => "may not specify a duration less than 10 minutes",
            false => "may not specify a duration larger than 2^32 seconds",
        };
        let cause = Cause::invalid("spec.expirationSeconds", &seconds.into(), why);
        let kind = "TokenRequest";
        return Err(Status::invalid_kind("authentication.k8s.io", kind, "", &[cause]));
    }
    if request["spec"]["audiences"].is_null() {
        request["spec"]["audiences"] = json!([server.config().issuer]);
    }
    let schema = target.resource.schema.clone();
    let ty = schema.find("authentication.v1.TokenRequest").expect("a built-in type");
    let resource = Resource {
        group: "authentication.k8s.io".to_string(),
        kind: "TokenRequest".to_string(),
        ty,
        ..(*target.resource).clone()
    };
    managed::update(&resource, &writer::of(server, call, "CreateOptions")?, None, &mut request);
    let expires = server.env.wall().unix() + seconds;
    let token = auth::issue_token(server, &account.value, &request["spec"]["audiences"], expires);
    let meta = &account.value["metadata"];
    for field in ["name", "namespace", "uid"] {
        request["metadata"][field] = meta[field].clone();
    }
    request["metadata"]["creationTimestamp"] = server.now().to_string().into();
    let expires = jiff::Timestamp::from_second(expires).unwrap_or_default();
    request["status"] = json!({ "token": token, "expirationTimestamp": expires.to_string() });
    request["apiVersion"] = Value::from(VERSION);
    request["kind"] = "TokenRequest".into();
    Ok(respond::value(201, &request))
}
