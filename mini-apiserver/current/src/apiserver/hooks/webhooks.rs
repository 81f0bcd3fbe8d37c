//! Calls admission webhooks (apiserver 1.35 `pkg/admission/plugin/webhook`).

use apimachinery::apply::managed;
use apimachinery::validate::warnings::IGNORED;
use apimachinery::{Schema, Status, decode, patch};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::call::{self, Failure, Review};
use super::operation::{Operation, View, holds};
use super::registry::{Hooks, Webhook};
use super::service;
use crate::apiserver::admission;
use crate::apiserver::request::decoded;
use crate::apiserver::storage::convert;

/// The `response` of an AdmissionReview.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    allowed: Option<bool>,
    status: Option<Refusal>,
    patch: Option<String>,
    patch_type: Option<String>,
    warnings: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
struct Refusal {
    code: Option<i64>,
    reason: Option<String>,
    message: Option<String>,
    details: Option<Map<String, Value>>,
}

/// The verdict of a webhook.
enum Verdict {
    /// The request may pass, after these operations of a JSON patch.
    Allowed(Vec<Value>),
    Denied(Refusal),
}

/// Lets each mutating webhook change the object in turn, and those that ask for it once more if a later
/// one has changed it.
pub async fn mutate(
    hooks: &Hooks,
    operation: &Operation<'_>,
    object: &mut Value,
) -> Result<(), Status> {
    let (server, target) = (operation.server, &operation.call.target);
    let is_new = operation.verb == "CREATE"
        && target.subresource.is_empty()
        && target.resource.has_verb("get");
    let entries = object["metadata"]["managedFields"].clone();
    // The number of changes so far, and that after the last call of each webhook that wants another.
    let mut changes = 0;
    let mut seen: Vec<Option<usize>> = hooks.webhooks(true).map(|_| None).collect();
    for is_repeated in [false, true] {
        if is_new && (!is_repeated || changes > 0) {
            let before = is_repeated.then(|| object.clone());
            admission::change(server, target, object).await?;
            changes += usize::from(before.is_some_and(|before| before != *object));
        }
        for (webhook, seen) in hooks.webhooks(true).zip(&mut seen) {
            if is_repeated && seen.is_none_or(|seen| seen == changes) {
                continue;
            }
            let Some(view) = select(webhook, operation, object).await? else { continue };
            let verdict = ask(webhook, operation, &view, true).await?;
            let operations = enforce(webhook, operation, verdict)?;
            if !operations.is_empty() {
                let patched = patched(webhook, operation, view, operations).await?;
                changes += usize::from(!is_same(&patched, object));
                *object = patched;
            }
            *seen = (webhook.spec["reinvocationPolicy"] == "IfNeeded").then_some(changes);
        }
    }
    if object["metadata"]["managedFields"] != entries {
        repair_managers(operation, entries, object);
    }
    Ok(())
}

/// Asks all validating webhooks at once.
///
/// # Errors
/// That of the first webhook that refuses or fails.
pub async fn validate(
    hooks: &Hooks,
    operation: &Operation<'_>,
    object: &Value,
) -> Result<(), Status> {
    let mut selected = Vec::new();
    for webhook in hooks.webhooks(false) {
        selected.extend(select(webhook, operation, object).await?.map(|view| (webhook, view)));
    }
    let verdicts =
        join_all(selected.iter().map(|(webhook, view)| ask(webhook, operation, view, false))).await;
    for ((webhook, _), verdict) in selected.iter().zip(verdicts) {
        enforce(webhook, operation, verdict?)?;
    }
    Ok(())
}

/// Returns the objects in the version that a webhook wants, if the operation concerns it.
async fn select(
    webhook: &Webhook,
    operation: &Operation<'_>,
    object: &Value,
) -> Result<Option<View>, Status> {
    let Some(resource) = operation.select(&webhook.criteria, object).await? else {
        return Ok(None);
    };
    let view = operation.view(resource, object).await?;
    if webhook.conditions.is_empty() {
        return Ok(Some(view));
    }
    let variables = operation.variables(&view);
    match holds(&webhook.conditions, &mut webhook.scope.evaluation(&variables)) {
        Err(why) if !webhook.ignores_failures => Err(operation.forbidden(object, &why)),
        is_met => Ok((is_met == Ok(true)).then_some(view)),
    }
}

