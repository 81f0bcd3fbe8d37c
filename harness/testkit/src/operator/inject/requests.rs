//! What the gateway reads from requests and watch events: their object and their preconditions.

use apimachinery::{protobuf, yaml};
use http::Method;
use serde_json::Value;

/// Returns the API group and the resource of a path. The resource is empty for discovery.
pub(crate) fn resource_of(path: &str) -> (&str, &str) {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let (group, rest) = match parts.as_slice() {
        ["api", _, rest @ ..] => ("", rest),
        ["apis", group, _, rest @ ..] | ["apis", group, rest @ ..] => (*group, rest),
        _ => return ("", ""),
    };
    match rest {
        ["namespaces", _, plural, ..] if !matches!(*plural, "status" | "finalize") => {
            (group, plural)
        }
        _ => (group, rest.first().unwrap_or(&"")),
    }
}

/// Decodes the body of a request: JSON, protobuf or YAML. Returns `null` for any other body, which the apiserver
/// will refuse.
pub(crate) fn decode(body: &[u8]) -> Value {
    let text = || serde_json::from_slice(body).or_else(|_| yaml::parse(body, &mut Vec::new()));
    if body.starts_with(b"k8s\0") { protobuf::to_json(body) } else { text() }.unwrap_or_default()
}

/// Returns the object of a request for `Moment::object`. A request that creates an object has its name
/// only in the body.
pub(crate) fn object_of_request(method: &Method, path: &str, body: &Value) -> String {
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    // `/api/VERSION` or `/apis/GROUP/VERSION`.
    let skipped = match parts.next() {
        Some("api") => 1,
        Some("apis") => 2,
        _ => return path.to_owned(),
    };
    let mut parts: Vec<&str> = parts.skip(skipped).collect();
    if parts.is_empty() {
        return path.to_owned();
    }
    let is_collection = matches!(parts.as_slice(), [_] | ["namespaces", _, _]);
    if method == Method::POST && is_collection {
        let meta = &body["metadata"];
        parts.extend(
            meta["name"].as_str().filter(|name| !name.is_empty()).or(meta["generateName"].as_str()),
        );
    }
    match parts.as_slice() {
        ["namespaces", namespace, plural, rest @ ..]
            if *plural != "status" && *plural != "finalize" =>
        {
            [&[*plural, *namespace][..], rest].concat().join("/")
        }
        all => all.join("/"),
    }
}

/// Returns the object of a watch event for `Moment::object`. `collection` is that of the watch.
pub(crate) fn object_of_event(collection: &str, namespace: Option<&str>, name: &str) -> String {
    let plural = collection.split('/').next().unwrap_or_default();
    match namespace {
        Some(namespace) => format!("{plural}/{namespace}/{name}"),
        None => format!("{plural}/{name}"),
    }
}

/// Returns the finalizers that a JSON patch requires, if it tests all of them.
pub(crate) fn tested_finalizers(body: &Value) -> Option<&Value> {
    let is_test = |it: &&Value| it["op"] == "test" && it["path"] == "/metadata/finalizers";
    body.as_array()?.iter().find(is_test).map(|operation| &operation["value"])
}

/// Returns whether a write fails if another client has changed the version or the finalizers of the object.
pub(crate) fn has_precondition(body: &Value) -> bool {
    let is_test = |it: &Value| it["path"] == "/metadata/resourceVersion";
    let versions =
        [&body["metadata"]["resourceVersion"], &body["preconditions"]["resourceVersion"]];
    versions.iter().any(|version| version.as_str().is_some_and(|version| !version.is_empty()))
        || body.as_array().is_some_and(|operations| operations.iter().any(is_test))
        || tested_finalizers(body).is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn object_of_request_has_resource_namespace_and_name() {
        let named = json!({ "metadata": { "name": "x" } });
        for (method, path, body, expected) in [
            (Method::GET, "/api/v1/namespaces/d/configmaps/a", &Value::Null, "configmaps/d/a"),
            (Method::GET, "/api/v1/namespaces/d/configmaps", &Value::Null, "configmaps/d"),
            (Method::POST, "/api/v1/namespaces/d/configmaps", &named, "configmaps/d/x"),
            (Method::POST, "/api/v1/namespaces", &named, "namespaces/x"),
            (Method::GET, "/api/v1/namespaces/d", &Value::Null, "namespaces/d"),
            (
                Method::PUT,
                "/apis/apps/v1/namespaces/d/deployments/a/status",
                &named,
                "deployments/d/a/status",
            ),
            (Method::POST, "/api/v1/namespaces/d/pods/a/eviction", &named, "pods/d/a/eviction"),
            (Method::GET, "/apis/apps/v1/deployments", &Value::Null, "deployments"),
            (Method::GET, "/version", &Value::Null, "/version"),
        ] {
            assert_eq!(object_of_request(&method, path, body), expected, "{method} {path}");
        }
    }

    #[test]
    fn resource_is_found_behind_namespaces_and_versions() {
        for (path, expected) in [
            ("/api/v1/namespaces/d/pods/a/log", ("", "pods")),
            ("/api/v1/namespaces/d/finalize", ("", "namespaces")),
            ("/apis/apps/v1/deployments", ("apps", "deployments")),
            ("/apis/apps/v1", ("apps", "")),
            ("/apis/apps", ("apps", "")),
            ("/version", ("", "")),
        ] {
            assert_eq!(resource_of(path), expected);
        }
    }

    #[test]
    fn bodies_in_protobuf_and_yaml_have_names_and_preconditions() {
        // A ConfigMap with the name `a` and the version `7`.
        let protobuf =
            b"k8s\0\x0a\x0f\x0a\x02v1\x12\x09ConfigMap\x12\x08\x0a\x06\x0a\x01a\x32\x017";
        for body in [&protobuf[..], b"metadata: {name: a, resourceVersion: '7'}"] {
            let body = decode(body);
            assert_eq!(
                object_of_request(&Method::POST, "/api/v1/namespaces/d/configmaps", &body),
                "configmaps/d/a"
            );
            assert!(has_precondition(&body));
        }
    }
}
