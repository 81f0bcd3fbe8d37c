//! The first run in a fresh process equals later and parallel runs.
//!
//! Each run uses the apiserver features that need lazy statics or caches, and then stores a hash in the
//! cluster. The digest therefore changes if a run has created one hash map more than another.

use std::hash::{BuildHasher, RandomState};
use std::process::Command;
use std::thread;

use anatomy::http::{Request, Response};
use example_operators::{credentials, shards};
use k8s_openapi::ByteString;
use kube::Client;
use serde_json::{Value, from_slice, json};

use crate::{create_database, pause};

/// Set in the fresh process.
const IS_FRESH: &str = "ANATOMY_FRESH_PROCESS";

/// Has extensions, as the request has attributes: `x509-parser` looks both up in lazy tables.
const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBMjCB5aADAgECAhQrHorOW5grw6TBXVP2HhY7ev7B3jAFBgMrZXAwDzENMAsG
A1UEAwwEdGVzdDAeFw0yNzAxMDIxMDQ3MDZaFw0yNzAyMDExMDQ3MDZaMA8xDTAL
BgNVBAMMBHRlc3QwKjAFBgMrZXADIQB9M/+RwS5RgXQSl9pOtN5Any1YY1xMJrrF
zZDSfuqyXqNTMFEwHQYDVR0OBBYEFL1zv9jnwDMIiTXNGOcRgMzCGdEUMB8GA1Ud
IwQYMBaAFL1zv9jnwDMIiTXNGOcRgMzCGdEUMA8GA1UdEwEB/wQFMAMBAf8wBQYD
K2VwA0EAtgHXpSv5t/pGRKmPW+TXpORgvU7xYpeLyWhj7JwnaYUXUDLFtB0+CAI6
GZGBcuAHIsbFkLUMtH2fCgKnAtDZDw==
-----END CERTIFICATE-----
";
const SIGNING_REQUEST: &str = "\
-----BEGIN CERTIFICATE REQUEST-----
MIGwMGQCAQAwDzENMAsGA1UEAwwEdGVzdDAqMAUGAytlcAMhAH0z/5HBLlGBdBKX
2k603kCfLVhjXEwmusXNkNJ+6rJeoCIwIAYJKoZIhvcNAQkOMRMwETAPBgNVHREE
CDAGggR0ZXN0MAUGAytlcANBAJjr75bZg58oOwyiyGejSjeKOpQdKdjOy2bRhltj
fSGAoHwYYeYW2P2ON1OOKA9sAyqwp4wSVpqzpYldGrFMLQQ=
-----END CERTIFICATE REQUEST-----
";

/// Restarts the calling test in a fresh process, and compares the digests of its runs there and here.
fn assert_runs_are_equal(digest: fn() -> String) {
    let first = digest();
    if std::env::var_os(IS_FRESH).is_some() {
        assert_eq!(first, digest(), "the second run differs");
        thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| assert_eq!(first, digest(), "a parallel run differs"));
            }
        });
        println!("{first}");
        return;
    }
    let name = thread::current().name().expect("the test's name").to_owned();
    let output = Command::new(std::env::current_exe().expect("this binary"))
        .args([&name, "--exact", "--include-ignored", "--nocapture"])
        .env(IS_FRESH, "yes")
        .output()
        .expect("this binary starts again");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stdout).contains(&first), "the processes differ");
}

async fn post(client: &Client, path: &str, object: Value) -> kube::Result<()> {
    let request = Request::post(path).header("content-type", "application/json");
    let request = request.body(object.to_string().into_bytes()).expect("a request");
    client.request_text(request).await.map(drop)
}

async fn use_built_in_kinds(client: &Client) -> kube::Result<()> {
    let variable = json!({ "name": "A", "valueFrom": { "fieldRef": { "fieldPath": "metadata.labels['a']" } } });
    let spec = json!({ "containers": [{ "name": "a", "image": "a:1", "env": [variable] }] });
    let template = json!({ "metadata": { "name": "a" }, "template": { "spec": spec } });
    post(client, "/api/v1/namespaces/default/podtemplates", template).await
}

