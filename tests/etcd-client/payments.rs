use std::sync::{Arc, Mutex};
use std::time::Duration;

use anatomy_cluster::{Chaos, sim};
use axum::{Router, routing::post};
use tokio::{net::TcpListener, time::sleep};

async fn bank(ledger: Arc<Mutex<Vec<String>>>) -> std::io::Result<()> {
    let charge = async move |order: String| ledger.lock().unwrap().push(order);
    let app = Router::new().route("/charge", post(charge));
    axum::serve(TcpListener::bind("0.0.0.0:80").await?, app).await
}

async fn pay(order: &'static str) -> reqwest::Result<()> {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(2)).build()?;
    while let Err(error) = client.post("http://bank/charge").body(order).send().await {
        tracing::warn!(%error, "retrying");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

#[test]
#[should_panic = "charged twice"]
fn order_is_charged_once() {
    sim().search(async |sim| {
        let ledger = Arc::new(Mutex::new(Vec::new()));
        let shared = ledger.clone();
        sim.host("bank", async move |_| Ok(bank(shared.clone()).await?));
        sim.chaos("bank", Chaos::ANY);
        sim.client("shop", async |_| Ok(pay("order-1").await?)).await?;
        assert!(ledger.lock().unwrap().len() == 1, "the order was charged twice");
        Ok(())
    });
}
