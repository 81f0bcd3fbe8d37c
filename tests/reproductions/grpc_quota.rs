//! grpc-go 1.0.4 can lose its stream quota, after which every call hangs (grpc-go#1005).
//!
//! Two overlapping calls can leave a single token in the client's pool. The rest only comes back when
//! a stream closes. If a watch takes that token, no stream ever closes again.

use std::time::Duration;

use anatomy_cluster::etcd::proto::{RangeRequest, WatchCreateRequest};
use anatomy_cluster::{Etcd, Result, Sim, etcd, sim};
use tokio::time::timeout;

/// Returns whether the client hangs.
async fn two_reads_then_a_watch(sim: Sim) -> Result<bool> {
    let client = etcd::client(&sim.env());
    let read = || client.range(RangeRequest { key: "key".into(), ..Default::default() });

    sim.note("first read", read().await.map(drop));
    sim.note("two reads at once", tokio::try_join!(read(), read()).map(drop));
    let watch = client.watch(WatchCreateRequest::default()).await;
    sim.note("watch", watch.as_ref().map(drop));

    let next = timeout(Duration::from_secs(60), read()).await;
    let hangs = next.is_err();
    sim.note("next read hangs", hangs);
    sim.note("another client's read", sim.etcd().get("key").await);
    Ok(hangs)
}

/// The race depends on when Go preempts a goroutine, so this tries many seeds.
fn first_hang(server: &str, client: &str) -> Option<String> {
    let etcd = Etcd::members(1).version(server).client(client);
    let runs = sim().etcd(etcd).preemption(0.5).sweep(0..30, two_reads_then_a_watch);
    runs.iter().find(|run| run.value).map(ToString::to_string)
}

#[test]
fn grpc_1_0_4_hangs_while_etcd_is_healthy() {
    insta::assert_snapshot!(first_hang("3.2.9", "grpc-1.0.4").unwrap(), @r"
    first read: Ok(())
    two reads at once: Ok(())
    watch: Ok(())
    next read hangs: true
    another client's read: Ok(None)
    ");
}

#[test]
fn grpc_1_0_5_fixes_it() {
    assert_eq!(first_hang("3.2.9", "grpc-1.0.5"), None);
}

#[test]
fn etcd_3_1_hides_it_by_announcing_no_stream_limit() {
    assert_eq!(first_hang("3.1.8", "grpc-1.0.4"), None);
}
