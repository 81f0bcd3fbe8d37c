//! The release and the format of the objects in etcd.
//!
//! The key [`KEY`] names both. Data without it is recognised by its oldest object: 1.35 stores JSON
//! without `kind`, 1.2 and 1.5 store JSON with it, and the others protobuf. The releases up to 1.10
//! read each other's objects; 1.35 reads none of theirs, and they none of its.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::KeyValue;
use apimachinery::json_text;
use harness_env::Env;
use mini_etcd::client::{self, Client, Generation};
use pb::range_request::{SortOrder, SortTarget};
use serde_json::{Value, json};

use crate::Version;
use crate::common::storage::{prefix_end, transaction};
use crate::legacy::objects::{Kind, codec};

/// The key with the format of the objects and their release: `{"format":1,"release":"1.35"}`.
pub const KEY: &str = "/mini-apiserver/format";
/// The newest format that this program reads, and the one that it writes.
pub const FORMAT: u64 = 1;
/// The release of an empty etcd, in all later versions of this program too.
const EMPTY: Version = Version::V1_35;
/// The number of oldest and of newest objects that are examined.
const SAMPLE: i64 = 32;
/// The pause before etcd is asked again.
const PAUSE: Duration = Duration::from_millis(200);
/// The time in which etcd has to confirm the write of [`KEY`].
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the data in etcd is not served. Nothing has been written then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The data belongs to another release.
    #[error(
        "etcd holds data from Kubernetes {stored}, which {wanted} cannot serve: omit \
         --version-profile, or use another etcd or data directory"
    )]
    OtherRelease {
        /// The release of the data.
        stored: Version,
        /// The requested release.
        wanted: Version,
    },
    /// A newer version of this program has written the data.
    #[error(
        "the data in etcd was written by a newer version of mini-apiserver ({0}): use that \
         version; nothing was changed"
    )]
    Newer(String),
    /// The value of this key is in no format of this program.
    #[error(
        "the value of {0} in etcd is damaged, or was written by another program; nothing was \
         changed"
    )]
    Unknown(String),
    /// etcd refuses to be read.
    #[error("cannot read etcd: {0}")]
    Etcd(String),
}

/// The release to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Choice {
    /// The release.
    pub release: Version,
    /// The release of the data; `None` for an empty etcd.
    pub stored: Option<Version>,
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kubernetes {}", self.release)?;
        match self.stored {
            None if self.release == EMPTY => f.write_str(", the default for an empty etcd"),
            None => f.write_str(" on an empty etcd"),
            Some(stored) if stored == self.release => {
                f.write_str(", the release of the stored data")
            }
            Some(stored) => write!(f, " on the stored data of {stored}"),
        }
    }
}

/// Waits for etcd, chooses the release and records it there. Without `wanted`, it is that of the
/// data.
///
/// # Errors
/// The data cannot be served, or not by `wanted`.
pub async fn claim(
    env: &Env,
    members: &[SocketAddr],
    wanted: Option<Version>,
) -> Result<Choice, Error> {
    let config = client::Config { endpoints: members.to_vec(), generation: Generation::Grpc105 };
    let etcd = Client::new(env, "format", config);
    loop {
        let record =
            read(&etcd, pb::RangeRequest { key: KEY.into(), ..Default::default() }).await?;
        let recorded = record.first().map(|kv| read_record(&kv.value)).transpose()?;
        let oldest = read(&etcd, sample(SortTarget::Create, SortOrder::Ascend)).await?;
        let newest = read(&etcd, sample(SortTarget::Mod, SortOrder::Descend)).await?;
        let choice = choose(recorded, &[oldest, newest].concat(), wanted)?;
        if recorded == Some(choice.release) {
            return Ok(choice);
        }
        let value = json!({ "format": FORMAT, "release": choice.release.name() }).to_string();
        let revision = record.first().map_or(0, |kv| kv.mod_revision);
        let write = etcd.txn(transaction::put_at(KEY, value.into(), revision));
        match tokio::time::timeout(WRITE_TIMEOUT, write).await {
            // Another apiserver has recorded its release.
            Ok(Ok(response)) if !response.succeeded => {}
            // An etcd that takes no writes can still be read, and objects show their release.
            _ => return Ok(choice),
        }
    }
}

