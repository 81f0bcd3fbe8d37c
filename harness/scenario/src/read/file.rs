//! The keys of a scenario file, with the positions of values that a later check can reject.
//!
//! Every table rejects unknown keys. An `alias` is the older name of a key, which stays valid.
//! `docs/scenarios.md` explains each key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::LazyLock;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::{Spanned, Value};

use super::commands::{WrittenCheck, WrittenFile, WrittenMachine};
use super::texts::Text;
use crate::factor::Kind;
use crate::platform::{Profile, Schema};

/// A table whose keys a [`Schema`] checks.
pub type WrittenKeys = BTreeMap<Spanned<String>, Spanned<Value>>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct File {
    /// `Document` has checked it.
    #[serde(rename = "format")]
    _format: Option<u32>,
    pub include: Option<Spanned<String>>,
    pub manifests: Option<Spanned<WrittenManifest>>,
    pub title: String,
    #[serde(default)]
    pub summary: String,
    #[serde(alias = "zero")]
    pub time_zero: Spanned<Value>,
    #[serde(default)]
    pub seed: u64,
    pub world: Option<Spanned<String>>,
    pub cluster: Cluster,
    pub nodes: Option<Spanned<WrittenKeys>>,
    pub control_plane: Option<Spanned<WrittenKeys>>,
    #[serde(default)]
    pub versions: BTreeMap<Spanned<String>, Spanned<String>>,
    #[serde(default)]
    pub workload: Workload,
    #[serde(default)]
    pub service: Vec<Service>,
    #[serde(default)]
    pub client: Vec<Client>,
    #[serde(default)]
    pub machine: Vec<WrittenMachine>,
    #[serde(default)]
    pub check: Vec<WrittenCheck>,
    #[serde(default)]
    pub file: Vec<WrittenFile>,
    #[serde(default)]
    pub act: Vec<Act>,
    #[serde(default)]
    pub step: Vec<Step>,
    /// Empty once they are among the steps.
    #[serde(default)]
    pub rule: Vec<Step>,
    #[serde(default)]
    pub image: Vec<Image>,
    #[serde(default)]
    pub factor: Vec<Factor>,
    #[serde(default)]
    pub constraint: Vec<Constraint>,
    #[serde(default)]
    pub number: Vec<Number>,
    #[serde(default)]
    pub phase: Vec<Phase>,
    #[serde(default)]
    pub reference: Vec<Reference>,
    #[serde(alias = "lottery")]
    pub rare_event: Option<RareEvent>,
    /// The factors and numbers that stood in braces.
    #[serde(skip)]
    pub parameters: BTreeSet<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Cluster {
    pub zones: Spanned<Vec<Spanned<String>>>,
    pub namespace: Option<Spanned<String>>,
    pub etcd_members: Option<Spanned<u32>>,
    pub points: Option<Spanned<Vec<String>>>,
    pub pauses: Option<Spanned<f64>>,
    pub apiservers: Option<Spanned<u32>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Image {
    pub name: Spanned<String>,
    pub command: Spanned<String>,
    #[serde(default)]
    pub directory: PathBuf,
}

/// One path or text of a manifest, or a list of them.
#[derive(Debug, Default)]
pub struct WrittenManifest {
    /// A single value has no position of its own, so its entry has an empty one.
    pub entries: Vec<Spanned<String>>,
    /// What the entries stand for, once they are read.
    pub texts: Vec<Text>,
}

impl<'de> Deserialize<'de> for WrittenManifest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WrittenManifest::default())
    }
}

impl<'de> Visitor<'de> for WrittenManifest {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a path, the text of a manifest, or a list of them")
    }

    fn visit_str<E: Error>(mut self, text: &str) -> Result<Self, E> {
        self.entries.push(Spanned::new(0..0, text.to_owned()));
        Ok(self)
    }

    fn visit_seq<S: SeqAccess<'de>>(mut self, mut list: S) -> Result<Self, S::Error> {
        while let Some(entry) = list.next_element()? {
            self.entries.push(entry);
        }
        Ok(self)
    }
}

/// The file that `include` names.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Include {
    /// `Document` has checked it.
    #[serde(rename = "format")]
    _format: Option<u32>,
    #[serde(default)]
    pub workload: Workload,
    #[serde(default)]
    pub service: Vec<Service>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Workload {
    pub patience: Option<Spanned<String>>,
    #[serde(default)]
    pub journey: Vec<Journey>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Journey {
    pub name: Spanned<String>,
    #[serde(default)]
    pub doc: String,
    pub entry: Spanned<String>,
    pub command: Option<Spanned<String>>,
    pub on: Option<Spanned<String>>,
    pub path: Option<Spanned<Vec<Spanned<String>>>>,
    pub rate: Spanned<f64>,
    pub objective: Spanned<f64>,
    pub latency: Option<Spanned<String>>,
    #[serde(default)]
    pub critical: bool,
    pub mesh: Option<Spanned<bool>>,
    pub quorum: Option<Spanned<bool>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Client {
    pub kind: Spanned<String>,
    pub count: Spanned<u32>,
    pub pause: Spanned<String>,
    pub command: Option<Spanned<String>>,
    pub on: Option<Spanned<String>>,
    pub points: Option<Spanned<Vec<String>>>,
    pub pauses: Option<Spanned<f64>>,
}

#[derive(Debug)]
pub struct Service {
    pub name: Spanned<String>,
    pub replicas: Option<Spanned<u32>>,
    /// All other keys.
    pub keys: WrittenKeys,
}

// `#[serde(flatten)]` would lose the positions.
impl<'de> Deserialize<'de> for Service {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ServiceVisitor)
    }
}

/// A known key of a service.
struct ServiceKey(Spanned<String>);

