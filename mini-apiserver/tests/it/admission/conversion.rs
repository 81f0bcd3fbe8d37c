//! Scenarios of custom resources with a conversion webhook, and with a default status.

use serde_json::{Value, json};

use super::hook::{Hook, webhook};
use super::webhooks::register;
use super::{DEFINITIONS, assert_refused, create, until};
use crate::upstream::Client;

/// Returns a version of a definition; objects are stored in `v1`.
pub fn version(name: &str, properties: &Value) -> Value {
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": properties } });
    json!({ "name": name, "served": true, "storage": name == "v1", "schema": schema, "subresources": { "status": {} } })
}

/// Creates a definition, and waits until it is served.
pub fn define(client: &mut Client, kind: &str, versions: &[Value], conversion: &Value) {
    let plural = format!("{}s", kind.to_lowercase());
    let names = json!({ "plural": plural, "kind": kind });
    let spec = json!({ "group": "yard.example", "scope": "Cluster", "names": names, "versions": versions, "conversion": conversion });
    create(
        client,
        DEFINITIONS,
        &json!({ "metadata": { "name": format!("{plural}.yard.example") }, "spec": spec }),
    );
    until(|| client.get(&format!("/apis/yard.example/v1/{plural}")), |answer| answer.status == 200);
}

pub fn versions(client: &mut Client, hook: &Hook) {
    let sized = |unit: &str| json!({ "spec": { "type": "object", "properties": { unit: { "type": "integer" } } } });
    let webhook_config =
        json!({ "clientConfig": hook.config("convert"), "conversionReviewVersions": ["v1"] });
    let conversion = json!({ "strategy": "Webhook", "webhook": webhook_config });
    define(
        client,
        "Plank",
        &[version("v1", &sized("cm")), version("v2", &sized("mm"))],
        &conversion,
    );
    let mut judge = webhook("planks", "", hook.config("allow"));
    judge["rules"] = json!([{ "apiGroups": ["yard.example"], "apiVersions": ["v1"], "resources": ["planks"], "operations": ["CREATE"] }]);
    judge["objectSelector"] = json!({});
    register(client, hook, "validating", "planks", vec![judge]);
    let [old, new] = ["v1", "v2"].map(|version| format!("/apis/yard.example/{version}/planks"));
    let plank = |name: &str, mm: u32| json!({ "apiVersion": "yard.example/v2", "kind": "Plank", "metadata": { "name": name }, "spec": { "mm": mm } });
    // The stored version has no millimetres.
    let created = create(client, &new, &plank("a", 25));
    assert_eq!(created["spec"], json!({ "mm": 20 }));
    let (_, request) = hook.take().into_iter().find(|(path, _)| path == "/allow").expect("a call");
    assert_eq!(
        (&request["object"]["spec"], &request["requestKind"]["version"]),
        (&json!({ "cm": 2 }), &json!("v2"))
    );
    assert_eq!(client.get(&format!("{old}/a")).body["spec"], json!({ "cm": 2 }));
    let patched = client.send("PATCH", &format!("{new}/a"), &json!({ "spec": { "mm": 50 } }));
    assert_eq!(patched.body["spec"], json!({ "mm": 50 }), "{}", patched.body);
    assert_eq!(client.get(&format!("{old}/a")).body["spec"], json!({ "cm": 5 }));
    assert_eq!(client.get(&format!("{new}/a")).body["spec"], json!({ "mm": 50 }));
    assert_eq!(client.get(&new).body["items"][0]["spec"], json!({ "mm": 50 }));
    let since = created["metadata"]["resourceVersion"].as_str().expect("a version");
    let watch = format!("{new}?watch=true&timeoutSeconds=1&resourceVersion={since}");
    let event = until(|| client.get(&watch), |answer| answer.body["type"] == "MODIFIED").body;
    assert_eq!(event["object"]["spec"], json!({ "mm": 50 }));
    let why = "conversion webhook for yard.example/v2, Kind=Plank failed: unlucky";
    assert_refused(
        &client.send("PATCH", &format!("{new}/a"), &json!({ "spec": { "mm": 130 } })),
        500,
        why,
    );
    assert_eq!(client.send("DELETE", &format!("{new}/a"), &Value::Null).status, 200);
}

pub fn default_status(client: &mut Client, _: &Hook) {
    let phase = json!({ "phase": { "type": "string" } });
    let status = json!({ "status": { "type": "object", "properties": phase, "default": { "phase": "Pending" } } });
    define(client, "Gate", &[version("v1", &status)], &json!({ "strategy": "None" }));
    let gates = "/apis/yard.example/v1/gates";
    let gate = json!({ "apiVersion": "yard.example/v1", "kind": "Gate", "metadata": { "name": "a" }, "status": { "phase": "Open" } });
    let created = create(client, gates, &gate);
    let (read, listed) = (client.get(&format!("{gates}/a")).body, client.get(gates).body);
    for object in [&created, &read, &listed["items"][0]] {
        assert_eq!(object["status"], json!({ "phase": "Pending" }), "{object}");
    }
}
