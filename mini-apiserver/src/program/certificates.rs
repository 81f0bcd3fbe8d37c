//! Reads or makes the certificates of the secure port.
//!
//! Each self-made certificate has an authority of its own, whose key is forgotten at once.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use mini_apiserver::tls::{self, Authority, KeyPair, Roots};

use super::flags::{Flags, Tls};
use super::process::read;
use super::secrets::{PRIVATE, draft, protect};

/// The directory for the pairs in `--data-dir`.
pub const IN_DATA: &str = "certificates";

/// The names of the pairs.
const SERVER: &str = "apiserver";
const ADMINISTRATOR: &str = "mini-apiserver-admin";

/// The hosts of every self-made certificate.
const HOSTS: [&str; 7] = [
    "localhost",
    "127.0.0.1",
    "::1",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];

/// Where generated certificates are kept.
pub enum Store {
    /// Each start generates new ones.
    Memory,
    /// `--cert-dir`.
    CertDir(PathBuf),
    /// Beside the data, so that running clients keep their access when the cluster restarts.
    DataDir(PathBuf),
}

impl Store {
    /// Returns the place that the flags select.
    pub fn of(flags: &Flags) -> Store {
        match (&flags.tls.cert_dir, &flags.data_dir) {
            (Some(dir), _) => Store::CertDir(dir.clone()),
            (None, Some(data)) => Store::DataDir(data.join(IN_DATA)),
            (None, None) => Store::Memory,
        }
    }

    /// Returns the directory with the pairs.
    pub fn dir(&self) -> Option<&Path> {
        match self {
            Store::Memory => None,
            Store::CertDir(dir) | Store::DataDir(dir) => Some(dir),
        }
    }
}

/// Returns the certificate of a server that listens on `ip`.
pub fn server(flags: &Tls, store: &Store, ip: IpAddr) -> Result<KeyPair, String> {
    if let (Some(certificate), Some(key)) = (&flags.tls_cert_file, &flags.tls_private_key_file) {
        return load(("tls-cert-file", certificate), ("tls-private-key-file", key));
    }
    let addresses = [Some(ip), flags.advertise_address].into_iter().flatten();
    let addresses = addresses.filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string());
    let more: Vec<String> = addresses.chain(flags.external_hostname.clone()).collect();
    let more = more.iter().map(String::as_str).filter(|host| !HOSTS.contains(host));
    let hosts: Vec<&str> = HOSTS.into_iter().chain(more).collect();
    // The user does not manage the pairs in the data directory, so other hosts get another pair.
    let name = match store {
        Store::DataDir(_) => [&[SERVER], &hosts[HOSTS.len()..]].concat().join("-"),
        Store::Memory | Store::CertDir(_) => SERVER.to_owned(),
    };
    kept_or_made(store, &name, |authority| authority.server(&hosts))
}

/// Returns the certificate of the administrator.
pub fn administrator(store: &Store) -> Result<KeyPair, String> {
    let issue = |authority: &Authority| authority.client("admin", Some("system:masters"));
    kept_or_made(store, ADMINISTRATOR, issue)
}

/// Returns the certificates that the server trusts for clients.
pub fn clients(flags: &Tls, administrator: Option<&KeyPair>) -> Result<Roots, String> {
    let parse = |text: &str| Roots::from_pem(text.as_bytes()).map_err(|error| error.to_string());
    let own = administrator.map(|pair| parse(&pair.certificate)).transpose()?;
    let file = flags.client_ca_file.as_ref();
    let named = file.map(|file| read("client-ca-file", file, |text| parse(&text))).transpose()?;
    Ok(own.unwrap_or_default().and(&named.unwrap_or_default()))
}

/// Whether a file in a [`Store`] holds a key of this program.
pub fn is_key(file: &OsStr) -> bool {
    [SERVER, ADMINISTRATOR].iter().any(|name| *file == *format!("{name}.key"))
}

fn load(certificate: (&str, &Path), key: (&str, &Path)) -> Result<KeyPair, String> {
    let texts = (read(certificate.0, certificate.1, Ok)?, read(key.0, key.1, Ok)?);
    KeyPair::new(texts.0, texts.1).map_err(|error| {
        let is_of_key = !matches!(error, tls::Error::NoCertificate | tls::Error::Malformed);
        let (flag, file) = if is_of_key { key } else { certificate };
        format!("--{flag} {}: {error}", file.display())
    })
}

/// Reads `NAME.crt` and `NAME.key` in the store, or makes them.
fn kept_or_made(
    store: &Store,
    name: &str,
    issue: impl FnOnce(&Authority) -> Result<KeyPair, tls::Error>,
) -> Result<KeyPair, String> {
    let make = || -> Result<KeyPair, tls::Error> {
        let authority = Authority::new(&format!("{name}-ca"))?;
        let mut pair = issue(&authority)?;
        pair.certificate += authority.certificate();
        Ok(pair)
    };
    let make = || make().map_err(|error| error.to_string());
    let (flag, dir) = match store {
        Store::Memory => return make(),
        Store::CertDir(dir) => ("cert-dir", dir),
        Store::DataDir(dir) => ("data-dir", dir),
    };
    let [certificate, key] = ["crt", "key"].map(|ending| dir.join(format!("{name}.{ending}")));
    // On a full disk, earlier releases left an empty key.
    if certificate.exists() || key.metadata().is_ok_and(|key| key.len() > 0) {
        [dir, &certificate].into_iter().for_each(|path| protect(path));
        return load((flag, &certificate), (flag, &key));
    }
    let pair = make()?;
    save(&pair, dir, &certificate, &key)
        .map_err(|error| format!("--{flag} {}: {error}", dir.display()))?;
    Ok(pair)
}

/// Writes both files of a pair, or none.
fn save(pair: &KeyPair, dir: &Path, certificate: &Path, key: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let public = draft(certificate, &pair.certificate, 0o644)?;
    draft(key, &pair.key, PRIVATE)?.finish()?;
    public.finish().inspect_err(|_| drop(fs::remove_file(key)))
}
