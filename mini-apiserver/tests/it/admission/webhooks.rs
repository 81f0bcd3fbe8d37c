//! Scenarios of admission webhooks.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mini_apiserver::tls::Authority;
use serde_json::{Value, json};

use super::hook::{Hook, webhook};
use super::{CONFIGURATIONS, MAPS, assert_refused, create, map, message, until, warnings};
use crate::upstream::Client;

/// Creates a configuration, and waits until it is in force.
pub fn register(
    client: &mut Client,
    hook: &Hook,
    kind: &str,
    name: &str,
    mut webhooks: Vec<Value>,
) {
    let sentinel = format!("{kind}-{name}");
    webhooks.push(webhook("sentinel", &sentinel, hook.config("deny")));
    let configuration = json!({ "metadata": { "name": name }, "webhooks": webhooks });
    create(client, &format!("{CONFIGURATIONS}/{kind}webhookconfigurations"), &configuration);
    until(
        || client.send("POST", &format!("{MAPS}?dryRun=All"), &map(&sentinel)),
        |it| it.status == 400,
    );
    hook.take();
}

pub fn bad_answers(client: &mut Client, hook: &Hook) {
    let invalid = "received invalid webhook response: ";
    let answers = [
        (
            "deny",
            400,
            "admission webhook \"deny.hooks.example\" denied the request without explanation",
        ),
        ("gone", 404, "denied the request: not here"),
        (
            "broken",
            500,
            "failed to call webhook: an error on the server (\"out of order\") has prevented",
        ),
        ("absent", 500, "failed to call webhook: the server could not find the requested resource"),
        ("empty", 500, "failed to call webhook: 0-length response with status code: 200"),
        (
            "html",
            500,
            "couldn't get version/kind; json parse error: json: cannot unmarshal string into",
        ),
        ("no-response", 500, &format!("{invalid}webhook response was absent")),
        (
            "no-kind",
            500,
            "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got /, Kind=",
        ),
        ("wrong-uid", 500, &format!("{invalid}expected response.uid=")),
        ("wrong-verdict", 500, "failed to call webhook: json: cannot unmarshal"),
        ("untyped-patch", 500, "webhook returned response.patch but not response.patchType"),
        (
            "wrong-patch",
            500,
            "received undecodable patch in webhook response: json: cannot unmarshal object",
        ),
        ("wrong-path", 500, "does not apply: doc is missing path"),
        ("wrong-type", 500, "json: cannot unmarshal number into Go struct field ConfigMap.data"),
        (
            "hang-up",
            500,
            "failed calling webhook \"hang-up.hooks.example\": failed to call webhook: Post",
        ),
    ];
    let with = |field: &str, value: String| {
        let mut config = hook.config("allow");
        config[field] = value.into();
        config
    };
    let stranger = Authority::new("stranger").expect("an authority");
    let service = json!({ "service": { "namespace": "default", "name": "absent" } });
    let configs = [
        (
            "stranger",
            with("caBundle", STANDARD.encode(stranger.certificate())),
            "x509: certificate signed by unknown authority",
        ),
        (
            "no-pem",
            with("caBundle", STANDARD.encode("\n")),
            "could not get REST client: unable to load root certificates",
        ),
        (
            "other-name",
            with("url", format!("https://localhost:{}/allow", hook.address.port())),
            "but wanted to match localhost",
        ),
        (
            "no-service",
            service,
            "Post \"https://absent.default.svc:443/?timeout=30s\": service \"absent\" not found",
        ),
    ];
    let mut webhooks: Vec<Value> =
        answers.iter().map(|(case, ..)| webhook(case, case, hook.config(case))).collect();
    webhooks.extend(configs.iter().map(|(case, config, _)| webhook(case, case, config.clone())));
    webhooks.push(webhook(
        "authority",
        "authority",
        with("caBundle", STANDARD.encode(&hook.authority)),
    ));
    let [mut ignored, mut slow] = [("ignored", "broken"), ("slow", "slow")]
        .map(|(case, path)| webhook(case, case, hook.config(path)));
    (ignored["failurePolicy"], slow["timeoutSeconds"]) = ("Ignore".into(), 1.into());
    webhooks.extend([ignored, slow]);
    register(client, hook, "mutating", "bad", webhooks);
    let errors = configs.iter().map(|(case, _, part)| (*case, 500, *part));
    let cases = answers.into_iter().chain(errors).chain([("slow", 500, "/slow?timeout=1s\": ")]);
    let unexpected = cases.filter_map(|(case, code, part)| {
        let answer = client.send("POST", MAPS, &map(case));
        let is_expected = answer.status == code && message(&answer).contains(part);
        (!is_expected).then(|| format!("{case}: {} {}", answer.status, message(&answer)))
    });
    assert_eq!(unexpected.collect::<Vec<_>>(), [""; 0]);
    assert!(warnings(&client.send("POST", MAPS, &map("deny"))).contains("mind the gap"));
    assert_eq!(client.send("POST", MAPS, &map("gone")).body["reason"], "Unwanted");
    create(client, MAPS, &map("ignored"));
    create(client, MAPS, &map("authority"));
    register(client, hook, "validating", "bad", vec![webhook("patch", "patch", hook.config("a"))]);
    assert_refused(
        &client.send("POST", MAPS, &map("patch")),
        500,
        "validating webhook may not return response.patch",
    );
}

