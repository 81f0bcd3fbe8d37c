//! Tests in the simulator: webhooks behind a Service, determinism, and answers in protobuf.

use std::net::SocketAddr;
use std::time::Duration;

use apimachinery::protobuf;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use harness_env::Env;
use harness_http::Pool;
use harness_sim::{Config, Exit, MachineSpec, Report};
use http::Request;
use http_body_util::{BodyExt, Full};
use mini_apiserver::rest_client::{Client, Identity};
use mini_apiserver::tls::Authority;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::hook::{self, Calls, webhook};
use super::{CONFIGURATIONS, MAPS, map};
use crate::launch::{bare, start, start_member};

/// Runs a test on a machine beside an apiserver.
fn run<F>(seed: u64, test: fn(Env, SocketAddr, Client) -> F) -> Report<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let machines = ["master", "client"].map(MachineSpec::new);
    harness_sim::run(
        machines.into_iter().fold(Config::new(seed), Config::machine),
        move |world| async move {
            let cluster = bare(&world, "master");
            let _programs = (
                start_member(&world, "master", &cluster),
                start(&world, "master", cluster.apiserver_program()),
            );
            let server = SocketAddr::new(world.ip("master"), 8080);
            let client = world.start("client", "client", move |env| async move {
                let client = Client::new(&env, "test", server, Identity::User("admin".into()));
                while client.get("/api/v1/namespaces/default").await.is_err() {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                test(env, server, client).await;
                Ok(())
            });
            assert_eq!(client.exited().await, Exit::Returned(Ok(())));
        },
    )
}

/// Asserts a part of the data of a ConfigMap after admission, or of the error.
async fn expect(client: &Client, case: &str, part: &str) {
    // The cache of the server gets the last write meanwhile.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let answer = client.create(&format!("{MAPS}?dryRun=All"), &map(case)).await;
    let answer =
        answer.map_or_else(|error| error.to_string(), |created| created["data"].to_string());
    assert!(answer.contains(part), "{answer}");
}

