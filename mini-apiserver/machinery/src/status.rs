//! Failed requests as `Status` objects.
//!
//! Clients read codes, reasons and messages, so these equal those of Kubernetes 1.35.

use serde_json::{Map, Value, json};

use crate::Resource;
use crate::bounds::{FAULTS_MAX, MESSAGE_BYTES_MAX, abridge, is_full};
use crate::resource::qualify;

/// A failed request.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// The HTTP status code.
    pub code: u16,
    /// The machine-readable reason: `NotFound`, …; empty for none.
    pub reason: &'static str,
    /// The human-readable message.
    pub message: String,
    /// The object that failed.
    pub details: Option<Map<String, Value>>,
    /// Seconds after which the client may retry.
    pub retry_after: Option<u32>,
    /// The token with which a client can continue an expired list.
    pub next: Option<String>,
}

/// An invalid field.
#[derive(Clone, Debug, PartialEq)]
pub struct Cause {
    /// The machine-readable reason, for example `FieldValueInvalid`.
    pub reason: &'static str,
    /// The human-readable message.
    pub message: String,
    /// The path of the field, for example `spec.ports[0].name`.
    pub field: String,
}

impl Cause {
    pub(crate) fn new(reason: &'static str, field: impl Into<String>, message: String) -> Self {
        let short = |text: &str| abridge(text, MESSAGE_BYTES_MAX).into_owned();
        Cause { reason, message: short(&message), field: short(&field.into()) }
    }

    /// The field has an invalid value; strings are quoted, other values are written as JSON.
    pub fn invalid(field: impl Into<String>, value: &Value, why: &str) -> Self {
        Cause::new("FieldValueInvalid", field, format!("Invalid value: {value}: {why}"))
    }

    /// The field is missing; `why` can be empty.
    pub fn required(field: impl Into<String>, why: &str) -> Self {
        Cause::new("FieldValueRequired", field, with("Required value", why))
    }

    /// The field may not have a value, or may not change.
    pub fn forbidden(field: impl Into<String>, why: &str) -> Self {
        Cause::new("FieldValueForbidden", field, with("Forbidden", why))
    }

    /// The field repeats a value that must be unique.
    pub(crate) fn duplicate(field: impl Into<String>, value: &Value) -> Self {
        Cause::new("FieldValueDuplicate", field, format!("Duplicate value: {value}"))
    }

    /// The field refers to something that does not exist.
    pub fn not_found(field: impl Into<String>, value: &Value) -> Self {
        Cause::new("FieldValueNotFound", field, format!("Not found: {value}"))
    }

    /// The field has a value outside the `supported` ones.
    pub fn not_supported(field: impl Into<String>, value: &Value, supported: &[&str]) -> Self {
        let supported: Vec<String> = supported.iter().map(|value| format!("{value:?}")).collect();
        let supported = supported.join(", ");
        let message = format!("Unsupported value: {value}: supported values: {supported}");
        Cause::new("FieldValueNotSupported", field, message)
    }

    /// The field is longer than `max` bytes.
    pub fn too_long(field: impl Into<String>, max: usize) -> Self {
        let message = format!("Too long: may not be more than {max} bytes");
        Cause::new("FieldValueTooLong", field, message)
    }
}

fn with(what: &str, why: &str) -> String {
    if why.is_empty() { what.to_string() } else { format!("{what}: {why}") }
}

