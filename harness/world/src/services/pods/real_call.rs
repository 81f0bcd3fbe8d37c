//! A call of a pod with a real program.
//!
//! The program records nothing, so its caller does that for it. The body carries the rest of the journey's path, and a
//! simulated pod behind a proxy continues from there.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use harness_scenario::outcome::FailureReason;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::occupants::RealPod;
use super::real_pods::Target;
use crate::base::http::{Answer, Client, OutgoingRequest, RequestError, to_json};
use crate::record::telemetry::{FailureKind, Trace, Visit};
use crate::services::payments::payment::Request;

/// The longest body that is quoted in the reason of a failure.
const QUOTE_BYTES_MAX: usize = 60;

/// The body of a request to a real program.
#[derive(Serialize, Deserialize)]
pub struct Forwarded {
    /// The service that was called.
    pub via: String,
    #[serde(flatten)]
    pub request: Request,
}

pub struct RealCall<'c> {
    /// The service that is called. Its Service can select the `pod` of another one.
    pub service: &'c str,
    pub pod: RealPod,
    pub to: SocketAddr,
    pub target: Target,
    pub within: Duration,
}

impl RealCall<'_> {
    /// Sends a request after a look-up, and notes its result in the trace. Each status of success becomes 200.
    ///
    /// It opens a new connection, because only that tells a failure on the way from one in the program.
    pub async fn send(
        self,
        client: &Client,
        look_up: impl Future<Output = Result<(), String>>,
        request: &Request,
    ) -> Result<Answer, RequestError> {
        let RealCall { service, pod, to, target: Target { method, host, path, .. }, within } = self;
        let (trace, from, mut visit) = (Trace(&request.id), Instant::now(), None);
        let body = match method == Method::GET && request.hops.is_empty() {
            true => Bytes::new(),
            false => to_json(&Forwarded { via: service.to_owned(), request: request.clone() }),
        };
        let outgoing = OutgoingRequest { method, to, host: &host, path: &path, body, within };
        let connected = || {
            trace.enters(&pod.machine, service);
            visit = Some(Visit::begin(&pod.service, pod.container));
        };
        let mut result = client.send_anew(look_up, outgoing, connected).await;
        match &mut result {
            Ok(answer) if answer.status.is_success() => {
                answer.status = StatusCode::OK;
                visit.iter_mut().for_each(|visit| visit.set_ok(true));
            }
            Ok(answer) if trace.is_in(service) => {
                let kind = FailureKind::HttpStatus(answer.status.as_u16());
                trace.fails_as(FailureReason::Error, kind, &describe(answer));
            }
            // The request has gone further, and has failed there, or the proxy has given it up.
            Ok(answer) if answer.status == StatusCode::GATEWAY_TIMEOUT => {
                trace.called(from, &Err(RequestError::TimedOut(within)));
                trace.details_timeout(&format!("{service} answers {}", answer.status));
            }
            Ok(_) => trace.called(from, &Err(RequestError::Broken(to, String::new()))),
            Err(_) => {
                crate::services::network::routes::explain(trace, FailureKind::Other, &result);
                trace.called(from, &result);
            }
        }
        result
    }
}

/// Returns the status of an answer, and its body if that is a short phrase. A body with a number could differ in
/// each answer, and equal failures are counted together.
fn describe(answer: &Answer) -> String {
    let (code, name) = (answer.status.as_str(), answer.status.canonical_reason().unwrap_or(""));
    let body = std::str::from_utf8(&answer.body).unwrap_or_default().trim();
    let body = body.trim_prefix(code).trim_start();
    let is_phrase = (1..=QUOTE_BYTES_MAX).contains(&body.len())
        && body.chars().all(|it| it.is_ascii_alphabetic() || " ,.-'".contains(it));
    let status = format!("{code} {name}").trim_end().to_owned();
    if is_phrase && !body.eq_ignore_ascii_case(name) { format!("{status}: {body}") } else { status }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_is_quoted_only_if_it_is_a_phrase_of_its_own() {
        for (status, body, expected) in [
            (502, "Bad Gateway", "502 Bad Gateway"),
            (503, "no available server\n", "503 Service Unavailable: no available server"),
            (404, "404 page not found\n", "404 Not Found: page not found"),
            (500, "<html>oops</html>", "500 Internal Server Error"),
            (500, "request 81 failed", "500 Internal Server Error"),
            (499, "\u{1b}[0m", "499"),
        ] {
            let answer = Answer::text(StatusCode::from_u16(status).expect("a status"), body);
            assert_eq!(describe(&answer), expected);
        }
    }
}
