//! etcd-client gets the same errors as against a real cluster.

use anatomy_cluster::{Chaos, Etcd, channel, sim};
use etcd_client::{Channel, Client, ConnectOptions};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;

use crate::secs;

/// Against etcd 3.4.23, 13 of 60 reads failed. See etcdv3/etcd-client#12.
#[test]
fn one_dead_member_fails_some_requests() {
    let runs = sim().etcd(Etcd::members(3)).sweep(0..5, async |sim| {
        let mut client = Client::connect(sim.etcd().urls(), None).await?;
        client.get("k", None).await?;
        sim.kill("etcd-1");
        sleep(secs(5)).await;
        let mut errors = 0;
        for _ in 0..60 {
            errors += u32::from(client.get("k", None).await.is_err());
        }
        Ok(errors)
    });
    assert!(runs.iter().all(|run| (2..40).contains(&run.value)), "{runs:?}");
}

/// Against etcd 3.4.23, the error also came after 8 s.
#[test]
fn keep_alive_option_detects_a_silent_member() {
    let run = sim().etcd(Etcd::members(1)).run(async |sim| {
        let options = ConnectOptions::new().with_keep_alive(secs(6), secs(2));
        let mut client = Client::connect(sim.etcd().urls(), Some(options)).await?;
        let lease = client.lease_grant(10, None).await?.id();
        let (mut keeper, mut responses) = client.lease_keep_alive(lease).await?;
        sim.pause("etcd");
        let start = Instant::now();
        keeper.keep_alive().await?;
        assert!(responses.message().await.is_err());
        Ok(start.elapsed())
    });
    assert_eq!(run.value.as_secs_f64().round(), 8.0);
}

#[test]
fn tcp_keepalive_detects_a_dead_peer() {
    let run = sim().etcd(Etcd::members(1)).run(async |sim| {
        let endpoint = Endpoint::from_static("http://etcd:2379")
            .tcp_keepalive(Some(secs(10)))
            .tcp_keepalive_interval(Some(secs(5)))
            .tcp_keepalive_retries(Some(3));
        let mut client =
            Client::from_channel(Channel::Tonic(endpoint.connect().await?), None).await?;
        let mut watch = client.watch("k", None).await?;
        watch.message().await?;
        let start = Instant::now();
        sleep(secs(1)).await;
        sim.power_off("etcd");
        assert!(watch.message().await.is_err());
        Ok(start.elapsed())
    });
    assert_eq!(run.value.as_secs_f64().round(), 25.0);
}

#[test]
fn watch_on_a_partitioned_member_is_silent_unless_it_requires_a_leader() {
    for (requires_leader, expected) in [(false, "Elapsed"), (true, "no leader")] {
        let run = sim().etcd(Etcd::members(3)).run(async |sim| {
            let options = ConnectOptions::new().with_require_leader(requires_leader);
            let mut client = Client::connect(["etcd-1:2379"], Some(options)).await?;
            let mut watch = client.watch("k", None).await?;
            watch.message().await?;
            sim.partition("etcd-1", ["etcd-2", "etcd-3"]);
            sim.etcd().put("k", "v").await?;
            Ok(format!("{:?}", timeout(secs(20), watch.message()).await))
        });
        assert!(run.value.contains(expected), "{}", run.value);
    }
}

#[test]
fn channel_adapter_reaches_etcd() {
    let run = sim().etcd(Etcd::members(1)).run(async |sim| {
        let channel = Channel::Tonic(channel(&sim.env(), "etcd:2379"));
        Client::from_channel(channel, None).await?.put("k", "v", None).await?;
        sim.etcd().get("k").await
    });
    assert_eq!(run.value.as_deref(), Some("v"));
}

#[test]
fn search_finds_a_kill_between_two_writes() {
    let failure = sim().etcd(Etcd::members(1)).try_search(async |sim| {
        sim.host("bank", async move |_| {
            let mut etcd = Client::connect(sim.etcd().urls(), None).await?;
            let mut versions = Vec::new();
            for key in ["debit", "credit"] {
                versions.push(etcd.get(key, None).await?.kvs().first().map(|it| it.version()));
            }
            assert_eq!(versions[0], versions[1], "a transfer is torn");
            loop {
                etcd.put("debit", "1", None).await?;
                etcd.put("credit", "1", None).await?;
                sleep(secs(5)).await;
            }
        });
        sim.chaos("bank", &[Chaos::Kill]);
        sleep(secs(120)).await;
        Ok(())
    });
    let failure = failure.unwrap_err();
    assert!(failure.message.contains("a transfer is torn"), "{failure}");
    assert_eq!(failure.schedule().fault_count(), 1);
}
