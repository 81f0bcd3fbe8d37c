//! Handles reviews of identity and permissions.

use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::{Cause, Status, decode};
use serde_json::{Value, json};

use crate::apiserver::auth::{self, tokens};
use crate::apiserver::request::body::{self, Expected};
use crate::apiserver::request::call::Call;
use crate::apiserver::request::decoded::check_namespace;
use crate::apiserver::request::respond::Response;
use crate::apiserver::request::writer;
use crate::apiserver::server::Server;
use crate::apiserver::settings::Authorization;
use crate::rbac::resolve::items;
use crate::rbac::user::MASTERS;
use crate::rbac::{Attributes, User};
use crate::text;

/// Answers POST of a review.
pub async fn create(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let resource = &call.target.resource;
    let expected = Expected::object(resource);
    let mut faults = Vec::new();
    let mut review = body::parse(call, &expected, &mut faults)?;
    body::check_kind(&review, &expected, &server.catalog())?;
    decode::conform(&resource.schema, &resource.ty, &mut review, &mut faults)
        .map_err(|error| expected.refuse(&error))?;
    let status = match resource.kind.as_str() {
        "SelfSubjectReview" => {
            review["metadata"] = json!({ "creationTimestamp": server.now().to_string() });
            json!({ "userInfo": call.user.to_value() })
        }
        "SelfSubjectRulesReview" => {
            let rules =
                review_rules(server, &call.user, text(&review["spec"]["namespace"])).await?;
            review["metadata"] = json!({});
            review["spec"] = json!({});
            rules
        }
        kind => {
            let status = match kind {
                "TokenReview" => review_token(server, call, &review["spec"]).await?,
                _ => review_access(server, call, &mut review).await?,
            };
            let writer = writer::of(server, call, "CreateOptions")?;
            if let Some(fields) = review.as_object_mut() {
                fields.remove("status");
            }
            managed::update(resource, &writer, None, &mut review);
            status
        }
    };
    review["status"] = status;
    review["kind"] = resource.kind.clone().into();
    review["apiVersion"] = Value::String(resource.api_version());
    super::created(call, resource, review)
}

fn texts(list: &Value) -> Vec<String> {
    items(list).iter().map(|item| text(item).to_string()).collect()
}

async fn review_token(server: &Server, call: &Call, spec: &Value) -> Result<Value, Status> {
    let token = text(&spec["token"]);
    if token.is_empty() {
        return Err(Status::bad_request("token is required for TokenReview in authentication"));
    }
    Ok(
        match tokens::review(server, token, &texts(&spec["audiences"]), call.user.is_trusted).await
        {
            Ok((user, audiences)) => {
                json!({ "authenticated": true, "user": user.to_value(), "audiences": audiences })
            }
            Err(error) => json!({ "user": {}, "error": error }),
        },
    )
}

async fn review_rules(server: &Server, user: &User, namespace: &str) -> Result<Value, Status> {
    if namespace.is_empty() {
        return Err(Status::bad_request("no namespace on request"));
    }
    let mode = server.settings().authorization;
    let mut status = json!({ "incomplete": false });
    let mut rules: Vec<Value> = Vec::new();
    // A binding gives the group of administrators the same rules.
    let is_bound = mode == Authorization::Rbac && user.has_group(MASTERS);
    if mode == Authorization::AlwaysAllow || user.is_administrator() && !is_bound {
        rules.push(json!({ "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"] }));
        rules.push(json!({ "verbs": ["*"], "nonResourceURLs": ["*"] }));
    }
    if mode == Authorization::Rbac {
        auth::catch_up(server).await;
        let bound = auth::bindings(server, user, namespace);
        rules.extend(bound.iter().flat_map(|bound| bound.rules()).cloned());
        if let Some(missing) = auth::describe_missing(&bound) {
            status["evaluationError"] = missing.into();
        }
    }
    for (list, field) in [("resourceRules", "resources"), ("nonResourceRules", "nonResourceURLs")] {
        status[list] =
            rules.iter().filter(|rule| !items(&rule[field]).is_empty()).cloned().collect();
    }
    Ok(status)
}

async fn review_access(server: &Server, call: &Call, review: &mut Value) -> Result<Value, Status> {
    let (target, is_own) = (&call.target, call.target.resource.kind.starts_with("Self"));
    if target.resource.is_namespaced {
        check_namespace(call, review)?;
        review["metadata"]["namespace"] = target.namespace.clone().into();
    }
    let causes = check_access(review, is_own, &target.namespace);
    if !causes.is_empty() {
        return Err(Status::invalid_kind(&target.resource.group, "", "", &causes));
    }
    let spec = &review["spec"];
    let named = User {
        name: text(&spec["user"]).into(),
        groups: texts(&spec["groups"]),
        ..User::default()
    };
    let user = if is_own { &*call.user } else { &named };
    let action = match (&spec["resourceAttributes"], &spec["nonResourceAttributes"]) {
        (Value::Null, on) => Attributes::of_path(text(&on["verb"]), text(&on["path"])),
        (on, _) => {
            let [verb, group, resource, namespace, name] =
                ["verb", "group", "resource", "namespace", "name"].map(|field| text(&on[field]));
            // Without a resource, the action would be one on a path. Only `*` matches either.
            let resource = if resource.is_empty() { "*" } else { resource };
            let object = Attributes::of_object(verb, group, resource, namespace, name);
            Attributes { subresource: text(&on["subresource"]).to_string(), ..object }
        }
    };
    if !user.is_administrator() {
        auth::catch_up(server).await;
    }
    let decision = auth::authorize(server, user, &action);
    let mut status = json!({ "allowed": decision.is_allowed });
    if !decision.reason.is_empty() {
        status["reason"] = decision.reason.into();
    }
    Ok(status)
}

/// Returns the faults of an access review. Only a local one has a namespace.
fn check_access(review: &Value, is_own: bool, namespace: &str) -> Vec<Cause> {
    let spec = &review["spec"];
    let (object, path) = (&spec["resourceAttributes"], &spec["nonResourceAttributes"]);
    let in_go = json!({ "Path": text(&path["path"]), "Verb": text(&path["verb"]) });
    let mut causes = Vec::new();
    let mut check = |is_wrong: bool, field: &str, value: &Value, why: &str| {
        causes.extend(is_wrong.then(|| Cause::invalid(field, value, why)));
    };
    let why = "cannot be specified in combination with resourceAttributes";
    check(!object.is_null() && !path.is_null(), "spec.nonResourceAttributes", &in_go, why);
    let why = "exactly one of nonResourceAttributes or resourceAttributes must be specified";
    check(object.is_null() && path.is_null(), "spec.resourceAttributes", object, why);
    let has_subject =
        is_own || !text(&spec["user"]).is_empty() || !items(&spec["groups"]).is_empty();
    check(!has_subject, "spec.user", &json!(""), "at least one of user or group must be specified");
    let meta = &review["metadata"];
    let is_local = !namespace.is_empty();
    let has_metadata =
        ["name", "generateName", "labels", "annotations"].iter().any(|it| !meta[it].is_null());
    let why = if is_local { "must be empty except for namespace" } else { "must be empty" };
    check(has_metadata, "metadata", meta, why);
    let named = text(&object["namespace"]);
    let is_other = is_local && !object.is_null() && named != namespace;
    check(
        is_other,
        "spec.resourceAttributes.namespace",
        &json!(named),
        "must match metadata.namespace",
    );
    let why = "disallowed on this kind of request";
    check(is_local && !path.is_null(), "spec.nonResourceAttributes", &in_go, why);
    causes
}
