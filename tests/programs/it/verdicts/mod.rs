//! Tests that once had a wrong verdict: a pass in spite of a bug, or a failure without one.

mod database;
mod disks;
mod files;
mod programs;
mod warm;
mod workloads;

use anatomy_cluster::{Failure, Result, Search, Sim};
use axum::Router;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::{assert_contains, secs};

async fn serve(app: Router) -> Result {
    Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, app).await?)
}

/// The `main` of a real process that serves HTTP.
#[tokio::main(flavor = "current_thread")]
async fn serve_process(app: Router) {
    serve(app).await.unwrap();
}

async fn get(sim: Sim, path: &str) -> Result<String> {
    let response = timeout(secs(5), sim.get(&format!("http://app/{path}"))).await??;
    if response.status().is_success() {
        Ok(response.into_body())
    } else {
        Err(response.status().into())
    }
}

/// Repeats the request until it succeeds.
async fn fetch(sim: Sim, path: &str) -> Result<String> {
    sim.eventually(secs(200), async || get(sim, path).await).await
}

#[track_caller]
fn assert_fails(result: Result<Search, Failure>, symptom: &str) {
    match result {
        Ok(summary) => panic!("the search has passed: {summary}"),
        Err(failure) => assert_contains(failure.message, symptom),
    }
}
