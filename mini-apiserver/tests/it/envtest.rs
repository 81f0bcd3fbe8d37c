//! Uses the folder of `mini-apiserver envtest` as envtest does, with the stock kubectl as the client.

mod environment;
pub mod https;

use std::convert::Infallible;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use environment::{Environment, assets};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use mini_apiserver::tls::{self, Acceptor, Authority};
use serde_json::{Value, json};

const IGNORED_FLAG: &str =
    "Warning: mini-apiserver: --feature-gates is not implemented, and is ignored\n";

/// Runs kubectl of the folder `assets` as a user, and returns its output or its error.
async fn kubectl(
    assets: &Path,
    on: &Environment,
    user: &str,
    line: &str,
    input: &Value,
) -> Result<String, String> {
    let mut command = Command::new(assets.join("kubectl"));
    command
        .args(line.split(' '))
        .env("KUBECONFIG", on.dir.path().join(user))
        .env("HOME", on.dir.path());
    let output = on.dir.path().join("output");
    let log = std::fs::File::create(&output).expect("a file");
    command.stdin(Stdio::piped()).stdout(log.try_clone().expect("a handle")).stderr(log);
    let mut child = command.spawn().expect("kubectl starts");
    // Most commands read nothing.
    drop(child.stdin.take().expect("a pipe").write_all(input.to_string().as_bytes()));
    // The webhook runs on this thread.
    let status = loop {
        match child.try_wait().expect("a child") {
            Some(status) => break status,
            None => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    };
    let mut output = std::fs::read_to_string(output).expect("its output");
    if !line.contains("--warnings-as-errors") {
        output = output.replace(IGNORED_FLAG, "");
    }
    if status.success() { Ok(output) } else { Err(output) }
}

/// Refuses widgets of size 0, and converts widgets between versions.
async fn webhook(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let is_conversion = request.uri().path().ends_with("/convert");
    let body = request.into_body().collect().await.expect("a body").to_bytes();
    let mut review: Value = serde_json::from_slice(&body).expect("a review");
    let mut asked = review["request"].take();
    review["response"] = if is_conversion {
        let mut objects = asked["objects"].take();
        for object in objects.as_array_mut().expect("a list") {
            object["apiVersion"] = asked["desiredAPIVersion"].clone();
            object["spec"]["converted"] = true.into();
        }
        json!({ "uid": asked["uid"], "convertedObjects": objects, "result": { "status": "Success" } })
    } else {
        let message = format!("{} may not", asked["userInfo"]["username"]);
        let is_allowed = asked["object"]["spec"]["size"] != 0;
        json!({ "uid": asked["uid"], "allowed": is_allowed, "status": { "message": message } })
    };
    let response = Response::builder().header("content-type", "application/json");
    Ok(response.body(review.to_string().into()).expect("a response"))
}

/// Returns a definition and a webhook configuration as envtest rewrites them: the address has two
/// slashes, and the bundle is the certificate of the webhook itself.
fn manifests(address: &str, certificate: &str) -> Value {
    let client = |path: &str| json!({ "url": format!("https://{address}//{path}"), "caBundle": STANDARD.encode(certificate) });
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let version = |name: &str| json!({ "name": name, "served": true, "storage": name == "v1", "schema": { "openAPIV3Schema": schema } });
    let rule = json!({
        "apiGroups": ["example.org"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["widgets"],
    });
    json!({ "apiVersion": "v1", "kind": "List", "items": [{
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": "widgets.example.org" },
        "spec": {
            "group": "example.org",
            "scope": "Namespaced",
            "names": { "plural": "widgets", "kind": "Widget" },
            "versions": [version("v1"), version("v2")],
            "conversion": {
                "strategy": "Webhook",
                "webhook": { "clientConfig": client("convert"), "conversionReviewVersions": ["v1"] },
            },
        },
    }, {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": { "name": "widgets" },
        "webhooks": [{
            "name": "widgets.example.org",
            "clientConfig": client("validate"),
            "rules": [rule],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }],
    }]})
}

#[tokio::test]
#[ignore = "slow"]
async fn sequence_of_envtest_works_with_the_stock_kubectl() {
    if !test_support::requires("kubectl") {
        return;
    }
    let cache = tempfile::Builder::new().prefix("it's a folder").tempdir().expect("a folder");
    let assets = assets(cache.path(), &[]);
    let more = ["--feature-gates=Any=true", "--audit-log-path", "-", "--profiling", "--v=1"];
    let mut environment = Environment::start(&assets, &more).await;
    let try_as = async |user: &str, line: &str, input: &Value| {
        kubectl(&assets, &environment, user, line, input).await
    };
    let run = async |line: &str, input: &Value| try_as("admin", line, input).await.expect(line);
    let none = &Value::Null;

    // Clients learn of the ignored flags that change answers.
    let warned =
        try_as("admin", "get namespaces --warnings-as-errors", none).await.expect_err("a warning");
    assert!(warned.contains(IGNORED_FLAG) && warned.matches("Warning:").count() == 1, "{warned}");

    // Certificates name users, and roles apply to them.
    let user = try_as("ann", "auth whoami", none).await.expect("every user may ask");
    assert!(user.contains("ann") && user.contains("[dev system:authenticated]"), "{user}");
    assert_eq!(try_as("ann", "auth can-i list pods", none).await, Err("no\n".into()));
    run("create rolebinding dev --clusterrole=view --group=dev", none).await;
    let rules = try_as("ann", "auth can-i --list", none).await.expect("every user may ask");
    assert!(rules.contains("deployments.apps") && !rules.contains("secrets"), "{rules}");

    let env = https::machine();
    let (tasks, listener) = (env.tasks(), env.listen_port(0).await.expect("a port"));
    let pair = Authority::new("webhooks").and_then(|it| it.server(&["127.0.0.1"])).expect("valid");
    let manifests = manifests(&listener.local_addr().to_string(), &pair.certificate);
    let acceptor = Acceptor::new(&pair).expect("a pair");
    tasks.spawn(async move {
        tls::serve(&env.tasks(), listener, acceptor, Default::default(), webhook).await
    });
    run("create -f -", &manifests).await;
    run("wait --for=condition=Established crd/widgets.example.org", none).await;
    let widget = |size: u8| json!({ "apiVersion": "example.org/v1", "kind": "Widget", "metadata": { "name": "w" }, "spec": { "size": size } });
    let refusal =
        try_as("admin", "create -f -", &widget(0)).await.expect_err("the webhook refuses");
    assert!(refusal.contains("denied the request: \"admin\" may not"), "{refusal}");
    let uid = run("create -f - -o jsonpath={.metadata.uid}", &widget(1)).await;
    assert_eq!(
        run("get widgets.v2.example.org w -o jsonpath={.spec.converted}", none).await,
        "true"
    );

    // The test writes the status of workloads, and pods need no service account.
    run("create deployment web --image=web", none).await;
    let status = r#"{"status":{"replicas":7,"readyReplicas":7}}"#;
    run(&format!("patch deployment web --subresource=status --type=merge -p {status}"), none).await;
    run("run alone --image=web --privileged", none).await;

    // Deletions complete.
    let owner =
        json!({ "apiVersion": "example.org/v1", "kind": "Widget", "name": "w", "uid": uid });
    let owned = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "owned", "ownerReferences": [owner] } });
    run("create -f -", &owned).await;
    run("create namespace short", none).await;
    run("create configmap content -n short", none).await;
    run("delete widgets/w namespace/short --timeout=120s", none).await;
    run("wait --for=delete secret/owned --timeout=120s", none).await;
    assert_eq!(run("get deployment web -o jsonpath={.status.readyReplicas}", none).await, "7");
    let created = "get replicasets,configmaps,serviceaccounts,nodes,storageclasses -A -o name";
    let own = "configmap/extension-apiserver-authentication\n\
               configmap/kube-apiserver-legacy-service-account-token-tracking\n";
    assert_eq!(run(created, none).await, own);

    let log = environment.log();
    assert!(log.contains("warning: --audit-log-path is not implemented"), "{log}");
    assert!(log.contains("GET /healthz 200") && !log.contains("/inventory"), "{log}");
    for program in environment.programs.iter_mut().rev() {
        let mut signal = Command::new("sh");
        signal.args(["-c", &format!("kill -TERM {}", program.id())]).status().expect("a shell");
        assert!(program.wait().expect("it ends").success());
    }
}

