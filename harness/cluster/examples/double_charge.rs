//! Searches for the fault that breaks ordinary tokio code: a retry charges an order twice.
//!
//! ```sh
//! cargo run -p anatomy-cluster --example double_charge
//! ```

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

const PRICE: u32 = 5;

/// Adds each request's amount to the total. Requests have no ID, so it cannot recognise a retry.
async fn bank(total: &AtomicU32) -> Result {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if let Ok(amount) = stream.read_u32().await {
            total.fetch_add(amount, Ordering::Relaxed);
            // The client may be gone, which must not stop the bank.
            let _ = stream.write_u32(amount).await;
        }
    }
}

async fn charge(amount: u32) -> io::Result<u32> {
    let mut stream = TcpStream::connect("bank:7000").await?;
    stream.write_u32(amount).await?;
    stream.read_u32().await
}

async fn order_is_charged_once(sim: Sim) -> Result {
    let total = Arc::new(AtomicU32::new(0));
    let shared = total.clone();
    sim.host("bank", async move |_| bank(&shared).await);
    sim.chaos("bank", Chaos::ANY);

    let shop = sim.client("shop", async |_| {
        while !matches!(timeout(Duration::from_secs(2), charge(PRICE)).await, Ok(Ok(_))) {
            sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    });
    shop.await?;

    let total = total.load(Ordering::Relaxed);
    if total != PRICE {
        return Err(format!("the order costs {PRICE}, but the bank charged {total}").into());
    }
    Ok(())
}

fn main() {
    // A test would call `search`, which panics with the same report. Only a `#[test]` gets a
    // process for each run, so this program warns that it uses threads.
    let failure = sim().try_search(order_is_charged_once).expect_err("the retry is a bug");
    println!("{failure}");
}
