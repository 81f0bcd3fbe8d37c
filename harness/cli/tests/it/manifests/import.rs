//! What `anatomy new --from-manifests` guesses and warns about.

use crate::program::anatomy;
use crate::shop::{MANIFEST, Shop, prints};

/// A scenario that `new` has written.
struct Imported {
    file: String,
    text: String,
    /// What the command printed.
    notes: String,
}

fn import(name: &str, manifest: &str) -> Imported {
    let shop = Shop::with(name, "");
    shop.write("shop.yaml", manifest);
    let file = shop.file.replace(".toml", "-2.toml");
    let output = anatomy(&["new", &file, "--from-manifests", &shop.folder.to_string_lossy()]);
    assert!(output.status.success(), "{output:?}");
    Imported {
        text: std::fs::read_to_string(&file).expect("the scenario"),
        notes: String::from_utf8_lossy(&output.stderr).into_owned(),
        file,
    }
}

/// Returns the shop with more keys in the container `web`.
fn with_web(keys: &str) -> String {
    MANIFEST.replace("image: web:1", &format!("image: web:1\n          {keys}"))
}

#[test]
fn list_of_hosts_is_no_call() {
    let from_map = "envFrom: [{configMapRef: {name: settings}}]";
    let from_key = "env: [{name: NAME, valueFrom: {configMapKeyRef: {name: settings, key: a}}}]";
    for (keys, data) in [
        ("env: [{name: NAME, value: 'web,cart,localhost'}]", ""),
        ("env: [{name: JAVA_OPTS, value: '-Xmx1g -Dhttp.NAME=localhost|cart'}]", ""),
        ("args: [--NAME, 'localhost, cart']", ""),
        ("args: [--no-proxy, --NAME=cart]", ""),
        (from_key, "a: cart"),
        (from_map, "NAME: cart"),
        (from_map, r#"a: "[net]\nNAME = localhost, cart\n""#),
        (from_map, r#"a: "a: 1\n---\nnet:\n  NAME:\n  - localhost\n  - cart\n""#),
        (from_map, r#"a: '{"no_proxy":"a","NAME":["cart"]}'"#),
    ] {
        let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {DATA}}";
        let manifest = format!("{}---\n{}", with_web(keys), map.replace("DATA", data));
        for (name, is_call) in [
            ("NO_PROXY", false),
            ("no_grpc_proxy", false),
            ("nonProxyHosts", false),
            ("cors-allowed-origins", false),
            ("PROXY_URL", true),
        ] {
            let notes = import("host-lists", &manifest.replace("NAME", name)).notes;
            let has_call = notes.contains("guessed calls from web: cart");
            assert_eq!(has_call, is_call, "{name} in {keys} {data}: {notes}");
        }
    }
}

#[test]
fn start_time_is_ten_seconds_unless_a_probe_allows_less() {
    let probe = "livenessProbe: {httpGet: {path: /, port: 80}, periodSeconds: 5}";
    let startup = format!("{probe}\n          startupProbe: {{tcpSocket: {{port: 80}}}}");
    for (probes, expected) in [
        ("", "\"10s\"\n"),
        (probe, "\"9s\" # its livenessProbe allows no more"),
        (&probe.replace("5}", "5, initialDelaySeconds: 1}"), "\"10s\"\n"),
        (&probe.replace("5}", "5, failureThreshold: 1}"), "\"0s\" #"),
        (&startup, "\"10s\"\n"),
    ] {
        let text = import("start-time", &MANIFEST.replace(probe, probes)).text;
        let table = format!("name = \"web\"\ncpu-per-request = \"1ms\"\nstart-time = {expected}");
        assert!(text.contains(&table), "{probes}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn pods_on_two_nodes_share_an_invented_claim() {
    let volumes =
        "      volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]\n      affinity:";
    let manifest = with_web("volumeMounts: [{name: a, mountPath: /a}]");
    let imported = import("invented-claim", &manifest.replace("      affinity:", volumes));
    assert!(imported.text.contains("ReadWriteMany"), "{}", imported.text);
    std::fs::write(&imported.file, imported.text.replace("12:08", "12:01")).expect("a file");
    prints(&["run", &imported.file], &["all objectives met"]);
}

#[test]
fn new_and_check_warn_of_a_database_in_an_empty_dir() {
    let database = "image: postgres, volumeMounts: [{name: data, mountPath: /var/lib/db}]";
    let manifest = MANIFEST.replace("image: \"cart:1\"", database).replace(
        "      containers: [{name: cart",
        "      volumes: [{name: data, emptyDir: {}}]\n      containers: [{name: cart",
    );
    let imported = import("empty-dir", &manifest);
    let checked = anatomy(&["check", &imported.file]).stderr;
    for text in [&imported.notes, &*String::from_utf8_lossy(&checked)] {
        assert!(
            text.contains("the database `cart` keeps its data in the emptyDir `data`"),
            "{text}"
        );
    }
}

#[test]
fn address_in_a_secret_is_a_call_but_stays_hidden() {
    let from_secret = "envFrom: [{secretRef: {name: keys}}]";
    let from_key = "env: [{name: CART, valueFrom: {secretKeyRef: {name: keys, key: CART}}}]";
    for (keys, data) in [
        (from_secret, "stringData: {CART: 'http://me:hush@cart/a'}"),
        (from_key, "stringData: {CART: 'http://me:hush@cart/a'}"),
        (from_secret, "data: {CART: aHR0cDovL21lOmh1c2hAY2FydC9h}"),
        (from_key, "data: {CART: aHR0cDovL21lOmh1c2hAY2FydC9h}"),
    ] {
        let secret = format!("{{apiVersion: v1, kind: Secret, metadata: {{name: keys}}, {data}}}");
        let Imported { text, notes, .. } =
            import("secret", &format!("{}---\n{secret}", with_web(keys)));
        assert!(notes.contains("guessed calls from web: cart"), "{keys} {data}: {notes}");
        assert!(!(text + &notes).contains("hush"), "{keys} {data}");
    }
}

#[test]
fn entry_point_is_chosen_by_its_port_and_not_by_the_alphabet() {
    for port in [80, 443] {
        let objects = ["a", "b", "c", "d", "e", "f", "front"].into_iter().flat_map(|name| {
            let mut objects = crate::interactions::application::deployment(name, 1);
            objects[1]["spec"]["ports"][0]["port"] =
                if name == "front" { port } else { 9000 }.into();
            objects
        });
        let manifest = Vec::from_iter(objects.map(|it| format!("{it}\n"))).join("---\n");
        let Imported { text, .. } = import("entry", &manifest);
        assert!(text.contains(r#"path = ["front"]"#), "{text}");
    }
}
