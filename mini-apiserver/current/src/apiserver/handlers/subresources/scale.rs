//! `scale`: reads and changes the number of replicas.

use std::sync::Arc;

use apimachinery::apply::managed::Writer;
use apimachinery::prepare::{self, Part};
use apimachinery::{Cause, Resource, Schema, Status, decode, scale};
use async_trait::async_trait;
use serde_json::{Value, json};

use crate::apiserver::admission::strategy;
use crate::apiserver::handlers::change::{self, Edit};
use crate::apiserver::handlers::owners;
use crate::apiserver::handlers::patch_format::{Format, Patch};
use crate::apiserver::hooks::admission::{Admission, Write};
use crate::apiserver::request::call::Call;
use crate::apiserver::request::decoded::check_name;
use crate::apiserver::request::form::Shape;
use crate::apiserver::request::respond::{self, Response};
use crate::apiserver::request::writer;
use crate::apiserver::request::{Target, Verb};
use crate::apiserver::server::Server;
use crate::apiserver::storage::convert;
use crate::apiserver::storage::stored::Stored;

/// The replica count that patches and mutating webhooks see if a custom resource has none
/// (apiextensions-apiserver 1.35 `scaleUpdatedObjectInfo`).
const UNSET: i32 = i32::MIN;

/// Answers GET, PUT and PATCH.
pub async fn handle(
    server: &Arc<Server>,
    call: &Call,
    verb: Verb,
    warnings: &mut Vec<String>,
) -> Result<Response, Status> {
    let (target, resource) = (&call.target, &call.target.resource);
    if verb == Verb::Get {
        let found = server.store.get(&target.key()).await?;
        let found = found.ok_or_else(|| Status::not_found(resource, &target.name))?;
        return answer(server, call, found).await;
    }
    let options = if verb == Verb::Patch { "PatchOptions" } else { "UpdateOptions" };
    let is_dry_run = call.query.is_dry_run(options)?;
    let writer = writer::of(server, call, options)?;
    let wanted = match verb {
        Verb::Patch => Wanted::Patch(Patch::read(Format::of(call)?, &call.body)?),
        _ => {
            let scale = super::read(server, call, "autoscaling/v1", "Scale", warnings)?;
            check_name(call, &scale)?;
            Wanted::Scale(scale)
        }
    };
    let admission = Admission::new(server, call, is_dry_run).await?;
    let mut edit = Scaling { admission: &admission, writer, wanted };
    let response = match change::replace(server, target, is_dry_run, &mut edit).await {
        Ok(changed) => answer(server, call, changed).await,
        Err(status) => Err(status),
    };
    admission.finish(response).await
}

/// Returns the answer with the scale of an object.
async fn answer(server: &Server, call: &Call, object: Arc<Stored>) -> Result<Response, Status> {
    let resource = &*call.target.resource;
    let object = convert::prepare(server, resource, object).await?;
    let scale = scale::read(resource, &convert::document(resource, &object))?;
    if matches!(call.form.shape, Shape::Object | Shape::MetadataList) {
        return Ok(respond::value(200, &scale));
    }
    let [group, version, plural, kind] = ["autoscaling", "v2", "scale", "Scale"].map(String::from);
    let resource = Resource { group, version, plural, kind, custom: None, ..resource.clone() };
    Ok(respond::object(200, &resource, call.form, &Stored::converted(scale, object.revision)))
}

/// Returns an object's `Scale`, with `replicas` in place of a missing replica count.
fn read_or(resource: &Resource, object: &Value, replicas: i32) -> Result<Value, Status> {
    scale::read(resource, object).or_else(|_| {
        let mut object = object.clone();
        scale::write(resource, &mut object, &json!({ "spec": { "replicas": replicas } }));
        scale::read(resource, &object)
    })
}

/// A change of the number of replicas. Webhooks and policies see the `Scale`.
struct Scaling<'a> {
    admission: &'a Admission<'a>,
    writer: Writer,
    wanted: Wanted,
}

#[async_trait]
impl Edit for Scaling<'_> {
    fn calls_hooks(&self) -> bool {
        self.admission.is_active()
    }

    async fn apply(&mut self, old: &Stored) -> Result<Value, Status> {
        let Target { resource, name, .. } = &self.admission.call.target;
        let before = read_or(resource, &old.value, UNSET)?;
        let mut new = self.wanted.apply(&before)?;
        check_name(self.admission.call, &new)?;
        strategy::check_uid(&self.admission.call.target, &old.value, &new)?;
        self.admission.mutate(Write::Update(&before), &mut new).await?;
        if let Some(paths) = resource.custom.as_ref().and_then(|custom| custom.scale.as_ref())
            && new["spec"]["replicas"] == UNSET
        {
            let message = format!("the spec replicas field \"{}\" cannot be empty", paths.replicas);
            return Err(Status::bad_request(message));
        }
        let version = new["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        if !version.is_empty() && old.value["metadata"]["resourceVersion"] != version {
            return Err(Status::modified(resource, name));
        }
        let mut object = old.value.clone();
        scale::write(resource, &mut object, &new);
        if new["spec"]["replicas"].as_i64().is_some_and(|replicas| replicas < 0) {
            let why = "must be greater than or equal to 0";
            let cause = Cause::invalid("spec.replicas", &new["spec"]["replicas"], why);
            return Err(Status::invalid_kind("autoscaling", "Scale", name, &[cause]));
        }
        owners::update(self.admission.server, resource, &self.writer, &old.value, &mut object)
            .await;
        prepare::update(resource, &old.value, &mut object, Part::Main);
        Ok(object)
    }

    async fn check(&mut self, target: &Target, old: &Value, new: &Value) -> Result<(), Status> {
        let [old, new] = [old, new].map(|object| read_or(&target.resource, object, 0));
        self.admission.validate(Write::Update(&old?), &target.resource, &new?).await
    }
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
