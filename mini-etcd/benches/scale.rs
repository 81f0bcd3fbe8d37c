//! Prints how time and memory grow with ten times the keys, operations of a transaction, watches and
//! leases. A ratio near 10 is linear, one near 100 quadratic. Member and client share one thread, and
//! the disk is in memory.
//!
//! `cargo bench -p mini-etcd --bench scale [-- SIZE]`; the smaller size is 1,000 by default.

#[path = "../tests/it/server/channel.rs"]
mod channel;

use std::time::Duration;

use anatomy_proto::etcdserverpb::kv_client::KvClient;
use anatomy_proto::etcdserverpb::lease_client::LeaseClient;
use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::watch_client::WatchClient;
use anatomy_proto::etcdserverpb::watch_request::RequestUnion;
use anatomy_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
};
use bytes::Bytes;
use channel::Channel;
use harness_env::local::LocalNet;
use mini_etcd::Profile;
use mini_etcd::server::{Config, run};
use tokio::time::Instant;

const CASES: [&str; 4] = ["keys", "operations", "watches", "leases"];

fn key(i: i64) -> Bytes {
    format!("/key/{i}").into()
}

fn put(i: i64, lease: i64) -> PutRequest {
    PutRequest { key: key(i), value: vec![0; 50].into(), lease, ..PutRequest::default() }
}

async fn load(case: &str, size: i64, channel: Channel) -> Result<(), tonic::Status> {
    let origin = channel.origin.clone();
    let mut kv = KvClient::with_origin(channel.clone(), origin.clone());
    match case {
        "keys" => {
            for i in 0..size {
                kv.put(put(i, 0)).await?;
                if i % 10 == 0 {
                    kv.compact(CompactionRequest { revision: i + 2, physical: false }).await?;
                }
            }
        }
        "operations" => {
            let delete = |i: i64| DeleteRangeRequest { key: key(-1 - i), ..Default::default() };
            let both = |i| [Request::RequestPut(put(i, 0)), Request::RequestDeleteRange(delete(i))];
            let success = (0..size).flat_map(both).map(|it| RequestOp { request: Some(it) });
            kv.txn(TxnRequest { success: success.collect(), ..TxnRequest::default() }).await?;
        }
        "watches" => {
            let creates = tokio_stream::iter((0..size).map(|i| {
                let create = WatchCreateRequest { key: key(i), ..WatchCreateRequest::default() };
                WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
            }));
            let mut responses = WatchClient::with_origin(channel, origin).watch(creates).await?;
            for _ in 0..size {
                responses.get_mut().message().await?;
            }
            for i in 0..size {
                kv.put(put(i, 0)).await?;
                responses.get_mut().message().await?;
            }
        }
        _ => {
            let mut leases = LeaseClient::with_origin(channel, origin);
            for id in 1..=size {
                leases.lease_grant(LeaseGrantRequest { id, ttl: 1000 }).await?;
                kv.put(put(id, id)).await?;
            }
            for id in 1..=size {
                leases.lease_revoke(LeaseRevokeRequest { id }).await?;
            }
        }
    }
    Ok(())
}

/// Returns the time and the peak of the memory in bytes.
fn measure(case: &str, size: i64) -> (Duration, u64) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (client, peer) = (([127, 0, 0, 1], 1).into(), ([127, 0, 0, 1], 2).into());
    let config = Config::new("m", client, peer, Profile::V3_4);
    let config = Config { max_txn_ops: usize::MAX, max_request_bytes: 256 << 20, ..config };
    let env = LocalNet::default().env("etcd", client.ip(), None);
    let tasks = env.tasks();
    let channel = runtime.block_on(async {
        let member = run(env.clone(), config, std::future::pending());
        // Without an earlier listener, a connection would go to the real network.
        drop(env.listen(client).await);
        tasks.spawn(async { member.await.unwrap() });
        tokio::task::yield_now().await;
        let channel = Channel::connect(&env, &tasks, client).await.unwrap();
        let mut kv = KvClient::with_origin(channel.clone(), channel.origin.clone());
        kv.put(put(-1, 0)).await.unwrap();
        channel
    });
    let start = Instant::now();
    let memory =
        allocation_counter::measure(|| runtime.block_on(load(case, size, channel)).unwrap());
    (start.elapsed(), memory.bytes_max)
}

fn main() {
    let size = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1000);
    println!("{:<12}{:>9} (ms){:>9} (ms)  time ratio  memory ratio", "", size, 10 * size);
    for case in CASES {
        let (small, large) = (measure(case, size), measure(case, 10 * size));
        let [before, after] = [small.0, large.0].map(|time| time.as_secs_f64() * 1000.0);
        let (time, memory) = (after / before, large.1 as f64 / small.1 as f64);
        println!("{case:<12}{before:>14.1}{after:>14.1}{time:>12.1}{memory:>14.1}");
    }
}