impl Status {
    /// Creates a status without details.
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Status {
            code,
            reason,
            message: message.into(),
            details: None,
            retry_after: None,
            next: None,
        }
    }

    /// Adds name, group and kind of the object; empty ones are left out.
    #[must_use]
    pub fn about(mut self, name: &str, group: &str, kind: &str) -> Self {
        let parts = [("name", name), ("group", group), ("kind", kind)];
        let parts = parts.into_iter().filter(|(_, value)| !value.is_empty());
        self.details = Some(parts.map(|(key, value)| (key.to_string(), value.into())).collect());
        self
    }

    fn about_object(self, resource: &Resource, name: &str) -> Self {
        self.about(name, &resource.group, &resource.plural)
    }

    /// 400: the request is malformed.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Status::new(400, "BadRequest", message)
    }

    /// 401: the credentials are missing or invalid.
    pub fn unauthorized() -> Self {
        Status::new(401, "Unauthorized", "Unauthorized")
    }

    /// 404: the object does not exist.
    pub fn not_found(resource: &Resource, name: &str) -> Self {
        let message = format!("{} {name:?} not found", resource.qualified());
        Status::new(404, "NotFound", message).about_object(resource, name)
    }

    /// 404: the path does not exist.
    pub fn no_such_path() -> Self {
        let message = "the server could not find the requested resource";
        Status::new(404, "NotFound", message).about("", "", "")
    }

    /// 405: the path does not support the method.
    pub fn method_not_allowed() -> Self {
        let message = "the server does not allow this method on the requested resource";
        Status::new(405, "MethodNotAllowed", message).about("", "", "")
    }

    /// 409: an object with this name exists.
    pub fn already_exists(resource: &Resource, name: &str) -> Self {
        let message = format!("{} {name:?} already exists", resource.qualified());
        Status::new(409, "AlreadyExists", message).about_object(resource, name)
    }

    /// 409: the object's state does not allow the request.
    pub fn conflict(resource: &Resource, name: &str, why: &str) -> Self {
        let qualified = resource.qualified();
        let message = format!("Operation cannot be fulfilled on {qualified} {name:?}: {why}");
        Status::new(409, "Conflict", message).about_object(resource, name)
    }

    /// 409: the object has changed since the client read it.
    pub fn modified(resource: &Resource, name: &str) -> Self {
        let why = "the object has been modified; please apply your changes to the latest version \
                   and try again";
        Status::conflict(resource, name, why)
    }

    /// 410: the store or the watch cache no longer has the requested version.
    pub fn expired(message: impl Into<String>) -> Self {
        Status::new(410, "Expired", message)
    }

    /// 422: the object is invalid.
    pub fn invalid(resource: &Resource, name: &str, causes: &[Cause]) -> Self {
        Status::invalid_kind(&resource.group, &resource.kind, name, causes)
    }

    /// 422: a document of a kind without a resource is invalid. It lists the first 100 causes.
    pub fn invalid_kind(group: &str, kind: &str, name: &str, causes: &[Cause]) -> Self {
        let more = is_full(causes).then(|| format!("and more than these {FAULTS_MAX} errors"));
        let causes = &causes[..causes.len().min(FAULTS_MAX)];
        let mut list: Vec<String> = Vec::new();
        for cause in causes {
            let text = format!("{}: {}", cause.field, cause.message);
            if !list.contains(&text) {
                list.push(text);
            }
        }
        list.extend(more);
        let list = if list.len() == 1 { list[0].clone() } else { format!("[{}]", list.join(", ")) };
        let message = format!("{} {name:?} is invalid: {list}", qualify(kind, group));
        let mut status = Status::new(422, "Invalid", message).about(name, group, kind);
        let causes: Value = causes.iter().map(Cause::to_value).collect();
        status.details.get_or_insert_default().insert("causes".to_string(), causes);
        status
    }

    /// 500: the server or etcd failed.
    pub fn internal(message: impl Into<String>) -> Self {
        let cause: String = message.into();
        let mut status =
            Status::new(500, "InternalError", format!("Internal error occurred: {cause}"));
        status
            .details
            .get_or_insert_default()
            .insert("causes".into(), json!([{ "message": cause }]));
        status
    }

    /// 504: the operation did not finish in time.
    pub fn timeout(message: impl Into<String>) -> Self {
        Status::new(504, "Timeout", message)
    }

    /// Returns the `Status` object as JSON.
    pub fn to_value(&self) -> Value {
        let mut status = json!({
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
            "code": self.code,
        });
        if !self.reason.is_empty() {
            status["reason"] = self.reason.into();
        }
        if let Some(next) = &self.next {
            status["metadata"]["continue"] = next.clone().into();
        }
        if let Some(details) = &self.details {
            status["details"] = details.clone().into();
        }
        status
    }
}

impl Cause {
    /// Returns the cause as JSON.
    pub fn to_value(&self) -> Value {
        json!({ "reason": self.reason, "message": self.message, "field": self.field })
    }
}
