//! The settings of the simulated servers, their graceful stops, and etcd's backups.

use anatomy_cluster::etcd::proto::WatchCreateRequest;
use anatomy_cluster::{Env, Etcd, Result, Sim, etcd, listen, sim};
use tokio::time::{sleep, timeout};

use crate::{millis, secs, server};

#[test]
fn election_timeout_decides_how_soon_a_leader_is_replaced() {
    for timeout in [millis(500), secs(5), secs(50)] {
        sim().etcd(Etcd::members(3).election_timeout(timeout)).run(async |sim| {
            sim.kill(sim.etcd().leader().await?);
            let began = sim.elapsed();
            sim.etcd().leader().await?;
            let waited = sim.elapsed() - began;
            assert!(timeout * 4 / 5 < waited && waited < timeout * 2 + secs(1), "{waited:?}");
            Ok(())
        });
    }
}

#[test]
fn member_that_returns_disturbs_the_leader_only_without_pre_vote() {
    let elections = |pre_vote| {
        let run = sim().etcd(Etcd::members(3).pre_vote(pre_vote)).run(async |sim| {
            let leader = sim.hosts(sim.etcd().leader().await?);
            let isolation = sim.isolate(if leader == ["etcd-1"] { "etcd-2" } else { "etcd-1" });
            sleep(secs(10)).await;
            isolation.end();
            sleep(secs(20)).await;
            Ok(sim.events().iter().filter(|event| event.kind == "etcd.leader").count())
        });
        run.value
    };
    assert!(elections(true) < elections(false));
}

#[test]
fn terminated_etcd_drains_its_clients_as_its_release_does() {
    for (version, seconds) in [("3.1.8", 0), ("3.2.9", 7), ("3.4", 0)] {
        sim().etcd(Etcd::members(1).version(version)).run(async |sim| {
            let client = etcd::client(&sim.env());
            let _watch = client.watch(WatchCreateRequest::default()).await?;
            let began = sim.elapsed();
            sim.terminate("etcd", secs(30)).await;
            assert_eq!((sim.elapsed() - began).as_secs(), seconds, "{version}");
            assert!(sim.events().iter().any(|event| event.kind == "etcd.stopped"));
            sim.restart("etcd");
            sim.etcd().put("key", "value").await
        });
    }
}

#[test]
fn terminated_apiserver_finishes_its_requests_and_waits_for_its_watches_only_in_new_releases() {
    for (version, is_graceful) in [("1.7", false), ("1.35", true)] {
        sim().kubernetes(version).nodes(0).run(async |sim| {
            let (url, began) =
                ("http://control-plane:6443/api/v1/namespaces/default", sim.elapsed());
            sim.latency("control-plane", "etcd", millis(100));
            let stop = async {
                sleep(millis(50)).await;
                let stopped = sim.terminate("kube-apiserver", secs(90));
                sleep(millis(5)).await;
                assert!(sim.get(url).await.is_err());
                stopped.await;
            };
            let (response, ()) = tokio::join!(sim.get(url), stop);
            assert_eq!(response.is_ok(), is_graceful, "{version}");
            assert_eq!((sim.elapsed() - began).as_secs(), if is_graceful { 60 } else { 0 });
            Ok(())
        });
    }
}

#[test]
fn cluster_outlives_one_of_its_apiservers() {
    for version in ["1.7", "1.35"] {
        sim().kubernetes(version).nodes(1).apiservers(2).run(async |sim| {
            assert_eq!(sim.hosts("kube-apiserver"), ["apiserver-1", "apiserver-2"]);
            sim.kill("apiserver-1");
            sleep(secs(15)).await;
            sim.deploy("shop", 1, server).await?;
            sim.kill("apiserver-2");
            assert!(sim.get("http://control-plane:6443/version").await.is_err());
            Ok(())
        });
    }
}

#[test]
fn retry_budget_decides_how_often_the_mesh_tries_a_dead_pod() {
    async fn closed(_: Env) -> Result {
        std::future::pending().await
    }
    let time_to_fail = |min_per_second| {
        let mesh = sim().kubernetes("1.7").nodes(1).mesh("0.9.1");
        let run = mesh.retry_budget(min_per_second, 0.0, secs(10)).run(async |sim| {
            sim.deploy("shop", 1, closed).await?;
            assert_eq!(sim.mesh().get("shop", "/").await?.status(), 502);
            Ok(sim.elapsed())
        });
        run.value
    };
    assert!(time_to_fail(0) < time_to_fail(10));
}

#[test]
fn restored_cluster_has_the_keys_of_the_backup_also_after_a_restart() {
    for version in ["3.2.9", "3.4"] {
        sim().etcd(Etcd::members(3).version(version)).run(async |sim| {
            sim.etcd().put("key", "old").await?;
            let backup = sim.etcd().backup().await?;
            sim.etcd().add_member().await?;
            for _ in 0..2 {
                sim.etcd().put("key", "new").await?;
                sim.etcd().restore(&backup).await?;
                assert_eq!(sim.etcd().get("key").await?.as_deref(), Some("old"));
            }
            sim.etcd().put("key", "newer").await?;
            sim.power_off("etcd");
            assert!(sim.etcd().restore(&backup).await.is_err());
            sim.power_on("etcd");
            assert_eq!(sim.etcd().get("key").await?.as_deref(), Some("newer"));
            Ok(())
        });
    }
}

/// kubernetes#107457
#[test]
fn watchers_stay_stale_after_a_restore_until_they_restart() {
    async fn hello(env: Env) -> Result {
        Ok(axum::serve(listen(&env, 80).await?, axum::Router::new()).await?)
    }
    let rolls_out = async |sim: Sim, name| {
        matches!(timeout(secs(30), sim.deploy(name, 1, hello)).await, Ok(Ok(())))
    };
    sim().kubernetes("1.35").nodes(1).run(async |sim| {
        let backup = sim.etcd().backup().await?;
        for _ in 0..100 {
            sim.etcd().put("busy", "day").await?;
        }
        assert!(rolls_out(sim, "before").await);
        sim.etcd().restore(&backup).await?;
        sleep(secs(10)).await;
        assert!(!rolls_out(sim, "stale").await);
        sim.restart(["control-plane", "kubelet"]);
        sleep(secs(10)).await;
        assert!(rolls_out(sim, "fresh").await);
        Ok(())
    });
}
