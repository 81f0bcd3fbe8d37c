//! Together, the gRPC bug and the null Endpoints turn a routine deploy into a total outage.
//!
//! The gRPC bug freezes the Endpoints, so a deploy takes one service down. The on-call engineer reacts
//! by restarting the apiserver and the mesh, and the new proxy fails on the null.

use std::time::Duration;

use anatomy_cluster::{Env, Etcd, Result, Run, Sim, listen, sim};
use axum::{Router, routing::get};
use tokio::time::{sleep, timeout};

async fn hello(env: Env) -> Result {
    let app = Router::new().route("/", get("hello"));
    Ok(axum::serve(listen(&env, 80).await?, app).await?)
}

/// Probes the services like a monitoring system, and returns those that are down.
async fn monitor(sim: Sim) -> Vec<&'static str> {
    let mut down = Vec::new();
    for service in ["ledger", "cards"] {
        match timeout(Duration::from_secs(5), sim.mesh().get(service, "/")).await {
            Ok(Ok(response)) if response.status().is_success() => {}
            _ => down.push(service),
        }
    }
    sim.note("down", &down);
    down
}

fn incident(grpc: &str, linkerd: &str) -> Run<Vec<&'static str>> {
    let etcd = Etcd::members(1).version("3.2.9").client(grpc);
    sim().etcd(etcd).kubernetes("1.7").nodes(1).mesh(linkerd).run(async |sim| {
        sim.deploy("ledger", 1, hello).await?;
        sim.deploy("cards", 1, hello).await?;
        monitor(sim).await;

        // Two latent conditions, neither of which has a symptom.
        sim.deploy("savings", 0, hello).await?;
        sim.restart_etcd_with_race("endpoints").await;
        monitor(sim).await;

        sim.deploy("ledger", 1, hello).await?;
        if !monitor(sim).await.is_empty() {
            sim.restart(["kube-apiserver", "mesh"]);
        }
        sleep(Duration::from_secs(15)).await;
        Ok(monitor(sim).await)
    })
}

#[test]
fn reaction_to_a_partial_outage_makes_it_total() {
    insta::assert_snapshot!(incident("grpc-1.0.4", "0.9.1"), @r#"
    deploy ledger:v1, replicas=1
    deploy cards:v1, replicas=1
    down: []
    deploy savings:v1, replicas=0
    restart etcd
    race in the apiserver's etcd client for endpoints
    down: []
    deploy ledger:v2, replicas=1
    down: ["ledger"]
    restart kube-apiserver, mesh
    down: ["ledger", "cards"]
    "#);
}

#[test]
fn with_the_grpc_fix_nobody_restarts_the_mesh() {
    let run = incident("grpc-1.0.5", "0.9.1");
    assert!(run.value.is_empty() && !run.to_string().contains("mesh"));
}

#[test]
fn with_the_linkerd_fix_the_restart_ends_the_outage() {
    let run = incident("grpc-1.0.4", "1.0.0");
    assert!(run.value.is_empty() && run.to_string().contains("mesh"));
}
