//! A pod's certificate: its renewal, its expiry, and the handshakes that need it.
//!
//! Renewal follows Linkerd's proxy (`identity-client/src/certify.rs`). As in Linkerd's identity service, no
//! certificate outlasts that of its issuer. Only a handshake looks at certificates, so open connections go on.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_scenario::Scenario;
use harness_scenario::outcome::event_kind::{
    CERTIFICATE_EXPIRED, CERTIFICATE_MISSING, CERTIFICATE_NOT_RENEWED, CERTIFICATE_RESTORED,
};
use harness_scenario::platform::Profile;
use http::{Method, StatusCode};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::container::Container;
use crate::base::http::{Answer, Client, OutgoingRequest, to_json};
use crate::services::network::routes::ServicePort;

/// An issuer gets the wanted lifetime at this path, and responds with the one that it grants.
pub const ISSUE_PATH: &str = "/.certificate";
/// A pod asks again after this share of its certificate's remaining time, but not before `MIN_REFRESH`.
const REFRESH_SHARE: f64 = 0.7;
const MIN_REFRESH: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

pub struct Certificate {
    lifetime: Duration,
    /// `None` until the issuer has responded for the first time.
    expires: watch::Sender<Option<Instant>>,
}

/// Returns the services to which a table or a step gives a certificate.
pub fn holders(scenario: &Scenario) -> BTreeSet<String> {
    let holders = scenario.profiles().filter(|(_, profile)| profile.certificate().is_some());
    holders.map(|(service, _)| service.to_owned()).collect()
}

impl Certificate {
    /// Returns that of a container that starts now.
    pub fn of(profile: &Profile) -> Option<Self> {
        let lifetime = profile.certificate()?;
        let loaded = profile.certificate_from.is_none().then(|| Instant::now() + lifetime);
        Some(Certificate { lifetime, expires: watch::Sender::new(loaded) })
    }

    pub fn is_missing(&self) -> bool {
        self.expires.borrow().is_none()
    }

    fn remaining(&self) -> Duration {
        self.expires.borrow().map_or(Duration::ZERO, |at| at.duration_since(Instant::now()))
    }
}

/// Returns why others reject a container's certificate, if it has one and they do.
fn defect(container: &Container) -> Option<String> {
    let certificate = container.certificate.as_ref().filter(|it| it.remaining().is_zero())?;
    Some(match certificate.is_missing() {
        true => format!("{} has no certificate yet", container.service),
        false => format!("the certificate of {} has expired", container.service),
    })
}

/// Returns the client's part of a handshake: the defect of its certificate, or nothing.
pub fn greeting(client: &Container) -> Bytes {
    defect(client).unwrap_or_default().into()
}

/// Responds to a handshake. A server without a certificate asks for none.
pub fn accept(server: &Container, greeting: Bytes) -> Answer {
    match defect(server).map_or(greeting, Bytes::from) {
        why if why.is_empty() || server.certificate.is_none() => Answer::text(StatusCode::OK, ""),
        why => Answer::text(StatusCode::FORBIDDEN, why),
    }
}

/// Responds to a request at [`ISSUE_PATH`].
pub async fn issue(issuer: &Arc<Container>, body: &[u8]) -> Answer {
    let Ok(wanted) = serde_json::from_slice::<Duration>(body) else {
        return Answer::text(StatusCode::BAD_REQUEST, "expected a lifetime");
    };
    let refusal = issuer.work(1).await.err().map(|why| why.describe().to_owned());
    if let Some(why) = refusal.or_else(|| defect(issuer)) {
        return Answer::text(StatusCode::SERVICE_UNAVAILABLE, why);
    }
    let own = issuer.certificate.as_ref().map_or(wanted, Certificate::remaining);
    Answer::json(StatusCode::OK, &wanted.min(own))
}

/// Renews a container's certificate, and logs what happens to it.
pub async fn keep(container: Arc<Container>) {
    if let Some(certificate) = &container.certificate {
        tokio::join!(renew(&container, certificate), log_expiries(&container, certificate));
    }
}

async fn renew(container: &Container, certificate: &Certificate) {
    let Some(issuer) = &container.profile.certificate_from else { return };
    let (service, client) =
        (container.service.as_str(), Client::without_keep_alive(&container.env));
    let mut has_failed = false;
    loop {
        let result = request(container, &client, issuer, certificate.lifetime).await;
        match &result {
            Ok(lifetime) => {
                let was_expired = !certificate.is_missing() && certificate.remaining().is_zero();
                certificate.expires.send_replace(Some(Instant::now() + *lifetime));
                if has_failed || was_expired {
                    let kind = CERTIFICATE_RESTORED;
                    tracing::info!(kind, service, "a pod of {service} gets a new certificate");
                }
            }
            Err(why) if certificate.is_missing() && !has_failed => {
                let text = format!("a pod of {service} gets no certificate from {issuer}: {why}");
                tracing::info!(kind = CERTIFICATE_MISSING, service, issuer, "{text}");
            }
            Err(_) if certificate.is_missing() => {}
            Err(why) => {
                container.report_why(CERTIFICATE_NOT_RENEWED, "cannot renew its certificate", why);
            }
        }
        has_failed = result.is_err();
        sleep(certificate.remaining().mul_f64(REFRESH_SHARE).max(MIN_REFRESH)).await;
    }
}

/// Returns the lifetime of a new certificate.
async fn request(
    container: &Container,
    client: &Client,
    issuer: &str,
    lifetime: Duration,
) -> Result<Duration, String> {
    // A cluster with a mesh, whose proxy this would be, has no certificates.
    let proxy = SocketAddr::new(container.pod_ip, 0);
    let to = container.route(issuer, ServicePort::Http(0), proxy, &mut container.selection(None));
    let outgoing = OutgoingRequest {
        method: Method::POST,
        to: to.map_err(|(.., why)| why)?,
        host: issuer,
        path: ISSUE_PATH,
        body: to_json(&lifetime),
        within: REQUEST_TIMEOUT,
    };
    match client.send(outgoing).await.map_err(|why| why.to_string())? {
        answer if answer.status == StatusCode::OK => answer.read(),
        answer => Err(String::from_utf8_lossy(&answer.body).into_owned()),
    }
}

async fn log_expiries(container: &Container, certificate: &Certificate) {
    let (service, issuer) = (container.service.as_str(), &container.profile.certificate_from);
    let mut expires = certificate.expires.subscribe();
    let mut due = *expires.borrow_and_update();
    loop {
        tokio::select! {
            biased;
            _ = expires.changed() => due = *expires.borrow_and_update(),
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                due = None;
                let (kind, issuer) = (CERTIFICATE_EXPIRED, issuer.as_deref());
                tracing::info!(kind, service, issuer, "the certificate of a pod of {service} expires");
            }
        }
    }
}
