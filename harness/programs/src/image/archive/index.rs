//! Finds the one image for Linux on amd64 among the manifests of an archive.
//!
//! Follows `image-layout.md` and `image-index.md` of the OCI image specification, and the `manifest.json` of Docker.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The number of manifests that are read. An index can name another one, or itself.
const MANIFESTS_MAX: usize = 500;
/// The annotations with the name of an image, the whole one first.
const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
/// The media types of the configuration of an image, as against that of a chart or a signature.
const CONFIGS: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

/// The files of an archive.
pub(crate) trait Source {
    fn has(&self, path: &str) -> bool;

    /// Reads a file of JSON.
    fn read(&self, part: &Part) -> io::Result<Value>;
}

/// A file of an archive.
#[derive(PartialEq)]
pub(crate) struct Part {
    pub path: String,
    pub digest: Option<String>,
}

pub(crate) struct Layer {
    pub part: Part,
    /// The digest without its compression.
    pub content_digest: Option<String>,
}

/// The fields of an image's configuration that act.
#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Config {
    pub user: Option<String>,
    pub env: Option<Vec<String>>,
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub volumes: Option<BTreeMap<String, Value>>,
    pub working_dir: Option<String>,
    pub stop_signal: Option<String>,
    pub healthcheck: Option<Health>,
}

/// An image's health check. Its times are in nanoseconds, and zero stands for a default.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
#[expect(missing_docs, reason = "they are Docker's")]
pub struct Health {
    pub test: Vec<String>,
    pub interval: u64,
    pub timeout: u64,
    pub start_period: u64,
    pub start_interval: u64,
    pub retries: u32,
}

pub(crate) struct Found {
    /// The whole configuration, which has the digests of the layers.
    pub document: Value,
    pub config: Config,
    pub layers: Vec<Layer>,
}

/// An image for this platform.
struct Candidate {
    names: Vec<String>,
    /// The level of its instruction set, such as 3 for `amd64/v3`.
    level: u32,
    part: Part,
    document: Value,
    layers: Vec<Part>,
}

struct Search<'a> {
    source: &'a dyn Source,
    candidates: Vec<Candidate>,
    /// What the archive has besides them.
    others: BTreeSet<String>,
    manifests: usize,
}

/// Returns the only image, or the one with a name or a tag.
pub(crate) fn find(source: &dyn Source, name: Option<&str>) -> io::Result<Found> {
    let mut search =
        Search { source, candidates: Vec::new(), others: BTreeSet::new(), manifests: 0 };
    let tops =
        Vec::from_iter(["manifest.json", "index.json"].into_iter().filter(|it| source.has(it)));
    if tops.is_empty() {
        refuse!(
            "it has neither manifest.json nor index.json; create it with `docker save`, or unpack \
             a root file system into a directory"
        );
    }
    // Docker writes both, and lists other platforms only in the second.
    for top in tops {
        if search.candidates.is_empty() {
            search.visit(&Part { path: top.to_owned(), digest: None }, &[], 0)?;
        }
    }
    let Candidate { part, document, layers, .. } = search.select(name)?;
    let config = Option::<Config>::deserialize(&document["config"]);
    let config = config.map_err(|error| io::Error::other(format!("{}: {error}", part.path)))?;
    let digests = texts(&document["rootfs"]["diff_ids"]);
    if !digests.is_empty() && digests.len() != layers.len() {
        let (listed, known) = (layers.len(), digests.len());
        refuse!("its manifest has {listed} layers, but its configuration has {known}");
    }
    let mut digests = digests.into_iter();
    let layers = layers.into_iter().map(|part| Layer { part, content_digest: digests.next() });
    Ok(Found { config: config.unwrap_or_default(), layers: layers.collect(), document })
}