async fn use_patterns_and_cel(client: &Client) -> kube::Result<()> {
    let shallow = "self.matches('^[a-m]+$')";
    // A deep rule runs on another thread, and shares its regex with the shallow one.
    let deep = format!("{shallow} && 0{} == 0", " + 0".repeat(40));
    let colour = json!({
        "type": "string", "maxLength": 9, "pattern": "^[a-z]+$",
        "x-kubernetes-validations": [{ "rule": deep }, { "rule": deep }, { "rule": shallow }],
    });
    let schema =
        json!({ "openAPIV3Schema": { "type": "object", "properties": { "colour": colour } } });
    let definition = json!({
        "metadata": { "name": "paints.example.org" },
        "spec": {
            "group": "example.org", "scope": "Cluster",
            "names": { "plural": "paints", "kind": "Paint" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    });
    post(client, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition).await?;
    pause(2).await;
    for (colour, expected) in [("RED", "should match"), ("red", "failed rule")] {
        let error = create_paint(client, colour).await.expect_err(colour);
        assert!(error.to_string().contains(expected), "{error}");
    }
    create_paint(client, "black").await
}

async fn create_paint(client: &Client, colour: &str) -> kube::Result<()> {
    let paint = json!({
        "apiVersion": "example.org/v1", "kind": "Paint", "metadata": { "name": "a" }, "colour": colour,
    });
    post(client, "/apis/example.org/v1/paints", paint).await
}

async fn use_certificates(client: &Client) -> kube::Result<()> {
    let key = CERTIFICATE.replace("CERTIFICATE", "PRIVATE KEY");
    let secret = json!({
        "metadata": { "name": "a" }, "type": "kubernetes.io/tls",
        "stringData": { "tls.crt": CERTIFICATE, "tls.key": key },
    });
    post(client, "/api/v1/namespaces/default/secrets", secret).await?;
    let spec = json!({
        "request": ByteString(SIGNING_REQUEST.into()),
        "signerName": "example.org/a", "usages": ["client auth"],
    });
    let request = json!({ "metadata": { "name": "a" }, "spec": spec });
    post(client, "/apis/certificates.k8s.io/v1/certificatesigningrequests", request).await
}

async fn workload(client: Client) -> kube::Result<()> {
    use_built_in_kinds(&client).await?;
    use_patterns_and_cel(&client).await?;
    use_certificates(&client).await?;
    let hash = RandomState::new().hash_one(0).to_string();
    let map = json!({
        "metadata": { "name": "hash", "labels": { "operator": "shards" } },
        "data": { "shards": "3", "hash": hash },
    });
    post(&client, "/api/v1/namespaces/default/configmaps", map).await
}

#[test]
fn first_sim_run_equals_later_and_parallel_runs() {
    assert_runs_are_equal(|| {
        let run = anatomy::sim().nodes(1).run(async |sim| {
            sim.host("operator", async |env| {
                shards::run(anatomy::sim::kube_client(&env)).await;
                Ok(())
            });
            sim.client("app", async |env| Ok(workload(anatomy::sim::kube_client(&env)).await?))
                .await?;
            pause(5).await;
            Ok(())
        });
        run.digest.to_string()
    });
}

/// The apiserver calls the webhook over TLS.
#[test]
#[ignore = "slow"]
fn first_operator_run_equals_later_and_parallel_runs() {
    assert_runs_are_equal(|| {
        let test = crate::credentials::test(credentials::OnError::Retry)
            .install("deploy")
            .webhooks(|_, request| async move {
                let review = from_slice(request.body()).expect("a review");
                Response::new(credentials::review(&review).to_string())
            })
            .workload(|client| async move {
                create_database(client.clone(), 0).await.expect_err("the webhook refuses it");
                create_database(client.clone(), 1).await?;
                workload(client).await
            });
        test.schedules(0).run().expect("no violation").digest.to_string()
    });
}
