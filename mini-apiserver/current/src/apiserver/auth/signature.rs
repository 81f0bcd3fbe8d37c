//! Signs and verifies the tokens of service accounts (JSON Web Signatures, RFC 7515).
//!
//! Without a key file, tokens are signed with a secret in etcd. All apiservers of a cluster share it,
//! and it outlasts restarts. The first token creates it, so a cluster without tokens pays nothing.

use std::sync::{Arc, OnceLock};

use anatomy_proto::etcdserverpb as pb;
use apimachinery::Status;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mini_apiserver_common::storage::etcd::Etcd;
use mini_apiserver_common::storage::transaction;
use mini_apiserver_common::tls::{read_key, without_mark, x509};
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use ring::{hmac, rand};
use rustls::SignatureScheme;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::PublicKey;
use x509_parser::signature_value::EcdsaSigValue;

/// The key of the secret in etcd.
const SECRET: &str = "/mini-apiserver/token-key";

/// An algorithm with a public key.
struct Algorithm {
    name: &'static str,
    scheme: SignatureScheme,
    verification: &'static dyn VerificationAlgorithm,
    /// The bytes of each of the two numbers of an ECDSA signature.
    width: Option<usize>,
}

static ALGORITHMS: [Algorithm; 3] = [
    Algorithm {
        name: "RS256",
        scheme: SignatureScheme::RSA_PKCS1_SHA256,
        verification: &signature::RSA_PKCS1_2048_8192_SHA256,
        width: None,
    },
    Algorithm {
        name: "ES256",
        scheme: SignatureScheme::ECDSA_NISTP256_SHA256,
        verification: &signature::ECDSA_P256_SHA256_FIXED,
        width: Some(32),
    },
    Algorithm {
        name: "ES384",
        scheme: SignatureScheme::ECDSA_NISTP384_SHA384,
        verification: &signature::ECDSA_P384_SHA384_FIXED,
        width: Some(48),
    },
];

/// The keys of files that sign and verify tokens.
#[derive(Clone, Debug, Default)]
pub struct TokenKeys {
    private: Option<Arc<dyn SigningKey>>,
    public: Vec<Vec<u8>>,
    published: Vec<Value>,
}

impl TokenKeys {
    /// Signs tokens with a private key in PEM format.
    ///
    /// # Errors
    /// The text has no key for RSA, P-256 or P-384.
    pub fn sign_with(&mut self, pem: &[u8]) -> Result<(), String> {
        let key = read_key(pem).map_err(|error| error.to_string())?;
        signer(&*key).ok_or("unknown private key type, must be RSA or ECDSA")?;
        self.private = Some(key);
        self.accept(pem)
    }

    /// Accepts tokens of the public keys, private key and certificates in a PEM text.
    ///
    /// # Errors
    /// The text has none of them.
    pub fn accept(&mut self, pem: &[u8]) -> Result<(), String> {
        let pem = without_mark(pem);
        let mut found: Vec<Vec<u8>> = Vec::new();
        found.extend(SubjectPublicKeyInfoDer::pem_slice_iter(pem).flatten().map(|it| it.to_vec()));
        found.extend(read_key(pem).ok().and_then(|key| Some(key.public_key()?.to_vec())));
        for der in CertificateDer::pem_slice_iter(pem).flatten() {
            found.extend(x509::certificate(&der).map(|it| it.public_key().raw.to_vec()));
        }
        let known = self.public.len();
        let keys = found.iter().filter_map(|der| SubjectPublicKeyInfo::from_der(der).ok());
        for (_, key) in keys {
            self.public.push(key.subject_public_key.data.to_vec());
            self.published.extend(to_web_key(&key).filter(|it| !self.published.contains(it)));
        }
        match self.public.len() > known {
            true => Ok(()),
            false => Err("data does not contain any valid RSA or ECDSA public keys".to_string()),
        }
    }

    /// Returns the public keys as JSON Web Keys.
    pub(crate) fn published(&self) -> &[Value] {
        &self.published
    }
}

/// Converts a key to a JSON Web Key (RFC 7518, section 6).
fn to_web_key(key: &SubjectPublicKeyInfo<'_>) -> Option<Value> {
    let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let mut web_key = match key.parsed().ok()? {
        PublicKey::RSA(key) => {
            let [n, e] = [key.modulus, key.exponent].map(|it| encode(it.trim_prefix(&[0])));
            json!({ "kty": "RSA", "alg": "RS256", "n": n, "e": e })
        }
        PublicKey::EC(point) => {
            let numbers = point.data().strip_prefix(&[4])?;
            let (x, y) = numbers.split_at(numbers.len() / 2);
            let algorithm = ALGORITHMS.iter().find(|it| it.width == Some(x.len()))?;
            let curve = format!("P-{}", 8 * x.len());
            json!({ "kty": "EC", "alg": algorithm.name, "crv": curve, "x": encode(x), "y": encode(y) })
        }
        _ => return None,
    };
    (web_key["use"], web_key["kid"]) = ("sig".into(), encode(&Sha256::digest(key.raw)).into());
    Some(web_key)
}

