//! Handles POST and PUT.

use std::borrow::Cow;
use std::sync::Arc;

use apimachinery::apply::managed;
use apimachinery::conversion::Conversion;
use apimachinery::custom::coerce;
use apimachinery::{Cause, Resource, Status, decode, deletion, nesting, validate};
use serde_json::{Value, json};

use super::allocate::allocate;
use super::body::{self, Expected};
use super::call::Call;
use super::convert;
use super::policy;
use super::request::Target;
use super::respond::{self, Response, with_warnings};
use super::server::Server;
use super::store::Written;
use super::stored::{Creation, Stored};
use super::strategy::{self, Part};
use super::writer;

/// A document of a client as an object of its resource.
pub struct Decoded {
    /// The object, without `kind` and `apiVersion`.
    pub object: Value,
    /// Messages about unknown and repeated fields.
    pub warnings: Vec<String>,
}

/// Creates an object.
pub async fn create(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let is_dry_run = call.query.is_dry_run("CreateOptions")?;
    let resource = &call.target.resource;
    let writer = writer::of(server, call, "CreateOptions")?;
    let Decoded { mut object, warnings } = read_object(server, call, "CreateOptions")?;
    strategy::drop_system_fields(&mut object);
    managed::update(resource, &writer, None, &mut object);
    let (created, more) = insert_warned(server, &call.target, object, is_dry_run).await?;
    let response = respond::object(201, resource, call.form, &created);
    Ok(with_warnings(with_warnings(response, &warnings), &more))
}

/// Stores a new object.
///
/// # Errors
/// As [`insert_warned`].
pub async fn insert(
    server: &Server,
    target: &Target,
    object: Value,
    is_dry_run: bool,
) -> Result<Arc<Stored>, Status> {
    Ok(insert_warned(server, target, object, is_dry_run).await?.0)
}

/// Stores a new object, and returns warnings about it.
///
/// # Errors
/// 409 if it exists, and the errors of [`strategy::prepare_create`] and [`allocate`].
async fn insert_warned(
    server: &Server,
    target: &Target,
    mut object: Value,
    is_dry_run: bool,
) -> Result<(Arc<Stored>, Vec<String>), Status> {
    let converted = convert::stored(server, target);
    if let Some(conversion) = Conversion::of(&target.resource) {
        conversion.to_stored(&mut object);
    }
    let stored = converted.as_ref().unwrap_or(target);
    if target.resource.group == "events.k8s.io" && object["eventTime"].is_null() {
        strategy::refuse(stored, &object, &[Cause::required("eventTime", "")])?;
    }
    let turn = policy::take_turn(server, &target.namespace).await;
    let warnings = strategy::prepare_create(server, stored, &mut object).await?;
    nesting::check(&object)?;
    let resource = &stored.resource;
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_string();
    let key = resource.key(&target.namespace, &name);
    // A repeated allocation starts from what the client wants.
    let wanted = (resource.plural == "services").then(|| object["spec"].clone());
    loop {
        if let Some(wanted) = &wanted {
            object["spec"] = wanted.clone();
        }
        let guard = allocate(server, resource, None, &mut object).await?;
        if is_dry_run {
            return match server.store.get(&key).await? {
                Some(existing) => Err(already_exists(resource, &name, &existing)),
                None => Ok((Arc::new(Stored::unsaved(object)), warnings)),
            };
        }
        let mut creation = None;
        let converted = match convert::to_stored(resource, &object) {
            Cow::Owned(converted) => Some(converted),
            Cow::Borrowed(_) => None,
        };
        let written = if converted.is_none() && guard.is_none() {
            server.store.create(&key, creation.insert(Creation::new(object.take()))).await
        } else {
            server.store.put_guarded(&key, converted.as_ref().unwrap_or(&object), 0, guard).await
        };
        let written = match written {
            Ok(written) => written,
            Err(status) => {
                object = creation.map_or(object, |creation| creation.take());
                if drop_managers(&status, &mut object) {
                    continue;
                }
                return Err(status);
            }
        };
        match written {
            Written::Done(revision) => {
                if turn.is_some() {
                    server.cache.reached(revision).await;
                }
                let created = match creation {
                    Some(creation) => creation.stored(revision),
                    None => Arc::new(Stored::new(object, revision)),
                };
                return Ok((created, warnings));
            }
            Written::Changed(Some(existing)) => {
                return Err(already_exists(resource, &name, &existing));
            }
            // Another service was allocated at the same time.
            Written::Changed(None) if guard.is_some() => {}
            Written::Changed(None) => return Err(Status::already_exists(resource, &name)),
        }
    }
}

