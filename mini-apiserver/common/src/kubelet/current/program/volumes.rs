//! Writes the volumes that show objects to a program: ConfigMaps, Secrets, tokens and the fields of its pod.
//!
//! As in Kubernetes, they follow their objects at each sync of the pod: when it changes, and once a minute.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::super::probes::seconds;
use super::super::references;
use super::PROJECTED;
use super::fields::Place;
use crate::kubelet::Node;
use crate::kubelet::engine::{Engine, Files};
use crate::kubelet::pod_spec::Source;
use crate::rest_client::accessors::{self, items, text};

/// `--sync-frequency`.
pub(in super::super) const SYNC_PERIOD: Duration = Duration::from_secs(60);
/// The share of its lifetime after which a token is replaced, and the longest time for which one is used.
const TOKEN_USE: f64 = 0.8;
const TOKEN_USE_MAX: Duration = Duration::from_hours(24);
const DEFAULT_MODE: u64 = 0o644;
/// The bits that `fsGroup` adds to the mode of each file.
const GROUP_MODE: u32 = 0o440;

/// The values of a ConfigMap or a Secret.
type Content = BTreeMap<String, Vec<u8>>;

/// What the kubelet has written for a pod.
#[derive(Default)]
pub(in super::super) struct Volumes {
    written: BTreeMap<String, Files>,
    /// By their projection, each with the time of its replacement.
    tokens: BTreeMap<String, (String, Instant)>,
}

/// Returns the kind of a source of a projected volume that the kubelet does not know.
pub(super) fn find_unsupported(volume: &Value) -> Option<&str> {
    let sources = items(volume, "/projected/sources").iter().filter_map(Value::as_object);
    let mut kinds = sources.flat_map(|source| source.keys().map(String::as_str));
    kinds.find(|kind| !PROJECTED.contains(kind) && *kind != "serviceAccountToken")
}

/// What the values of an object become. Only files get the `binaryData` of a ConfigMap.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    Files,
    Variables,
}

/// Returns the values of the object that a reference names; none if it is optional and does not exist.
pub(super) async fn fetch(
    Place { node, pod, .. }: Place<'_>,
    source: Source,
    reference: &Value,
    purpose: Use,
) -> Result<Content, String> {
    let name = reference["secretName"].as_str().unwrap_or(text(reference, "/name"));
    let resource = if source == Source::Secret { "secrets" } else { "configmaps" };
    let object = match references::get(node, pod, resource, name).await {
        Err(error) if error.is_not_found() && reference["optional"] == true => Value::Null,
        object => object.map_err(|error| references::explain(source, name, &error))?,
    };
    let (plain, coded) = match source {
        Source::Secret => (BTreeMap::new(), accessors::map(&object, "/data")),
        Source::ConfigMap if purpose == Use::Variables => {
            (accessors::map(&object, "/data"), BTreeMap::new())
        }
        Source::ConfigMap => {
            (accessors::map(&object, "/data"), accessors::map(&object, "/binaryData"))
        }
    };
    let plain = plain.into_iter().map(|(key, text)| Ok((key, text.into_bytes())));
    let decode = |(key, text): (String, String)| match BASE64_STANDARD.decode(text) {
        Ok(bytes) => Ok((key, bytes)),
        Err(error) => Err(format!("the key {key} of {name:?}: {error}")),
    };
    plain.chain(coded.into_iter().map(decode)).collect()
}

/// Returns the value of a key; `None` if it is missing and the reference is optional.
pub(super) fn select<'a>(
    content: &'a Content,
    key: &str,
    reference: &Value,
) -> Result<Option<&'a [u8]>, String> {
    match content.get(key) {
        None if reference["optional"] != true => Err(format!("references non-existent key: {key}")),
        value => Ok(value.map(Vec::as_slice)),
    }
}

