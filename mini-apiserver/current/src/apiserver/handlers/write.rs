//! Handles POST and PUT.

use std::sync::Arc;

use apimachinery::Status;
use apimachinery::apply::managed;
use serde_json::Value;

pub use super::change::change;
pub use super::create::insert;
use super::{change, create};
use crate::apiserver::admission::strategy;
use crate::apiserver::admission::warnings::repeated_owners;
use crate::apiserver::auth;
use crate::apiserver::hooks::admission::Admission;
use crate::apiserver::request::call::Call;
pub use crate::apiserver::request::decoded::conform;
use crate::apiserver::request::decoded::{Decoded, check_name, read_object};
use crate::apiserver::request::respond::{self, Response};
use crate::apiserver::request::writer;
use crate::apiserver::server::Server;
use crate::apiserver::storage::convert;
use crate::apiserver::storage::stored::Stored;

/// Creates an object.
pub async fn create(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let is_dry_run = call.query.is_dry_run("CreateOptions")?;
    let writer = writer::of(server, call, "CreateOptions")?;
    let Decoded { mut object, warnings } = read_object(server, call, "CreateOptions")?;
    strategy::drop_system_fields(&mut object);
    if call.target.resource.id() == ("apps", "daemonsets") {
        // Kubernetes adds the annotation while it decodes, so the client owns it.
        object["metadata"]["annotations"]["deprecated.daemonset.template.generation"] = "0".into();
    }
    managed::update(&call.target.resource, &writer, None, &mut object);
    let admission = Admission::new(server, call, is_dry_run).await?;
    admission.warn(warnings);
    admission.warn(Vec::from_iter(repeated_owners(&object, false)));
    let created = create::admit(&admission, object).await;
    answer(admission, created.map(|object| (201, object))).await
}

/// Replaces an object.
pub async fn update(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let is_dry_run = call.query.is_dry_run("UpdateOptions")?;
    let writer = writer::of(server, call, "UpdateOptions")?;
    let Decoded { mut object, warnings } = read_object(server, call, "UpdateOptions")?;
    check_name(call, &object)?;
    let resource = &call.target.resource;
    let admission = Admission::new(server, call, is_dry_run).await?;
    admission.warn(warnings);
    admission.warn(Vec::from_iter(repeated_owners(&object, false)));
    let mut propose = |_: &Stored| Ok(object.clone());
    let written = match change::update(&admission, &writer, &mut propose).await {
        Err(status) if status.reason == "NotFound" && resource.writes.is_created_by_put => {
            // A uid is a precondition, which no absent object meets.
            strategy::check_uid(&call.target, &Value::Null, &object)?;
            auth::check_create(server, &call.user, &call.target)?;
            // Unlike a POST, a PUT may name a version of an absent object.
            strategy::take_version(&mut object);
            managed::update(resource, &writer, None, &mut object);
            Box::pin(create::admit(&admission, object)).await.map(|object| (201, object))
        }
        updated => updated.map(|object| (200, object)),
    };
    answer(admission, written).await
}

/// Returns the answer to a write: its status code and the stored object, or its error.
pub async fn answer(
    admission: Admission<'_>,
    written: Result<(u16, Arc<Stored>), Status>,
) -> Result<Response, Status> {
    let Admission { server, call, .. } = admission;
    let response = match written {
        Ok((code, object)) => {
            let object = convert::prepare(server, &call.target.resource, object).await;
            object.map(|object| respond::object(code, &call.target.resource, call.form, &object))
        }
        Err(status) => Err(status),
    };
    admission.finish(response).await
}
