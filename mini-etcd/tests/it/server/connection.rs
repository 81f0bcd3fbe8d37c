//! Tests a member's connections below gRPC: readiness, SETTINGS and shutdown.

use std::time::Duration;

use anatomy_proto::etcdserverpb::watch_request::RequestUnion;
use anatomy_proto::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest};
use bytes::Bytes;
use harness_env::Stream;
use mini_etcd::Profile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::world::World;

/// Opens a connection and sends the HTTP/2 preface with empty SETTINGS.
async fn connect_http2(world: &World, i: usize) -> Box<dyn Stream> {
    let addr = world.members[i].config.client_addrs[0];
    let mut stream = loop {
        match world.env.connect(addr).await {
            Ok(stream) => break stream,
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    stream.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.unwrap();
    stream
}

/// Returns type and payload of the next frame.
async fn frame(stream: &mut Box<dyn Stream>) -> (u8, Vec<u8>) {
    let mut head = [0; 9];
    stream.read_exact(&mut head).await.unwrap();
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
    let mut payload = vec![0; length];
    stream.read_exact(&mut payload).await.unwrap();
    (head[3], payload)
}

/// Returns MAX_CONCURRENT_STREAMS of the first frame, which must be SETTINGS.
async fn stream_limit(stream: &mut Box<dyn Stream>) -> Option<u32> {
    let (kind, payload) = frame(stream).await;
    assert_eq!(kind, 4, "the first frame is SETTINGS");
    let mut settings = payload.chunks(6);
    let limit = settings.find(|setting| setting[..2] == [0, 3])?;
    Some(u32::from_be_bytes(limit[2..].try_into().unwrap()))
}

#[tokio::test]
async fn stream_limit_is_advertised_from_3_2_3_on() {
    let cases = [
        (Profile::V3_1_8, None),
        (Profile::V3_2_9, Some(u32::MAX)),
        (Profile::V3_4, Some(u32::MAX)),
    ];
    for (profile, expected) in cases {
        let world = World::new(&format!("limit-{profile}"), 1, profile);
        let mut stream = connect_http2(&world, 0).await;
        assert_eq!(stream_limit(&mut stream).await, expected, "{profile}");
    }
}

#[tokio::test]
async fn burst_of_renewals_with_a_frame_each_is_answered() {
    const RENEWALS: usize = 9000;
    /// A `LeaseKeepAliveRequest` for lease 1, after the five bytes of gRPC.
    const RENEWAL: Bytes = Bytes::from_static(&[0, 0, 0, 0, 2, 8, 1]);
    let world = World::new("burst", 1, Profile::V3_4);
    world.client(0).await;
    let stream = world.env.connect(world.members[0].config.client_addrs[0]).await.unwrap();
    let mut builder = h2::client::Builder::new();
    let handshake = builder.data_frame_budget(256 * RENEWALS).handshake(stream);
    let (mut sender, connection) = handshake.await.unwrap();
    world.tasks.spawn(async move { drop(connection.await) });
    let request = http::Request::post("http://etcd/etcdserverpb.Lease/LeaseKeepAlive");
    let request = request.header("content-type", "application/grpc").body(()).unwrap();
    let (response, mut renewals) = sender.send_request(request, false).unwrap();
    for n in 1..=RENEWALS {
        renewals.send_data(RENEWAL, n == RENEWALS).unwrap();
    }
    let (mut body, mut answers) = (response.await.unwrap().into_body(), Vec::new());
    while let Some(data) = body.data().await.transpose().unwrap() {
        body.flow_control().release_capacity(data.len()).unwrap();
        answers.extend(data);
    }
    assert_eq!(answers.len(), RENEWALS * (5 + usize::from(answers[4])));
}

#[tokio::test]
async fn call_with_20_kb_of_metadata_is_answered() {
    let world = World::new("metadata", 1, Profile::V3_4);
    let range = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let mut request = tonic::Request::new(range);
    request.metadata_mut().insert("large", "x".repeat(20_000).parse().unwrap());
    assert_eq!(world.client(0).await.kv().range(request).await.unwrap().into_inner().count, 0);
}

#[tokio::test]
async fn each_of_300_watch_streams_receives_all_changes_in_order() {
    let world = World::new("waves", 1, Profile::V3_4);
    let create = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut streams = Vec::new();
    for _ in 0..10 {
        let mut watches = world.client(0).await.watch();
        for _ in 0..30 {
            let response = watches.watch(tokio_stream::once(create.clone())).await;
            let mut stream = response.unwrap().into_inner();
            assert!(stream.message().await.unwrap().unwrap().created);
            streams.push(stream);
        }
    }
    let client = world.client(0).await;
    let puts = futures_util::future::try_join_all((0..3).map(|_| client.put("a", "1")));
    puts.await.unwrap();
    for mut stream in streams {
        let mut versions = Vec::new();
        while versions.len() < 3 {
            let events = stream.message().await.unwrap().unwrap().events;
            versions.extend(events.into_iter().map(|event| event.kv.unwrap().version));
        }
        assert_eq!(versions, [1, 2, 3]);
    }
}

#[tokio::test]
async fn member_accepts_connections_but_does_not_respond_before_it_is_ready() {
    let mut world = World::new("mute", 3, Profile::V3_2_9);
    world.kill(1).await;
    world.kill(2).await;
    let mut stream = connect_http2(&world, 0).await;
    let silence = tokio::time::timeout(Duration::from_secs(1), stream.read_u8()).await;
    assert!(silence.is_err(), "no response without a quorum: {silence:?}");
    world.start(1);
    // The same connection gets a response after the member is ready.
    assert_eq!(stream_limit(&mut stream).await, Some(u32::MAX));
}

#[tokio::test]
#[ignore = "slow"]
async fn member_3_2_sends_goaway_and_waits_seven_seconds_for_watches() {
    let mut world = World::new("goaway", 1, Profile::V3_2_9);
    let client = world.client(0).await;
    let none = tokio_stream::pending::<WatchRequest>();
    let mut watch = client.watch().watch(none).await.unwrap().into_inner();
    let mut stream = connect_http2(&world, 0).await;
    let limit = world.members[0].config.request_timeout();
    let begun = tokio::time::Instant::now();
    let ((), ended) = tokio::join!(world.stop(0), async {
        drop(watch.message().await);
        begun.elapsed()
    });
    assert!(ended >= limit.min(Duration::from_secs(5)), "the watch ended after {ended:?}");
    let mut kinds = Vec::new();
    while kinds.last() != Some(&7) {
        kinds.push(frame(&mut stream).await.0);
    }
}

#[tokio::test]
async fn member_3_1_stops_without_goaway() {
    let mut world = World::new("gone", 1, Profile::V3_1_8);
    world.client(0).await;
    let mut stream = connect_http2(&world, 0).await;
    assert_eq!(stream_limit(&mut stream).await, None);
    world.stop(0).await;
    let mut rest = Vec::new();
    drop(stream.read_to_end(&mut rest).await);
    let mut kinds = Vec::new();
    while let Some((head, after)) = rest.split_at_checked(9) {
        kinds.push(head[3]);
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        rest = after[length..].to_vec();
    }
    assert!(!kinds.contains(&7), "no GOAWAY among {kinds:?}");
}
