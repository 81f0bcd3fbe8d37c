//! Bugs that no single fault exposes.

use std::future::pending;

use anatomy_cluster::{Result, Sim};
use tokio::time::sleep;

use super::Version::{self, Faulty, Fixed};
use super::{count, minute_of_chaos, store};
use crate::lines::{call, retry, serve};
use crate::secs;

pub async fn recovery_clears_its_journal_first(sim: Sim, version: Version) -> Result {
    let facts = store(sim, "db");
    sim.host("bank", async move |_| {
        let mut next: u32 = retry("db", "done?").await.parse()?;
        if retry("db", "intent?").await.parse::<u32>()? > next {
            let steps = if version == Fixed { ["credit", "done"] } else { ["done", "credit"] };
            for step in steps {
                retry("db", &format!("{step} {next}")).await;
            }
            next += 1;
        }
        for id in next..10 {
            for step in ["intent", "credit", "done"] {
                retry("db", &format!("{step} {id}")).await;
            }
            sleep(secs(5)).await;
        }
        pending().await
    });
    minute_of_chaos(sim, "bank").await;
    assert!(count(&facts, "credit") >= count(&facts, "done"));
    Ok(())
}

/// The client library tries twice, with a long back-off. The application retries above it.
pub async fn outer_retry_changes_the_key(sim: Sim, version: Version) -> Result {
    async fn charge(request: String) -> std::io::Result<String> {
        match call("payments", &request).await {
            Err(_) => sleep(secs(25)).await,
            response => return response,
        }
        retry("payments", "health?").await;
        call("payments", &request).await
    }
    let charges = store(sim, "payments");
    sim.host("shop", async move |_| {
        for order in 0..10 {
            let mut key = 0;
            while charge(format!("charge {order} {key}")).await.is_err() {
                key += u32::from(version == Faulty);
            }
            sleep(secs(5)).await;
        }
        pending().await
    });
    minute_of_chaos(sim, "payments").await;
    assert!((0..10).all(|order| count(&charges, &format!("charge {order}")) <= 1));
    Ok(())
}

/// The primary keeps its data in memory, and acknowledges a write if replication takes too long.
pub async fn failover_to_a_lagging_backup(sim: Sim, version: Version) -> Result {
    let facts = store(sim, "backup");
    sim.host("primary", async move |_| {
        serve(async move |write| {
            if call("backup", &write).await.is_err() {
                let replication = tokio::spawn(async move { retry("backup", &write).await });
                if version == Fixed {
                    _ = replication.await;
                }
            }
            "ok".to_owned()
        })
        .await
    });
    let app = sim.client("app", async |_| {
        for id in 0..10 {
            retry("primary", &format!("write {id}")).await;
            sleep(secs(5)).await;
        }
        Ok(())
    });
    minute_of_chaos(sim, ["primary", "backup"]).await;
    app.await?;
    assert_eq!(count(&facts, "write"), 10);
    Ok(())
}