async fn call_a_service(env: Env, _: SocketAddr, client: Client) {
    // Keys from inside the run depend only on its seed.
    let authority = Authority::new("hooks").unwrap();
    let (pair, tasks) = (authority.server(&["hook.default.svc"]).unwrap(), env.tasks());
    tasks.spawn(hook::serve(
        env.clone(),
        env.listen_port(9443).await.unwrap(),
        pair,
        Calls::default(),
    ));
    let webhooks = ["a", "slow"].map(|case| {
        let service = json!({ "namespace": "default", "name": "hook", "path": format!("/{case}") });
        webhook(
            case,
            case,
            json!({ "service": service, "caBundle": STANDARD.encode(authority.certificate()) }),
        )
    });
    let configuration = json!({ "metadata": { "name": "hooks" }, "webhooks": webhooks });
    client
        .create(&format!("{CONFIGURATIONS}/mutatingwebhookconfigurations"), &configuration)
        .await
        .unwrap();
    let services = "/api/v1/namespaces/default/services";
    let service = json!({ "metadata": { "name": "hook" }, "spec": { "ports": [{ "name": "https", "port": 443 }] } });
    client.create(services, &service).await.unwrap();
    expect(&client, "a", "no endpoints available for service \"hook\"").await;
    let slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
    let slice = json!({
        "metadata": { "name": "hook", "labels": { "kubernetes.io/service-name": "hook" } },
        "addressType": "IPv4",
        "ports": [{ "name": "https", "port": 9443 }],
        "endpoints": [{ "addresses": [env.ip()] }],
    });
    client.create(slices, &slice).await.unwrap();
    expect(&client, "a", r#"{"trace":"a"}"#).await;
    let start = Instant::now();
    expect(&client, "slow", "context deadline exceeded").await;
    assert_eq!(start.elapsed().as_secs(), 31);
    for (endpoint, part) in [
        (
            json!({ "addresses": [env.ip()], "conditions": { "ready": false } }),
            "no endpoints available",
        ),
        (
            json!({ "addresses": [env.ip()], "targetRef": { "kind": "Pod" } }),
            "run no programs on simulated nodes",
        ),
    ] {
        client
            .patch_merge(&format!("{slices}/hook"), &json!({ "endpoints": [endpoint] }))
            .await
            .unwrap();
        expect(&client, "a", part).await;
    }
    for (value, part) in [
        (format!("{}:1", env.ip()), "connect: connection refused"),
        (format!("{0}:1, {0}:9443", env.ip()), r#"{"trace":"a"}"#),
        ("9443".to_string(), "expected IP:PORT"),
        ("none".to_string(), "null"),
    ] {
        let patch = json!({ "metadata": { "annotations": { "anatomy.dev/endpoint": value } } });
        client.patch_merge(&format!("{services}/hook"), &patch).await.unwrap();
        expect(&client, "a", part).await;
    }
}

#[test]
fn webhook_behind_a_service_is_called_and_equal_seeds_give_equal_digests() {
    let [first, second, other] = [7, 7, 8].map(|seed| run(seed, call_a_service).digest);
    assert!(first == second && first != other);
}

/// Returns the content type and the body of the answer to a GET.
async fn get(env: &Env, server: SocketAddr, path: &str, accept: &str) -> (String, Bytes) {
    let pool = Pool::new(env, 0, Duration::ZERO);
    let request = Request::get(path).header("accept", accept).body(Full::default()).unwrap();
    let mut connection = pool.connect(server).await.unwrap();
    let (head, body) = connection.sender.send_request(request).await.unwrap().into_parts();
    (
        head.headers["content-type"].to_str().unwrap().to_string(),
        body.collect().await.unwrap().to_bytes(),
    )
}

/// Returns the objects in the frames of a watch.
fn frames(mut stream: &[u8]) -> Vec<Value> {
    let mut objects = Vec::new();
    while let Some((length, rest)) = stream.split_first_chunk() {
        let frame;
        (frame, stream) = rest.split_at(u32::from_be_bytes(*length) as usize);
        let start = frame.windows(4).position(|magic| magic == b"k8s\0").unwrap();
        objects.push(protobuf::to_json(&frame[start..]).unwrap());
    }
    objects
}

#[test]
fn answers_in_protobuf_equal_those_in_json_and_bookmarks_have_the_asked_kind() {
    run(1, |env, server, client| async move {
        let mut large = map("large");
        large["data"] = json!({ "text": "x".repeat(200_000) });
        client.create(MAPS, &large).await.unwrap();
        let (binary, json) = (protobuf::MEDIA_TYPE, "application/json");
        for (path, shape) in [
            (format!("{MAPS}/large"), ""),
            (format!("{MAPS}/absent"), ""),
            (MAPS.to_string(), ""),
            ("/api/v1/services".to_string(), ""),
            (format!("{MAPS}/large"), ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"),
        ] {
            let (content_type, body) =
                get(&env, server, &path, &format!("{binary}{shape}, {json}")).await;
            let (_, text) = get(&env, server, &path, &format!("{json}{shape}")).await;
            assert_eq!(content_type, binary, "{path}");
            assert!(
                protobuf::to_json(&body).unwrap()
                    == serde_json::from_slice::<Value>(&text).unwrap(),
                "{path}"
            );
        }
        let table =
            format!("{binary};as=Table;g=meta.k8s.io;v=v1, {json};as=Table;g=meta.k8s.io;v=v1");
        assert_eq!(get(&env, server, MAPS, &table).await.0, json);
        let watch = format!("{MAPS}?watch=true&allowWatchBookmarks=true&timeoutSeconds=10");
        for (shape, kind) in [
            ("", "ConfigMap"),
            (";as=PartialObjectMetadata;g=meta.k8s.io;v=v1", "PartialObjectMetadata"),
        ] {
            let (content_type, body) = get(&env, server, &watch, &format!("{binary}{shape}")).await;
            assert_eq!(content_type, format!("{binary};stream=watch"));
            let kinds: Vec<Value> =
                frames(&body).iter().map(|object| object["kind"].clone()).collect();
            assert_eq!(kinds, [kind; 2]);
            let (_, text) = get(&env, server, &watch, &format!("{json}{shape}")).await;
            let last: Value =
                serde_json::from_str(std::str::from_utf8(&text).unwrap().lines().last().unwrap())
                    .unwrap();
            assert_eq!(
                (&last["type"], &last["object"]["kind"]),
                (&json!("BOOKMARK"), &json!(kind))
            );
        }
    });
}
