use std::{future::pending, time::Duration};

use anatomy_cluster::{Env, Result, sim};
use axum::{Router, routing::get};
use futures_util::future::join_all;
use tokio::{net::TcpListener, time::sleep};

const MANIFESTS: &str = include_str!("web.yaml");
const SECOND: Duration = Duration::from_secs(1);

async fn serve(shutdown: impl Future<Output = ()> + Send + 'static) -> Result {
    let app = Router::new().route("/", get(async || sleep(SECOND).await));
    let listener = TcpListener::bind("0.0.0.0:8080").await?;
    Ok(axum::serve(listener, app).with_graceful_shutdown(shutdown).await?)
}

async fn drain(env: Env) {
    env.terminated().await; // In production, wait for SIGTERM.
    sleep(2 * SECOND).await; // The Service needs a moment to stop sending requests.
}

fn lost_requests(main: impl AsyncFn(Env) -> Result + Copy + Sync + 'static) -> usize {
    let run = sim().nodes(2).run(async |sim| {
        sim.image("web", main);
        sim.kubectl().apply(MANIFESTS).await?;
        sim.eventually(60 * SECOND, async || sim.get("http://web/").await).await?;
        sim.kubectl().apply(&MANIFESTS.replace("web:v1", "web:v2")).await?;
        let requests = (0..200).map(async |n| {
            sleep(n * SECOND / 10).await;
            sim.get("http://web/").await
        });
        Ok(join_all(requests).await.iter().filter(|response| response.is_err()).count())
    });
    run.value
}

#[test]
fn rolling_update_loses_requests_unless_the_pods_drain() {
    assert!(lost_requests(async |_| serve(pending()).await) > 0);
    assert_eq!(lost_requests(async |env| serve(drain(env)).await), 0);
}
