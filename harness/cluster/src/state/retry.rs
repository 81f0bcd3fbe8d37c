//! Repeats a check until it succeeds.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::report::report;
use crate::model::error::{Error, Result};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// See [`Sim::eventually`](crate::Sim::eventually).
pub(crate) async fn eventually<T>(
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let mut last_error = Error::from("the check did not return");
    // The attempts that may have taken effect, including one that is still under way.
    let mut unknown = 0;
    let attempts = async {
        loop {
            unknown += 1;
            match check().await {
                Ok(value) => return value,
                Err(error) => last_error = error,
            }
            unknown -= usize::from(last_error.had_no_effect());
            sleep(RETRY_INTERVAL).await;
        }
    };
    timeout(limit, attempts).await.map_err(|_| {
        report().on_timeout();
        let error = last_error.context(format!("still failing after {limit:?}"));
        if unknown > 0 { error.with_unknown_effect() } else { error }
    })
}
