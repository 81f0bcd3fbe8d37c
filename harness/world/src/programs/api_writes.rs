//! Logs the writes of real programs to the API, from the bytes that pass the load balancer.
//!
//! The connections have HTTP/1.1, and a client sends a request only after the answer to its last one. So the first
//! line after an answer has begun is that of a request.

use std::sync::Arc;

use harness_env::Lock;
use harness_scenario::Scenario;
use harness_scenario::manifests::Manifests;
use harness_scenario::outcome::event_kind::PROGRAM_WROTE;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_util::io::{InspectReader, InspectWriter};

use super::Programs;
use crate::record::telemetry;

/// The bytes of a request within which its first line must end.
const LINE_MAX: usize = 2048;
/// The resources that controllers write all the time, without an effect on the application.
const ROUTINE: [&str; 2] = ["leases", "events"];

/// Returns the connection of a program, which then logs each write that succeeds, and notes a lack of rights.
pub(crate) fn tap(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    program: String,
    (scenario, notes): (Arc<Scenario>, Option<Programs>),
) -> impl AsyncRead + AsyncWrite + Unpin {
    // The beginning of the request that has no response yet, and when it was sent.
    let open = Arc::new(Lock::new((Vec::<u8>::new(), None::<Instant>)));
    let request = open.clone();
    let stream = InspectReader::new(stream, move |bytes| {
        let (open, sent) = &mut *open.lock();
        sent.get_or_insert_with(Instant::now);
        let room = LINE_MAX - open.len();
        open.extend(bytes.iter().take(room));
    });
    InspectWriter::new(stream, move |answer| {
        let (request, sent) = std::mem::take(&mut *request.lock());
        if let Some(notes) = notes.as_ref().filter(|_| answer.starts_with(b"HTTP/1.1 403")) {
            notes.note(format!(
                "the API denied requests from {program}; check its service account's roles"
            ));
        }
        if answer.starts_with(b"HTTP/1.1 2")
            && let Some((method, rest)) = String::from_utf8_lossy(&request).split_once(' ')
            && let Some((target, _)) = rest.split_once(' ')
            && let Some((verb, object)) = describe(&scenario.manifests, method, target)
        {
            let seconds = sent.map_or(0.0, |at| at.elapsed().as_secs_f64());
            telemetry::program_wrote(&program, target, seconds, format!("{verb} {object}"));
            let write = format!("{program} {verb} {object}");
            tracing::info!(kind = PROGRAM_WROTE, program, method, object, write, "{verb} {object}");
        }
    })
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
            assert_eq!(found.map_or_default(|(verb, it)| format!("{verb} {it}")), expected);
        }
    }
}
