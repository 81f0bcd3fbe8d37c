//! One Service without pods breaks every route of linkerd 0.9.1 (linkerd#1219).
//!
//! Kubernetes 1.7 lists the empty Endpoints with `"subsets": null`, which linkerd cannot parse. A
//! proxy reads that list only at its first request, so the bug stays hidden until the next restart.

use std::time::Duration;

use anatomy_cluster::{Env, Result, Sim, listen, sim};
use axum::http::StatusCode;
use axum::{Router, routing::get};
use tokio::time::sleep;

async fn hello(env: Env) -> Result {
    let app = Router::new().route("/", get("hello"));
    Ok(axum::serve(listen(&env, 80).await?, app).await?)
}

/// Returns the ledger's status after the restart.
async fn restart_mesh_beside_an_empty_service(sim: Sim) -> Result<StatusCode> {
    let ledger = async || sim.mesh().get("ledger", "/").await.map(|response| response.status());
    sim.deploy("ledger", 2, hello).await?;
    sim.note("ledger", ledger().await?);

    sim.deploy("savings", 0, hello).await?;
    sim.note("ledger", ledger().await?);

    sim.restart("mesh");
    sleep(Duration::from_secs(1)).await;
    let status = ledger().await?;
    sim.note("ledger", status);
    let error = sim.events().into_iter().find(|event| event.kind == "mesh.namer.failed");
    sim.note("linkerd error", error.map(|event| event.message));

    sim.kubectl().delete("services/savings").await?;
    sleep(Duration::from_secs(10)).await;
    sim.note("ledger", ledger().await?);
    Ok(status)
}

#[test]
fn linkerd_0_9_1_loses_all_routes() {
    let run =
        sim().kubernetes("1.7").nodes(1).mesh("0.9.1").run(restart_mesh_beside_an_empty_service);
    insta::assert_snapshot!(run, @r#"
    deploy ledger:v1, replicas=2
    ledger: 200
    deploy savings:v1, replicas=0
    ledger: 200
    restart mesh
    ledger: 502
    linkerd error: Some("k8s failed to list endpoints of default, attempt 1: java.lang.NullPointerException: subsets of endpoints savings")
    delete services/savings
    ledger: 200
    "#);
}

#[test]
fn linkerd_1_0_0_fixes_it() {
    let run =
        sim().kubernetes("1.7").nodes(1).mesh("1.0.0").run(restart_mesh_beside_an_empty_service);
    assert_eq!(run.value, 200);
}

#[test]
fn kubernetes_1_5_hides_it_by_writing_an_empty_list() {
    let run =
        sim().kubernetes("1.5").nodes(1).mesh("0.9.1").run(restart_mesh_beside_an_empty_service);
    assert_eq!(run.value, 200);
}