#[tokio::test]
async fn chosen_controllers_run_and_tokens_have_the_given_key() {
    let cache = tempfile::tempdir().expect("a folder");
    let assets = assets(cache.path(), &["--controllers", "serviceaccount"]);
    let environment = Environment::start(&assets, &[]).await;
    let post = async |path: &str, body: Value| {
        let sent = environment.admin.send(Request::post(path), body.to_string()).await;
        serde_json::from_slice::<Value>(&sent.expect("a response").1).expect("JSON")
    };
    let token = loop {
        let answer =
            post("/api/v1/namespaces/default/serviceaccounts/default/token", json!({})).await;
        match answer["status"]["token"].as_str() {
            Some(token) => break token.to_string(),
            None => assert_eq!(answer["code"], 404, "only the controller is missing: {answer}"),
        }
    };
    assert!(token.starts_with(&STANDARD.encode(r#"{"alg":"ES256","#)), "{token}");
    let review = json!({ "spec": { "token": token } });
    let review = post("/apis/authentication.k8s.io/v1/tokenreviews", review).await;
    assert_eq!(review["status"]["user"]["username"], "system:serviceaccount:default:default");
}

#[tokio::test]
async fn services_have_addresses_in_the_range_of_envtest() {
    let cache = tempfile::tempdir().expect("a folder");
    let environment = Environment::start(&assets(cache.path(), &[]), &[]).await;
    let path = "/api/v1/namespaces/default/services";
    let spec = json!({ "clusterIP": "10.0.0.77", "ports": [{ "port": 80 }] });
    let service = json!({ "metadata": { "name": "web" }, "spec": spec }).to_string();
    environment.admin.send(Request::post(path), service).await.expect("a response");
    let (_, list) =
        environment.admin.send(Request::get(path), String::new()).await.expect("a list");
    let list: Value = serde_json::from_slice(&list).expect("JSON");
    assert_eq!([0, 1].map(|at| &list["items"][at]["spec"]["clusterIP"]), ["10.0.0.1", "10.0.0.77"]);
}

#[tokio::test]
async fn kube_system_has_the_authorities_of_clients() {
    let cache = tempfile::tempdir().expect("a folder");
    let environment = Environment::start(&assets(cache.path(), &[]), &[]).await;
    let path = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
    let (_, map) = environment.admin.send(Request::get(path), String::new()).await.expect("a map");
    let file = std::fs::read_to_string(environment.dir.path().join("client-cert-auth-ca.crt"));
    let map: Value = serde_json::from_slice(&map).expect("JSON");
    assert_eq!(map["data"]["client-ca-file"], file.expect("a file"));
}

#[test]
fn etcd_of_the_folder_reads_variables() {
    let cache = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(assets(cache.path(), &[]).join("etcd"));
    command
        .args(["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"]);
    let output = command.env("ETCD_UNSAFE_NO_FSYNC", "maybe").current_dir(&cache).output();
    let error = String::from_utf8(output.expect("it starts").stderr).expect("text");
    assert!(error.contains("ETCD_UNSAFE_NO_FSYNC: invalid value 'maybe'"), "{error}");
}

#[test]
fn folder_with_another_etcd_is_left_alone() {
    let dir = tempfile::tempdir().expect("a folder");
    std::fs::write(dir.path().join("etcd"), "real").expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_mini-apiserver"));
    let output = command.args(["envtest", "--dir"]).arg(dir.path()).output().expect("it starts");
    assert!(String::from_utf8_lossy(&output.stderr).contains("already contains a different etcd"));
    assert_eq!(std::fs::read_to_string(dir.path().join("etcd")).expect("a file"), "real");
}
