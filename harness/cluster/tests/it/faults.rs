//! Each fault has its effect, and can be ended.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use anatomy_cluster::{Chaos, Env, Etcd, Result, Sim, sim, zone};
use tokio::time::sleep;

use crate::{ping, secs, server};

#[test]
fn process_and_power_faults() {
    let run = sim().run(async |sim| {
        sim.host("web", server);
        let faults: [fn(Sim, &'static str); 9] = [
            Sim::kill,
            Sim::kill,
            Sim::restart,
            Sim::restart,
            Sim::pause,
            Sim::resume,
            Sim::power_off,
            Sim::restart,
            Sim::power_on,
        ];
        for fault in faults {
            fault(sim, "web");
            sleep(secs(1)).await;
            sim.note("  restarts", ping(&sim.env(), "web").await);
        }
        Ok(())
    });
    insta::assert_snapshot!(run, @r"
    kill web
      restarts: Err(cannot connect to web:7: connection refused)
    kill web (no effect)
      restarts: Err(cannot connect to web:7: connection refused)
    restart web
      restarts: Ok(1)
    restart web
      restarts: Ok(2)
    pause web
      restarts: Err(deadline has elapsed)
    resume web
      restarts: Ok(2)
    power off web
      restarts: Err(deadline has elapsed)
    restart web (no effect)
      restarts: Err(deadline has elapsed)
    power on web
      restarts: Ok(3)
    ");
}

async fn reaches(sim: Sim, from: &str, to: &'static str) -> bool {
    sim.client(from, async move |env| ping(&env, to).await).await.is_ok()
}

#[test]
fn isolated_zone_stays_connected_inside_and_covers_later_hosts() {
    sim().run(async |sim| {
        sim.host_in("east", "a", server);
        let isolation = sim.isolate(zone("east"));
        sim.host_in("east", "b", server);
        sim.host_in("west", "c", server);
        assert!(reaches(sim, "a", "b").await && reaches(sim, "d", "c").await);
        assert!(!reaches(sim, "b", "c").await && !reaches(sim, "d", "a").await);
        isolation.end();
        assert!(reaches(sim, "b", "c").await && reaches(sim, "d", "a").await);
        Ok(())
    });
}

#[test]
fn network_faults() {
    let run = sim().run(async |sim| {
        ["a", "b", "c", "d", "idle"].into_iter().for_each(|name| sim.host(name, server));
        sim.partition("test", "a");
        sim.partition_one_way("b", "test");
        sim.packet_loss("test", "c", 1.0);
        sim.latency("test", "d", Duration::from_millis(500));
        sim.partition("idle", ["a", "b"]).end();
        for host in ["a", "b", "c", "d"] {
            let start = sim.elapsed();
            sim.note(host, ping(&sim.env(), host).await.map(|_| (sim.elapsed() - start).as_secs()));
        }
        assert!(reaches(sim, "a", "b").await);
        Ok(())
    });
    insta::assert_snapshot!(run, @r"
    partition between test and a
    one-way partition from b to test
    100% packet loss between test and c
    500ms latency between test and d
    partition between idle and a, b (no effect)
    end of partition between idle and a, b
    a: Err(deadline has elapsed)
    b: Err(deadline has elapsed)
    c: Err(deadline has elapsed)
    d: Ok(2)
    ");
}

#[test]
fn clock_skew_shifts_one_host() {
    sim().run(async |sim| {
        let lag = async |host| -> Result<u64> {
            Ok(sim.client(host, async |_| Ok(SystemTime::now())).await?.elapsed()?.as_secs())
        };
        assert_eq!(lag("a").await?, 0);
        let skew = sim.clock_skew("a", -30);
        assert_eq!((lag("a").await?, lag("b").await?), (30, 0));
        skew.end();
        assert_eq!(lag("a").await?, 0);
        Ok(())
    });
}

#[test]
fn disk_faults_reach_etcd() {
    let run = sim().etcd(Etcd::members(1)).run(async |sim| {
        let (start, slow) = (sim.elapsed(), sim.slow_disk("etcd", secs(2)));
        sim.etcd().put("kept", "yes").await?;
        assert!(sim.elapsed() - start >= secs(2));
        slow.end();
        for fault in [Sim::full_disk, Sim::failing_disk] {
            fault(sim, "etcd");
            assert!(sim.etcd().put("key", "value").await.is_err());
            sim.heal();
            assert_eq!(sim.etcd().get("kept").await?.as_deref(), Some("yes"));
        }
        Ok(())
    });
    assert_eq!(run.to_string().matches("etcd on etcd-1 exited: ").count(), 2);
}

#[test]
fn heal_ends_every_fault_but_does_not_rerun_a_finished_host() {
    let run = sim().run(async |sim| {
        let hosts = ["a", "b", "c", "d"];
        hosts.into_iter().for_each(|name| sim.host(name, server));
        sim.host("job", async |env: Env| {
            assert_eq!(env.identity().incarnation, 0);
            Ok(())
        });
        let client = sim.client("a", async |_| std::future::pending::<Result>().await);
        sleep(secs(1)).await;
        sim.kill("a");
        sim.pause("b");
        sim.power_off("c");
        sim.isolate("d");
        assert_eq!(client.await.unwrap_err().message(), "the client on a was killed");
        sim.heal();
        for host in hosts {
            ping(&sim.env(), host).await?;
        }
        sim.heal();
        Ok(())
    });
    assert!(run.to_string().ends_with("heal all faults\nheal all faults (no effect)\n"));
}

#[test]
fn pause_freezes_spawned_tasks_without_delaying_other_timers() {
    sim().sweep(0..3, async |sim| {
        let ticks = Rc::new(Cell::new(0));
        let shared = ticks.clone();
        sim.host("a", async move |_| {
            for task in [(); 4].map(|()| tokio::spawn(sleep(secs(2)))) {
                task.await?;
                shared.set(shared.get() + 1);
            }
            Ok(())
        });
        sleep(secs(1)).await;
        sim.pause("a");
        let timers = async move |_| {
            for delay in (1..80).map(Duration::from_millis) {
                let start = sim.elapsed();
                tokio::spawn(sleep(delay)).await?;
                assert_eq!(sim.elapsed() - start, delay);
            }
            Ok(())
        };
        sim.client("b", timers).await?;
        assert_eq!(ticks.get(), 0);
        sim.resume("a");
        sleep(secs(1)).await;
        assert_eq!(ticks.get(), 4);
        Ok(())
    });
}

#[test]
fn chaos_stays_on_its_target_and_leaves_nothing_behind() {
    let runs = sim().sweep(0..8, async |sim| {
        ["a", "b", "safe"].into_iter().for_each(|name| sim.host(name, server));
        let (chaos, mut failures) = (sim.chaos(["a", "b"], Chaos::ANY), 0);
        for _ in 0..20 {
            sleep(secs(5)).await;
            failures += u32::from(ping(&sim.env(), "a").await.is_err());
            assert_eq!(ping(&sim.env(), "safe").await?, 0);
        }
        chaos.end();
        for host in ["a", "b"].repeat(3) {
            ping(&sim.env(), host).await?;
            sleep(secs(10)).await;
        }
        Ok(failures)
    });
    assert!(runs.iter().any(|run| run.value != runs[0].value));
    assert!(runs.iter().all(|run| run.to_string() == "chaos on a, b\nend of chaos on a, b\n"));
}

#[test]
fn failure_report_lists_each_kind_of_chaos() {
    for (kind, text) in [
        (Chaos::Kill, "kill etcd on etcd-1"),
        (Chaos::Pause, "pause etcd on"),
        (Chaos::PowerLoss, "power off etcd-1"),
        (Chaos::Partition, "isolation"),
        (Chaos::Latency, "latency"),
        (Chaos::PacketLoss, "packet loss"),
        (Chaos::ClockSkew, "clock skew"),
        (Chaos::SlowDisk, "disk delay"),
        (Chaos::PartialPartition, "partition"),
        (Chaos::DnsFailure, "DNS failure"),
        (Chaos::DuplicateDatagrams, "duplication"),
        (Chaos::ReorderDatagrams, "reordering"),
        (Chaos::Terminate, "terminate etcd on etcd-1"),
        (Chaos::FullDisk, "full disk"),
    ] {
        let failure = sim().etcd(Etcd::members(1)).time_limit(secs(11)).try_run(async |sim| {
            sim.chaos("etcd", &[kind]);
            std::future::pending::<Result>().await
        });
        assert!(failure.unwrap_err().to_string().contains(text), "{text}");
    }
}

#[test]
fn built_in_clients_cannot_bypass_the_faults_of_their_host() {
    sim().etcd(Etcd::members(1)).run(async |sim| {
        let works = async move |_| {
            Ok([
                sim.etcd().put("k", "v").await.is_ok(),
                sim.get("http://etcd:2379/version").await.is_ok(),
            ])
        };
        assert_eq!(sim.client("a", works).await?, [true; 2]);
        sim.isolate("a");
        assert_eq!(sim.client("a", works).await?, [false; 2]);
        sim.etcd().put("k", "v").await
    });
}
