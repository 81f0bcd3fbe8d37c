//! Scenarios of texts that Go reads in its own way, and of the labels of pod security.

use serde_json::{Value, json};

use super::conversion::{define, version};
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

pub fn formats(client: &mut Client, _: &Hook) {
    let field = |format: &str| json!({ "type": "string", "format": format });
    let fields = json!({ "uri": field("uri"), "hostname": field("hostname") });
    define(client, "Link", &[version("v1", &fields)], &json!({ "strategy": "None" }));
    let name = |labels: usize, end: usize| ("a".repeat(63) + ".").repeat(labels) + &"b".repeat(end);
    let names =
        format!("a|7|a-|a-b|a+b|köln|a.bc|1.a--b.东京|€.org|{}|{}", name(0, 63), name(3, 63));
    let no_names = format!(
        "|-a|ab-c|a--b|a_b|a b|a.b|a.b-c|a.b2|a.bc.|a..bc|a-.bc|10.0.0.1|a.€€|٣|{}|{}|{}",
        name(0, 64),
        name(4, 2),
        "ö".repeat(32)
    );
    let uris = "*|/|/a b|//a b|a:|a:%|mailto:a@b|http://|http://a:|http://a:1:2|http://a/?%|\
                http://a/#b|http://u:p@@a|http://ö.de|http://%c3%b6%25|http://<a>|http://[::1]:80|\
                http://[fe80::1%25e0]|http://[::ffff:1.2.3.4]|http://a[::1]";
    let no_uris = "|a|a/b|:a|1a:b|/%|/%zz|/a\n|http://a b|http://a:b|http://a#b|http://{a}|\
                   http://a%41|http://u ser@a|http://ö@a|http://%@a|http://[::1|http://[::1]a|\
                   http://[a]|http://[1.2.3.4]|http://[::1%25]|http://]a[";
    let cases = [
        ("hostname", &*names, 201),
        ("hostname", &no_names, 422),
        ("uri", uris, 201),
        ("uri", no_uris, 422),
    ];
    let mut wrong = Vec::new();
    for (format, texts, status) in cases {
        wrong.extend(texts.split('|').filter(|text| {
            let link = json!({ "apiVersion": "yard.example/v1", "kind": "Link", format: text });
            dry_run(client, "/apis/yard.example/v1/links", link).status != status
        }));
    }
    assert_eq!(wrong, [""; 0]);
}

pub fn yaml(client: &mut Client, _: &Hook) {
    let mut send = |body: &[u8]| {
        let (path, form) = (format!("{MAPS}?dryRun=All"), [("Content-Type", "application/yaml")]);
        client.try_send("POST", &path, &form, body).expect("an answer")
    };
    let map = |value: &str| format!("metadata: {{name: yaml}}\ndata:\n  a: {value}\n");
    let marked = format!("\u{feff}{}", map("ö🌲"));
    let encode =
        |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    let (little, big) = (encode(u16::to_le_bytes), encode(u16::to_be_bytes));
    for body in [&little[..], &big, marked.as_bytes()] {
        let answer = send(body);
        assert_eq!(answer.body["data"]["a"], "ö🌲", "{}", answer.body);
    }
    assert_eq!(send(&little[..little.len() - 1]).status, 400);
    for (sent, stored) in
        [("w7Y=", "ö"), ("|\n    YWJj\n    ZA==", "abcd"), ("'YeKC'", "a\u{fffd}\u{fffd}")]
    {
        let answer = send(map(&format!("!!binary {sent}")).as_bytes());
        assert_eq!(answer.body["data"]["a"], stored, "{}", answer.body);
    }
    assert_refused(&send(map("!!binary a").as_bytes()), 400, "contains invalid base64 data");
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
    // kube-apiserver finds the pods of a namespace in a cache.
    until(
        || client.send("PATCH", &format!("{path}?dryRun=All"), &labelled("enforce", "baseline")),
        |answer| !warnings(answer).is_empty(),
    );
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
