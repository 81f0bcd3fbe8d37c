//! Repeats a check until it succeeds.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::disturbance::disturbance;
use super::report::report;
use super::world;
use crate::model::error::{Error, Result};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// A pause is at least this part of the time for which the check has failed. A service that stays broken would
/// otherwise make its runs the most expensive ones.
const BACK_OFF: u32 = 16;

/// See [`Sim::eventually`](crate::Sim::eventually).
pub(crate) async fn eventually<T>(
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let mut last_error = Error::from("the check did not return");
    // The attempts that may have taken effect, including one that is still under way.
    let mut unknown = 0;
    let began = world().now();
    let attempts = async {
        loop {
            unknown += 1;
            match check().await {
                Ok(value) => return value,
                Err(error) => last_error = error,
            }
            unknown -= usize::from(last_error.had_no_effect());
            pause(began, limit).await;
        }
    };
    let result = {
        let mut attempts = pin!(attempts);
        timeout(limit, &mut attempts).await.inspect_err(|_| report().on_timeout())
    };
    result.map_err(|_| {
        let error = last_error.context(format!("still failing after {limit:?}"));
        if unknown > 0 { error.with_unknown_effect() } else { error }
    })
}

/// The end of a fault of chaos ends a long pause, and the last attempt starts shortly before the limit.
async fn pause(began: Duration, limit: Duration) {
    let (now, mut faults) = (world().now(), disturbance().subscribe());
    let (ended, calm) = {
        let faults = faults.borrow();
        (faults.ended, faults.last_end)
    };
    let left = began.saturating_add(limit).saturating_sub(now + RETRY_INTERVAL);
    let pause = ((now - began.max(calm)) / BACK_OFF).min(left);
    sleep(RETRY_INTERVAL).await;
    if pause > RETRY_INTERVAL {
        _ = timeout(pause - RETRY_INTERVAL, faults.wait_for(|it| it.ended > ended)).await;
    }
}