impl Search<'_> {
    /// Reads Docker's list of images, an index, or the manifest of one image.
    fn visit(&mut self, part: &Part, names: &[String], level: u32) -> io::Result<()> {
        self.manifests += 1;
        if self.manifests > MANIFESTS_MAX {
            refuse!("it has more than {MANIFESTS_MAX} manifests");
        }
        let document = self.source.read(part)?;
        let invalid = |what| io::Error::other(format!("{}: {what}", part.path));
        for image in items(&document) {
            let (Some(config), Some(_)) = (image["Config"].as_str(), image.get("Layers")) else {
                return Err(invalid("an image lacks `Config` or `Layers`"));
            };
            let layers = texts(&image["Layers"]).iter().map(|path| named(path)).collect();
            self.add(texts(&image["RepoTags"]), 0, named(config), layers)?;
        }
        for descriptor in items(&document["manifests"]) {
            let Some(level) = self.level(&descriptor["platform"]) else { continue };
            let own = NAMES.iter().filter_map(|key| descriptor["annotations"][*key].as_str());
            let names = Vec::from_iter(names.iter().cloned().chain(own.map(str::to_owned)));
            match self.blob(descriptor)? {
                part if self.source.has(&part.path) => self.visit(&part, &names, level)?,
                part => {
                    _ = self.others.insert(format!("a reference to the missing file {}", part.path))
                }
            }
        }
        if document.get("fsLayers").is_some() {
            return Err(invalid(
                "it uses Docker image schema 1, which containerd no longer supports",
            ));
        }
        let Some(config) = document.get("config") else { return Ok(()) };
        let layers = items(&document["layers"]);
        let mut kinds = layers.iter().filter_map(|it| it["mediaType"].as_str());
        let kind = config["mediaType"].as_str().filter(|it| !CONFIGS.contains(it));
        if let Some(kind) =
            kind.or_else(|| kinds.find(|it| !it.contains("tar") || it.contains("encrypted")))
        {
            self.others.insert(format!("content of type {kind:?}"));
            return Ok(());
        }
        let layers = layers.iter().map(|it| self.blob(it)).collect::<io::Result<_>>()?;
        self.add(names.to_vec(), level, self.blob(config)?, layers)
    }

    fn add(
        &mut self,
        names: Vec<String>,
        level: u32,
        part: Part,
        layers: Vec<Part>,
    ) -> io::Result<()> {
        let document = self.source.read(&part)?;
        if !document.is_object() {
            refuse!("{}: not an image configuration", part.path);
        }
        if let Some(own) = self.level(&document) {
            self.candidates.push(Candidate {
                names,
                level: level.max(own),
                part,
                document,
                layers,
            });
        }
        Ok(())
    }

    /// Returns the level of a platform, or notes it as another one.
    fn level(&mut self, platform: &Value) -> Option<u32> {
        let field = |name: &str, default| {
            platform[name].as_str().filter(|it| !it.is_empty()).unwrap_or(default)
        };
        let (system, machine) = (field("os", "linux"), field("architecture", "amd64"));
        if system == "linux" && ["amd64", "x86_64", "x86-64"].contains(&machine) {
            return Some(
                field("variant", "v1").trim_start_matches('v').parse().unwrap_or(u32::MAX),
            );
        }
        // Buildx gives its attestations this platform.
        if system != "unknown" {
            self.others.insert(format!("an image for {system}/{machine}"));
        }
        None
    }

    /// Returns the file of a descriptor, in an OCI layout or in the format `dir` of skopeo.
    fn blob(&self, descriptor: &Value) -> io::Result<Part> {
        let digest = descriptor["digest"].as_str().unwrap_or_default();
        let is_word =
            |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric());
        let (algorithm, number) = digest
            .split_once(':')
            .filter(|(algorithm, number)| is_word(algorithm) && is_word(number))
            .ok_or_else(|| {
                io::Error::other(format!("a manifest has the invalid digest {digest:?}"))
            })?;
        let mut flat = [number.to_owned(), format!("{number}.manifest.json")].into_iter();
        let path =
            flat.find(|it| self.source.has(it)).unwrap_or(format!("blobs/{algorithm}/{number}"));
        Ok(Part { path, digest: Some(digest.to_owned()) })
    }

    fn select(self, name: Option<&str>) -> io::Result<Candidate> {
        let Search { mut candidates, others, .. } = self;
        if candidates.is_empty() {
            let others = Vec::from_iter(others).join(" and ");
            let only = if others.is_empty() { "" } else { ", but only " };
            refuse!("it has no image for linux/amd64{only}{others}");
        }
        let known = BTreeSet::from_iter(candidates.iter().filter_map(|it| it.names.first()));
        let known = Vec::from_iter(known.into_iter().map(|it| format!("`{it}`"))).join(", ");
        if let Some(name) = name {
            let is_named = |own: &String| {
                own.strip_suffix(name).is_some_and(|it| it.is_empty() || it.ends_with([':', '/']))
            };
            candidates.retain(|it| it.names.iter().any(is_named));
        }
        // Of the variants of one image, containerd runs the plainest.
        candidates.sort_by_key(|it| it.level);
        let mut candidates = candidates.into_iter();
        let Some(first) = candidates.next() else {
            let known = if known.is_empty() { "only unnamed images" } else { &known };
            refuse!("it has no image `{}`; found {known}", name.unwrap_or_default());
        };
        let mut same = vec![first];
        for other in candidates {
            if !same.iter().any(|it| {
                it.part == other.part || it.names == other.names && it.level < other.level
            }) {
                return Err(io::Error::other(match known.is_empty() {
                    true => "it has several unnamed images; save only one".to_owned(),
                    false => format!(
                        "it has several images; add `:` and one of these names to its path: {known}"
                    ),
                }));
            }
            same.push(other);
        }
        Ok(same.swap_remove(0))
    }
}

/// Returns a file of Docker's list. Most tools name a file by its digest, but the oldest form names a folder otherwise.
fn named(path: &str) -> Part {
    let name = path.strip_prefix("blobs/sha256/").or(path.strip_suffix(".json"));
    let name = name.filter(|it| it.len() == 64 && it.bytes().all(|it| it.is_ascii_hexdigit()));
    Part { path: path.to_owned(), digest: name.map(|it| format!("sha256:{it}")) }
}

/// Not shared, because a fuzz target compiles this file alone.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn texts(list: &Value) -> Vec<String> {
    items(list).iter().map(|it| it.as_str().map_or_else(|| it.to_string(), str::to_owned)).collect()
}
