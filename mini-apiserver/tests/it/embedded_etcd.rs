//! Direct calls to the embedded etcd have the results of calls over gRPC.

use std::future::pending;
use std::net::{IpAddr, SocketAddr};

use anatomy_proto::etcdserverpb as pb;
use futures_util::FutureExt;
use futures_util::future::join_all;
use harness_env::Tasks;
use harness_env::local::LocalNet;
use mini_apiserver::cluster::Local;
use mini_apiserver::rest_client::{self, Identity};
use mini_etcd::Profile;
use mini_etcd::client::{self, Client, Code, Generation};
use mini_etcd::server::{self, Embedded};
use serde_json::json;

/// Starts a member, which stops when its tasks are dropped.
fn start() -> (Embedded, Client, Tasks) {
    let ip = IpAddr::from([127, 0, 0, 1]);
    let (env, at) = (LocalNet::default().env("etcd", ip, None), |port| SocketAddr::new(ip, port));
    let config = server::Config::new("default", at(2379), at(2380), Profile::V3_4);
    let (running, embedded) = server::embed(env.clone(), config, pending());
    let tasks = env.tasks();
    tasks.spawn(running.map(|result| result.expect("it runs")));
    let config = client::Config { endpoints: vec![at(2379)], generation: Generation::Grpc105 };
    (embedded, Client::new(&env, "test", config), tasks)
}

fn put(key: &'static str, bytes: usize) -> pb::TxnRequest {
    let put =
        pb::PutRequest { key: key.into(), value: vec![0; bytes].into(), ..Default::default() };
    let request = Some(pb::request_op::Request::RequestPut(put));
    pb::TxnRequest { success: vec![pb::RequestOp { request }], ..Default::default() }
}

fn since(start_revision: i64) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: "a".into(), start_revision, ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn answers_and_refusals_are_those_of_the_client_port() {
    let (embedded, client, _tasks) = start();
    embedded.txn(put("a", 1)).await.expect("it waits for the member");
    for (key, revision) in [("a", 0), ("b", 0), ("", 0), ("a", 99)] {
        let read = pb::RangeRequest { key: key.into(), revision, ..Default::default() };
        let (direct, remote) = (embedded.range(read.clone()).await, client.range(read).await);
        assert_eq!(format!("{direct:?}"), format!("{remote:?}"));
    }
    for write in [put("", 1), put("a", 1_600_000), put("a", 3 << 20)] {
        let direct = embedded.txn(write.clone()).await.expect_err("it is refused");
        let remote = client.txn(write).await.expect_err("it is refused");
        assert_eq!(direct.to_string(), remote.to_string());
    }
}

#[tokio::test(start_paused = true)]
async fn watch_catches_up_follows_and_ends_at_a_compacted_revision() {
    let (embedded, client, _tasks) = start();
    join_all((0..1_500).map(|_| embedded.txn(put("a", 1)))).await;
    let mut direct = embedded.watch(since(2)).await.expect("a watch");
    let mut remote = client.watch(since(2)).await.expect("a watch");
    for count in [1_000, 500] {
        let response = direct.next().await.expect("events");
        assert_eq!(response.events.len(), count);
        assert_eq!(response, remote.next().await.expect("events").expect("no error"));
    }
    assert!(direct.next().now_or_never().is_none());
    client.txn(put("a", 1)).await.expect("it is valid");
    assert_eq!(direct.next().await.expect("events").events.len(), 1);

    client.compact(pb::CompactionRequest { revision: 9, physical: false }).await.expect("it has 9");
    let mut late = embedded.watch(since(2)).await.expect("a watch");
    assert_eq!(late.next().await.expect("a response").compact_revision, 9);
    assert_eq!(late.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn calls_and_watches_end_with_the_member() {
    let (embedded, _client, tasks) = start();
    let mut watch = embedded.watch(since(0)).await.expect("a watch");
    drop(tasks);
    assert_eq!(watch.next().await, None);
    let (never_ready, ..) = start();
    for member in [embedded, never_ready] {
        let error = member.txn(put("a", 1)).await.expect_err("it has stopped");
        assert_eq!(error.code(), Some(Code::Unavailable));
    }
}

#[tokio::test(start_paused = true)]
async fn simultaneous_creates_get_a_revision_each_and_reach_the_cache() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    for calls_etcd_directly in [true, false] {
        let env = LocalNet::default().env("client", IpAddr::from([127, 0, 0, 1]), None);
        let listener = env.listen_port(8080).await.expect("a free port");
        let admin = Identity::User("admin".into());
        let client = rest_client::Client::new(&env, "client", listener.local_addr(), admin);
        let user = async {
            let maps = ["a", "b", "c", "a"].map(|name| json!({ "metadata": { "name": name } }));
            let created = join_all(maps.iter().map(|map| client.create(MAPS, map))).await;
            let versions = |maps: &[serde_json::Value]| -> std::collections::BTreeSet<String> {
                maps.iter().map(|map| map["metadata"]["resourceVersion"].to_string()).collect()
            };
            let created: Vec<_> = created.into_iter().flatten().collect();
            assert_eq!((created.len(), versions(&created).len()), (3, 3));
            let cached = client.get(&format!("{MAPS}?resourceVersion=0")).await.expect("a list");
            assert_eq!(versions(cached["items"].as_array().expect("a list")), versions(&created));
        };
        let mut local = Local::new();
        local.cluster = local.cluster.apiserver_alone();
        local.calls_etcd_directly = calls_etcd_directly;
        local.run(listener, user).await.expect("it runs");
    }
}