fn already_exists(resource: &Resource, name: &str, existing: &Stored) -> Status {
    let mut status = Status::already_exists(resource, name);
    if existing.value["metadata"]["deletionTimestamp"].is_string() {
        status.message = format!("object is being deleted: {}", status.message);
    }
    status
}

/// Replaces an object.
pub async fn update(server: &Arc<Server>, call: &Call) -> Result<Response, Status> {
    let is_dry_run = call.query.is_dry_run("UpdateOptions")?;
    let writer = writer::of(server, call, "UpdateOptions")?;
    let Decoded { object, warnings } = read_object(server, call, "UpdateOptions")?;
    check_name(call, &object)?;
    let (resource, part) = (&call.target.resource, Part::of(&call.target.subresource));
    let updated = change(server, &call.target, is_dry_run, |old| {
        let mut new = object.clone();
        managed::update(resource, &writer, Some(&old.value), &mut new);
        strategy::prepare_update(&call.target, &old.value, &mut new, part)?;
        Ok(new)
    });
    let response = match updated.await {
        Err(status) if status.code == 404 && resource.writes.is_created_by_put => {
            let mut object = object.clone();
            object["metadata"]["name"] = call.target.name.clone().into();
            managed::update(resource, &writer, None, &mut object);
            let created = insert(server, &call.target, object, is_dry_run).await?;
            respond::object(201, resource, call.form, &created)
        }
        updated => respond::object(200, resource, call.form, &*updated?),
    };
    Ok(with_warnings(response, &warnings))
}

/// Changes an object. `change` receives its current state, possibly several times: first that of the
/// cache and then that of etcd, until no other write comes between.
///
/// # Errors
/// 404 if the object does not exist, 500 if etcd fails, and the errors that `change` returns for the
/// state in etcd.
pub async fn change(
    server: &Server,
    target: &Target,
    is_dry_run: bool,
    mut change: impl FnMut(&Stored) -> Result<Value, Status>,
) -> Result<Arc<Stored>, Status> {
    let converted = convert::stored(server, target);
    let stored = converted.as_ref().unwrap_or(target);
    let (resource, part) = (&stored.resource, Part::of(&target.subresource));
    let key = target.key();
    let not_found = || Status::not_found(resource, &target.name);
    let read = async || server.store.get(&key).await?.ok_or_else(not_found);
    let (mut current, mut is_current) = match server.cache.get(&key) {
        Some(cached) => (cached, false),
        None => (read().await?, true),
    };
    loop {
        let served = convert::served(&target.resource, &current);
        let served = served.as_ref().unwrap_or(&current);
        // The form in which the object is checked.
        let old = if converted.is_some() { &current.value } else { &served.value };
        let new = change(served).and_then(|mut new| {
            if let Some(conversion) = Conversion::of(&target.resource) {
                conversion.to_stored(&mut new);
            }
            let custom = target.resource.custom.as_ref();
            let is_outdated = custom.is_some_and(|custom| custom.is_outdated(&current.value));
            let is_same = !is_outdated && managed::is_same(old, &new);
            if !is_same {
                check_nesting(old, &new)?;
                deletion::check_update(resource, old, &new)?;
                let causes = validate::update(resource, old, &new, part);
                strategy::refuse(stored, &new, &causes)?;
            }
            Ok((new, is_same))
        });
        let is_done = new.as_ref().map_or(true, |(_, is_same)| *is_same);
        if is_done {
            // The cache can lag behind etcd: only what holds for the state in etcd is final.
            if !is_current {
                let latest = read().await?;
                is_current = true;
                if latest.revision != current.revision {
                    current = latest;
                    continue;
                }
            }
            return new.map(|_| current);
        }
        let (mut new, _) = new?;
        let guard = allocate(server, resource, Some(&current.value), &mut new).await?;
        if is_dry_run {
            return Ok(Arc::new(Stored::new(new, current.revision)));
        }
        let is_finalized = deletion::is_finalized(resource, &new);
        let written = if is_finalized {
            server.store.delete(&key, current.revision).await?
        } else {
            let put = async |new: &Value| {
                server
                    .store
                    .put_guarded(&key, &convert::to_stored(resource, new), current.revision, guard)
                    .await
            };
            let written = put(&new).await;
            match written {
                Err(status) if drop_managers(&status, &mut new) => put(&new).await?,
                written => written?,
            }
        };
        match written {
            Written::Done(revision) => {
                // The response to the last change shows the version before the deletion.
                let revision = if is_finalized { current.revision } else { revision };
                return Ok(Arc::new(Stored::new(new, revision)));
            }
            Written::Changed(Some(latest)) => (current, is_current) = (latest, true),
            Written::Changed(None) => return Err(not_found()),
        }
    }
}

