//! Converts objects between the version of a request and the version in which they are stored.

use std::borrow::Cow;
use std::sync::Arc;

use apimachinery::Resource;
use apimachinery::conversion::Conversion;
use serde_json::Value;

use super::request::Target;
use super::server::Server;
use super::stored::Stored;

/// Converts a stored object to the version of `resource`. Returns `None` if it has this version.
pub fn served(resource: &Resource, object: &Stored) -> Option<Stored> {
    let value = match &resource.custom {
        Some(custom) => custom.to_served(&resource.api_version(), &object.value)?,
        None => {
            let conversion = Conversion::of(resource)?;
            let mut value = object.value.clone();
            conversion.to_served(&mut value);
            value
        }
    };
    Some(Stored::converted(value, object.revision))
}

/// Converts a new object to the version in which etcd stores it.
pub fn to_stored<'a>(resource: &Resource, object: &'a Value) -> Cow<'a, Value> {
    let custom = resource.custom.as_ref().and_then(|custom| custom.to_stored(object));
    custom.map_or(Cow::Borrowed(object), Cow::Owned)
}

/// Returns the target in the version in which built-in objects are validated and stored, or `None`
/// if the target has it. Custom resources are validated in the version of the request.
pub fn stored(server: &Server, target: &Target) -> Option<Target> {
    let (group, version) = Conversion::of(&target.resource)?.stored();
    let resource: Arc<Resource> =
        server.catalog().find(group, version, &target.resource.plural)?.clone();
    Some(Target { resource, ..target.clone() })
}
