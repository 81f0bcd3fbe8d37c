//! Fetches the ConfigMaps, Secrets and claims that a pod refers to.
//!
//! A missing source of a volume keeps the whole pod in `ContainerCreating`; a missing source of a variable
//! gives one container `CreateContainerConfigError`. Both are read once: the kubelet of 1.35 learns of
//! later changes from watches, which cause no load.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use serde_json::Value;

use super::super::pod_spec::{self, Mount, Source};
use super::super::volumes::FILES_MAX;
use super::super::{Node, secrets};
use crate::controller::claims;
use crate::rest_client::{Error, accessors};

/// Text by key or by path.
pub(super) type Files = BTreeMap<String, String>;

/// The content of each object, or why it could not be read.
type Fetched<'a> = BTreeMap<(Source, &'a str), Result<Files, Error>>;

async fn fetch_all<'a>(
    node: &Node,
    pod: &Value,
    objects: BTreeSet<(Source, &'a str)>,
) -> Fetched<'a> {
    let contents =
        join_all(objects.iter().map(|(source, name)| fetch(node, pod, *source, name))).await;
    objects.into_iter().zip(contents).collect()
}

async fn fetch(node: &Node, pod: &Value, source: Source, name: &str) -> Result<Files, Error> {
    let object = get(node, pod, &format!("{}s", noun(source)), name).await?;
    let mut files =
        secrets::decode(&object, if source == Source::Secret { "/data" } else { "/binaryData" });
    if source == Source::ConfigMap {
        files.extend(accessors::map(&object, "/data"));
    }
    Ok(files)
}

/// Reads an object in the namespace of a pod. The name in a volume can be any text.
pub(super) async fn get(
    node: &Node,
    pod: &Value,
    resource: &str,
    name: &str,
) -> Result<Value, Error> {
    if name.is_empty() || !name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-.".contains(&it))
    {
        let message = format!("{resource} {name:?} not found");
        return Err(Error::from_status(404, &serde_json::json!({ "message": message }), None));
    }
    let namespace = accessors::namespace(pod);
    node.client.get(&format!("/api/v1/namespaces/{namespace}/{resource}/{name}")).await
}

fn noun(source: Source) -> &'static str {
    if source == Source::Secret { "secret" } else { "configmap" }
}

pub(super) fn explain(source: Source, name: &str, error: &Error) -> String {
    match error.is_not_found() {
        true => format!("{} {name:?} not found", noun(source)),
        false => error.message(),
    }
}

/// Returns why a container cannot run as its user (`verifyRunAsNonRoot`).
fn check_user(pod: &Value, container: &Value) -> Result<(), String> {
    let setting = |name: &str| {
        container["securityContext"].get(name).unwrap_or(&pod["spec"]["securityContext"][name])
    };
    if *setting("runAsNonRoot") != true || *setting("runAsUser") != 0 {
        return Ok(());
    }
    Err(format!(
        "container's runAsUser breaks non-root policy (pod: \"{}_{}({})\", container: {})",
        accessors::name(pod),
        accessors::namespace(pod),
        accessors::uid(pod),
        accessors::text(container, "/name"),
    ))
}

/// Returns why the variables or the user of a container cannot be set. Optional variables need no request.
pub(super) async fn check_config(
    node: &Node,
    pod: &Value,
    container: &Value,
) -> Result<(), String> {
    let whole = accessors::items(container, "/envFrom").iter().flat_map(|from| {
        [(Source::ConfigMap, &from["configMapRef"]), (Source::Secret, &from["secretRef"])]
    });
    let single = accessors::items(container, "/env").iter().flat_map(|variable| {
        let from = &variable["valueFrom"];
        [(Source::ConfigMap, &from["configMapKeyRef"]), (Source::Secret, &from["secretKeyRef"])]
    });
    let required: Vec<(Source, &str, Option<&str>)> = whole
        .chain(single)
        .filter(|(_, reference)| reference.is_object() && reference["optional"] != true)
        .map(|(source, it)| (source, accessors::text(it, "/name"), it["key"].as_str()))
        .collect();
    let objects = required.iter().map(|(source, name, _)| (*source, *name)).collect();
    let fetched = fetch_all(node, pod, objects).await;
    for (source, name, key) in required {
        let files =
            fetched[&(source, name)].as_ref().map_err(|error| explain(source, name, error))?;
        if let Some(key) = key.filter(|key| !files.contains_key(*key)) {
            let kind = if source == Source::Secret { "Secret" } else { "ConfigMap" };
            let namespace = accessors::namespace(pod);
            return Err(format!("couldn't find key {key} in {kind} {namespace}/{name}"));
        }
    }
    check_user(pod, container)
}

