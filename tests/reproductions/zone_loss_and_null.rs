//! A zone loss that nine etcd members survive still causes an outage, because it restarts a proxy.
//!
//! The new proxy meets the `null` of an empty Service (`endpoints_null.rs`). This needs no deploy, no race and no responder.

use std::time::Duration;

use anatomy_cluster::{Builder, Chaos, Env, Etcd, Result, Sim, listen, sim, zone};
use axum::{Router, routing::get};
use tokio::time::{sleep, timeout};

const REQUESTS: usize = 30;

fn cluster(linkerd: &str) -> Builder {
    sim().etcd(Etcd::members(9).zones(3)).kubernetes("1.7").nodes(3).mesh(linkerd)
}

async fn hello(env: Env) -> Result {
    let app = Router::new().route("/", get("hello"));
    Ok(axum::serve(listen(&env, 80).await?, app).await?)
}

async fn served(sim: Sim) -> usize {
    let mut count = 0;
    for _ in 0..REQUESTS {
        let response = timeout(Duration::from_secs(1), sim.mesh().get("ledger", "/")).await;
        count += usize::from(matches!(response, Ok(Ok(response)) if response.status() == 200));
    }
    count
}

/// Every proxy reads its routes before a Service becomes empty.
async fn start_bank(sim: Sim) -> Result {
    sim.deploy("ledger", 3, hello).await?;
    served(sim).await;
    sim.deploy("savings", 0, hello).await
}

async fn lose_a_zone(sim: Sim) -> Result<usize> {
    start_bank(sim).await?;
    sim.note("served", served(sim).await);
    sim.power_off(zone("b"));
    // A proxy whose apiserver was in that zone notices after five minutes.
    sleep(Duration::from_secs(330)).await;
    sim.note("etcd", sim.etcd().put("balance", "100").await);
    sim.note("served", served(sim).await);
    sim.power_on(zone("b"));
    sleep(Duration::from_secs(90)).await;
    let count = served(sim).await;
    sim.note("served", count);
    Ok(count)
}

#[test]
fn outage_begins_when_the_zone_returns() {
    insta::assert_snapshot!(cluster("0.9.1").run(lose_a_zone), @r"
    deploy ledger:v1, replicas=3
    deploy savings:v1, replicas=0
    served: 30
    power off zone b
    etcd: Ok(())
    served: 30
    power on zone b
    served: 19
    ");
}

#[test]
fn linkerd_1_0_0_fixes_it() {
    assert_eq!(cluster("1.0.0").run(lose_a_zone).value, REQUESTS);
}

#[test]
#[ignore = "slow"]
fn search_finds_the_combination() {
    let search = cluster("0.9.1").budget(60).try_search(async |sim| {
        start_bank(sim).await?;
        sim.chaos(["etcd", "kube-apiserver", "mesh"], &[Chaos::PowerLoss]);
        served(sim).await;
        sim.heal();
        sleep(Duration::from_secs(90)).await;
        assert!(served(sim).await == REQUESTS, "requests still fail");
        Ok(())
    });
    let failure = search.unwrap_err();
    assert!(failure.message.contains("requests still fail"), "{failure}");
    assert!(failure.schedule().to_string().starts_with("power off mesh"), "{failure}");
}
