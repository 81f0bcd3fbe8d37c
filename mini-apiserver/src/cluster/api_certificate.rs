//! The certificate with which pods see the Service `kubernetes`.

use std::net::IpAddr;

use crate::tls::{Acceptor, Authority};

/// The names of the apiserver in the certificate of kubeadm.
const NAMES: [&str; 4] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];

/// Returns what accepts the TLS of pods at these addresses, and the root certificate that they have to trust.
pub fn api_certificate(addresses: &[IpAddr]) -> Result<(Acceptor, String), String> {
    let addresses = Vec::from_iter(addresses.iter().map(IpAddr::to_string));
    let hosts = Vec::from_iter(NAMES.into_iter().chain(addresses.iter().map(String::as_str)));
    // With the name of the server, OpenSSL would take the certificate for self-signed.
    let authority = Authority::new("kubernetes-ca").map_err(|error| error.to_string())?;
    let acceptor = authority.server(&hosts).and_then(|pair| Acceptor::new(&pair));
    Ok((acceptor.map_err(|error| error.to_string())?, authority.certificate().to_owned()))
}
