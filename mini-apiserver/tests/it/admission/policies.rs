//! Scenarios of ValidatingAdmissionPolicies.

use serde_json::{Value, json};

use super::hook::Hook;
use super::{CONFIGURATIONS, MAPS, assert_refused, create, map, message, until, warnings};
use crate::upstream::Client;

fn policy(name: &str, mut spec: Value) -> Value {
    let rule = json!({ "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE", "UPDATE"] });
    spec["matchConstraints"] = json!({ "resourceRules": [rule] });
    json!({ "metadata": { "name": name }, "spec": spec })
}

/// Binds a policy to the ConfigMaps of a case.
fn bind(client: &mut Client, policy: &str, case: &str, action: &str, param: Option<&str>) {
    let mut spec = json!({ "policyName": policy, "validationActions": [action] });
    spec["matchResources"] = json!({ "objectSelector": { "matchLabels": { "case": case } } });
    if let Some(name) = param {
        spec["paramRef"] = json!({ "name": name, "parameterNotFoundAction": "Deny" });
    }
    let binding = json!({ "metadata": { "name": case }, "spec": spec });
    create(client, &format!("{CONFIGURATIONS}/validatingadmissionpolicybindings"), &binding);
}

pub fn decisions(client: &mut Client, _: &Hook) {
    let policies = format!("{CONFIGURATIONS}/validatingadmissionpolicies");
    create(client, MAPS, &json!({ "metadata": { "name": "limits" }, "data": { "max": "3" } }));
    let sizes = json!({
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConditions": [{ "name": "plain", "expression": "!has(object.immutable)" }],
        "variables": [{ "name": "size", "expression": "int(object.data.size)" }],
        "validations": [
            {
                "expression": "variables.size <= int(params.data.max)",
                "messageExpression": "'at most ' + string(params.data.max) + ' in ' + namespaceObject.metadata.name",
            },
            { "expression": "oldObject == null || variables.size >= int(oldObject.data.size)", "reason": "Forbidden" },
        ],
    });
    create(client, &policies, &policy("sizes", sizes));
    let lenient = json!({ "failurePolicy": "Ignore", "validations": [{ "expression": "object.absent == 1" }] });
    create(client, &policies, &policy("lenient", lenient));
    bind(client, "lenient", "lenient", "Deny", None);
    bind(client, "sizes", "warned", "Warn", Some("limits"));
    bind(client, "sizes", "orphan", "Deny", Some("absent"));
    bind(client, "sizes", "sized", "Deny", Some("limits"));
    let sized = |case: &str, size: &str| json!({ "metadata": map(case)["metadata"], "data": { "size": size } });
    let dry_run = format!("{MAPS}?dryRun=All");
    let refused = until(
        || client.send("POST", &dry_run, &sized("sized", "4")),
        |it| message(it).contains("at most"),
    );
    let why = "configmaps \"sized\" is forbidden: ValidatingAdmissionPolicy 'sizes' with binding 'sized' \
               denied request: at most 3 in default";
    assert_eq!(
        (refused.status, &refused.body["reason"], message(&refused)),
        (422, &json!("Invalid"), why)
    );
    let why =
        "resulted in error: composited variable \"size\" fails to evaluate: no such key: data";
    assert_refused(&client.send("POST", MAPS, &map("sized")), 422, why);
    let mut exempt = sized("sized", "4");
    exempt["immutable"] = true.into();
    create(client, &dry_run, &exempt);
    create(client, MAPS, &sized("sized", "2"));
    let shrunk =
        client.send("PATCH", &format!("{MAPS}/sized"), &json!({ "data": { "size": "1" } }));
    assert_refused(&shrunk, 403, "denied request: failed expression: oldObject == null");
    let warned = client.send("POST", MAPS, &sized("warned", "4"));
    let why =
        "Validation failed for ValidatingAdmissionPolicy 'sizes' with binding 'warned': at most 3";
    assert!(warned.status == 201 && warnings(&warned).contains(why), "{}", warnings(&warned));
    assert_refused(
        &client.send("POST", MAPS, &sized("orphan", "1")),
        422,
        "failed to configure binding: no params found",
    );
    create(client, MAPS, &map("lenient"));
}

pub fn invalid_expressions(client: &mut Client, _: &Hook) {
    for (expression, why) in [
        (
            "object.data.",
            "spec.validations[0].expression: Invalid value: \"object.data.\": compilation failed",
        ),
        ("object.immutable", "must evaluate to bool but got dyn"),
        ("params.a == 1", "undeclared reference to 'params'"),
        ("request.user == 'a'", "ERROR: <input>:1:8: undefined field 'user'"),
    ] {
        let invalid = policy("invalid", json!({ "validations": [{ "expression": expression }] }));
        let answer =
            client.send("POST", &format!("{CONFIGURATIONS}/validatingadmissionpolicies"), &invalid);
        assert_refused(&answer, 422, why);
    }
}
