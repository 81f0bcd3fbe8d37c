//! Logs the writes of real programs to the API, from the bytes that pass the load balancer.
//!
//! The connections have HTTP/1.1, and a client sends a request only after the answer to its last one. So the first
//! line after an answer has begun is that of a request.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use harness_scenario::Scenario;
use harness_scenario::manifests::Manifests;
use harness_scenario::outcome::event_kind::PROGRAM_WROTE;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The bytes of a request within which its first line must end.
const LINE_MAX: usize = 2048;
/// The resources that controllers write all the time, without an effect on the application.
const ROUTINE: [&str; 2] = ["leases", "events"];

/// The connection of a program.
pub(crate) struct Tap<S> {
    stream: S,
    program: String,
    scenario: Arc<Scenario>,
    /// The beginning of the request that has no answer yet.
    request: Vec<u8>,
}

impl<S> Tap<S> {
    pub fn new(stream: S, program: String, scenario: Arc<Scenario>) -> Self {
        Tap { stream, program, scenario, request: Vec::new() }
    }

    fn log(&self, request: &[u8]) -> Option<()> {
        let request = String::from_utf8_lossy(request);
        let (method, rest) = request.split_once(' ')?;
        let (verb, object) = describe(&self.scenario.manifests, method, rest.split_once(' ')?.0)?;
        let (program, write) = (&self.program, format!("{} {verb} {object}", self.program));
        tracing::info!(kind = PROGRAM_WROTE, program, method, object, write, "{verb} {object}");
        Some(())
    }
}

/// Returns the verb and the object of a request that changes an object.
fn describe(manifests: &Manifests, method: &str, target: &str) -> Option<(&'static str, String)> {
    let verb = match method {
        "POST" => "creates",
        "PUT" => "updates",
        "PATCH" => "patches",
        "DELETE" => "deletes",
        _ => return None,
    };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    let (["api", _, rest @ ..] | ["apis", _, _, rest @ ..]) = &parts[..] else { return None };
    let rest = match rest {
        ["namespaces", _, inner @ ..] if !inner.is_empty() => inner,
        _ => rest,
    };
    let plural = rest.first().filter(|it| !ROUTINE.contains(it) && !query.contains("dryRun="))?;
    let kind = manifests.resource(plural).map_or((*plural).to_owned(), |it| it.kind.to_lowercase());
    match rest[1..] {
        _ if plural.ends_with("reviews") => None,
        [] if method == "POST" => Some((verb, format!("a new {kind}"))),
        [] => Some((verb, (*plural).to_owned())),
        [name] => Some((verb, format!("{kind}/{name}"))),
        [name, "scale"] => Some(("scales", format!("{kind}/{name}"))),
        [name, "eviction"] => Some(("evicts", format!("{kind}/{name}"))),
        _ => None,
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tap<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        let room = LINE_MAX - self.request.len();
        self.request.extend(buf.filled()[before..].iter().take(room));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tap<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let request = std::mem::take(&mut self.request);
        if buf.starts_with(b"HTTP/1.1 2") {
            self.log(&request);
        }
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_that_change_an_object_are_described() {
        for (method, target, expected) in [
            ("DELETE", "/api/v1/namespaces/a/services/b?x=1", "deletes service/b"),
            ("DELETE", "/api/v1/namespaces/a", "deletes namespace/a"),
            ("PUT", "/apis/apps/v1/namespaces/a/deployments/b/scale", "scales deployment/b"),
            ("POST", "/api/v1/namespaces/a/secrets", "creates a new secret"),
            ("GET", "/api/v1/nodes/a", ""),
            ("PATCH", "/api/v1/nodes/a?dryRun=All", ""),
            ("PATCH", "/api/v1/nodes/a/status", ""),
            ("PUT", "/apis/coordination.k8s.io/v1/namespaces/a/leases/b", ""),
            ("POST", "/api", ""),
        ] {
            let found = describe(&Manifests::default(), method, target);
            assert_eq!(found.map_or(String::new(), |(verb, it)| format!("{verb} {it}")), expected);
        }
    }
}
