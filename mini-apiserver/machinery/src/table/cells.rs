//! Cells that several kinds share.

use serde_json::Value;

use super::age;
use crate::selector::{format_labels, format_selector};

/// Returns a text of the object, or `absent`.
pub fn text(value: &Value, absent: &str) -> Value {
    match value.as_str() {
        Some(text) if !text.is_empty() => text.into(),
        _ => absent.into(),
    }
}

/// Returns a number; 0 if it is absent.
pub fn number(value: &Value) -> Value {
    value.as_i64().unwrap_or(0).into()
}

/// Returns the length of a list or map.
pub fn count(value: &Value) -> i64 {
    let list = value.as_array().map(Vec::len);
    list.or_else(|| value.as_object().map(serde_json::Map::len)).unwrap_or(0) as i64
}

/// Returns texts separated by commas.
pub fn join(texts: impl IntoIterator<Item = String>) -> String {
    texts.into_iter().collect::<Vec<_>>().join(",")
}

/// Returns the texts of a field of all items of a list.
pub fn texts<'a>(list: &'a Value, field: &'a str) -> impl Iterator<Item = String> + 'a {
    let items = list.as_array().into_iter().flatten();
    items.map(move |item| item[field].as_str().unwrap_or_default().to_string())
}

/// Returns a map as `key=value` pairs; `<none>` if it is empty.
pub fn pairs(map: &Value) -> Value {
    text(&format_labels(map).into(), "<none>")
}

/// Returns a label selector as kubectl prints it; `<none>` if it is empty.
pub fn selector(selector: &Value) -> Value {
    text(&format_selector(selector).into(), "<none>")
}

/// Returns the name.
pub fn name(object: &Value, _: i64) -> Value {
    object["metadata"]["name"].clone()
}

/// Returns the age.
pub fn created(object: &Value, now: i64) -> Value {
    age::since(&object["metadata"]["creationTimestamp"], now)
}

/// Returns the time of creation.
pub fn created_at(object: &Value, _: i64) -> Value {
    object["metadata"]["creationTimestamp"].clone()
}

/// Returns the names of the containers of a pod template.
pub fn container_names(object: &Value, _: i64) -> Value {
    join(texts(&object["spec"]["template"]["spec"]["containers"], "name")).into()
}

/// Returns the images of the containers of a pod template.
pub fn container_images(object: &Value, _: i64) -> Value {
    join(texts(&object["spec"]["template"]["spec"]["containers"], "image")).into()
}

/// Returns the selector of a workload.
pub fn spec_selector(object: &Value, _: i64) -> Value {
    selector(&object["spec"]["selector"])
}

/// Returns the access modes of a volume in their short form.
pub fn access_modes(modes: &Value) -> Value {
    let short = |mode: &Value| match mode.as_str() {
        Some("ReadWriteOnce") => "RWO",
        Some("ReadOnlyMany") => "ROX",
        Some("ReadWriteMany") => "RWX",
        Some("ReadWriteOncePod") => "RWOP",
        _ => "",
    };
    join(modes.as_array().into_iter().flatten().map(|mode| short(mode).to_string())).into()
}