impl<'de> Deserialize<'de> for ServiceKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        static KEYS: LazyLock<Vec<&str>> =
            LazyLock::new(|| [&["name", "replicas"], Profile::KEYS].concat());
        let key = Spanned::<String>::deserialize(deserializer)?;
        match KEYS.contains(&key.get_ref().as_str()) {
            true => Ok(ServiceKey(key)),
            false => Err(Error::unknown_field(key.get_ref(), &KEYS)),
        }
    }
}

struct ServiceVisitor;

impl<'de> Visitor<'de> for ServiceVisitor {
    type Value = Service;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the table of a service")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Service, M::Error> {
        let (mut name, mut replicas, mut keys) = (None, None, WrittenKeys::new());
        while let Some(ServiceKey(key)) = map.next_key()? {
            match key.get_ref().as_str() {
                "name" => name = Some(map.next_value()?),
                "replicas" => replicas = Some(map.next_value()?),
                _ => _ = keys.insert(key, map.next_value()?),
            }
        }
        Ok(Service { name: name.ok_or_else(|| Error::missing_field("name"))?, replicas, keys })
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Act {
    pub name: Spanned<String>,
    #[serde(default)]
    pub doc: String,
    pub starts: Spanned<Value>,
    pub ends: Option<Spanned<Value>>,
    #[serde(alias = "quiet")]
    pub settle_time: Option<Spanned<String>>,
    #[serde(alias = "limit")]
    pub max_duration: Option<Spanned<String>>,
    #[serde(default)]
    pub assumption: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Step {
    pub act: Spanned<String>,
    pub at: Spanned<String>,
    pub actor: Spanned<String>,
    #[serde(alias = "do")]
    pub action: Spanned<String>,
    pub service: Option<Spanned<String>>,
    pub version: Option<Spanned<String>>,
    pub replicas: Option<Spanned<u32>>,
    pub members: Option<Spanned<u32>>,
    pub within: Option<Spanned<String>>,
    pub on: Option<Spanned<String>>,
    pub from: Option<Spanned<String>>,
    pub to: Option<Spanned<String>>,
    pub one_way: Option<Spanned<bool>>,
    #[serde(alias = "by")]
    pub amount: Option<Spanned<String>>,
    #[serde(alias = "lasts")]
    pub duration: Option<Spanned<String>>,
    #[serde(alias = "through")]
    pub member: Option<Spanned<String>>,
    pub serializable: Option<Spanned<bool>>,
    pub function: Option<Spanned<String>>,
    pub point: Option<Spanned<u32>>,
    pub set: Option<Spanned<WrittenKeys>>,
    pub journey: Option<Spanned<String>>,
    pub rate: Option<Spanned<f64>>,
    pub manifest: Option<Spanned<WrittenManifest>>,
    pub object: Option<Spanned<String>>,
    pub namespace: Option<Spanned<String>>,
    pub selector: Option<Spanned<String>>,
    pub patch: Option<Spanned<String>>,
    pub image: Option<Spanned<String>>,
    pub for_each: Option<Spanned<String>>,
    pub when: Option<Spanned<String>>,
    #[serde(rename = "for")]
    pub delay: Option<Spanned<String>>,
    pub until: Option<Spanned<String>>,
    pub every: Option<Spanned<String>>,
    pub times: Option<Spanned<u32>>,
    pub factor: Option<Spanned<String>>,
    pub symptom: Option<Spanned<String>>,
    #[serde(default)]
    pub doc: String,
}

impl Step {
    /// Returns the arguments of the action that are present, with their positions.
    pub fn given(&self) -> impl Iterator<Item = (&'static str, Range<usize>)> {
        fn place<T>(
            name: &'static str,
            written: &Option<Spanned<T>>,
        ) -> Option<(&'static str, Range<usize>)> {
            written.as_ref().map(|written| (name, written.span()))
        }
        let all = [
            place("service", &self.service),
            place("version", &self.version),
            place("replicas", &self.replicas),
            place("members", &self.members),
            place("within", &self.within),
            place("on", &self.on),
            place("from", &self.from),
            place("to", &self.to),
            place("one-way", &self.one_way),
            place("amount", &self.amount),
            place("duration", &self.duration),
            place("member", &self.member),
            place("serializable", &self.serializable),
            place("function", &self.function),
            place("point", &self.point),
            place("set", &self.set),
            place("journey", &self.journey),
            place("rate", &self.rate),
            place("manifest", &self.manifest),
            place("object", &self.object),
            place("namespace", &self.namespace),
            place("selector", &self.selector),
            place("patch", &self.patch),
            place("image", &self.image),
        ];
        all.into_iter().flatten()
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Factor {
    pub name: Spanned<String>,
    pub kind: Kind,
    pub levels: Spanned<Vec<Spanned<String>>>,
    #[serde(default)]
    pub assumption: bool,
    #[serde(default)]
    pub doc: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Constraint {
    pub forbid: Spanned<BTreeMap<Spanned<String>, Spanned<String>>>,
    #[serde(default)]
    pub doc: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Number {
    pub name: Spanned<String>,
    pub default: Spanned<Value>,
    pub min: Spanned<f64>,
    pub max: Spanned<f64>,
    #[serde(default)]
    pub doc: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Phase {
    pub name: Spanned<String>,
    pub starts: Spanned<String>,
    pub source: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Reference {
    pub at: Spanned<String>,
    pub text: String,
    pub source: String,
    pub kind: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct RareEvent {
    pub act: Spanned<String>,
    #[serde(alias = "lost")]
    pub lost_quota: Spanned<Vec<Spanned<String>>>,
    #[serde(default)]
    pub doc: String,
}
