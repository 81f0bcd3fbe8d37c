//! Reads the specification of a pod: mounts, files and sandbox.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;

use super::runtime::{Port, Sandbox};
use crate::controller::tokens::DEFAULT_SECRET;
use crate::rest_client::accessors;

/// The directory of the service account's token.
pub(super) const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The kind of object that a volume contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    ConfigMap,
    Secret,
}

/// A ConfigMap or Secret that a pod mounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mount {
    pub(super) source: Source,
    /// The object's name.
    pub(super) object: String,
    /// The volume's name.
    pub(super) volume: String,
    /// The directories where the containers mount it.
    pub(super) paths: Vec<String>,
}

/// Returns the mounts of a pod. With `has_token_secrets` they include the token of its service
/// account: in Kubernetes an admission plugin of the apiserver adds that volume.
pub(super) fn mounts(pod: &Value, has_token_secrets: bool) -> Vec<Mount> {
    let mut paths = paths(pod);
    let mut mounts: Vec<Mount> = accessors::items(pod, "/spec/volumes")
        .iter()
        .filter_map(|volume| {
            let config = accessors::text(volume, "/configMap/name");
            let secret = accessors::text(volume, "/secret/secretName");
            let (source, object) = match (config, secret) {
                ("", "") => return None,
                ("", secret) => (Source::Secret, secret),
                (config, _) => (Source::ConfigMap, config),
            };
            let volume = accessors::text(volume, "/name");
            let paths = paths.remove(volume).unwrap_or_default();
            let (object, volume) = (object.to_string(), volume.to_string());
            Some(Mount { source, object, volume, paths })
        })
        .collect();
    let has_token = mounts.iter().any(|mount| mount.paths.iter().any(|path| path == TOKEN_PATH));
    mounts.extend(token_mount(pod, has_token_secrets && !has_token));
    mounts
}

/// Returns the mount of the Secret with the token of a pod's service account, unless the pod declines it.
pub(super) fn token_mount(pod: &Value, has_token_secrets: bool) -> Option<Mount> {
    if !has_token_secrets || pod["spec"]["automountServiceAccountToken"] == false {
        return None;
    }
    let object = match accessors::text(pod, "/spec/serviceAccountName") {
        "" | "default" => DEFAULT_SECRET.to_string(),
        account => format!("{account}-token"),
    };
    let paths = vec![TOKEN_PATH.to_string()];
    Some(Mount { source: Source::Secret, volume: object.clone(), object, paths })
}

/// Returns the directories of each volume.
pub(super) fn paths(pod: &Value) -> BTreeMap<&str, Vec<String>> {
    let mut paths: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for mount in containers(pod).flat_map(|container| accessors::items(container, "/volumeMounts"))
    {
        let path = accessors::text(mount, "/mountPath").trim_end_matches('/');
        paths.entry(accessors::text(mount, "/name")).or_default().push(path.to_string());
    }
    paths
}

impl Mount {
    /// Returns the memory of its files in bytes, if its object has this content.
    pub(super) fn bytes(&self, content: &BTreeMap<String, String>) -> usize {
        const ENTRY: usize = 2 * size_of::<String>();
        let once: usize = content.iter().map(|(key, text)| ENTRY + key.len() + text.len()).sum();
        self.paths.iter().map(|path| once + path.len() * content.len()).sum()
    }
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    accessors::items(pod, "/spec/containers").iter()
}

/// Returns the files of `mounts` with the given contents: text by path.
pub(super) fn files<'a>(
    mounts: impl IntoIterator<Item = (&'a Mount, &'a BTreeMap<String, String>)>,
) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for (mount, content) in mounts {
        for path in &mount.paths {
            for (key, text) in content {
                files.insert(format!("{path}/{key}"), text.clone());
            }
        }
    }
    files
}

/// Whether a pod uses the node's network.
pub(super) fn has_host_network(pod: &Value) -> bool {
    pod.pointer("/spec/hostNetwork").and_then(Value::as_bool) == Some(true)
}

