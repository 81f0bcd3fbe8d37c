//! Handles PATCH.

use std::sync::Arc;

use apimachinery::apply::managed::{self, Writer};
use apimachinery::apply::server_side;
use apimachinery::{Cause, Resource, Status, yaml};
use serde_json::{Value, json};

use super::call::Call;
use super::patch_format::{Format, Patch};
use super::respond::{self, Response, with_warnings};
use super::server::Server;
use super::stored::Stored;
use super::strategy::{self, Part};
use super::write::{self, Validation};
use super::writer;

/// Changes an object by a patch.
pub async fn patch(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let resource = &call.target.resource;
    let format = Format::of(call)?;
    check_options(call, format)?;
    let validation = Validation::of(call, "PatchOptions")?;
    let is_dry_run = call.query.is_dry_run("PatchOptions")?;
    let writer = writer::of(server, call, "PatchOptions")?;
    if format == Format::Apply {
        let (code, object) = apply(server, call, &writer, validation, is_dry_run).await?;
        return Ok(respond::object(code, resource, call.form, &object));
    }
    let patch = Patch::read(format, &call.body)?;
    let part = Part::of(&call.target.subresource);
    let mut warnings = Vec::new();
    let updated = write::change(server, &call.target, is_dry_run, |old| {
        let mut new;
        (new, warnings) = patched(resource, &patch, &old.value, validation)?;
        check_identity(call, &old.value, &new)?;
        managed::update(resource, &writer, Some(&old.value), &mut new);
        strategy::prepare_update(&call.target, &old.value, &mut new, part)?;
        Ok(new)
    });
    let updated = updated.await?;
    Ok(with_warnings(respond::object(200, resource, call.form, &updated), &warnings))
}

/// Returns the patched object in the shape of its schema, and warnings.
fn patched(
    resource: &Resource,
    patch: &Patch,
    old: &Value,
    validation: Validation,
) -> Result<(Value, Vec<String>), Status> {
    let mut new = old.clone();
    new["kind"] = resource.kind.clone().into();
    new["apiVersion"] = resource.api_version().into();
    patch.apply(&resource.schema, &resource.ty, &mut new)?;
    let mut faults = patch.faults.clone();
    let error = match write::conform(resource, &mut new, &mut faults) {
        Err(error) => error,
        Ok(()) if validation != Validation::Strict || faults.is_empty() => {
            if validation == Validation::Ignore {
                faults.clear();
            }
            return Ok((new, faults));
        }
        Ok(()) => format!("strict decoding error: {}", faults.join(", ")),
    };
    let mut new = old.clone();
    new["kind"] = resource.kind.clone().into();
    patch.apply(&resource.schema, &resource.ty, &mut new)?;
    let (value, why) = patch.explain(&resource.schema, &resource.ty, &new, error);
    let cause = Cause::invalid("patch", &json!(value), &why);
    Err(Status::invalid_kind("", "", "", &[cause]))
}

/// Checks that a patch does not turn an object into another one.
fn check_identity(call: &Call, old: &Value, new: &Value) -> Result<(), Status> {
    let (before, after) = (&old["metadata"], &new["metadata"]);
    write::check_name(call, new)?;
    match after["uid"].as_str().unwrap_or_default() {
        uid if !uid.is_empty() && before["uid"] != uid => {
            let cause = Cause::invalid("metadata.uid", &after["uid"], "field is immutable");
            // Kubernetes checks the metadata of all objects, and then again for their kind.
            let causes = [cause.clone(), cause];
            Err(Status::invalid(&call.target.resource, &call.target.name, &causes))
        }
        _ => Ok(()),
    }
}

/// Checks the parameters that only some formats allow.
fn check_options(call: &Call, format: Format) -> Result<(), Status> {
    let cause = if format == Format::Apply {
        let is_anonymous = call.query.get("fieldManager").is_empty();
        is_anonymous.then(|| Cause::required("fieldManager", "is required for apply patch"))
    } else {
        let has_force = !call.query.get("force").is_empty();
        has_force.then(|| Cause::forbidden("force", "may not be specified for non-apply patch"))
    };
    match cause {
        Some(cause) => Err(Status::invalid_kind("meta.k8s.io", "PatchOptions", "", &[cause])),
        None => Ok(()),
    }
}

/// Applies an object, and creates it if it does not exist. Returns the status code and the object.
async fn apply(
    server: &Arc<Server>,
    call: &Call,
    writer: &Writer,
    validation: Validation,
    is_dry_run: bool,
) -> Result<(u16, Arc<Stored>), Status> {
    let (target, resource) = (&call.target, &call.target.resource);
    let mut faults = Vec::new();
    let applied = yaml::parse(&call.body, &mut faults).map_err(|error| {
        Status::bad_request(format!("error decoding YAML: error converting YAML to JSON: {error}"))
    })?;
    let force = call.query.flag("force");
    let merge = |stored: Option<&Value>| {
        let mut new = server_side::apply(resource, writer, stored, &applied, force)?;
        if validation == Validation::Strict && !faults.is_empty() {
            return Err(Status::bad_request(format!(
                "error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal \
                 errors:\n  {}",
                faults.join("\n  ")
            )));
        }
        write::conform(resource, &mut new, &mut Vec::new())
            .map_err(|error| Status::new(500, "", error))?;
        Ok(new)
    };
    loop {
        let updated = write::change(server, target, is_dry_run, |old| {
            let mut new = merge(Some(&old.value))?;
            check_identity(call, &old.value, &new)?;
            let part = Part::of(&target.subresource);
            strategy::prepare_update(target, &old.value, &mut new, part)?;
            Ok(new)
        });
        match updated.await {
            Err(status) if status.code == 404 && target.subresource.is_empty() => {}
            updated => return Ok((200, updated?)),
        }
        let mut new = merge(None)?;
        if let Some(uid) = new["metadata"]["uid"].as_str() {
            let why = format!(
                "uid mismatch: the provided object specified uid {uid}, and no existing object was \
                 found"
            );
            return Err(Status::conflict(resource, &target.name, &why));
        }
        write::check_name(call, &new)?;
        // Unlike a POST, an apply may name a version of an absent object.
        if let Some(metadata) = new["metadata"].as_object_mut() {
            metadata.remove("resourceVersion");
        }
        match write::insert(server, target, new, is_dry_run).await {
            // Another client has created it in the meantime: apply to its object.
            Err(status) if status.reason == "AlreadyExists" => {}
            created => return Ok((201, created?)),
        }
    }
}