pub fn closed_connections(client: &mut Client, hook: &Hook) {
    let cases = [
        ("notice", 400, "last words"),
        ("abrupt", 400, "last words"),
        ("short", 500, "unexpected EOF"),
    ];
    let webhooks = cases.map(|(case, ..)| webhook(case, case, hook.closing_config(case)));
    register(client, hook, "validating", "closing", webhooks.into());
    // The second call finds the connection of the first one closed.
    for (case, code, part) in cases.into_iter().flat_map(|case| [case; 2]) {
        assert_refused(&client.send("POST", MAPS, &map(case)), code, part);
    }
}

pub fn mutation(client: &mut Client, hook: &Hook) {
    let [mut first, second, mut guarded] = [("a", "trace"), ("b", "trace"), ("deny", "guarded")]
        .map(|(path, case)| webhook(path, case, hook.config(path)));
    first["reinvocationPolicy"] = "IfNeeded".into();
    guarded["matchConditions"] = json!([
        { "name": "size", "expression": "object.data.size == 'large'" },
        { "name": "user", "expression": "authorizer.requestResource.check('create').allowed()" },
    ]);
    let mut elsewhere = webhook("elsewhere", "trace", hook.config("deny"));
    elsewhere["namespaceSelector"] =
        json!({ "matchLabels": { "kubernetes.io/metadata.name": "kube-system" } });
    register(client, hook, "mutating", "trace", vec![first, second, guarded, elsewhere]);
    register(
        client,
        hook,
        "validating",
        "trace",
        vec![webhook("last", "trace", hook.config("allow"))],
    );
    let object = json!({ "metadata": { "generateName": "trace-", "labels": { "case": "trace" } } });
    let created = create(client, MAPS, &object);
    assert_eq!(created["data"]["trace"], "aba");
    assert!(!created["metadata"]["managedFields"].to_string().contains("f:trace"), "{created}");
    let calls = hook.take();
    assert_eq!(
        calls.iter().map(|(path, _)| path).collect::<Vec<_>>(),
        ["/a", "/b", "/a", "/allow"]
    );
    let (before, after) = (&calls[0].1, &calls[3].1);
    assert!(before["name"].is_null() && before["object"]["metadata"]["uid"].is_null(), "{before}");
    assert_eq!(before["object"]["metadata"]["namespace"], "default");
    assert_eq!(before["kind"], json!({ "group": "", "version": "v1", "kind": "ConfigMap" }));
    assert_eq!(
        before["options"],
        json!({ "kind": "CreateOptions", "apiVersion": "meta.k8s.io/v1" })
    );
    assert_eq!(
        (&after["name"], &after["object"]["metadata"]["uid"]),
        (&created["metadata"]["name"], &created["metadata"]["uid"])
    );
    assert_eq!(after["userInfo"]["username"], "admin");
    assert_eq!(
        client.send("POST", "/api/v1/namespaces/kube-system/configmaps", &object).status,
        400
    );
    let sized =
        |size: &str| json!({ "metadata": map("guarded")["metadata"], "data": { "size": size } });
    assert_refused(
        &client.send("POST", MAPS, &map("guarded")),
        403,
        "resulted in error: no such key: data",
    );
    assert_refused(&client.send("POST", MAPS, &sized("large")), 400, "denied the request");
    create(client, MAPS, &sized("small"));
}

