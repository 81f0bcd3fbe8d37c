//! Calls the conversion webhook of a definition (apiextensions-apiserver 1.35 `webhook_converter.go`).

use std::time::Duration;

use apimachinery::validate::formats;
use apimachinery::{Resource, Status, nesting};
use serde_json::{Value, json};

use super::call::{self, Failure, Review};
use super::client::Client;
use crate::apiserver::server::Server;
use crate::text;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Converts objects of a custom resource to `api_version`. `conversion` is the webhook with the versions
/// of reviews that it accepts.
///
/// # Errors
/// 500 if the call fails, or if the webhook changes the identity of an object.
pub async fn convert(
    server: &Server,
    (client, versions): &(Client, Value),
    resource: &Resource,
    mut objects: Vec<Value>,
    api_version: &str,
) -> Result<Vec<Value>, Status> {
    objects.iter_mut().for_each(|object| object["kind"] = resource.kind.as_str().into());
    let from = objects.first().map_or("", |object| text(&object["apiVersion"]));
    let subject = format!("conversion webhook for {from}, Kind={}", resource.kind);
    let fail = |why: String| Status::new(500, "", format!("{subject} {why}"));
    let (group, kind) = ("apiextensions.k8s.io", "ConversionReview");
    let review = Review { group, kind, version: call::version(versions) };
    let request = json!({ "desiredAPIVersion": api_version, "objects": objects });
    let mut response = match call::call(server, client, review, request, TIMEOUT).await {
        Ok(response) => response,
        Err(Failure::Skipped(_)) => {
            objects.iter_mut().for_each(|object| object["apiVersion"] = api_version.into());
            json!({ "result": { "status": "Success" }, "convertedObjects": objects })
        }
        Err(
            Failure::Simulated(why)
            | Failure::Client(why)
            | Failure::Request(why)
            | Failure::Answer(why),
        ) => {
            return Err(fail(format!("failed: {why}")));
        }
    };
    let (status, message) =
        (text(&response["result"]["status"]), text(&response["result"]["message"]));
    if status != "Success" {
        return Err(fail(match message {
            _ if !response.is_object() => "failed: no response provided".to_string(),
            "" => format!("failed: response.result.status was '{status}', not 'Success'"),
            message => format!("failed: {message}"),
        }));
    }
    let mut converted = match response["convertedObjects"].take() {
        Value::Array(converted) => converted,
        _ => Vec::new(),
    };
    if converted.len() != objects.len() {
        return Err(fail(format!(
            "returned {} objects, expected {}",
            converted.len(),
            objects.len()
        )));
    }
    for (index, (original, new)) in objects.iter_mut().zip(&mut converted).enumerate() {
        check(original, new, api_version, index)
            .map_err(|why| fail(format!("returned invalid {why}")))?;
        restore_metadata(original, new)
            .map_err(|why| fail(format!("returned invalid metadata: {why}")))?;
        new.as_object_mut().map(|fields| fields.remove("kind"));
        nesting::check(new).map_err(|status| fail(format!("returned invalid object: {status}")))?;
    }
    Ok(converted)
}

/// Checks that a converted object is the original one in the wanted version.
fn check(original: &Value, new: &Value, api_version: &str, index: usize) -> Result<(), String> {
    let types =
        [("groupVersion", api_version, "apiVersion"), ("kind", text(&original["kind"]), "kind")];
    for (what, expected, field) in types {
        let found = text(&new[field]);
        if found != expected {
            return Err(format!(
                "object at index {index}: invalid {what} (expected {expected}, received {found})"
            ));
        }
    }
    for (what, field) in [("name", "name"), ("namespace", "namespace"), ("UID", "uid")] {
        let [before, after] = [original, new].map(|object| text(&object["metadata"][field]));
        if before != after {
            return Err(format!("object: must have the same {what}: {before} != {after}"));
        }
    }
    Ok(())
}

/// Gives a converted object the original metadata, except for its labels and annotations.
fn restore_metadata(original: &mut Value, new: &mut Value) -> Result<(), String> {
    let Value::Object(mut changed) = new["metadata"].take() else {
        return Err("missing metadata in converted object".to_string());
    };
    let mut metadata = original["metadata"].as_object_mut().map_or_default(std::mem::take);
    for field in ["labels", "annotations"] {
        let before = metadata.remove(field);
        let Some(entries) = changed.remove(field).filter(|entries| !entries.is_null()) else {
            continue;
        };
        let wrong_type = || format!("invalid metadata.{field} in converted object");
        for (key, value) in entries.as_object().ok_or_else(wrong_type)? {
            let value = value
                .as_str()
                .ok_or_else(|| format!("metadata.{field}[{key}] must be a string"))?;
            let faults = match field {
                _ if before.as_ref().is_some_and(|before| before[key] == value) => Vec::new(),
                "labels" => [formats::qualified_name(key), formats::label_value(value)].concat(),
                _ => formats::qualified_name(&key.to_lowercase()),
            };
            if let Some(why) = faults.first() {
                return Err(format!("metadata.{field}: Invalid value: {key:?}: {why}"));
            }
        }
        metadata.insert(field.to_string(), entries);
    }
    new["metadata"] = metadata.into();
    Ok(())
}
