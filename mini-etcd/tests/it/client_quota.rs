//! Reproduces grpc-go#1005 end to end, with real TCP, real HTTP/2 and preempted goroutines.
//!
//! Which burst of streams loses the quota depends on the timing of the machine, so the tests repeat
//! bursts until one does. The behaviour after that does not depend on timing.

use std::sync::Arc;
use std::time::Duration;

use crate::client_support::{Member, PreemptingMachine, Store};
use anatomy_proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use futures_util::{StreamExt, stream};
use mini_etcd::client::{Client, Config, Generation, PoolState, WatchStream};

/// Makes two overlapping reads and then opens a watch.
async fn burst(member: &Member, generation: Generation, n: u32) -> (Client, WatchStream) {
    let config = Config { endpoints: vec![member.addr], generation };
    let client = Client::new(&PreemptingMachine::env(1.0), &format!("secrets-{n}"), config);
    client.range(RangeRequest::default()).await.unwrap();
    let read = || client.range(RangeRequest::default());
    let (one, other) = tokio::join!(read(), read());
    assert!(one.is_ok() && other.is_ok());
    let watch = client.watch(WatchCreateRequest::default()).await.unwrap();
    (client, watch)
}

fn pool(client: &Client) -> PoolState {
    client.pools().remove(0)
}

/// Returns a client of 1.0.4 whose watch has taken the last token.
async fn stuck(member: &Member) -> (Client, WatchStream) {
    for n in 0..10_000 {
        let (client, watch) = burst(member, Generation::Grpc104, n).await;
        let pool = pool(&client);
        if pool.is_stuck() && pool.active == 1 {
            return (client, watch);
        }
    }
    panic!("no burst of 10,000 lost the quota");
}

async fn answers(client: &Client) -> bool {
    let read = client.range(RangeRequest::default());
    tokio::time::timeout(Duration::from_millis(300), read).await.is_ok()
}

#[tokio::test]
async fn lost_quota_blocks_all_calls_until_the_watch_closes() {
    let member = Member::start(None, Some(u32::MAX), Arc::<Store>::default()).await;
    let (client, mut watch) = stuck(&member).await;
    assert_eq!(pool(&client).field, i64::from(i32::MAX) - 1, "all tokens except that of the watch");
    assert!(!answers(&client).await);
    member.store.send(11);
    assert!(watch.next().await.unwrap().is_ok(), "the watch still works");
    assert!(!answers(&client).await);
    drop(watch);
    assert!(answers(&client).await, "closing the stream recovers the quota");
    assert!(!pool(&client).is_stuck());
}

#[tokio::test]
async fn new_connection_recovers_from_lost_quota() {
    let store = Arc::<Store>::default();
    let member = Member::start(None, Some(u32::MAX), store.clone()).await;
    let (client, _watch) = stuck(&member).await;
    let addr = member.addr;
    let (answer, _member) = tokio::join!(client.range(RangeRequest::default()), async {
        drop(member);
        Member::start(Some(addr), Some(u32::MAX), store).await
    });
    answer.unwrap();
}

#[tokio::test]
async fn grpc_1_0_5_never_loses_its_quota() {
    let member = Member::start(None, Some(u32::MAX), Arc::<Store>::default()).await;
    stream::iter(0..100)
        .for_each_concurrent(10, async |n| {
            let (client, _watch) = burst(&member, Generation::Grpc105, n).await;
            assert!(!pool(&client).is_stuck());
            client.range(RangeRequest::default()).await.unwrap();
        })
        .await;
}

#[tokio::test]
async fn calls_never_block_without_a_stream_limit() {
    let member = Member::start(None, None, Arc::<Store>::default()).await;
    stream::iter(0..100)
        .for_each_concurrent(10, async |n| {
            let (client, _watch) = burst(&member, Generation::Grpc104, n).await;
            assert_eq!(pool(&client).limit, None);
            client.range(RangeRequest::default()).await.unwrap();
        })
        .await;
}
