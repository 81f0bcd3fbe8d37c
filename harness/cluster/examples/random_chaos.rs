//! Runs one test with ten seeds: etcd keeps every acknowledged write under random faults.
//!
//! ```sh
//! cargo run -p anatomy-cluster --example random_chaos
//! ```

use std::time::Duration;

use anatomy_cluster::{Chaos, Etcd, sim};
use tokio::time::{Instant, sleep};

fn main() {
    let runs = sim().etcd(Etcd::members(3)).sweep(0..10, async |sim| {
        sim.chaos("etcd", &[Chaos::PowerLoss, Chaos::Partition]);
        let mut acknowledged = Vec::new();
        let start = Instant::now();
        for number in (0..).take_while(|_| start.elapsed() < Duration::from_secs(30)) {
            let key = format!("key-{number}");
            // A failed write may or may not have taken effect, so only the others are checked.
            if sim.etcd().put(&key, "value").await.is_ok() {
                acknowledged.push(key);
            }
            sleep(Duration::from_millis(200)).await;
        }

        sim.heal();
        for key in &acknowledged {
            let read = async || sim.etcd().get(key).await;
            let value = sim.eventually(Duration::from_secs(60), read).await?;
            assert!(value.is_some(), "{key} was acknowledged, but is lost");
        }
        Ok(acknowledged.len())
    });
    for run in runs {
        println!("seed {}: {} writes acknowledged in 30 s, and none lost", run.seed, run.value);
    }
}
