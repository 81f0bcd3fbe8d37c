//! A webhook whose path selects its behaviour.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use harness_env::real::Machine;
use harness_env::{Env, Listener, Lock};
use harness_http::Limits;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use mini_apiserver::tls::{self, Acceptor, Authority, KeyPair};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::oneshot;

/// The paths and the requests of all calls.
pub type Calls = Arc<Lock<Vec<(String, Value)>>>;

/// A webhook on a thread of its own. Dropping it stops it.
pub struct Hook {
    pub address: SocketAddr,
    /// The address at which each answer ends with its connection.
    closing: SocketAddr,
    /// The certificate of its authority.
    pub authority: String,
    certificate: String,
    calls: Calls,
    _stop: oneshot::Sender<()>,
}

impl Hook {
    pub fn start() -> Self {
        let authority = Authority::new("hooks").expect("an authority");
        let pair = authority.server(&["127.0.0.1"]).expect("a certificate");
        let (certificate, calls) = (pair.certificate.clone(), Calls::default());
        let ((bound, address), (stop, stopped), shared) =
            (channel(), oneshot::channel::<()>(), calls.clone());
        let run = async move {
            let env = Machine::new("hook", std::env::temp_dir())
                .with_ip(Ipv4Addr::LOCALHOST.into())
                .env();
            let listener = env.listen_port(0).await.expect("a free port");
            let closing = env.listen_port(0).await.expect("a free port");
            bound.send((listener.local_addr(), closing.local_addr())).expect("the test waits");
            tokio::select! {
                () = serve_and_close(closing, Acceptor::new(&pair).expect("a valid pair")) => {}
                () = serve(env, listener, pair, shared) => {}
                _ = stopped => {}
            }
        };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        std::thread::Builder::new().spawn(move || runtime.block_on(run)).expect("a thread");
        let ((address, closing), authority) =
            (address.recv().expect("an address"), authority.certificate().to_string());
        Hook { address, closing, authority, certificate, calls, _stop: stop }
    }

    /// Returns a `clientConfig` as envtest writes it: with two slashes, and the webhook's own certificate.
    pub fn config(&self, path: &str) -> Value {
        json!({ "url": format!("https://{}//{path}", self.address), "caBundle": STANDARD.encode(&self.certificate) })
    }

    /// Returns the `clientConfig` of a webhook that closes the connection after each answer.
    pub fn closing_config(&self, path: &str) -> Value {
        let mut config = self.config(path);
        config["url"] = format!("https://{}/{path}", self.closing).into();
        config
    }

    /// Takes the calls so far.
    pub fn take(&self) -> Vec<(String, Value)> {
        std::mem::take(&mut *self.calls.lock())
    }
}

/// Returns a webhook for the ConfigMaps of a case.
pub fn webhook(name: &str, case: &str, config: Value) -> Value {
    let rule = json!({ "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["*"] });
    json!({
        "name": format!("{name}.hooks.example"),
        "clientConfig": config,
        "rules": [rule],
        "objectSelector": { "matchLabels": { "case": case } },
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 30,
    })
}

/// Answers calls, forever.
pub async fn serve(env: Env, listener: Box<dyn Listener>, pair: KeyPair, calls: Calls) {
    let limits = Limits { buffer: 64 << 10, idle_time: None, accepts_http2: true };
    let acceptor = Acceptor::new(&pair).expect("a valid pair");
    tls::serve(&env.tasks(), listener, acceptor, limits, move |request| {
        answer(request, calls.clone())
    })
    .await;
}

/// Refuses each write, and closes the connection. Only the path `notice` ends TLS first, and only
/// `short` announces a length, which is too large.
async fn serve_and_close(listener: Box<dyn Listener>, acceptor: Acceptor) {
    loop {
        let accepted = acceptor.accept(harness_http::accept(&*listener).await).await;
        let (mut stream, mut head) = (BufReader::new(accepted.expect("TLS").0), String::new());
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.expect("a line"), 0);
        }
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.expect("a length").parse().expect("a number")];
        stream.read_exact(&mut body).await.expect("a body");
        let mut review: Value = serde_json::from_slice(&body).expect("JSON");
        let uid = review["request"].take()["uid"].take();
        review["response"] = json!({ "uid": uid, "status": { "message": "last words" } });
        let length = if head.starts_with("post /short") { "Content-Length: 9999\r\n" } else { "" };
        let answer =
            format!("HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n{length}\r\n{review}");
        stream.write_all(answer.as_bytes()).await.expect("the apiserver reads");
        stream.flush().await.expect("the apiserver reads");
        if head.starts_with("post /notice") {
            stream.shutdown().await.expect("the apiserver reads");
        }
    }
}

