//! Reads certificates and keys in PEM format.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// Why a certificate or a key cannot be used. The messages are those of Go.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A bundle has no certificate.
    #[error("unable to load root certificates: unable to parse bytes as PEM block")]
    NoRoots,
    /// The text has no certificate.
    #[error("tls: failed to find any PEM data in certificate input")]
    NoCertificate,
    /// The text has no key, or an encrypted one.
    #[error("tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input")]
    NoKey,
    /// A certificate is damaged.
    #[error("x509: malformed certificate")]
    Malformed,
    /// The key is damaged, or of another type.
    #[error(
        "tls: failed to parse private key: expected RSA of 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519"
    )]
    BadKey,
    /// The key does not belong to the certificate.
    #[error("tls: private key does not match public key")]
    Mismatch,
    /// A certificate cannot be made.
    #[error("cannot make a certificate: {0}")]
    Issue(String),
}

/// A certificate and its private key, in PEM format.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyPair {
    /// The certificate, and optionally those of its authorities.
    pub certificate: String,
    /// The key: PKCS #8, PKCS #1 or SEC 1.
    pub key: String,
}

impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyPair").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

impl KeyPair {
    /// Returns a pair.
    ///
    /// # Errors
    /// One of the texts is invalid, or they do not belong together.
    pub fn new(certificate: String, key: String) -> Result<Self, Error> {
        let pair = KeyPair { certificate, key };
        pair.load()?;
        Ok(pair)
    }

    /// Returns the DNS names and the IP addresses for which the certificate is valid.
    pub fn hosts(&self) -> Vec<String> {
        let chain = read_certificates(self.certificate.as_bytes());
        chain.first().and_then(|leaf| parse(leaf).ok()).as_ref().map_or_default(hosts)
    }

    /// Returns the certificates alone, although their file may also have held the key.
    pub fn bundle(&self) -> String {
        let block = |der: CertificateDer<'_>| {
            let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                lines.join("\n")
            )
        };
        read_certificates(self.certificate.as_bytes()).into_iter().map(block).collect()
    }

    pub(super) fn load(&self) -> Result<Arc<SingleCertAndKey>, Error> {
        let chain = read_certificates(self.certificate.as_bytes());
        let leaf = parse(chain.first().ok_or(Error::NoCertificate)?)?;
        let key = read_key(self.key.as_bytes())?;
        if key.public_key().is_some_and(|public| public.as_ref() != leaf.public_key().raw) {
            return Err(Error::Mismatch);
        }
        drop(leaf);
        Ok(Arc::new(CertifiedKey::new(chain, key).into()))
    }
}

/// Skips the byte order mark that editors on Windows write.
///
/// `harness_env::text::decode` would refuse a bundle with Latin-1 between its blocks, which Go accepts.
pub fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Returns the certificates in a text. Like Go, it skips other blocks and damaged ones.
pub(super) fn read_certificates(text: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(without_mark(text)).filter_map(Result::ok).collect()
}

/// Returns the first private key in a text.
pub fn read_key(text: &[u8]) -> Result<Arc<dyn SigningKey>, Error> {
    let key = PrivateKeyDer::from_pem_slice(without_mark(text)).map_err(|_| Error::NoKey)?;
    any_supported_type(&key).map_err(|_| Error::BadKey)
}

pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    super::x509::certificate(der).ok_or(Error::Malformed)
}

/// Returns the DNS names and the IP addresses of a certificate.
pub(super) fn hosts(certificate: &X509Certificate<'_>) -> Vec<String> {
    let host = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_string()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let ip = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(ip.ok()?.to_canonical().to_string())
        }
        _ => None,
    };
    let names = certificate.subject_alternative_name().ok().flatten();
    names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect()
}
