//! `scale`: reads and changes the number of replicas.

use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::prepare::{self, Part};
use apimachinery::{Cause, Resource, Schema, Status, decode, scale};
use serde_json::Value;

use super::super::call::Call;
use super::super::patch_format::{Format, Patch};
use super::super::request::Verb;
use super::super::respond::{self, Response};
use super::super::server::Server;
use super::super::stored::Stored;
use super::super::{convert, write, writer};

/// Answers GET, PUT and PATCH.
pub async fn handle(server: &Arc<Server>, call: &Call, verb: Verb) -> Result<Response, Status> {
    let (target, resource) = (&call.target, &call.target.resource);
    if verb == Verb::Get {
        let found = server.store.get(&target.key()).await?;
        let found = found.ok_or_else(|| Status::not_found(resource, &target.name))?;
        return Ok(respond::value(200, &read(resource, &found)?));
    }
    let options = if verb == Verb::Patch { "PatchOptions" } else { "UpdateOptions" };
    let is_dry_run = call.query.is_dry_run(options)?;
    let writer = writer::of(server, call, options)?;
    let wanted = match verb {
        Verb::Patch => Wanted::Patch(Patch::read(Format::of(call)?, &call.body)?),
        _ => Wanted::Scale(super::read(server, call, "autoscaling/v1", "Scale")?),
    };
    let changed = write::change(server, target, is_dry_run, |old| {
        let new = wanted.apply(&read(resource, old)?)?;
        let version = new["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        if !version.is_empty() && old.value["metadata"]["resourceVersion"] != version {
            return Err(Status::modified(resource, &target.name));
        }
        let mut object = old.value.clone();
        scale::write(resource, &mut object, &new);
        if new["spec"]["replicas"].as_i64().is_some_and(|replicas| replicas < 0) {
            let why = "must be greater than or equal to 0";
            let cause = Cause::invalid("spec.replicas", &new["spec"]["replicas"], why);
            return Err(Status::invalid_kind("autoscaling", "Scale", &target.name, &[cause]));
        }
        managed::update(resource, &writer, Some(&old.value), &mut object);
        prepare::update(resource, &old.value, &mut object, Part::Main);
        Ok(object)
    });
    Ok(respond::value(200, &read(resource, &*changed.await?)?))
}

/// Returns the scale of an object.
fn read(resource: &Resource, object: &Stored) -> Result<Value, Status> {
    let served = convert::served(resource, object);
    scale::read(resource, &served.as_ref().unwrap_or(object).value)
}

enum Wanted {
    Scale(Value),
    Patch(Patch),
}

impl Wanted {
    fn apply(&self, old: &Value) -> Result<Value, Status> {
        let patch = match self {
            Wanted::Scale(scale) => return Ok(scale.clone()),
            Wanted::Patch(patch) => patch,
        };
        let schema = Schema::builtin();
        let ty = schema.find("autoscaling.v1.Scale").expect("a built-in type");
        let mut new = old.clone();
        patch.apply(&schema, &ty, &mut new)?;
        decode::conform(&schema, &ty, &mut new, &mut Vec::new()).map_err(Status::bad_request)?;
        Ok(new)
    }
}
