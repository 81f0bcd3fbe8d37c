//! The time limit of a connection attempt.

use std::io;
use std::time::Duration;

/// Waits for `connecting` for at most `limit`.
///
/// # Errors
/// That of `connecting`, or [`io::ErrorKind::TimedOut`] with the message of Go's dialer.
pub async fn dial<T>(
    limit: Duration,
    connecting: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, "dial: i/o timeout");
    tokio::time::timeout(limit, connecting).await.map_err(timed_out)?
}