impl Volumes {
    /// Writes the volumes of the containers that have programs. Returns why some keep their old files.
    pub(in super::super) async fn sync(
        &mut self,
        node: &Node,
        engine: &dyn Engine,
        pod: &Value,
        ip: IpAddr,
    ) -> Vec<String> {
        let lists = ["/spec/initContainers", "/spec/containers"].into_iter();
        let containers = lists.flat_map(|list| items(pod, list));
        let programs = containers.filter(|it| engine.has_program(text(it, "/image")));
        let mounts: Vec<_> = programs.flat_map(|it| items(it, "/volumeMounts")).collect();
        let mut errors = Vec::new();
        for volume in items(pod, "/spec/volumes") {
            let kind = PROJECTED.into_iter().find(|kind| volume[*kind].is_object());
            let is_used = mounts.iter().any(|mount| mount["name"] == volume["name"]);
            let (Some(kind), name) = (kind.filter(|_| is_used), text(volume, "/name")) else {
                continue;
            };
            match self.read(Place { node, pod, ip }, volume, kind).await {
                Ok(files) if self.written.get(name) == Some(&files) => {}
                Ok(files) => {
                    engine.write_volume(accessors::uid(pod), name, &files);
                    self.written.insert(name.to_owned(), files);
                }
                Err(why) => {
                    errors.push(format!("MountVolume.SetUp failed for volume {name:?} : {why}"))
                }
            }
        }
        errors
    }

    async fn read(
        &mut self,
        place: Place<'_>,
        volume: &Value,
        kind: &str,
    ) -> Result<Files, String> {
        let mut files = Files::new();
        let has_group = place.pod["spec"]["securityContext"]["fsGroup"].is_number();
        let added = if has_group { GROUP_MODE } else { 0 };
        let mut add = |path: &str, item: &Value, content: &[u8]| {
            let mode = item["mode"].as_u64().or(volume[kind]["defaultMode"].as_u64());
            files.insert(
                path.to_owned(),
                (content.to_vec(), mode.unwrap_or(DEFAULT_MODE) as u32 | added),
            );
        };
        for holder in items(volume, "/projected/sources").iter().chain([volume]) {
            for (source, field) in [(Source::ConfigMap, "configMap"), (Source::Secret, "secret")] {
                let Some(spec) = holder.get(field) else { continue };
                let content = fetch(place, source, spec, Use::Files).await?;
                if items(spec, "/items").is_empty() {
                    content.iter().for_each(|(key, value)| add(key, &Value::Null, value));
                }
                for item in items(spec, "/items") {
                    let value = select(&content, text(item, "/key"), spec)?;
                    value.inspect(|value| add(text(item, "/path"), item, value));
                }
            }
            for item in items(holder, "/downwardAPI/items") {
                let value = place.read(item, &Value::Null).unwrap_or_default();
                add(text(item, "/path"), item, value.as_bytes());
            }
            if let Some(spec) = holder.get("serviceAccountToken") {
                add(text(spec, "/path"), spec, self.token(place, spec).await?.as_bytes());
            }
        }
        Ok(files)
    }

    /// Returns a token of the pod's account that is valid only while the pod exists.
    async fn token(&mut self, place: Place<'_>, spec: &Value) -> Result<String, String> {
        let (Place { node, pod, .. }, key) = (place, spec.to_string());
        if let Some((token, _)) = self.tokens.get(&key).filter(|(_, end)| Instant::now() < *end) {
            return Ok(token.clone());
        }
        let lifetime = spec["expirationSeconds"].as_i64().unwrap_or(3600);
        let (name, uid) = (accessors::name(pod), accessors::uid(pod));
        let request = json!({ "spec": {
            "audiences": Vec::from_iter(spec["audience"].as_str().filter(|it| !it.is_empty())),
            "expirationSeconds": lifetime,
            "boundObjectRef": { "apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid },
        } });
        let (namespace, account) =
            (accessors::namespace(pod), text(pod, "/spec/serviceAccountName"));
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
        let answer = node.client.create(&path, &request).await;
        let answer =
            answer.map_err(|error| format!("failed to fetch token: {}", error.message()))?;
        let token = text(&answer, "/status/token").to_owned();
        let end = Instant::now() + seconds(lifetime).mul_f64(TOKEN_USE).min(TOKEN_USE_MAX);
        self.tokens.insert(key, (token.clone(), end));
        Ok(token)
    }
}