pub fn operations(client: &mut Client, hook: &Hook) {
    let rule = |group: &str, resource: &str| json!([{ "apiGroups": [group], "apiVersions": ["v1"], "resources": [resource], "operations": ["*"] }]);
    let [mut scale, mut token] = [("scale", "replicas"), ("token", "deny")]
        .map(|(name, path)| webhook(name, "", hook.config(path)));
    (scale["rules"], token["rules"]) =
        (rule("apps", "replicasets/scale"), rule("", "serviceaccounts/token"));
    (scale["objectSelector"], token["objectSelector"]) = (json!({}), json!({}));
    register(client, hook, "mutating", "parts", vec![scale, token]);
    let mut keeper = webhook("keeper", "kept", hook.config("gone"));
    keeper["rules"][0]["operations"] = json!(["DELETE"]);
    register(
        client,
        hook,
        "validating",
        "all",
        vec![webhook("all", "all", hook.config("allow")), keeper],
    );
    let (path, mut object) = (format!("{MAPS}/all"), map("all"));
    (object["apiVersion"], object["kind"]) = ("v1".into(), "ConfigMap".into());
    let apply = [("Content-Type", "application/apply-patch+yaml")];
    let applied = client.try_send(
        "PATCH",
        &format!("{path}?fieldManager=a"),
        &apply,
        object.to_string().as_bytes(),
    );
    assert_eq!(applied.expect("an answer").status, 201);
    assert_eq!(client.send("PUT", &path, &object).status, 200);
    assert_eq!(
        client
            .send("PATCH", &format!("{path}?dryRun=All"), &json!({ "data": { "a": "b" } }))
            .status,
        200
    );
    assert_eq!(client.send("DELETE", &path, &json!({ "gracePeriodSeconds": 0 })).status, 200);
    let summary = |(_, it): &(String, Value)| {
        json!([
            it["operation"],
            it["options"]["kind"],
            it["dryRun"],
            it["object"]["kind"],
            it["oldObject"]["kind"]
        ])
    };
    let mut calls: Vec<Value> = hook.take().iter().map(summary).collect();
    calls.dedup();
    let expected = json!([
        ["CREATE", "CreateOptions", false, "ConfigMap", null],
        ["UPDATE", "UpdateOptions", false, "ConfigMap", "ConfigMap"],
        ["UPDATE", "UpdateOptions", true, "ConfigMap", "ConfigMap"],
        ["DELETE", "DeleteOptions", false, null, "ConfigMap"],
    ]);
    assert_eq!(Value::from(calls), expected);
    create(client, MAPS, &map("kept"));
    assert_refused(&client.send("DELETE", &format!("{MAPS}/kept"), &Value::Null), 404, "not here");
    assert_eq!(client.get(&format!("{MAPS}/kept")).status, 200);

    let (sets, labels) = ("/apis/apps/v1/namespaces/default/replicasets", json!({ "a": "b" }));
    let template = json!({ "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "a", "image": "a" }] } });
    let spec =
        json!({ "replicas": 0, "selector": { "matchLabels": labels }, "template": template });
    create(client, sets, &json!({ "metadata": { "name": "a" }, "spec": spec }));
    let scaled = client.send(
        "PATCH",
        &format!("{sets}/a/scale?dryRun=All"),
        &json!({ "spec": { "replicas": 1 } }),
    );
    assert_eq!(scaled.body["spec"]["replicas"], 7, "{}", scaled.body);
    let (_, request) = hook.take().pop().expect("a call");
    assert_eq!(
        request["kind"],
        json!({ "group": "autoscaling", "version": "v1", "kind": "Scale" })
    );
    let accounts = "/api/v1/namespaces/default/serviceaccounts";
    create(client, accounts, &json!({ "metadata": { "name": "a" } }));
    assert_refused(
        &client.send("POST", &format!("{accounts}/a/token"), &json!({ "spec": {} })),
        400,
        "token.hooks.example",
    );
}