/// Calls a webhook, and applies its failure policy.
async fn ask(
    webhook: &Webhook,
    operation: &Operation<'_>,
    view: &View,
    is_mutating: bool,
) -> Result<Verdict, Status> {
    let (server, name) = (operation.server, &webhook.name);
    if operation.is_dry_run
        && !matches!(webhook.spec["sideEffects"].as_str(), Some("None" | "NoneOnDryRun"))
    {
        return Err(Status::bad_request(format!(
            "admission webhook {name:?} does not support dry run"
        )));
    }
    let mut request = operation.request(&view.resource);
    (request["object"], request["oldObject"]) = (view.object.clone(), view.old.clone());
    let version = call::version(&webhook.spec["admissionReviewVersions"]);
    let review = Review { group: "admission.k8s.io", kind: "AdmissionReview", version };
    let response = call::call(server, &webhook.client, review, request, webhook.timeout).await;
    let why = match response.and_then(|response| read(response, operation, is_mutating, version)) {
        Ok(verdict) => return Ok(verdict),
        Err(Failure::Simulated(why)) if !webhook.ignores_failures => why,
        Err(Failure::Skipped(why) | Failure::Simulated(why)) => {
            operation.warn(format!("{IGNORED}webhook {name}: {why}"));
            return Ok(Verdict::Allowed(Vec::new()));
        }
        Err(Failure::Client(why)) => format!("could not get REST client: {why}"),
        Err(Failure::Request(why)) => format!("failed to call webhook: {why}"),
        Err(Failure::Answer(why)) if why.starts_with("received") => why,
        Err(Failure::Answer(why)) => format!("received invalid webhook response: {why}"),
    };
    let message = format!("failed calling webhook {name:?}: {why}");
    tracing::debug!(kind = "apiserver.webhook-failed", webhook = %name, "{message}");
    if server.throttle.admit("webhook").is_some() {
        tracing::warn!(kind = "apiserver.webhook-failing", "{message}");
    }
    if webhook.ignores_failures {
        return Ok(Verdict::Allowed(Vec::new()));
    }
    let advice = service::advice(server, &webhook.client).filter(|advice| *advice != why);
    advice.into_iter().for_each(|advice| operation.warn(advice));
    Err(Status::internal(message))
}

fn read(
    response: Value,
    operation: &Operation<'_>,
    is_mutating: bool,
    version: &str,
) -> Result<Verdict, Failure> {
    let invalid = |why: &str| Err(Failure::Answer(why.to_string()));
    if response.is_null() {
        return invalid("webhook response was absent");
    }
    let unreadable = |error: &dyn std::fmt::Display| {
        Failure::Request(format!("json: cannot unmarshal the response: {error}"))
    };
    let response = Response::deserialize(response).map_err(|error| unreadable(&error))?;
    let text =
        STANDARD.decode(response.patch.unwrap_or_default()).map_err(|error| unreadable(&error))?;
    let patch_type =
        if version == "v1" { response.patch_type.as_deref() } else { Some("JSONPatch") };
    match (is_mutating, text.is_empty(), patch_type) {
        _ if version != "v1" => {}
        (true, false, None) => {
            return invalid("webhook returned response.patch but not response.patchType");
        }
        (true, true, Some(_)) => {
            return invalid("webhook returned response.patchType but not response.patch");
        }
        (false, false, _) => return invalid("validating webhook may not return response.patch"),
        (false, true, Some(_)) => {
            return invalid("validating webhook may not return response.patchType");
        }
        _ => {}
    }
    operation.notes.lock().warnings.extend(response.warnings.unwrap_or_default());
    if response.allowed != Some(true) {
        return Ok(Verdict::Denied(response.status.unwrap_or_default()));
    }
    if text.is_empty() || !is_mutating {
        return Ok(Verdict::Allowed(Vec::new()));
    }
    let undecodable = |why: String| {
        Failure::Answer(format!("received undecodable patch in webhook response: {why}"))
    };
    let patch = decode::parse(&text, &mut Vec::new());
    let operations = match patch
        .map_err(|error| undecodable(crate::apiserver::request::body::go_error(&error, &text)))?
    {
        Value::Null => Vec::new(),
        Value::Array(operations) if operations.iter().all(Value::is_object) => operations,
        other => {
            let found = patch::json_type(&other);
            return Err(undecodable(format!(
                "json: cannot unmarshal {found} into Go value of type jsonpatch.Patch"
            )));
        }
    };
    match patch_type.filter(|ty| *ty != "JSONPatch" && !operations.is_empty()) {
        Some(other) => invalid(&format!("unsupported patch type {other:?}")),
        None => Ok(Verdict::Allowed(operations)),
    }
}

