//! The client of an outside system: a cloud that runs servers.

use std::io;

/// Sends a request with a method and a path to the cloud, and returns the status and the body of the answer.
pub trait Cloud: Clone + Send + Sync + 'static {
    /// Sends the request.
    fn call(
        &self,
        method: &str,
        path: &str,
    ) -> impl Future<Output = io::Result<(u16, String)>> + Send;
}

/// Returns the body of an answer. An object that is missing or exists already is no error.
pub(crate) async fn expect(cloud: &impl Cloud, method: &str, path: &str) -> io::Result<String> {
    match cloud.call(method, path).await? {
        (200..300 | 404 | 409, body) => Ok(body),
        (status, _) => Err(io::Error::other(format!("{method} {path}: status {status}"))),
    }
}
