//! The timeline and the failure report of `programs()`.

use std::collections::BTreeSet;
use std::time::Duration;

use anatomy::proto::etcdserverpb::lease_client::LeaseClient;
use anatomy::proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest,
};
use anatomy::proto::v3lockpb::LockRequest;
use anatomy::proto::v3lockpb::lock_client::LockClient;
use anatomy::{Env, ProgramTest, Servers, programs};
use futures_util::{StreamExt, stream};
use tokio::time::sleep;
use tonic::Status;

use crate::programs::{assert_has, check_total, connect, count_faulty, put, transport};

/// Takes a lock and hands out numbers. Its bug is that it keeps writing after it has lost the lock.
async fn candidate(env: Env, servers: Servers) -> Result<(), Status> {
    let (client, origin) = transport(&env, &servers);
    let mut leases = LeaseClient::with_origin(client.clone(), origin.clone());
    let id = leases.lease_grant(LeaseGrantRequest { ttl: 15, id: 0 }).await?.into_inner().id;
    let renewals = stream::repeat(id).then(|id| async move {
        sleep(Duration::from_secs(5)).await;
        LeaseKeepAliveRequest { id }
    });
    let _responses = leases.lease_keep_alive(renewals).await?;
    let lock = LockRequest { name: "desk".into(), lease: id };
    LockClient::with_origin(client, origin).lock(lock).await?;
    tracing::info!("became leader");
    let mut etcd = connect(&env, &servers);
    loop {
        let range = RangeRequest { key: "counter".into(), ..RangeRequest::default() };
        let stored = etcd.range(range).await?.into_inner().kvs.pop();
        let parse = |value: &[u8]| String::from_utf8_lossy(value).parse().expect("a number");
        let number = 1 + stored.map_or(0u32, |it| parse(&it.value));
        etcd.put(put("counter", number)).await?;
        tracing::info!(number, "issued");
        sleep(Duration::from_secs(10)).await;
    }
}

pub fn two_candidates() -> ProgramTest {
    programs().program("one", candidate).program("two", |env, to| async {
        sleep(Duration::from_secs(1)).await;
        candidate(env, to).await
    })
}

fn unique_numbers() -> ProgramTest {
    two_candidates().always("numbers are unique", |seen: &mut BTreeSet<String>, event| {
        if let Some(number) = event.fields.get("number") {
            assert!(seen.insert(number.clone()), "{number} was issued twice");
        }
    })
}

#[test]
fn report_shows_the_stale_write_of_a_former_leader() {
    for (fault, sentence) in [("pause", "`one` is paused"), ("partition", "`one` is partitioned")] {
        let schedule = format!("{fault}@POST etcd/etcdserverpb.KV/Range#2");
        // TCP backs off during the partition, so the held response arrives well after its end.
        let test = unique_numbers().workload(|_, _| sleep(Duration::from_secs(300)));
        let failure = test.try_replay(&schedule).expect("a schedule");
        let report = failure.expect_err("a duplicate").to_string();
        println!("{report}");
        let parts = [
            "2 was issued twice",
            sentence,
            r#"one: POST etcd/etcdserverpb.KV/Range#2 "counter" → OK, "counter"="1", held by"#,
            "one: lease ",
            "was not renewed within its TTL of 15 s",
            r#"two: POST etcd/v3lockpb.Lock/Lock#2 "desk" with lease"#,
            "→ OK (sent at ",
            &format!("one: {fault} ends"),
            r#""counter"="2" → OK  ← stale write: `two` wrote "counter" after `one` last saw it"#,
            "last log lines",
            "one | INFO issued number=2",
            "if the program is correct",
        ];
        assert_has(&report, &parts);
        assert!(report.lines().count() < 55, "{report}");
    }
}

#[test]
fn clean_failover_has_no_stale_write() {
    let replay = |it| unique_numbers().try_replay(it).expect("a schedule").expect("no violation");
    let baseline = replay("");
    assert_has(&baseline, &["Lock/Lock#2", "→ no response", "two: MESSAGE", "TTL 15 s"]);
    assert!(!baseline.contains("not renewed"), "{baseline}");
    let failover = replay("kill@POST etcd/etcdserverpb.KV/Range#2");
    assert_has(&failover, &["is waiting", "← kill", "not renewed", "two | INFO became leader"]);
    assert!(!failover.contains("stale"), "{failover}");
}

#[test]
fn grpc_errors_are_shown_with_their_status() {
    let test = programs().program("writer", |env, to| async move {
        let mut etcd = connect(&env, &to);
        _ = etcd.put(put("a", 1)).await;
        _ = etcd.put(PutRequest { lease: 7, ..put("b", 1) }).await;
    });
    for (fault, status) in [
        ("server-error", "Unavailable"),
        ("forbidden", "PermissionDenied"),
        ("timeout-after-write", "DeadlineExceeded"),
    ] {
        let replay = test.try_replay(&format!("{fault}@POST etcd/etcdserverpb.KV/Put"));
        let first =
            format!(r#"writer: POST etcd/etcdserverpb.KV/Put "a"="1" → {status}  ← {fault}"#);
        let second = "with lease 7 → NotFound: etcdserver: requested lease not found";
        assert_has(&replay.expect("a schedule").expect("no violation"), &[&first, second]);
    }
}

#[test]
fn report_shows_both_copies_of_a_repeated_transaction() {
    let test = programs().program("counter", count_faulty).check("total", check_total);
    let failure = test.try_replay("lost-answer@POST etcd/etcdserverpb.KV/Txn").expect("a schedule");
    let parts = [
        r#"if mod("total") = 0 then put "total"="1", put "order/1"="1" → response lost"#,
        r#"then put "total"="2", put "order/1"="1" → OK, succeeded"#,
        r#"the check "total" failed"#,
    ];
    assert_has(&failure.expect_err("counted twice").timeline(true), &parts);
}
