//! Bugs that need a fault at one particular request among many similar ones.

use std::collections::BTreeSet;
use std::future::pending;

use anatomy_cluster::{Result, Sim};
use tokio::time::sleep;

use super::Version::{self, Faulty, Fixed};
use super::process_faults::{minute_of_any_chaos, wait_until};
use super::{Shared, count, store};
use crate::lines::{retry, serve};
use crate::millis;

const REQUESTS: usize = 60;

/// The 45th record starts a new segment, which takes an extra request to the manifest. The faulty
/// writer sends that request after the record, so a crash in between leaves the segment unlisted.
pub async fn segment_listed_after_its_first_record(sim: Sim, version: Version) -> Result {
    const SEGMENT_SIZE: usize = 44;
    let facts = store(sim, "storage");
    facts.borrow_mut().insert("manifest 0".to_owned());
    sim.host("writer", async move |_| {
        let first: usize = retry("storage", "record?").await.parse()?;
        for number in first..REQUESTS {
            let starts_segment = number > 0 && number.is_multiple_of(SEGMENT_SIZE);
            let listing = format!("manifest {}", number / SEGMENT_SIZE);
            if starts_segment && version == Fixed {
                retry("storage", &listing).await;
            }
            retry("storage", &format!("record {number:02}")).await;
            if starts_segment && version == Faulty {
                retry("storage", &listing).await;
            }
            sleep(millis(800)).await;
        }
        pending().await
    });
    minute_of_any_chaos(sim, "writer").await;
    wait_until(sim, || count(&facts, "record") == REQUESTS).await?;
    let segments = REQUESTS.div_ceil(SEGMENT_SIZE);
    assert_eq!(count(&facts, "manifest"), segments, "a segment is missing from the manifest");
    Ok(())
}

/// A payment service's durable state. Orders arrive in ascending order, except for retries.
#[derive(Default)]
struct Ledger {
    charges: Vec<usize>,
    recent_orders: BTreeSet<usize>,
    /// All lower orders have been charged, and compaction has removed them from `recent_orders`.
    watermark: usize,
}

impl Ledger {
    const RECENT_ORDERS_MAX: usize = 55;

    fn charge(&mut self, order: usize, version: Version) {
        if order < self.watermark || !self.recent_orders.insert(order) {
            return;
        }
        self.charges.push(order);
        if self.recent_orders.len() == Self::RECENT_ORDERS_MAX {
            self.recent_orders.clear();
            self.watermark = if version == Fixed { order + 1 } else { order };
        }
    }
}

/// The 55th order compacts the deduplication table, which the traffic does not show. The faulty
/// watermark is off by one, so a retry of exactly that order is charged again.
pub async fn compaction_forgets_the_latest_key(sim: Sim, version: Version) -> Result {
    let ledger = Shared::<Ledger>::default();
    let shared = ledger.clone();
    sim.host("payments", async move |_| {
        let ledger = shared.clone();
        serve(async move |order| {
            ledger.borrow_mut().charge(order.parse().unwrap(), version);
            "ok".to_owned()
        })
        .await
    });
    let shop = sim.client("shop", async |_| {
        for order in 0..REQUESTS {
            retry("payments", &format!("{order:02}")).await;
            sleep(millis(800)).await;
        }
        Ok(())
    });
    minute_of_any_chaos(sim, "payments").await;
    shop.await?;
    assert_eq!(ledger.borrow().charges.len(), REQUESTS, "an order was charged twice");
    Ok(())
}
