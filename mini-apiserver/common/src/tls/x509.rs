//! Parses certificates and signing requests.
//!
//! Use these functions instead of calling `x509_parser`, which builds process-wide hash maps on first use.

use std::sync::Once;

use apimachinery::process_wide;
use x509_parser::prelude::{
    FromDer, X509Certificate, X509CertificationRequest, X509CriAttribute, X509Extension,
};

/// An extension with the OID 1.2 and an empty value, in DER.
const EXTENSION: &[u8] = &[0x30, 5, 0x06, 1, 0x2a, 0x04, 0];
/// A request attribute with the OID 1.2 and no values, in DER.
const ATTRIBUTE: &[u8] = &[0x30, 5, 0x06, 1, 0x2a, 0x31, 0];

/// Parses a DER certificate. Returns `None` if it is malformed.
pub fn certificate(der: &[u8]) -> Option<X509Certificate<'_>> {
    build_parser_tables();
    X509Certificate::from_der(der).ok().map(|(_, parsed)| parsed)
}

/// Parses a DER certificate signing request. Returns `None` if it is malformed.
pub fn signing_request(der: &[u8]) -> Option<X509CertificationRequest<'_>> {
    build_parser_tables();
    X509CertificationRequest::from_der(der).ok().map(|(_, parsed)| parsed)
}

fn build_parser_tables() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        process_wide::build(|| {
            X509Extension::from_der(EXTENSION).expect("a valid extension");
            X509CriAttribute::from_der(ATTRIBUTE).expect("a valid attribute");
        });
    });
}
