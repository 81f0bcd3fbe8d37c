//! Tests the client over real TCP: responses, restarts and GOAWAY of its member.

use std::sync::Arc;

use crate::client_support::{Member, PreemptingMachine, Store};
use anatomy_proto::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest, WatchResponse};
use mini_etcd::client::{Client, Config, Error, Generation};
use tonic::{Code, Status};

const GENERATIONS: [Generation; 2] = [Generation::Grpc104, Generation::Grpc105];

fn client(members: &[&Member], generation: Generation) -> Client {
    let endpoints = members.iter().map(|member| member.addr).collect();
    Client::new(&PreemptingMachine::env(0.1), "pods", Config { endpoints, generation })
}

fn read(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), ..Default::default() }
}

/// Lets other tasks run until `done`.
async fn until(mut done: impl FnMut() -> bool) {
    while !done() {
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn client_reads_and_writes() {
    for generation in GENERATIONS {
        let member = Member::start(None, Some(250), Arc::default()).await;
        let client = client(&[&member], generation);
        let answer = client.range(read("/registry/pods/a")).await.unwrap();
        assert_eq!(&answer.kvs[0].key[..], b"/registry/pods/a");
        let answer = client.put(PutRequest::default()).await.unwrap();
        assert_eq!(answer.header.unwrap().revision, 7);
    }
}

#[tokio::test]
async fn pool_limit_equals_the_limit_of_the_server() {
    for (named, in_effect) in
        [(None, None), (Some(250), Some(250)), (Some(u32::MAX), Some(i32::MAX as u32))]
    {
        let member = Member::start(None, named, Arc::default()).await;
        let client = client(&[&member], Generation::Grpc104);
        client.range(read("a")).await.unwrap();
        until(|| client.pools()[0].active == 0).await;
        until(|| client.pools()[0].limit == in_effect).await;
        let pool = &client.pools()[0];
        assert!(pool.connected && pool.pinned && !pool.is_stuck());
        // 1.0.4 may keep a returned token in the integer; none is missing.
        assert_eq!(pool.channel.unwrap_or(0) + pool.field, i64::from(in_effect.unwrap_or(0)));
    }
}

#[tokio::test]
async fn calls_and_watches_run_concurrently_without_a_stream_limit() {
    let member = Member::start(None, None, Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let _watch = client.watch(WatchCreateRequest::default()).await.unwrap();
    let calls: Vec<_> = (0..400).map(|_| client.range(read("a"))).collect();
    for answer in futures_util::future::join_all(calls).await {
        answer.unwrap();
    }
    assert_eq!(client.pools()[0].limit, None);
}

#[tokio::test]
async fn watch_resumes_after_its_last_revision_when_the_member_restarts() {
    for limit in [None, Some(250)] {
        let store = Arc::<Store>::default();
        let member = Member::start(None, limit, store.clone()).await;
        let client = client(&[&member], Generation::Grpc104);
        let mut watch = client.watch(WatchCreateRequest::default()).await.unwrap();
        store.send(12);
        assert_eq!(watch.next().await.unwrap().unwrap().events.len(), 1);
        let addr = member.addr;
        drop(member);
        let _member = Member::start(Some(addr), limit, store.clone()).await;
        until(|| store.asked.lock().unwrap().len() == 2).await;
        assert_eq!(*store.asked.lock().unwrap(), [0, 13]);
        store.send(20);
        let event = watch.next().await.unwrap().unwrap();
        assert_eq!(event.header.unwrap().revision, 20);
    }
}

#[tokio::test]
async fn canceled_watch_ends_after_the_cancel_response() {
    let member = Member::start(None, Some(250), Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let mut watch = client.watch(WatchCreateRequest::default()).await.unwrap();
    let response = WatchResponse { canceled: true, compact_revision: 5, ..Default::default() };
    member.store.respond(response);
    assert_eq!(watch.next().await.unwrap().unwrap().compact_revision, 5);
    assert!(watch.next().await.is_none());
    until(|| client.pools()[0].active == 0).await;
}

#[tokio::test]
async fn calls_move_to_another_member_when_the_pinned_one_stops() {
    let store = Arc::<Store>::default();
    let mut members = vec![
        Member::start(None, Some(250), store.clone()).await,
        Member::start(None, Some(250), store.clone()).await,
    ];
    let client = client(&members.iter().collect::<Vec<_>>(), Generation::Grpc104);
    until(|| client.pools().iter().all(|pool| pool.connected)).await;
    let pinned = client.pools().into_iter().find(|pool| pool.pinned).unwrap().endpoint;
    members.retain(|member| member.addr != pinned);
    client.range(read("a")).await.unwrap();
    assert_eq!(client.pools().into_iter().find(|p| p.pinned).unwrap().endpoint, members[0].addr);
}

#[tokio::test]
async fn goaway_keeps_the_watch_and_opens_a_new_connection() {
    let member = Member::start(None, Some(250), Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let mut watch = client.watch(WatchCreateRequest::default()).await.unwrap();
    member.go_away();
    // The old connection drains with its watch; the new one has no streams.
    until(|| client.pools()[0].active == 0).await;
    until(|| client.pools()[0].connected).await;
    member.store.send(30);
    assert_eq!(watch.next().await.unwrap().unwrap().header.unwrap().revision, 30);
    assert_eq!(*member.store.asked.lock().unwrap(), [0], "the watch was not created again");
}

#[tokio::test]
async fn only_reads_are_repeated_while_etcd_is_unavailable() {
    let member = Member::start(None, Some(250), Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let refuse = || Some(Status::unavailable("etcdserver: request timed out"));
    *member.store.refuse.lock().unwrap() = refuse();
    client.range(read("a")).await.unwrap();
    assert_eq!(*member.store.reads.lock().unwrap(), 2);
    *member.store.refuse.lock().unwrap() = refuse();
    match client.put(PutRequest::default()).await {
        Err(Error::Status(Code::Unavailable, text)) => assert!(text.contains("timed out")),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn error_of_etcd_is_returned_to_the_caller() {
    let member = Member::start(None, Some(250), Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let text = "etcdserver: mvcc: required revision has been compacted";
    *member.store.refuse.lock().unwrap() = Some(Status::out_of_range(text));
    let error = client.range(read("a")).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::OutOfRange));
}

#[tokio::test]
async fn write_waits_until_a_member_is_connected() {
    let member = Member::start(None, Some(250), Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    assert!(!client.pools()[0].connected, "it has had no time to connect");
    client.put(PutRequest::default()).await.unwrap();
}

#[tokio::test]
async fn status_of_a_stopped_member_is_an_error() {
    let member = Member::start(None, None, Arc::default()).await;
    let client = client(&[&member], Generation::Grpc104);
    let addr = member.addr;
    std::assert_matches!(client.status(addr).await, Err(Error::Status(Code::Unimplemented, _)));
    drop(member);
    match client.status(addr).await {
        Err(Error::Dial { endpoint, .. }) => assert_eq!(endpoint, addr),
        // The listener may still accept a connection for a moment, which then breaks.
        Err(Error::Status(Code::Internal, _)) => {}
        other => panic!("{other:?}"),
    }
}
