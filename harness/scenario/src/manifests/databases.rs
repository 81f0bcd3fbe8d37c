//! Finds the databases that lose their data together with a pod.
//!
//! Simulated pods have no data, so no run shows this loss. The image name identifies a database, and the mount path
//! identifies its data volume.

use std::fmt;

use apimachinery::items;
use serde_json::Value;

use super::{Manifests, repository, server_containers, text};

/// The last word of the image names of servers that are expected to keep their data.
const DATABASES: &str = "cassandra clickhouse cockroach couchdb elasticsearch etcd influxdb kafka \
    mariadb minio mongo mongodb mssql mysql neo4j opensearch percona pgvector postgis postgres \
    postgresql rabbitmq scylla timescaledb zookeeper";
/// Servers that are usually caches. They count only if their arguments turn on the append-only file.
const CACHES: &str = "redis valkey";
/// Other servers whose replicas do not share their data by themselves.
const OTHER_STORES: &str = "consul db memcached nats";
/// Words that can follow the name of a server, as in `mariadb-galera`. `postgres-exporter` is another program.
const EDITIONS: &str = "alpine community enterprise galera ha oss repmgr server stack";
/// Volume sources that hold configuration.
const CONFIGURATION: [&str; 5] = ["configMap", "downwardAPI", "image", "projected", "secret"];

/// Where a database keeps data that does not outlive its pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolatileData {
    /// In the `emptyDir` volume with this name.
    EmptyDir(String),
    /// In the generic ephemeral volume with this name.
    Ephemeral(String),
    /// In the container's own file system.
    NoVolume,
}

/// Continues a sentence whose subject is the workload.
impl fmt::Display for VolatileData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EmptyDir(name) => write!(f, "keeps its data in the emptyDir `{name}`"),
            Self::Ephemeral(name) => write!(f, "keeps its data in the ephemeral volume `{name}`"),
            Self::NoVolume => write!(f, "has no persistent volume for its data"),
        }
    }
}

impl Manifests {
    /// Returns where the service `name` keeps its data, if it is a database that loses the data with a pod.
    pub fn volatile_data(&self, name: &str) -> Option<VolatileData> {
        // Without a Service, the image more likely runs a client, such as a backup loop.
        let workload = self.workload(name).filter(|workload| workload.route.is_some())?;
        let spec = &self.objects.iter().rfind(|object| workload.is_defined_by(object))?["spec"];
        server_containers(&spec["template"]).find_map(|container| {
            container_data(spec, container).filter(|data| is_database(container, data))
        })
    }

    /// Returns a warning for each database that loses its data with a pod.
    pub fn data_warnings(&self) -> impl Iterator<Item = String> {
        self.workloads.iter().filter_map(|workload| {
            Some(format!(
                "the database `{}` {}, so an eviction or a rollout erases the data; runs do not count \
                 that loss. Mount a PersistentVolumeClaim",
                workload.service,
                self.volatile_data(&workload.service)?
            ))
        })
    }
}

fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// Returns the word in a container's image name that names its server.
fn server_name(container: &Value) -> &str {
    let has_version = |word: &str| word.contains(|c: char| c.is_ascii_digit());
    let mut words = repository(container).rsplit(['/', '-', '_']);
    words
        .find(|word| is_among(word, DATABASES) || !(is_among(word, EDITIONS) || has_version(word)))
        .unwrap_or_default()
}

/// Returns whether a container's image may be a database or a cache. It is less strict than the warning.
pub fn is_data_store(container: &Value) -> bool {
    let name = repository(container).rsplit('/').next().unwrap_or_default();
    let mut words = name.split(['-', '_']).chain([server_name(container)]);
    words.any(|word| [DATABASES, CACHES, OTHER_STORES].iter().any(|list| is_among(word, list)))
}

/// An image such as `harbor-db` counts only if it mounts a volume for its data, which could also be built in.
fn is_database(container: &Value, data: &VolatileData) -> bool {
    let name = server_name(container);
    let arguments = items(&container["command"]).chain(items(&container["args"]));
    let command = Vec::from_iter(arguments.filter_map(Value::as_str)).join(" ");
    is_among(name, DATABASES)
        || (is_among(name, CACHES) && command.contains("--appendonly yes"))
        || (name == "db" && *data != VolatileData::NoVolume)
}

/// Returns whether a mount path is a usual place for data.
pub fn is_data_path(path: &str) -> bool {
    path.starts_with("/var/lib/") || path.starts_with("/bitnami/") || path.contains("data")
}