fn sample(target: SortTarget, order: SortOrder) -> pb::RangeRequest {
    pb::RangeRequest {
        key: "/registry/".into(),
        range_end: prefix_end("/registry/"),
        limit: SAMPLE,
        sort_target: target.into(),
        sort_order: order.into(),
        ..Default::default()
    }
}

/// Reads keys as soon as etcd is available.
async fn read(etcd: &Client, request: pb::RangeRequest) -> Result<Vec<KeyValue>, Error> {
    use client::Code::{InvalidArgument, PermissionDenied, Unauthenticated, Unimplemented};
    loop {
        match etcd.range(request.clone()).await {
            Ok(response) => return Ok(response.kvs),
            Err(error) => match error.code() {
                Some(InvalidArgument | PermissionDenied | Unauthenticated | Unimplemented) => {
                    return Err(Error::Etcd(error.to_string()));
                }
                _ => tokio::time::sleep(PAUSE).await,
            },
        }
    }
}

fn read_record(value: &[u8]) -> Result<Version, Error> {
    let record: Value = serde_json::from_slice(value).unwrap_or_default();
    match (record["format"].as_u64(), record["release"].as_str()) {
        (Some(format), _) if format > FORMAT => {
            Err(Error::Newer(format!("format {format}; this one reads up to {FORMAT}")))
        }
        (Some(FORMAT), Some(release)) => release
            .parse()
            .map_err(|_| Error::Newer(format!("Kubernetes {}", release.escape_debug()))),
        _ => Err(Error::Unknown(KEY.to_string())),
    }
}

/// Chooses the release for some objects, oldest first.
fn choose(
    recorded: Option<Version>,
    objects: &[KeyValue],
    wanted: Option<Version>,
) -> Result<Choice, Error> {
    let found: Vec<Version> = objects.iter().filter_map(recognise).collect();
    if recorded.is_none() {
        // A real kube-apiserver writes the same envelope as 1.7, also for kinds that 1.7 lacks here.
        let is_foreign = |kv: &&KeyValue| {
            found.is_empty() || kv.value.starts_with(b"k8s") && legacy_kind(kv).is_none()
        };
        if let Some(foreign) = objects.iter().find(is_foreign) {
            return Err(Error::Unknown(
                String::from_utf8_lossy(&foreign.key).escape_debug().to_string(),
            ));
        }
    }
    // The oldest object decides: a server of the wrong release may have added others.
    let stored = match (found.first(), recorded) {
        (Some(first), Some(recorded)) if is_compatible(*first, recorded) => Some(recorded),
        (Some(first), _) => found.iter().copied().filter(|it| is_compatible(*first, *it)).max(),
        (None, recorded) => recorded,
    };
    match (stored, wanted) {
        (Some(stored), Some(wanted)) if !is_compatible(stored, wanted) => {
            Err(Error::OtherRelease { stored, wanted })
        }
        _ => Ok(Choice { release: wanted.or(stored).unwrap_or(EMPTY), stored }),
    }
}

/// Whether two releases read each other's objects.
fn is_compatible(one: Version, other: Version) -> bool {
    (one >= Version::V1_35) == (other >= Version::V1_35)
}

fn legacy_kind(kv: &KeyValue) -> Option<Kind> {
    Kind::ALL.into_iter().find(|kind| kv.key.starts_with(kind.prefix().as_bytes()))
}

/// Returns the release that writes such a value. 1.5 stands for 1.2 too, and 1.7 for 1.8 and 1.10.
fn recognise(kv: &KeyValue) -> Option<Version> {
    if legacy_kind(kv).is_some_and(|kind| codec::read(kind, &kv.value).is_ok()) {
        return Some(if kv.value.starts_with(b"k8s") { Version::V1_7 } else { Version::V1_5 });
    }
    let value = json_text::decode(&kv.value).ok()?;
    (value["metadata"].is_object() && value.get("kind").is_none()).then_some(Version::V1_35)
}
