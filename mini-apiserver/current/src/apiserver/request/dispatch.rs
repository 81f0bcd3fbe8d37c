//! The steps that each request passes on the way to its handler.

use std::sync::Arc;
use std::time::Duration;

use apimachinery::Status;
use bytes::Bytes;
use harness_env::host::BoxFuture;
use http::header::HOST;
use http::request::Parts;
use http::{Method, Request};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::rt::Executor;
use mini_apiserver_common::server::websocket::Handshake;

use super::call::Call;
use super::form::Form;
use super::notices::Notices;
use super::request_log::Entry;
use super::respond::{self, Response, with_warnings};
use super::{accept, layout, origin};
use crate::apiserver::auth::Peer;
use crate::apiserver::handlers::{delete, inventory, patch, read, watch, write};
use crate::apiserver::hooks::actions;
use crate::apiserver::request::{Query, Target, Verb, find_target, find_verb};
use crate::apiserver::server::Server;
use crate::apiserver::upkeep::{api_services, builtin_roles, derived};
use crate::apiserver::{auth, discovery};
use crate::rbac::{self, Attributes, User};

/// The limit on all requests except watches.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the answer to a write waits for the cache.
const CACHE_WAIT_MAX: Duration = Duration::from_secs(1);
/// The largest accepted request body.
const BODY_MAX: usize = 3 << 20;

/// Answers a request.
pub async fn respond(
    server: &Arc<Server>,
    peer: &Peer,
    notices: &Notices,
    request: Request<Incoming>,
) -> Response {
    let is_pretty = layout::is_pretty(request.headers(), request.uri().query().unwrap_or_default());
    let encoding = accept::encoding(request.headers());
    let accepts_status = accept::has_plain_type(request.headers());
    let (head, body) = request.into_parts();
    let mut entry = Entry::begin(&head);
    let response = match admit(server, peer, &head, &mut entry).await {
        Ok(user) => answer(server, peer, notices, user, head, body).await,
        Err(status) => respond::failure(&status),
    };
    entry.end(response.status());
    // Kubernetes falls back to indented JSON for an error that it cannot send otherwise.
    match accepts_status || response.status().as_u16() < 400 {
        true => respond::encode(response, encoding, is_pretty).await,
        false => respond::encode(response, accept::Encoding::Json, true).await,
    }
}

/// Returns the user of a request that may pass.
async fn admit(
    server: &Server,
    peer: &Peer,
    head: &Parts,
    entry: &mut Entry,
) -> Result<Arc<User>, Status> {
    // A web page has no credentials, and only the plain port needs none.
    if matches!(peer, Peer::Plain) {
        origin::check(&head.headers)?;
    }
    let user = auth::authenticate(server, peer, &head.headers).await?;
    entry.identify(&user);
    if !user.is_administrator() {
        let uri = head.uri.path_and_query().map_or("/", |uri| uri.as_str());
        let action = Attributes::of_request(head.method.as_str(), uri);
        auth::require(server, &user, &action).await?;
        let is_session = matches!(&*action.subresource, "attach" | "exec" | "portforward");
        if is_session && action.verb == "get" {
            // WebSocket begins with a GET, which must not suffice (since Kubernetes 1.35).
            let create = Attributes { verb: "create".to_string(), ..action.clone() };
            auth::require(server, &user, &create).await?;
        }
        if action.group == rbac::GROUP && !head.method.is_safe() {
            // The user may have created the role that it binds now.
            Box::pin(auth::catch_up(server)).await;
        }
    }
    Ok(user)
}

/// Whether a request writes custom resources of namespaces without naming one.
fn is_misplaced(method: &Method, Target { resource, namespace, .. }: &Target) -> bool {
    resource.is_custom() && resource.is_namespaced && namespace.is_empty() && !method.is_safe()
}

/// Whether a path belongs to an APIService with a backend.
fn is_remote(server: &Server, path: &str) -> bool {
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    let (Some("apis"), Some(group), Some(version)) = (parts.next(), parts.next(), parts.next())
    else {
        return false;
    };
    api_services::remote(server).iter().any(|known| known.0 == group && known.1 == version)
}

/// Waits until the watches have had the writes of this server for some time. A cache that is down delays no answer
/// for long.
async fn let_watches_lead(server: &Server, lead: Duration) {
    let _ =
        tokio::time::timeout(CACHE_WAIT_MAX, server.cache.reached(server.store.written())).await;
    tokio::time::sleep(lead).await;
}