/// Returns the files of a pod, or why each of its volumes is not ready. It waits while a volume is attached elsewhere.
pub(super) async fn mount(node: &Node, pod: &Value) -> Result<Files, Vec<String>> {
    let mut errors = Vec::new();
    let used = used_volumes(pod);
    for (name, volume) in
        claims::of(pod).filter(|(_, it)| used.contains(accessors::text(it, "/name")))
    {
        let why = match get(node, pod, "persistentvolumeclaims", &name).await {
            Ok(claim) if accessors::is_terminating(&claim) => "PVC is being deleted".to_string(),
            Ok(claim) if claims::is_bound(&claim) => {
                if let Some(model) = node.runtime.model() {
                    model.attach(claim).await;
                }
                continue;
            }
            Ok(_) => "PVC is not bound".to_string(),
            Err(error) => format!("failed to fetch PVC from API server: {}", error.message()),
        };
        let (volume, namespace) = (accessors::text(volume, "/name"), accessors::namespace(pod));
        errors.push(format!(
            "Unable to attach or mount volumes: unmounted volumes=[{volume}], unattached volumes=[], \
             failed to process volumes=[{volume}]: error processing PVC {namespace}/{name}: {why}"
        ));
    }
    let mut paths = pod_spec::paths(pod);
    let has_token = paths.values().flatten().any(|path| path == pod_spec::TOKEN_PATH);
    let token = pod_spec::token_mount(pod, node.has_token_secrets && !has_token);
    let projections = projections(pod, &used, token.as_ref());
    let objects = projections.iter().map(|it| (it.source, it.name)).collect();
    let fetched = fetch_all(node, pod, objects).await;
    let (mut files, mut bytes) = (Files::new(), 0);
    paths.extend(token.as_ref().map(|token| (token.volume.as_str(), token.paths.clone())));
    for projection in &projections {
        let selected = match projection.select(&fetched) {
            Ok(selected) => selected,
            Err(why) => {
                let volume = projection.volume;
                errors.push(format!("MountVolume.SetUp failed for volume {volume:?} : {why}"));
                continue;
            }
        };
        let Some(directories) = paths.get(projection.volume) else { continue };
        for (name, text) in selected {
            for directory in directories {
                bytes += 2 * size_of::<String>() + directory.len() + name.len() + text.len();
                if bytes > FILES_MAX {
                    return Err(vec![format!(
                        "its volumes have more than {} MiB",
                        FILES_MAX >> 20
                    )]);
                }
                files.insert(format!("{directory}/{name}"), text.to_string());
            }
        }
    }
    if errors.is_empty() { Ok(files) } else { Err(errors) }
}

/// Returns the volumes that a container mounts or has as a device. The kubelet ignores the others.
fn used_volumes(pod: &Value) -> BTreeSet<&str> {
    let lists = ["/spec/initContainers", "/spec/containers", "/spec/ephemeralContainers"];
    let containers = lists.into_iter().flat_map(|list| accessors::items(pod, list));
    let uses = containers
        .flat_map(|it| ["/volumeMounts", "/volumeDevices"].map(|list| accessors::items(it, list)));
    uses.flatten().map(|it| accessors::text(it, "/name")).collect()
}

/// A ConfigMap or Secret in a volume.
struct Projection<'a> {
    volume: &'a str,
    source: Source,
    name: &'a str,
    /// The object with `optional` and `items`.
    spec: &'a Value,
}

fn projections<'a>(
    pod: &'a Value,
    used: &BTreeSet<&str>,
    token: Option<&'a Mount>,
) -> Vec<Projection<'a>> {
    let mut all = Vec::new();
    for volume in accessors::items(pod, "/spec/volumes") {
        let name = accessors::text(volume, "/name");
        // Admission gives each pod this volume, also in a cluster that publishes no root certificate.
        if name.starts_with("kube-api-access-") || !used.contains(name) {
            continue;
        }
        for holder in accessors::items(volume, "/projected/sources").iter().chain([volume]) {
            for (source, field) in [(Source::ConfigMap, "configMap"), (Source::Secret, "secret")] {
                let spec = &holder[field];
                if spec.is_object() {
                    let object = spec["secretName"].as_str().or(spec["name"].as_str());
                    all.push(Projection { volume: name, source, name: object.unwrap_or(""), spec });
                }
            }
        }
    }
    all.extend(token.map(|Mount { source, object, volume, .. }| Projection {
        volume,
        source: *source,
        name: object,
        spec: &Value::Null,
    }));
    all
}

type Selected<'a> = Box<dyn Iterator<Item = (&'a str, &'a str)> + 'a>;

impl<'a> Projection<'a> {
    /// Returns the names and contents of its files.
    fn select(&self, fetched: &'a Fetched<'a>) -> Result<Selected<'a>, String> {
        let is_optional = self.spec["optional"] == true;
        let files = match &fetched[&(self.source, self.name)] {
            Ok(files) => files,
            Err(error) if error.is_not_found() && is_optional => {
                return Ok(Box::new([].into_iter()));
            }
            Err(error) => return Err(explain(self.source, self.name, error)),
        };
        let items = accessors::items(self.spec, "/items");
        if items.is_empty() {
            return Ok(Box::new(files.iter().map(|(key, text)| (key.as_str(), text.as_str()))));
        }
        let mut selected = Vec::new();
        for item in items {
            let key = accessors::text(item, "/key");
            match (files.get(key), self.source) {
                (Some(text), _) => selected.push((accessors::text(item, "/path"), text.as_str())),
                (None, _) if is_optional => {}
                (None, Source::Secret) => {
                    return Err(format!("references non-existent secret key: {key}"));
                }
                (None, Source::ConfigMap) => {
                    return Err(format!("configmap references non-existent config key: {key}"));
                }
            }
        }
        Ok(Box::new(selected.into_iter()))
    }
}
