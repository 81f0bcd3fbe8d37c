//! The `scale` subresource: one view of everything that has replicas.

use serde_json::{Map, Value, json};

use crate::selector::{format_labels, format_selector};
use crate::{Resource, Status};

/// Returns the `Scale` of an object.
///
/// # Errors
/// 500 if a custom resource lacks the number of wanted replicas.
pub fn read(resource: &Resource, object: &Value) -> Result<Value, Status> {
    let meta = &object["metadata"];
    let fields = ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"];
    let copied =
        fields.iter().filter_map(|name| Some((name.to_string(), meta.get(*name)?.clone())));
    let mut scale = json!({
        "apiVersion": "autoscaling/v1",
        "kind": "Scale",
        "metadata": copied.collect::<Map<String, Value>>(),
        "spec": {},
        "status": {},
    });
    let (wanted, existing, selector) = match resource.custom.as_ref().map(|custom| &custom.scale) {
        Some(Some(paths)) => {
            let wanted = paths.replicas.find(object).as_i64().ok_or_else(|| {
                let path = &paths.replicas;
                Status::internal(format!("the spec replicas field \"{path}\" does not exist"))
            })?;
            let selector = paths.selector.as_ref().and_then(|path| path.find(object).as_str());
            let existing = paths.existing.find(object).as_i64().unwrap_or(0);
            (wanted, existing, selector.unwrap_or_default().to_string())
        }
        _ => {
            let is_plain = resource.plural == "replicationcontrollers";
            let format = if is_plain { format_labels } else { format_selector };
            let replicas = |part: &str| object[part]["replicas"].as_i64().unwrap_or(0);
            (replicas("spec"), replicas("status"), format(&object["spec"]["selector"]))
        }
    };
    scale["status"]["replicas"] = existing.into();
    if wanted != 0 {
        scale["spec"]["replicas"] = wanted.into();
    }
    if !selector.is_empty() {
        scale["status"]["selector"] = selector.into();
    }
    Ok(scale)
}

/// Sets the number of replicas of an object.
pub fn write(resource: &Resource, object: &mut Value, scale: &Value) {
    let replicas = scale["spec"]["replicas"].as_i64().unwrap_or(0).into();
    match resource.custom.as_ref().and_then(|custom| custom.scale.as_ref()) {
        Some(paths) => paths.replicas.set(object, replicas),
        None => object["spec"]["replicas"] = replicas,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_shows_replicas_and_the_selector_as_text() {
        let find = |plural: &str| {
            let mut all = Resource::builtin().iter();
            all.find(|resource| resource.plural == plural).expect(plural)
        };
        let expression = json!({ "key": "b", "operator": "In", "values": ["1", "2"] });
        let selector = json!({ "matchLabels": { "a": "b" }, "matchExpressions": [expression] });
        let mut object = json!({
            "metadata": { "name": "d", "labels": {} },
            "spec": { "replicas": 3, "selector": selector },
            "status": { "replicas": 2 },
        });
        let read =
            |resource, object: &Value| read(resource, object).expect("built-in kinds have a scale");
        let scale = read(find("deployments"), &object);
        assert_eq!(scale["metadata"], json!({ "name": "d" }));
        assert_eq!(scale["status"], json!({ "replicas": 2, "selector": "a=b,b in (1,2)" }));
        write(find("deployments"), &mut object, &json!({ "spec": {} }));
        assert_eq!(read(find("deployments"), &object)["spec"], json!({}));
        let controller = json!({ "spec": { "selector": { "a": "b" } } });
        assert_eq!(read(find("replicationcontrollers"), &controller)["status"]["selector"], "a=b");
    }
}
