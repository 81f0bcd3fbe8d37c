//! What a search tries beyond one fault on one host: whole zones, and the interleavings of simulated clients.

use anatomy_cluster::etcd::proto::{RangeRequest, WatchCreateRequest};
use anatomy_cluster::{Builder, Chaos, Etcd, Result, Sim, Target, etcd, sim, zone};
use tokio::time::{sleep, timeout};

use crate::{ping, secs, server};

/// Returns the schedule with which fewer than `quorum` of six hosts in three zones answer.
fn outage(target: fn() -> Target, kind: Chaos, quorum: usize) -> Option<String> {
    let result = sim().budget(20).try_search(async |sim| {
        let hosts =
            ["a", "b", "c"].map(|zone| [1, 2].map(|number| (zone, format!("{zone}{number}"))));
        hosts.as_flattened().iter().for_each(|(zone, host)| sim.host_in(zone, host, server));
        sim.chaos(target(), &[kind]);
        sleep(secs(1)).await;
        let mut answers = 0;
        for (_, host) in hosts.as_flattened() {
            answers += usize::from(ping(&sim.env(), host).await.is_ok());
        }
        if answers < quorum { Err("no quorum".into()) } else { Ok(()) }
    });
    result.err().map(|failure| failure.schedule().to_string())
}

#[test]
fn zone_loses_its_power_or_its_network_at_once() {
    for (kind, expected) in
        [(Chaos::PowerLoss, "power off zone a at"), (Chaos::Partition, "isolate zone a at")]
    {
        let schedule = outage(|| zone("a"), kind, 5).unwrap();
        assert!(schedule.starts_with(expected) && schedule.lines().count() == 1, "{schedule}");
    }
}

#[test]
fn zone_fails_together_with_one_more_host_only_if_the_target_has_that() {
    let schedule = outage(|| ["a1", "a2", "b1"].into(), Chaos::PowerLoss, 4).unwrap();
    assert!(
        schedule.contains("power off zone a") && schedule.contains("power off b1"),
        "{schedule}"
    );
    assert_eq!(outage(|| zone("a"), Chaos::PowerLoss, 4), None);
    assert_eq!(outage(|| ["a1", "b1"].into(), Chaos::PowerLoss, 4), None);
}

#[test]
fn hosts_of_a_zone_start_again_after_its_power_loss() {
    sim().schedule("power off zone a at the start of chaos, for 1s").run(async |sim| {
        ["x", "y"].iter().for_each(|host| sim.host_in("a", host, server));
        sim.chaos(zone("a"), &[Chaos::PowerLoss]);
        sleep(secs(2)).await;
        assert_eq!([ping(&sim.env(), "x").await?, ping(&sim.env(), "y").await?], [1, 1]);
        Ok(())
    });
}

fn cluster(client: &str) -> Builder {
    sim().etcd(Etcd::members(1).version("3.2.9").client(client)).budget(30)
}

async fn reads_and_a_watch(sim: Sim, target: &str, kind: Chaos) -> Result {
    let client = etcd::client(&sim.env());
    let read = || client.range(RangeRequest { key: "key".into(), ..Default::default() });
    _ = read().await;
    sim.chaos(target, &[kind]);
    _ = tokio::join!(read(), read());
    let _watch = client.watch(WatchCreateRequest::default()).await;
    sim.heal();
    timeout(secs(60), read()).await.map(drop).map_err(|_| "the client hangs".into())
}

#[test]
fn search_varies_preemption_and_its_report_has_the_warning_of_the_client() {
    let test = async |sim| reads_and_a_watch(sim, "etcd", Chaos::ClockSkew).await;
    let failure = cluster("grpc-1.0.4").try_search(test).unwrap_err();
    let schedule = failure.schedule().to_string();
    assert!(schedule.contains("preemption") && failure.schedule().fault_count() == 0, "{failure}");
    assert!(failure.to_string().contains("lost its stream quota"), "{failure}");
    assert!(cluster("grpc-1.0.4").schedule(&schedule).try_run(test).is_err());
    assert!(cluster("grpc-1.0.5").search(test).to_string().contains("with preemption"));
}

#[test]
fn stalled_task_loses_the_quota_without_any_preemption() {
    let test = async |sim| reads_and_a_watch(sim, "test", Chaos::Stall).await;
    let pin = "stall a thread of test at its 2nd quota in etcd-client/test, for 10ms";
    let failure = cluster("grpc-1.0.4").schedule(pin).try_run(test).unwrap_err();
    assert!(failure.message.contains("the client hangs"), "{failure}");
    cluster("grpc-1.0.5").schedule(pin).run(test);
    let summary = cluster("grpc-1.0.5").search(test).to_string();
    assert!(!summary.contains("never had an effect"), "{summary}");
}
