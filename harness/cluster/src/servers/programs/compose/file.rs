//! The output of `docker compose config`, which has resolved variables, includes, overrides and short forms.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;
use serde_json::Value;

const TOOLS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
/// The keys of a service that cannot matter. They concern an engine or a build, or limit resources or rights. All
/// services are on one network.
const IGNORED: &str = "annotations attach blkio_config cap_add cap_drop cgroup_parent cpu_count cpu_percent cpu_period \
    cpu_quota cpu_shares cpus cpuset develop domainname group_add init labels logging mem_limit mem_reservation \
    mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit platform profiles pull_policy \
    pull_refresh_after security_opt shm_size stop_grace_period storage_opt sysctls tty ulimits";

#[derive(Deserialize)]
pub(super) struct Project {
    pub name: String,
    #[serde(default)]
    pub services: BTreeMap<String, Service>,
    #[serde(default)]
    pub volumes: BTreeMap<String, Value>,
    #[serde(default)]
    pub secrets: BTreeMap<String, Content>,
    #[serde(default)]
    pub configs: BTreeMap<String, Content>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub image: Option<String>,
    pub build: Option<Value>,
    pub command: Option<Vec<String>>,
    pub entrypoint: Option<Vec<String>>,
    pub environment: BTreeMap<String, Option<String>>,
    pub working_dir: Option<PathBuf>,
    pub user: Option<String>,
    pub hostname: Option<String>,
    pub container_name: Option<String>,
    pub networks: BTreeMap<String, Option<Network>>,
    pub links: Vec<String>,
    pub volumes: Vec<Volume>,
    pub tmpfs: Vec<String>,
    pub secrets: Vec<Grant>,
    pub configs: Vec<Grant>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub healthcheck: Option<Health>,
    pub ports: Vec<Port>,
    pub expose: Vec<String>,
    pub restart: String,
    pub stop_signal: Option<String>,
    pub read_only: bool,
    pub stdin_open: bool,
    pub scale: Option<usize>,
    pub deploy: Deploy,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Network {
    pub aliases: Vec<String>,
    ipv4_address: Option<String>,
}

#[derive(Default, Deserialize)]
pub(super) struct Deploy {
    pub replicas: Option<usize>,
}

#[derive(Deserialize)]
pub(super) struct Volume {
    #[serde(rename = "type")]
    pub kind: String,
    pub source: Option<String>,
    pub target: PathBuf,
    #[serde(default)]
    pub read_only: bool,
    #[serde(default)]
    volume: Value,
}

/// A secret or a config, as a service names it.
#[derive(Deserialize)]
pub(super) struct Grant {
    pub source: String,
    pub target: Option<PathBuf>,
}

#[derive(Deserialize)]
pub(super) struct Content {
    pub file: Option<PathBuf>,
    pub content: Option<String>,
    pub environment: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Dependency {
    pub condition: Condition,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
pub(super) enum Condition {
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Health {
    pub test: Vec<String>,
    pub disable: bool,
    pub interval: Option<jiff::SignedDuration>,
    pub timeout: Option<jiff::SignedDuration>,
    pub start_period: Option<jiff::SignedDuration>,
    pub start_interval: Option<jiff::SignedDuration>,
    pub retries: Option<u32>,
}

#[derive(Deserialize)]
pub(super) struct Port {
    pub target: u16,
    pub published: Option<String>,
    pub protocol: Option<String>,
}

impl Project {
    /// Reads a file, or the files that Compose finds in a directory. It starts a process.
    pub fn read(path: &Path, services: &[String]) -> Result<Self, String> {
        let mut document = serde_json::from_slice(&normalise(path, services)?)
            .map_err(|error| error.to_string())?;
        unescape(&mut document);
        let project = Project::deserialize(document).map_err(|error| error.to_string())?;
        let refused = project.services.iter().flat_map(|(name, service)| {
            service.unsupported(&project).into_iter().map(move |key| format!("`{key}` of {name}"))
        });
        match Vec::from_iter(refused).join(", ") {
            keys if keys.is_empty() => Ok(project),
            keys => Err(format!("anatomy cannot simulate {keys}")),
        }
    }
}

impl Service {
    fn unsupported(&self, project: &Project) -> Vec<String> {
        let is_ignored =
            |key: &str| key.starts_with("x-") || IGNORED.split(' ').any(|it| it == key);
        let others = self.others.iter().filter(|(key, value)| !is_ignored(key) && **value != false);
        let mut keys = Vec::from_iter(others.map(|(key, _)| key.clone()));
        let has_address = self.networks.values().flatten().any(|it| it.ipv4_address.is_some());
        keys.extend(has_address.then(|| "ipv4_address".to_owned()));
        for Volume { kind, source, volume, .. } in &self.volumes {
            let source = source.as_deref().unwrap_or_default();
            let is_special =
                Path::new(source).metadata().is_ok_and(|it| !it.is_dir() && !it.is_file());
            keys.extend(match kind.as_str() {
                "bind" if is_special || source.ends_with("docker.sock") => {
                    Some(format!("volumes: {source}"))
                }
                "volume" if volume.get("subpath").is_some() => Some("subpath".to_owned()),
                "volume" => project
                    .volumes
                    .get(source)
                    .and_then(|it| it.get("driver_opts"))
                    .map(|_| "driver_opts".into()),
                "bind" | "tmpfs" => None,
                _ => Some(format!("type: {kind}")),
            });
        }
        keys
    }
}

fn normalise(path: &Path, services: &[String]) -> Result<Vec<u8>, String> {
    let path =
        path.canonicalize().and(std::path::absolute(path)).map_err(|error| error.to_string())?;
    for tool in TOOLS {
        let command = || {
            let mut command = Command::new(tool[0]);
            command.args(&tool[1..]).stdin(Stdio::null());
            command
        };
        let mut config = command();
        if path.is_dir() {
            config.current_dir(&path)
        } else {
            config.arg("--file").arg(&path)
        };
        match config.args(["config", "--format", "json", "--"]).args(services).output() {
            Ok(output) if output.status.success() => return Ok(output.stdout),
            // Docker can be installed without its Compose plugin.
            Ok(output) if command().arg("version").output().is_ok_and(|it| it.status.success()) => {
                return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
            }
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(format!("{}: {error}", tool[0]));
            }
            _ => {}
        }
    }
    Err("neither `docker compose` nor `docker-compose` is installed; the latter needs no engine"
        .to_owned())
}

/// The output is a Compose file again, so it doubles each `$`.
fn unescape(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace("$$", "$"),
        Value::Array(items) => items.iter_mut().for_each(unescape),
        Value::Object(entries) => entries.values_mut().for_each(unescape),
        _ => {}
    }
}