/// Whether a pod belongs to a Job, so that its containers are expected to end.
pub(super) fn is_task(pod: &Value) -> bool {
    accessors::items(pod, "/metadata/ownerReferences").iter().any(|owner| owner["kind"] == "Job")
}

/// Returns the sandbox of a pod.
pub(super) fn sandbox(pod: &Value, ip: IpAddr, files: BTreeMap<String, String>) -> Sandbox {
    let mut env = BTreeMap::new();
    for variable in containers(pod).flat_map(|container| accessors::items(container, "/env")) {
        let value = match accessors::text(variable, "/valueFrom/fieldRef/fieldPath") {
            "" => accessors::text(variable, "/value").to_string(),
            "status.podIP" => ip.to_string(),
            field => accessors::text(pod, &format!("/{}", field.replace('.', "/"))).to_string(),
        };
        env.entry(accessors::text(variable, "/name").to_string()).or_insert(value);
    }
    let number = |port: &Value, field| {
        accessors::number(port, field)
            .and_then(|port| u16::try_from(port).ok())
            .filter(|port| *port != 0)
    };
    let ports = containers(pod).flat_map(|container| accessors::items(container, "/ports"));
    Sandbox {
        uid: accessors::uid(pod).to_string(),
        namespace: accessors::namespace(pod).to_string(),
        name: accessors::name(pod).to_string(),
        image: containers(pod)
            .next()
            .map_or_default(|first| accessors::text(first, "/image"))
            .to_string(),
        ip,
        env,
        files,
        ports: ports
            .filter_map(|port| {
                Some(Port {
                    name: accessors::text(port, "/name").to_string(),
                    port: number(port, "/containerPort")?,
                    host_port: number(port, "/hostPort"),
                })
            })
            .collect(),
        is_task: is_task(pod),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod() -> Value {
        json!({
            "metadata": {"namespace": "default", "name": "l5d-1", "uid": "u1"},
            "spec": {
                "nodeName": "a1",
                "volumes": [{"name": "config", "configMap": {"name": "l5d-config"}}],
                "containers": [{
                    "image": "linkerd:0.9.1",
                    "ports": [{"name": "out", "containerPort": 4140, "hostPort": 4140}],
                    "volumeMounts": [{"name": "config", "mountPath": "/etc/l5d/"}],
                    "env": [
                        {"name": "ZONE", "value": "a"},
                        {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
                        {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                    ],
                }],
            },
        })
    }

    #[test]
    fn pod_mounts_the_default_token_unless_disabled_or_replaced() {
        let names = |pod: &Value| {
            mounts(pod, true).into_iter().map(|mount| mount.object).collect::<Vec<_>>()
        };
        assert_eq!(names(&pod()), ["l5d-config", DEFAULT_SECRET]);
        let mut without = pod();
        without["spec"]["automountServiceAccountToken"] = false.into();
        assert_eq!(names(&without), ["l5d-config"]);
        let mut other = pod();
        other["spec"]["serviceAccountName"] = "mesh".into();
        assert_eq!(names(&other), ["l5d-config", "mesh-token"]);
        assert_eq!(mounts(&pod(), false).len(), 1, "1.24 and later");
    }

    #[test]
    fn sandbox_has_files_environment_and_ports_of_its_pod() {
        let (pod, ip) = (pod(), IpAddr::from([10, 1, 0, 9]));
        let mounts = mounts(&pod, true);
        let content = BTreeMap::from([("config.yaml".to_string(), "namers: []".to_string())]);
        let sandbox = sandbox(&pod, ip, files([(&mounts[0], &content)]));
        assert_eq!(sandbox.files["/etc/l5d/config.yaml"], "namers: []");
        assert_eq!((&*sandbox.env["ZONE"], &*sandbox.env["NODE"]), ("a", "a1"));
        assert_eq!(sandbox.env["IP"], "10.1.0.9");
        assert_eq!(sandbox.ports[0].host_port, Some(4140));
        assert_eq!(sandbox.image, "linkerd:0.9.1");
    }
}