/// `spec` is the workload's. A mount at a data path decides. Without one, any persistent volume may hold the data.
fn container_data(spec: &Value, container: &Value) -> Option<VolatileData> {
    let mut volatile = None;
    let mut has_other_persistent = false;
    for mount in items(&container["volumeMounts"]).filter(|mount| mount["readOnly"] != true) {
        let name = text(mount, "/name");
        // A claim template replaces the pod's volume of the same name.
        let is_claimed =
            items(&spec["volumeClaimTemplates"]).any(|claim| claim["metadata"]["name"] == name);
        let volume = items(&spec["template"]["spec"]["volumes"])
            .find(|volume| volume["name"] == name && !is_claimed);
        // A volume without a source is an emptyDir, and so is `emptyDir: null`.
        let fields = volume.and_then(Value::as_object).into_iter().flatten();
        let mut sources = fields.filter(|(key, value)| *key != "name" && !value.is_null());
        let lost = match sources.next().map(|(key, _)| key.as_str()) {
            Some(source) if CONFIGURATION.contains(&source) => continue,
            Some("emptyDir") | None if !is_claimed => Some(VolatileData::EmptyDir(name.to_owned())),
            Some("ephemeral") => Some(VolatileData::Ephemeral(name.to_owned())),
            _ => None,
        };
        match (lost, is_data_path(text(mount, "/mountPath"))) {
            (None, true) => return None,
            (None, false) => has_other_persistent = true,
            (lost, true) => volatile = volatile.or(lost),
            (Some(_), false) => {}
        }
    }
    volatile.or((!has_other_persistent).then_some(VolatileData::NoVolume))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scenario;

    const FRAME: &str = "
title = 'db'
time-zero = 2026-01-01T12:00:00Z
cluster = { zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }
act = [{ name = 'day', starts = '12:00', ends = '+1m' }]
workload.patience = '3s'
workload.journey = [{ name = 'visits', entry = 'app', path = ['db'], rate = 1, objective = 0.9 }]
";
    const CLAIM: &str = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";

    /// Returns a scenario whose StatefulSet mounts each of `mounts`, written as `VOLUME PATH`.
    fn scenario(container: &str, mounts: &[&str]) -> Scenario {
        let mounts = mounts.iter().filter_map(|mount| mount.split_once(' '));
        let mounts = mounts.map(|(name, path)| format!("{{name: {name}, mountPath: {path}}}"));
        let mounts = Vec::from_iter(mounts).join(", ");
        let text = format!(
            "manifests = '''
{{apiVersion: v1, kind: Service, metadata: {{name: db}}, spec: {{selector: {{a: b}}, ports: [{{port: 80}}]}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: db}}
spec:
  selector: {{matchLabels: {{a: b}}}}
  volumeClaimTemplates: [{{metadata: {{name: template}}, spec: {CLAIM}}}]
  template:
    metadata: {{labels: {{a: b}}}}
    spec:
      containers: [{{name: db, image: {container}, volumeMounts: [{mounts}]}}]
      volumes:
        - {{name: empty, emptyDir: {{}}}}
        - {{name: bare}}
        - {{name: claim, persistentVolumeClaim: {{claimName: a}}}}
        - {{name: host, hostPath: {{path: /a}}}}
        - {{name: config, configMap: {{name: a}}}}
        - {{name: generic, ephemeral: {{volumeClaimTemplate: {{spec: {CLAIM}}}}}}}
'''{FRAME}"
        );
        Scenario::parse("db", "db.toml", &text).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn volume_at_the_data_path_decides() {
        let empty = |name: &str| Some(VolatileData::EmptyDir(name.to_owned()));
        for (mounts, expected) in [
            (&["empty /var/lib/db"][..], empty("empty")),
            (&["bare /data/db"], empty("bare")),
            (&["claim /backup", "empty /bitnami/postgresql"], empty("empty")),
            (&["generic /data"], Some(VolatileData::Ephemeral("generic".to_owned()))),
            (&[], Some(VolatileData::NoVolume)),
            (&["config /data/conf", "empty /tmp"], Some(VolatileData::NoVolume)),
            (&["empty /var/lib/mysql-files", "claim /var/lib/mysql"], None),
            (&["empty /dev/shm", "template /pg"], None),
            (&["host /var/lib/postgresql"], None),
        ] {
            let found = scenario("postgres", mounts).manifests.volatile_data("db");
            assert_eq!(found, expected, "{mounts:?}");
        }
    }

    #[test]
    fn only_database_servers_get_the_warning() {
        for (container, is_database) in [
            ("'registry:5000/postgres:15-alpine'", true),
            ("'goharbor/harbor-db@sha256:0a'", true),
            ("mcr.microsoft.com/mssql/server", true),
            ("sclorg/postgresql-15-c9s", true),
            ("bitnami/mariadb-galera", true),
            ("redis, args: [--appendonly, 'yes']", true),
            ("redis", false),
            ("bitnami/postgres-exporter", false),
            ("mongo-express", false),
            ("'shop/web:postgres'", false),
        ] {
            let scenario = scenario(container, &["empty /data"]);
            let warnings = Vec::from_iter(scenario.manifests.data_warnings());
            assert_eq!(warnings.len(), usize::from(is_database), "{container}: {warnings:?}");
        }
        assert_eq!(scenario("catalogue-db", &[]).manifests.volatile_data("db"), None);
    }
}