async fn answer(request: Request<Incoming>, calls: Calls) -> Result<Response<Full<Bytes>>, String> {
    let path = request.uri().path().to_string();
    let body = request.into_body().collect().await.map_err(|error| error.to_string())?;
    let mut review: Value = serde_json::from_slice(&body.to_bytes()).expect("JSON");
    let request = review["request"].take();
    calls.lock().push((path.clone(), request.clone()));
    let page = |code: u16, text: &str| {
        let head = Response::builder().status(code).header("content-type", "text/plain");
        Ok(head.body(Full::from(text.to_string())).expect("a response"))
    };
    let patch = |text: String| json!({ "allowed": true, "patchType": "JSONPatch", "patch": STANDARD.encode(text) });
    let add = |path: &str, value: Value| {
        patch(json!([{ "op": "add", "path": path, "value": value }]).to_string())
    };
    let trace = request["object"]["data"]["trace"].as_str().unwrap_or_default();
    review["response"] = match &path[1..] {
        "allow" => json!({ "allowed": true }),
        "deny" => json!({ "allowed": false, "warnings": ["mind the gap"] }),
        "gone" => json!({ "status": { "code": 404, "reason": "Unwanted", "message": "not here" } }),
        "a" | "b" => add("/data", json!({ "trace": format!("{trace}{}", &path[1..]) })),
        "replicas" => add("/spec/replicas", 7.into()),
        "wrong-type" => add("/data", 5.into()),
        "wrong-path" => add("/absent/field", 5.into()),
        "wrong-patch" => patch("{}".to_string()),
        "untyped-patch" => json!({ "allowed": true, "patch": STANDARD.encode("[]") }),
        "wrong-uid" => json!({ "allowed": true, "uid": "other" }),
        "wrong-verdict" => json!({ "allowed": "yes" }),
        "no-response" => {
            return page(200, r#"{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview"}"#);
        }
        "no-kind" => {
            return page(
                200,
                &json!({ "response": { "uid": request["uid"], "allowed": true } }).to_string(),
            );
        }
        "empty" => return page(200, ""),
        "html" => return page(200, "<html>"),
        "broken" => return page(500, "out of order\n"),
        "hang-up" => return Err("the connection ends".to_string()),
        "slow" => {
            tokio::time::sleep(Duration::from_hours(1)).await;
            json!({ "allowed": true })
        }
        "convert" => convert(&request),
        "rename" => rename(&request),
        _ => return page(404, "404 page not found"),
    };
    if review["response"]["uid"].is_null() {
        review["response"]["uid"] = request["uid"].clone();
    }
    let head = Response::builder().header("content-type", "application/json");
    Ok(head.body(Full::from(review.to_string())).expect("a response"))
}

/// Converts between `spec.cm` of v1 and `spec.mm` of v2. It fails for the size 13.
fn convert(request: &Value) -> Value {
    let mut objects = request["objects"].clone();
    for object in objects.as_array_mut().expect("a list") {
        let size = |unit: &str| object["spec"][unit].as_i64();
        object["spec"] = match (size("cm"), size("mm")) {
            (Some(13), _) | (_, Some(130)) => {
                return json!({ "result": { "status": "Failure", "message": "unlucky" } });
            }
            (Some(cm), _) => json!({ "mm": cm * 10 }),
            (_, mm) => json!({ "cm": mm.unwrap_or(0) / 10 }),
        };
        object["apiVersion"] = request["desiredAPIVersion"].clone();
    }
    json!({ "result": { "status": "Success" }, "convertedObjects": objects })
}

/// Gives each field of `spec` and `status` the number of the version: `a1` of v1 is `a2` of v2. It
/// fails for the value 13 in v3.
fn rename(request: &Value) -> Value {
    let version = request["desiredAPIVersion"].as_str().expect("a version");
    let number = &version[version.len() - 1..];
    let mut objects = request["objects"].clone();
    for object in objects.as_array_mut().expect("a list") {
        for part in ["spec", "status"] {
            let Some(fields) = object[part].as_object() else { continue };
            if number == "3" && fields.values().any(|value| value == 13) {
                return json!({ "result": { "status": "Failure", "message": "unlucky" } });
            }
            let renamed =
                fields.iter().map(|(name, it)| (format!("{}{number}", &name[..1]), it.clone()));
            object[part] = renamed.collect();
        }
        object["apiVersion"] = version.into();
    }
    json!({ "result": { "status": "Success" }, "convertedObjects": objects })
}