/// Returns the patch of a webhook that allows the request, or its refusal.
fn enforce(
    webhook: &Webhook,
    operation: &Operation<'_>,
    verdict: Verdict,
) -> Result<Vec<Value>, Status> {
    let Refusal { code, reason, message, details } = match verdict {
        Verdict::Allowed(operations) => return Ok(operations),
        Verdict::Denied(refusal) => refusal,
    };
    let denied = format!("admission webhook {:?} denied the request", webhook.name);
    let message = match [&message, &reason].into_iter().flatten().find(|text| !text.is_empty()) {
        Some(why) => format!("{denied}: {why}"),
        None => format!("{denied} without explanation"),
    };
    // Handlers must not take the refusal for an error of their own, so its reason is added last.
    operation.notes.lock().reason = reason.filter(|reason| !reason.is_empty());
    let code = code.unwrap_or(0).clamp(400, 999) as u16;
    Err(Status { details, ..Status::new(code, "", message) })
}

/// Applies a patch, and returns the object with its defaults in the version of the operation.
async fn patched(
    webhook: &Webhook,
    operation: &Operation<'_>,
    view: View,
    operations: Vec<Value>,
) -> Result<Value, Status> {
    let View { resource, mut object, .. } = view;
    let name = &webhook.name;
    if object.is_null() {
        return Err(Status::internal(format!(
            "admission webhook {name:?} attempted to modify the object, which is not supported for this operation"
        )));
    }
    let identity = |object: &Value| (object["apiVersion"].clone(), object["kind"].clone());
    let before = identity(&object);
    if patch::apply_operations(&mut object, &Value::Array(operations)).is_none() {
        return Err(Status::internal(format!(
            "the patch of admission webhook {name:?} does not apply: doc is missing path, or a test has failed"
        )));
    }
    if identity(&object) != before {
        return Err(Status::internal(format!(
            "admission webhook {name:?} has changed the kind of the object"
        )));
    }
    if operation.has_objects() {
        decoded::conform(&resource, &mut object, &mut Vec::new()).map_err(Status::internal)?;
        let converted = convert::between(operation.server, &resource, operation.form, object).await;
        return converted.map_err(|status| Status::internal(status.message));
    }
    let [version, kind] = [&before.0, &before.1].map(|text| text.as_str().unwrap_or_default());
    if let Some(ty) = decoded::builtin_type(version, kind) {
        decode::conform(&Schema::builtin(), &ty, &mut object, &mut Vec::new())
            .map_err(Status::internal)?;
    }
    Ok(object)
}

/// Whether two objects are equal but for `kind`, which only some paths keep.
fn is_same(a: &Value, b: &Value) -> bool {
    let [a, b] =
        [a, b].map(|it| it.as_object().into_iter().flatten().filter(|(name, _)| *name != "kind"));
    a.eq(b)
}

/// Brings changed `managedFields` into the stored form, or restores `before` if they are malformed.
fn repair_managers(operation: &Operation<'_>, before: Value, object: &mut Value) {
    let changed = managed::take(object);
    let is_reset = changed.is_null() || changed == serde_json::json!([{}]);
    let mut entries = managed::decode(changed, false);
    if entries.is_empty() && !is_reset {
        operation.warn(
            ".metadata.managedFields was in an invalid state after admission; this could be caused by an \
             outdated mutating admission controller"
                .to_string(),
        );
        entries = managed::decode(before, true);
    }
    managed::put(entries, object);
}