async fn answer(
    server: &Arc<Server>,
    peer: &Peer,
    notices: &Notices,
    user: Arc<User>,
    head: Parts,
    body: Incoming,
) -> Response {
    let query = Query::parse(head.uri.query().unwrap_or_default());
    let path = head.uri.path();
    let target = match query.check_deadline().and_then(|()| find_target(path, &server.catalog())) {
        Ok(Some(target)) if is_misplaced(&head.method, &target) => return respond::no_such_page(),
        Ok(Some(target)) => target,
        _ if is_remote(server, path) => return respond::text(503, "service unavailable\n"),
        Ok(None) if path == inventory::PATH => {
            let response = inventory::get(server, &query).await;
            return response.unwrap_or_else(|status| respond::failure(&status));
        }
        Ok(None) => {
            let host = head.headers.get(HOST).and_then(|host| host.to_str().ok());
            let host = head.uri.authority().map(|it| it.as_str()).or(host).unwrap_or_default();
            let scheme = if matches!(peer, Peer::Plain) { "http" } else { "https" };
            let origin = format!("{scheme}://{host}");
            return respond::split(discovery::get(server, &head, &origin, &query).await, None);
        }
        Err(status) => return respond::failure(&status),
    };
    server.env.use_cpu(server.config().request_cpu).await;
    tracing::debug!(
        kind = "apiserver.request", verb = %head.method, path, "{} {path}", head.method
    );
    let resource = target.resource.clone();
    let now = server.env.wall().unix();
    let route = find_verb(&head.method, &target, &query)
        .and_then(|verb| Ok((verb, Form::accepted(&target, &head.headers, &query, now)?)));
    let (response, failure) = match route {
        Err(status) => (respond::failure(&status), Some(status)),
        Ok((verb, form)) => {
            let Parts { headers, mut extensions, .. } = head;
            let upgrade = extensions.remove();
            let is_write = !head.method.is_safe() && !matches!(peer, Peer::Plain);
            let lead = server.settings().watch_lead.filter(|_| is_write);
            let lead =
                lead.filter(|_| server.cache.is_watched(&resource.prefix(&target.namespace)));
            let call = Call { user, target, query, headers, body: Bytes::new(), form, upgrade };
            match dispatch(server, verb, call, body).await {
                Ok(response) => {
                    if let Some(lead) = lead {
                        Box::pin(let_watches_lead(server, lead)).await;
                    }
                    (response, None)
                }
                Err(status) => (respond::failure(&status), Some(status)),
            }
        }
    };
    // The errors of the router of Kubernetes have empty details, and no warning.
    if failure.is_some_and(|it| it.code != 422 && it.details.is_some_and(|it| it.is_empty())) {
        return response;
    }
    let response = with_warnings(response, resource.deprecation.as_slice());
    with_warnings(response, notices.take(server.settings(), &resource))
}

async fn dispatch(
    server: &Arc<Server>,
    verb: Verb,
    mut call: Call,
    body: Incoming,
) -> Result<Response, Status> {
    let form = call.form;
    if verb == Verb::Watch {
        builtin_roles::prepare(server, &call, verb).await?;
        derived::prepare(server, &call.target.resource).await?;
        let events = watch::watch(server, &call.target, &call.query, form).await?;
        let Some(handshake) = Handshake::of(&call.headers, call.upgrade.as_ref()) else {
            return Ok(events);
        };
        let (response, relay) = handshake.relay(events);
        server.executor.execute(relay);
        return Ok(response.map(|()| respond::Body::default()));
    }
    let limit = if verb.is_mutating() { &server.writes } else { &server.reads };
    let (seat, permit) = match &server.fairness {
        Some(fairness) => {
            (Box::pin(fairness.seat(&call.user.name, &call.target.resource.plural)).await, None)
        }
        None => (None, limit.acquire()),
    };
    if seat.is_none() && permit.is_none() {
        if server.throttle.admit("overload").is_some() {
            let (summary, detail) = ("too many requests", format!("{} gets 429", call.user.name));
            tracing::info!(
                kind = "apiserver.overloaded",
                meta.summary = summary,
                meta.detail = detail,
                "{summary}: {detail}"
            );
        }
        let message = "too many requests, please try again later";
        let mut status = Status::new(429, "TooManyRequests", message);
        status.retry_after = Some(1);
        return Err(status);
    }
    let work = async move {
        // Bodies of requests that are refused need no memory.
        call.body = read_body(body).await?;
        builtin_roles::prepare(server, &call, verb).await?;
        derived::prepare(server, &call.target.resource).await?;
        if let Some(response) = actions::handle(server, &call, verb).await {
            return response;
        }
        // Each handler is allocated on its own, because a future is as large as its largest part.
        let response: BoxFuture<'_, Result<Response, Status>> = match verb {
            Verb::Get => Box::pin(read::get(server, &call.target, &call.query, form)),
            Verb::List => Box::pin(read::list(server, &call.target, &call.query, form)),
            Verb::Create => Box::pin(write::create(server, &call)),
            Verb::Update => Box::pin(write::update(server, &call)),
            Verb::Patch => Box::pin(patch::patch(server, &call)),
            Verb::Delete => Box::pin(delete::delete(server, &call)),
            Verb::DeleteCollection => Box::pin(delete::delete_collection(server, &call)),
            Verb::Watch => unreachable!("handled above"),
        };
        response.await
    };
    let late = |_| Status::timeout("Timeout: request did not complete within the allotted timeout");
    let response = tokio::time::timeout(REQUEST_TIMEOUT, work).await.map_err(late)??;
    Ok(respond::split(response, permit))
}

async fn read_body(body: Incoming) -> Result<Bytes, Status> {
    match Limited::new(body, BODY_MAX).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            let message = format!("Request entity too large: limit is {BODY_MAX}");
            Err(Status::new(413, "RequestEntityTooLarge", message))
        }
        Err(error) => Err(Status::bad_request(error.to_string())),
    }
}
