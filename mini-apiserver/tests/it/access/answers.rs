//! Sends the requests of `requests.txt` to the program and to kube-apiserver. Both must give the
//! answers in that file.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mini_apiserver::tls::Authority;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};

use crate::program::Program;
use crate::upstream::{Client, Options, Upstream};

const PLUGINS: [&str; 2] = [
    "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
    "--disable-admission-plugins=ServiceAccount",
];
const ADMIN: &str = "Bearer admin-token";
const POLLS_MAX: usize = 300;

#[expect(clippy::disallowed_methods, reason = "the programs run in real time")]
fn pause() {
    std::thread::sleep(Duration::from_millis(50));
}

/// Whether `found` has all that `expected` has. `…` in a text stands for any text.
fn contains(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (_, Value::Object(fields)) => fields.iter().all(|(name, it)| contains(&found[name], it)),
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len() && found.iter().zip(items).all(|(a, b)| contains(a, b))
        }
        (Value::String(found), Value::String(text)) => match text.split_once('…') {
            Some((start, end)) => found.starts_with(start) && found.ends_with(end),
            None => found == text,
        },
        _ => found == expected,
    }
}

/// Plays the file, and returns the steps with another answer. If `lags`, each step is repeated until
/// its answer comes.
fn play(mut client: Client, lags: bool) -> Vec<String> {
    let mut names = BTreeMap::new();
    let mut failures = Vec::new();
    let mut lines =
        include_str!("requests.txt").lines().filter(|it| !it.is_empty() && !it.starts_with('#'));
    while let Some(line) = lines.next() {
        if let Some((name, text)) = line.split_once(" = ") {
            names.insert(name.to_string(), text.to_string());
            continue;
        }
        let expand =
            |text: &str| names.iter().rev().fold(text.to_string(), |all, (a, b)| all.replace(a, b));
        let (request, expected) = (expand(line), expand(lines.next().expect("an answer").trim()));
        let mut words = request.splitn(4, ' ');
        let [user, method, path, body] = [(); 4].map(|()| words.next().unwrap_or_default());
        let (code, expected) = expected.split_once(' ').unwrap_or((&expected, "{}"));
        let saved = expected.starts_with('@').then(|| expected.replace('@', "$"));
        let expected = match serde_json::from_str(expected) {
            _ if saved.is_some() => json!({}),
            Ok(part) => part,
            Err(_) => json!({ "message": expected.replace("\\n", "\n") }),
        };
        let headers = headers(user, method);
        let headers: Vec<(&str, &str)> =
            headers.iter().map(|(name, value)| (*name, &**value)).collect();
        let method = if method == "APPLY" { "PATCH" } else { method };
        for left in (0..if lags || code.starts_with('~') { POLLS_MAX } else { 1 }).rev() {
            let answer =
                client.try_send(method, path, &headers, body.as_bytes()).expect("an answer");
            if code.trim_start_matches('~') == answer.status.to_string()
                && contains(&answer.body, &expected)
            {
                names.extend(saved.map(|name| (name, token(&answer.body))));
                break;
            }
            if left == 0 {
                failures.push(format!("{line}\n  {} {}", answer.status, answer.body));
            }
            pause();
        }
    }
    failures
}

fn headers(user: &str, method: &str) -> Vec<(&'static str, String)> {
    let form = match method {
        "APPLY" => "application/apply-patch+yaml",
        "PATCH" => "application/merge-patch+json",
        _ => "application/json",
    };
    let mut headers = vec![("Content-Type", form.to_string())];
    let mut parts = user.split('+');
    match parts.next().expect("a user") {
        "anonymous" => {}
        "admin" => headers.push(("Authorization", ADMIN.to_string())),
        token => headers.push(("Authorization", format!("Bearer {token}"))),
    }
    headers.extend(parts.next().map(|user| ("Impersonate-User", user.to_string())));
    headers.extend(parts.map(|group| ("Impersonate-Group", group.to_string())));
    headers
}

/// Returns the token of a TokenRequest or of a Secret.
fn token(object: &Value) -> String {
    let secret = STANDARD.decode(object["data"]["token"].as_str().unwrap_or_default());
    let secret = String::from_utf8(secret.expect("base64")).expect("text");
    object["status"]["token"].as_str().map_or(secret, str::to_string)
}

#[test]
fn program_gives_the_recorded_answers_about_access() {
    let dir = tempfile::tempdir().expect("a folder");
    let authority = Authority::new("test").expect("a key");
    let pair = authority.server(&["127.0.0.1"]).expect("valid");
    let flags = [
        ("tls-cert-file", pair.certificate.as_str()),
        ("tls-private-key-file", &pair.key),
        ("token-auth-file", "admin-token,admin,admin,system:masters\n"),
    ];
    let flags = flags.map(|(flag, text)| {
        std::fs::write(dir.path().join(flag), text).expect("a file");
        format!("--{flag}={}", dir.path().join(flag).display())
    });
    let controllers = "--controllers=serviceaccount,clusterrole-aggregation";
    let flags = flags.iter().map(String::as_str).chain(PLUGINS).chain(["--no-nodes", controllers]);
    let program = Program::start("answers", &flags.collect::<Vec<_>>());
    let trusted = CertificateDer::from_pem_slice(authority.certificate().as_bytes()).expect("PEM");
    let failures = play(Client::with_tls(program.address(), trusted), false);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the roles and bindings of a new cluster in the form of `builtin.jsonl`.
fn record_roles(client: &mut Client) -> String {
    let mut lines = String::new();
    for kind in ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"] {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/{}s", kind.to_lowercase());
        for object in client.get(&path).body["items"].as_array_mut().expect("a list") {
            object["kind"] = kind.into();
            let kept = ["name", "namespace", "labels", "annotations"];
            object["metadata"]
                .as_object_mut()
                .expect("metadata")
                .retain(|it, _| kept.contains(&&**it));
            lines += &format!("{object}\n");
        }
    }
    lines
}

/// `ANATOMY_UPDATE_ROLES=1` writes the roles instead.
#[test]
#[ignore = "slow"]
fn builtin_roles_and_recorded_answers_equal_those_of_kube_apiserver() {
    let controllers = ["--controllers=serviceaccount-token,clusterrole-aggregation"];
    let options = Options {
        apiserver: &PLUGINS,
        controller_manager: Some(&controllers),
        ..Options::default()
    };
    let Some(upstream) = Upstream::start(options) else { return };
    let mut client = upstream.client();
    let mut rules = |role: &str| {
        let role = client.get(&format!("/apis/rbac.authorization.k8s.io/v1/clusterroles/{role}"));
        role.body["rules"].as_array().cloned().unwrap_or_default()
    };
    // These rules reach `admin` last, through `view` and `edit`.
    let last = rules("system:aggregate-to-view");
    let is_aggregated = (0..20 * POLLS_MAX).any(|_| {
        pause();
        let admin = rules("admin");
        last.iter().all(|rule| admin.contains(rule))
    });
    assert!(is_aggregated, "{}", upstream.log("kube-controller-manager"));
    let recorded = record_roles(&mut client);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("current/src/rbac/builtin.jsonl");
    if std::env::var_os("ANATOMY_UPDATE_ROLES").is_some() {
        std::fs::write(&file, &recorded).expect("the source can be written");
    }
    let is_same = std::fs::read_to_string(file).expect("the source") == recorded;
    assert!(
        is_same,
        "the roles differ: ANATOMY_UPDATE_ROLES=1 writes those of this kube-apiserver"
    );
    let failures = play(upstream.anonymous(), true);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
