//! Repeats a call until it succeeds.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The pause between two attempts.
pub const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// How long an engineer repeats a failing request, or waits for a machine, before the step fails.
pub const OPERATOR_PATIENCE: Duration = Duration::from_mins(10);
/// The limit of all actions of the staff, except for single `etcdctl` commands.
pub const RETRY_LIMIT: RetryLimit = RetryLimit::Time(OPERATOR_PATIENCE);

/// When to stop repeating a failing call.
#[derive(Clone, Copy, Debug)]
pub enum RetryLimit {
    /// After this many repetitions.
    Count(usize),
    /// At the first failure after this time.
    Time(Duration),
}

/// Repeats `call` until it succeeds or `limit` is reached.
///
/// # Errors
/// The last error, as text.
pub async fn retry<T, E, F>(limit: RetryLimit, mut call: impl FnMut() -> F) -> Result<T, String>
where
    E: Display,
    F: Future<Output = Result<T, E>>,
{
    let began = Instant::now();
    let mut repetitions = 0;
    loop {
        let error = match call().await {
            Ok(value) => return Ok(value),
            Err(error) => error.to_string(),
        };
        match limit {
            RetryLimit::Count(max) if repetitions >= max => return Err(error),
            RetryLimit::Time(max) if began.elapsed() > max => return Err(given_up(max, error)),
            _ => {}
        }
        sleep(RETRY_PAUSE).await;
        repetitions += 1;
    }
}

/// Describes an error that has lasted for `time`.
pub fn given_up(time: Duration, error: impl Display) -> String {
    format!("{error} (given up after {} min)", time.as_secs() / 60)
}

/// Sleeps, but not until the next tick of the timers if the time is zero.
pub(crate) async fn wait(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}
