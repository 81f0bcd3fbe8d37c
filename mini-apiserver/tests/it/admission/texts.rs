//! Scenarios of texts that Go reads in its own way, and of the labels of pod security.

use serde_json::{Value, json};

use super::hook::Hook;
use super::{DEFINITIONS, MAPS, assert_refused, create, until, warnings};
use crate::upstream::{Answer, Client};

fn dry_run(client: &mut Client, path: &str, mut object: Value) -> Answer {
    if object["metadata"].is_null() {
        object["metadata"] = json!({ "name": "texts" });
    }
    client.send("POST", &format!("{path}?dryRun=All"), &object)
}

fn definition(patterns: &[&str]) -> Value {
    let field =
        |(at, it): (usize, _)| (format!("f{at}"), json!({ "type": "string", "pattern": it }));
    let fields: Value = patterns.iter().enumerate().map(field).collect();
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": fields } });
    let version = json!({ "name": "v1", "served": true, "storage": true, "schema": schema });
    let names = json!({ "plural": "words", "kind": "Word" });
    let spec = json!({ "group": "texts.example", "scope": "Cluster", "names": names, "versions": [version] });
    json!({ "metadata": { "name": "words.texts.example" }, "spec": spec })
}

pub fn patterns(client: &mut Client, _: &Hook) {
    let invalid = r"^.{1,2048}$ (a{100}){100} [\u0041-\u005a] a++ a{2}{3} (?x)a [a-\d] (a)\1 (?=a)";
    for pattern in invalid.split(' ') {
        let answer = dry_run(client, DEFINITIONS, definition(&[pattern]));
        assert_eq!(answer.status, 422, "{pattern}");
    }
    let cases = [
        (r"^[\w-.]+$", "a-b.c", "a/b"),
        (r"^[\w-\.]+@[\w-]+$", "a.b@c-d", "a@b.c"),
        (r"^[\s-a]+$", "a -", "A"),
        (r"^[+--]$", ",", "a"),
        (r"^[a-c-e]$", "-", "d"),
        (r"^[^-\D]$", "1", "-"),
        (r"^[\p{L}\p{Z}\p{N}_.:/=+\-@]{0,256}$", "Köln 東京 ٣", "a€"),
        (r"^\p{L}{1,1000}é$", "дé", "дè"),
        (r"(?i)^\p{Lu}k[^\pN]$", "ä\u{212a}€", "äk٣"),
        (r"^a\012\_\<$", "a\n_<", "a12_<"),
        (r"^(a{10}){100}?x{,2}$", &("a".repeat(1000) + "x{,2}"), "ax"),
    ];
    create(client, DEFINITIONS, &definition(&cases.map(|(pattern, ..)| pattern)));
    let words = "/apis/texts.example/v1/words";
    until(|| client.get(words), |answer| answer.status == 200);
    for (at, (pattern, yes, no)) in cases.into_iter().enumerate() {
        let statuses = [yes, no].map(|text| {
            let word =
                json!({ "apiVersion": "texts.example/v1", "kind": "Word", format!("f{at}"): text });
            dry_run(client, words, word).status
        });
        assert_eq!(statuses, [201, 422], "{pattern}");
    }
}

pub fn values(client: &mut Client, _: &Hook) {
    for (sent, stored) in [("YWJj\r\nZGVm\n", "YWJjZGVm"), ("YR==", "YQ==")] {
        let answer = dry_run(client, MAPS, json!({ "binaryData": { "a": sent } }));
        assert_eq!(answer.body["binaryData"]["a"], stored, "{}", answer.body);
    }
    assert_eq!(dry_run(client, MAPS, json!({ "binaryData": { "a": "YWJj ZGVm" } })).status, 400);
    let leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    for (end, status) in [
        (".000000Z", 201),
        (".123456+02:00", 201),
        ("Z", 400),
        (".123Z", 400),
        (".123456789Z", 400),
    ] {
        let spec = json!({ "renewTime": format!("2024-01-01T00:00:00{end}") });
        assert_eq!(dry_run(client, leases, json!({ "spec": spec })).status, status, "{end}");
    }
    for (time, status) in
        [("T00:00:00.5Z", 201), (" 00:00:00Z", 400), ("T00:00Z", 400), ("T00:00:00+02", 400)]
    {
        let metadata = json!({ "name": "a", "creationTimestamp": format!("2024-01-01{time}") });
        assert_eq!(dry_run(client, MAPS, json!({ "metadata": metadata })).status, status, "{time}");
    }
    for (schedule, status) in [
        ("@every 1h30m", 201),
        ("@every 1.5s", 201),
        ("0 0 1,15, * *", 201),
        ("@every 1d", 422),
        ("@every", 422),
    ] {
        let pod =
            json!({ "restartPolicy": "Never", "containers": [{ "name": "a", "image": "a" }] });
        let spec = json!({ "schedule": schedule, "jobTemplate": { "spec": { "template": { "spec": pod } } } });
        let answer =
            dry_run(client, "/apis/batch/v1/namespaces/default/cronjobs", json!({ "spec": spec }));
        assert_eq!(answer.status, status, "{schedule}");
    }
}

