//! A gRPC client of etcd, which knows nothing of the simulation, under faults.

use std::sync::Arc;
use std::time::Duration;

use anatomy::sim::Connector;
use anatomy::{Env, sim};
use anatomy_proto::etcdserverpb::kv_client::KvClient;
use anatomy_proto::etcdserverpb::{PutRequest, RangeRequest};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

type Etcd = KvClient<Client<Connector, tonic::body::Body>>;

/// The number of keys that the program writes, one a second.
const KEYS: usize = 10;
/// The time limit of a request, and the pause before the next attempt.
const LIMIT: Duration = Duration::from_secs(2);

fn connect(env: &Env) -> Etcd {
    let mut builder = Client::builder(TokioExecutor::new());
    let client = builder.http2_only(true).build(Connector::new(env));
    KvClient::with_origin(client, "http://etcd:2379".parse().expect("a URI"))
}

async fn write_keys(mut etcd: Etcd) {
    for number in 0..KEYS {
        let key = format!("key/{number}").into();
        let request = PutRequest { key, value: "value".into(), ..PutRequest::default() };
        while !matches!(timeout(LIMIT, etcd.put(request.clone())).await, Ok(Ok(_))) {
            sleep(LIMIT).await;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn grpc_client_writes_every_key_despite_kill_and_partition() {
    let run = sim().etcd(anatomy::Etcd::members(1)).run(async |sim| {
        let finished = Arc::new(Notify::new());
        let shared = finished.clone();
        sim.host("writer", async move |env| {
            write_keys(connect(&env)).await;
            shared.notify_one();
            Ok(())
        });
        sleep(Duration::from_secs(3)).await;
        sim.kill("writer");
        sim.restart("writer");
        sleep(Duration::from_secs(3)).await;
        let partition = sim.isolate("writer");
        sleep(Duration::from_secs(60)).await;
        partition.end();
        finished.notified().await;
        let request = RangeRequest {
            key: "key/".into(),
            range_end: "key0".into(),
            count_only: true,
            ..RangeRequest::default()
        };
        Ok(connect(&sim.env()).range(request).await?.into_inner().count)
    });
    assert_eq!(run.value, KEYS as i64);
    assert!(!run.to_string().contains("(no effect)"), "{run}");
}
