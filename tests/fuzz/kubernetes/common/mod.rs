//! The steps with which an API server turns a document into a stored object, and their laws.

use apimachinery::apply::managed::{self, Writer};
use apimachinery::custom::{self, coerce};
use apimachinery::{Resource, decode, json_text, nesting, prepare, table, validate};
use serde_json::Value;

/// Returns the built-in resource of a kind.
pub fn find(api_version: &str, kind: &str) -> Option<&'static Resource> {
    let mut all = Resource::builtin().iter().map(|resource| &**resource);
    all.find(|resource| resource.kind == kind && resource.api_version() == api_version)
}

/// Returns the built-in resource that a document names.
#[allow(dead_code, reason = "not every target has such documents")]
pub fn resource_of(document: &Value) -> Option<&'static Resource> {
    find(document["apiVersion"].as_str()?, document["kind"].as_str()?)
}

/// Returns the author of a write.
pub fn writer(manager: &str) -> Writer {
    Writer { manager: manager.to_string(), ..Writer::default() }
}

/// Creates an object. Returns `None` if the server refuses it.
pub fn create(resource: &Resource, mut object: Value) -> Option<Value> {
    object.is_object().then_some(())?;
    conform(resource, &mut object, &mut Vec::new()).ok()?;
    let (mut again, mut faults) = (object.clone(), Vec::new());
    assert_eq!(conform(resource, &mut again, &mut faults), Ok(()), "a decoded object decodes");
    assert_eq!(faults, [""; 0], "a decoded object has no unknown fields");

    managed::update(resource, &writer("creator"), None, &mut object);
    prepare::create(resource, &mut object, "2031-05-04T03:02:01Z");
    validate::warnings::create(resource, &object);
    validate::create(resource, &object).is_empty().then_some(())?;
    nesting::check(&object).ok()?;

    let text = json_text::encode_without(&object, &[]);
    let list = [b"{\"items\":[", &text[..], b"]}"].concat();
    let list: Value = serde_json::from_slice(&list).expect("a client reads a list of the object");
    assert_eq!(list["items"][0], object, "a stored object is read back");
    let columns = table::columns(resource);
    let row = table::row(resource, &object, 2_000_000_000);
    assert_eq!(row["cells"].as_array().map(Vec::len), columns.as_array().map(Vec::len));
    if resource.kind == "CustomResourceDefinition" {
        assert!(custom::stored_resource(&object).is_some(), "a valid definition stores a version");
    }
    Some(object)
}

fn conform(
    resource: &Resource,
    object: &mut Value,
    faults: &mut Vec<String>,
) -> Result<(), String> {
    match &resource.custom {
        Some(custom) => coerce::conform(&custom.schema, object, faults),
        None => decode::conform(&resource.schema, &resource.ty, object, faults),
    }
}
