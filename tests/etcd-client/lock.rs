//! The unchanged `etcd-client` crate against a simulated cluster.

use std::time::Duration;

use anatomy_cluster::{Etcd, Result, Sim, sim};
use etcd_client::{Client, LockOptions};
use tokio::time::{sleep, timeout};

/// Waits for the lock, and returns the client and the lease that holds it.
async fn lock(sim: Sim) -> Result<(Client, i64)> {
    let mut etcd = Client::connect(sim.etcd().urls(), None).await?;
    let lease = etcd.lease_grant(15, None).await?.id();
    etcd.lock("leader", Some(LockOptions::new().with_lease(lease))).await?;
    Ok((etcd, lease))
}

#[test]
fn paused_holder_loses_its_lock() {
    sim().etcd(Etcd::members(3)).sweep(0..5, async |sim| {
        sim.host("holder", async move |_| {
            let (mut etcd, lease) = lock(sim).await?;
            let (mut keeper, _responses) = etcd.lease_keep_alive(lease).await?;
            loop {
                keeper.keep_alive().await?;
                sleep(Duration::from_secs(5)).await;
            }
        });
        sleep(Duration::from_secs(30)).await;
        assert!(timeout(Duration::from_secs(5), lock(sim)).await.is_err());

        sim.pause("holder");
        sleep(Duration::from_secs(20)).await;
        timeout(Duration::from_secs(5), lock(sim)).await??;
        Ok(())
    });
}