/// Removes `managedFields` if etcd has refused an object for its size, and returns whether the write is
/// worth repeating (`isTooLargeError` in `endpoints/handlers`). Server-side apply needs its entries.
fn drop_managers(refusal: &Status, object: &mut Value) -> bool {
    let is_too_large = ["request is too large", "message larger than max"]
        .iter()
        .any(|text| refusal.message.contains(text));
    let mut entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    is_too_large
        && entries.all(|entry| entry["operation"] != "Apply")
        && !managed::take(object).is_null()
}

/// Checks that clients can read a changed object. If an earlier release has stored one that is too
/// deep, its metadata can still change, so that it can lose its finalizers.
fn check_nesting(old: &Value, new: &Value) -> Result<(), Status> {
    nesting::check(new).or_else(|refusal| {
        let mut fields = new.as_object().into_iter().flatten();
        let is_kept =
            fields.all(|(name, value)| name == "metadata" || old.get(name) == Some(value));
        if is_kept && nesting::check(old).is_err() { Ok(()) } else { Err(refusal) }
    })
}

/// Checks that the object of a request has the name in the URL, or none.
///
/// # Errors
/// 400 if it has another one.
pub fn check_name(call: &Call, object: &Value) -> Result<(), Status> {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    if !name.is_empty() && name != call.target.name {
        return Err(Status::bad_request(format!(
            "the name of the object ({name}) does not match the name on the URL ({})",
            call.target.name
        )));
    }
    Ok(())
}

/// The treatment of unknown and repeated fields (`fieldValidation`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validation {
    /// Nothing.
    Ignore,
    /// The response has warnings.
    Warn,
    /// The request fails.
    Strict,
}

impl Validation {
    /// Reads the parameter of a request. `options` is the kind of options that error messages name.
    ///
    /// # Errors
    /// 422 if it has an unknown value.
    pub fn of(call: &Call, options: &str) -> Result<Self, Status> {
        match call.query.get("fieldValidation") {
            "Ignore" => Ok(Validation::Ignore),
            "" | "Warn" => Ok(Validation::Warn),
            "Strict" => Ok(Validation::Strict),
            other => {
                let supported = ["", "Ignore", "Strict", "Warn"];
                let cause = Cause::not_supported("fieldValidation", &json!(other), &supported);
                Err(Status::invalid_kind("meta.k8s.io", options, "", &[cause]))
            }
        }
    }
}

/// Reads the object in the body of a request.
fn read_object(server: &Server, call: &Call, options: &str) -> Result<Decoded, Status> {
    let validation = Validation::of(call, options)?;
    let resource = &call.target.resource;
    let expected = Expected::object(resource);
    let mut faults = Vec::new();
    let mut object = body::parse(call, &expected, &mut faults)?;
    body::check_kind(&object, &expected, &server.catalog())?;
    conform(resource, &mut object, &mut faults).map_err(|error| expected.refuse(&error))?;
    if validation == Validation::Strict && !faults.is_empty() {
        return Err(expected.refuse(&format!("strict decoding error: {}", faults.join(", "))));
    }
    if validation == Validation::Ignore {
        faults.clear();
    }
    Ok(Decoded { object, warnings: faults })
}

/// Converts a document to an object of its schema.
///
/// # Errors
/// The message of Go's decoder.
pub fn conform(
    resource: &Resource,
    object: &mut Value,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    managed::keep_reset(object);
    match &resource.custom {
        Some(custom) => coerce::conform(&custom.schema, object, faults)?,
        None => decode::conform(&resource.schema, &resource.ty, object, faults)?,
    }
    if let Some(fields) = object.as_object_mut() {
        fields.remove("kind");
        fields.insert("apiVersion".to_string(), resource.api_version().into());
    }
    Ok(())
}
