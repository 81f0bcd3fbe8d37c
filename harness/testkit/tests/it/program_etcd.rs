//! `programs()` with an etcd cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use anatomy::proto::etcdserverpb::watch_client::WatchClient;
use anatomy::{Env, Etcd, ProgramTest, Servers, programs};
use futures_util::stream;
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::programs::{assert_has, check_total, connect, count_fixed, read, transport};

const FAULTS: [&str; 2] = ["lost-etcd-leader", "lost-etcd-zone"];
const RANGE: &str = "POST etcd/etcdserverpb.KV/Range";

fn counter() -> ProgramTest {
    programs().program("counter", count_fixed).check("total", check_total)
}

#[test]
fn etcd_faults_are_scheduled_only_with_a_cluster_that_has_them() {
    let scheduled = |test: ProgramTest| {
        let schedules = test.plan().expect("a plan").schedules().concat();
        FAULTS.map(|it| schedules.contains(it))
    };
    let zones = || Etcd::members(3).zones(3);
    assert_eq!(scheduled(counter()), [false, false]);
    assert_eq!(scheduled(counter().etcd(Etcd::members(3).zones(1))), [true, false]);
    assert_eq!(scheduled(counter().etcd(zones())), [true, true]);
    assert_eq!(scheduled(counter().faults(["kill"]).etcd(zones())), [false, false]);
    assert_has(&counter().try_faults(FAULTS).err().expect("no cluster"), &["programs().etcd("]);
}

#[test]
fn correct_client_survives_etcd_faults() {
    let test = || counter().etcd(Etcd::members(3).zones(3)).fail_on_panic();
    let coverage = test().faults(FAULTS).schedules(4).coverage().expect("no violation");
    assert_eq!(Vec::from_iter(coverage.faults.keys()), FAULTS);
    assert_eq!(coverage.without_effect, 0);
    let both = format!("lost-etcd-zone@{RANGE}, lost-etcd-leader@{RANGE}#4");
    let timeline = test().try_replay(&both).expect("a schedule").expect("no violation");
    assert_has(&timeline, &["powered off", "powered off", "powered on", r#""total"="3""#]);
    counter().etcd(Etcd::members(1)).replay(&format!("lost-etcd-leader@{RANGE}"));
}

/// Reads until etcd responds, and logs how long that took.
async fn reader(env: Env, servers: Servers) {
    let (mut etcd, start) = (connect(&env, &servers), Instant::now());
    while read(&mut etcd, "k").await.is_err() {
        sleep(Duration::from_millis(500)).await;
    }
    tracing::info!(millis = start.elapsed().as_millis(), "read");
}

fn reads_within(millis: u64, etcd: Etcd) -> ProgramTest {
    let test = programs().etcd(etcd).program("reader", reader).workload(reader);
    test.always("etcd is available", move |(): &mut (), event| {
        assert!(
            event.fields.get("millis").is_none_or(|it| it.parse().is_ok_and(|it: u64| it < millis))
        );
    })
}

#[test]
fn zone_loss_stops_etcd_only_if_the_zone_has_a_majority() {
    let test = |zones| reads_within(20_000, Etcd::members(3).zones(zones)).faults([FAULTS[1]]);
    test(3).test();
    let report = test(2).try_test().expect_err("no quorum");
    println!("{report}");
    assert_has(&report, &["the etcd zone that `reader` uses", "etcd-1, etcd-3: powered off"]);
}

#[test]
fn leader_loss_forces_an_election_whichever_member_leads() {
    let leaders = (1..=5).map(|seed| {
        let test = reads_within(500, Etcd::members(3)).seed(seed);
        let failure = test.try_replay(&format!("lost-etcd-leader@{RANGE}")).expect("a schedule");
        let timeline = failure.expect_err("a slow read").timeline(true);
        (1..=3).find(|it| timeline.contains(&format!("etcd-{it}: powered off"))).expect("a member")
    });
    assert!(BTreeSet::from_iter(leaders).len() > 1);
}

#[test]
fn stream_to_a_lost_member_breaks() {
    let watcher = |env: Env, servers: Servers| async move {
        let (client, origin) = transport(&env, &servers);
        let mut watch = WatchClient::with_origin(client, origin).watch(stream::pending()).await?;
        reader(env, servers).await;
        watch.get_mut().message().await?;
        Ok::<_, Status>(())
    };
    let test = programs().etcd(Etcd::members(3).zones(3)).program("watcher", watcher);
    let timeline = test.try_replay(&format!("lost-etcd-zone@{RANGE}")).expect("a schedule");
    let parts = ["powered off", "watcher ended", "Watch#2 → stream opened", "powered on"];
    assert_has(&timeline.expect("no violation"), &parts);
}