fn signer(key: &dyn SigningKey) -> Option<(&'static Algorithm, Box<dyn Signer>)> {
    ALGORITHMS.iter().find_map(|it| Some((it, key.choose_scheme(&[it.scheme])?)))
}

/// Converts an ECDSA signature from DER to two numbers of a fixed width.
fn to_fixed(der: &[u8], width: usize) -> Option<Vec<u8>> {
    let (_, numbers) = EcdsaSigValue::from_der(der).ok()?;
    let pad = |number: &[u8]| [&vec![0; width][..], number].concat().split_off(number.len());
    Some([pad(numbers.r.as_ref()), pad(numbers.s.as_ref())].concat())
}

/// A token whose signature is not verified yet.
pub struct Token<'a> {
    /// The whole text.
    pub text: &'a str,
    /// The claims.
    pub claims: Value,
    header: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a> Token<'a> {
    /// Reads a token; `None` if the text is no JSON Web Token.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let read = |part: &str| serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        Some(Token { text, claims: read(claims)?, header: read(header)?, signed, signature })
    }

    /// Whether the token has the form in which earlier releases issued theirs.
    pub fn is_unsigned(&self) -> bool {
        self.header["alg"] == "none" && self.signature == b"unsigned"
    }
}

/// Signs and verifies the tokens of an apiserver.
pub struct Signatures {
    keys: TokenKeys,
    etcd: Arc<dyn Etcd>,
    secret: OnceLock<hmac::Key>,
}

impl Signatures {
    /// Uses `keys`, and the secret in `etcd` if they have no private one.
    pub fn new(keys: TokenKeys, etcd: Arc<dyn Etcd>) -> Self {
        Signatures { keys, etcd, secret: OnceLock::new() }
    }

    /// Returns a token with these claims.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn sign(&self, claims: &Value) -> Result<String, Status> {
        let failed = || Status::internal("failed to generate token");
        let encode = |header: Value| {
            [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
        };
        let (signed, signature) = if let Some(key) = &self.keys.private {
            let (algorithm, signer) = signer(&**key).ok_or_else(failed)?;
            let id = Sha256::digest(key.public_key().ok_or_else(failed)?);
            let signed =
                encode(json!({ "alg": algorithm.name, "kid": URL_SAFE_NO_PAD.encode(id) }));
            let mut signature = signer.sign(signed.as_bytes()).map_err(|_| failed())?;
            if let Some(width) = algorithm.width {
                signature = to_fixed(&signature, width).ok_or_else(failed)?;
            }
            (signed, signature)
        } else {
            if self.secret().await?.is_none() {
                let random = rand::generate::<[u8; 32]>(&rand::SystemRandom::new());
                let secret = URL_SAFE_NO_PAD.encode(random.map_err(|_| failed())?.expose());
                // If another request comes first, its secret counts.
                let written = self.etcd.txn(transaction::put_at(SECRET, secret.into(), 0)).await;
                written.map_err(|error| Status::internal(error.to_string()))?;
            }
            let signed = encode(json!({ "alg": "HS256" }));
            let tag = hmac::sign(self.secret().await?.ok_or_else(failed)?, signed.as_bytes());
            (signed, tag.as_ref().to_vec())
        };
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Whether one of the keys has signed a token.
    ///
    /// # Errors
    /// 500 if etcd fails.
    pub async fn is_valid(&self, token: &Token<'_>) -> Result<bool, Status> {
        let (signed, signature) = (token.signed.as_bytes(), &token.signature);
        if token.header["alg"] == "HS256" && self.keys.private.is_none() {
            let secret = self.secret().await?;
            return Ok(secret.is_some_and(|key| hmac::verify(key, signed, signature).is_ok()));
        }
        let algorithm = ALGORITHMS.iter().find(|it| token.header["alg"] == it.name);
        Ok(algorithm.is_some_and(|algorithm| {
            let mut keys = self.keys.public.iter();
            keys.any(|key| {
                UnparsedPublicKey::new(algorithm.verification, key)
                    .verify(signed, signature)
                    .is_ok()
            })
        }))
    }

    async fn secret(&self) -> Result<Option<&hmac::Key>, Status> {
        if self.secret.get().is_none() {
            let read =
                self.etcd.range(pb::RangeRequest { key: SECRET.into(), ..Default::default() });
            let found = read.await.map_err(|error| Status::internal(error.to_string()))?;
            if let Some(stored) = found.kvs.first() {
                self.secret.get_or_init(|| hmac::Key::new(hmac::HMAC_SHA256, &stored.value));
            }
        }
        Ok(self.secret.get())
    }
}
