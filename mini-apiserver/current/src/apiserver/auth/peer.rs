//! The client of a connection, and the user in its certificate.

use std::sync::Arc;

use mini_apiserver_common::tls::{Chain, Purpose, Roots, x509};
use sha2::{Digest, Sha256};

use crate::rbac::User;
use crate::rbac::user::CREDENTIAL;

/// The attribute of a subject that holds the uid of its user.
const UID: &str = "1.3.6.1.4.1.57683.2";

/// The client of a connection.
#[derive(Clone, Debug)]
pub enum Peer {
    /// A client of the plain port. The server trusts it.
    Plain,
    /// A client of the secure port without a certificate that names a user.
    Unknown,
    /// A client with a certificate that is not valid.
    Refused,
    /// A client with the certificate of a user, which expires at this Unix time.
    Certified(Arc<User>, i64),
}

impl Peer {
    /// Returns the client that has shown these certificates.
    pub fn of(chain: &Chain, roots: &Roots, now: i64) -> Self {
        let Some(leaf) = chain.first().filter(|_| !roots.is_empty()) else { return Peer::Unknown };
        match roots.verify(chain, Purpose::Client, now) {
            Ok(expiry) => user(leaf).map_or(Peer::Unknown, |it| Peer::Certified(it.into(), expiry)),
            Err(why) => {
                tracing::info!(kind = "apiserver.bad-certificate", "client certificate: {why}");
                Peer::Refused
            }
        }
    }
}

fn user(der: &[u8]) -> Option<User> {
    let certificate = x509::certificate(der)?;
    let subject = certificate.subject();
    let name = subject.iter_common_name().last()?.as_str().ok().filter(|it| !it.is_empty())?;
    let groups: Vec<&str> = subject.iter_organization().filter_map(|it| it.as_str().ok()).collect();
    let mut user = User::new(name, &groups).with_common_group();
    let uid = subject.iter_attributes().find(|it| it.attr_type().to_id_string() == UID);
    user.uid = uid.and_then(|uid| uid.as_str().ok()).unwrap_or_default().to_string();
    let hash: String = Sha256::digest(der).iter().map(|byte| format!("{byte:02x}")).collect();
    user.extra.insert(CREDENTIAL.to_string(), vec![format!("X509SHA256={hash}")]);
    Some(user)
}