fn deployment(pod: &Value) -> Value {
    let labels = json!({ "app": "a" });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod });
    json!({ "spec": { "selector": { "matchLabels": labels }, "template": template } })
}

pub fn warnings_about_pods(client: &mut Client, _: &Hook) {
    let variables = json!([{ "name": "A" }, { "name": "A", "value": "$(A):b" }]);
    let resources = json!({ "limits": { "memory": "100m" } });
    let pod = json!({
        "containers": [{ "name": "a", "image": "a", "env": variables, "resources": resources }],
        "topologySpreadConstraints": [{ "maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "DoNotSchedule" }],
        "hostAliases": [{ "ip": "10.0.0.1" }, { "ip": "10.0.0.1" }],
        "imagePullSecrets": [{ "name": "" }],
    });
    let answer = dry_run(client, "/apis/apps/v1/namespaces/default/deployments", deployment(&pod));
    let expected = [
        r#"topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod"#,
        r#"hostAliases[1].ip: duplicate ip \"10.0.0.1\""#,
        r#"imagePullSecrets[0].name: invalid empty name \"\""#,
        r#"containers[0].resources.limits[memory]: fractional byte value \"100m\" is invalid, must be an integer"#,
    ];
    assert_eq!(
        warnings(&answer),
        expected.map(|it| format!("299 - \"spec.template.spec.{it}\"")).join("\n")
    );
}

pub fn pod_security(client: &mut Client, _: &Hook) {
    let labelled = |label: &str, value: &str| {
        let labels = json!({ format!("pod-security.kubernetes.io/{label}"): value });
        json!({ "metadata": { "name": "guarded", "labels": labels } })
    };
    let (all, path) = ("/api/v1/namespaces", "/api/v1/namespaces/guarded");
    let answer = dry_run(client, all, labelled("enforce", "Restricted"));
    assert_refused(&answer, 422, "must be one of privileged, baseline, restricted");
    assert_refused(&dry_run(client, all, labelled("audit-version", "1.30")), 422, "\"v1.x\"");
    create(client, all, &labelled("enforce-version", "v1.30"));
    assert_eq!(client.send("PATCH", path, &labelled("warn", "true")).status, 422);
    client.send(
        "POST",
        &format!("{path}/serviceaccounts"),
        &json!({ "metadata": { "name": "default" } }),
    );
    let spec = json!({ "hostNetwork": true, "containers": [{ "name": "a", "image": "a" }] });
    let pod = json!({ "metadata": { "name": "host" }, "spec": spec });
    until(|| client.send("POST", &format!("{path}/pods"), &pod), |answer| answer.status == 201);
    let found = warnings(&client.send("PATCH", path, &labelled("enforce", "baseline")));
    assert!(
        found.contains(r#"violate the new PodSecurity enforce level \"baseline:v1.30\""#),
        "{found}"
    );
    assert!(found.contains("host: host namespaces"), "{found}");
    // Without a label `warn`, templates are held to the enforced level.
    until(
        || dry_run(client, "/apis/apps/v1/namespaces/guarded/deployments", deployment(&spec)),
        |answer| warnings(answer).contains(r#"would violate PodSecurity \"baseline:v1.30\""#),
    );
}
