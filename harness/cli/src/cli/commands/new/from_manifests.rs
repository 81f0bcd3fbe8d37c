//! Writes a scenario for manifests: a service for each workload, and a journey for each way in.

use std::collections::BTreeMap;
use std::path::Path;

use harness_scenario::manifests::{InstalledWorkload, Manifests, main_container};
use harness_scenario::{Scenario, escape};
use serde_json::Value;

use super::guesses::Guesses;
use super::prerequisites;
use crate::cli::error::CliError;

const WORKERS_MIN: usize = 3;
/// The guess for `start-time`, in seconds. Instant starts would hide missing probes and replicas.
const START_SECONDS: u64 = 10;

const FRAME: &str = r#"literal-manifests = true
pair-budget = 200
time-zero = 2026-01-05T12:00:00Z

[cluster]
zones = ["a", "b", "c"]
namespace = "default"
etcd-members = 3
apiservers = 2

[versions]
etcd = "3.4"
etcd-client = "grpc-1.27"
kubernetes = "1.35"

[[act]]
name = "day"
starts = "12:00"
ends = "12:08"

[workload]
patience = "5s"
"#;

/// Returns the text of a scenario at `path` for the manifests at `manifests`, and adds what it has guessed to `notes`.
pub(super) fn scenario(
    manifests: &Path,
    path: &str,
    notes: &mut String,
) -> Result<String, CliError> {
    let folder = Path::new(path).parent().filter(|it| !it.as_os_str().is_empty());
    let seen_from_file = match folder {
        Some(_) => std::path::absolute(manifests).unwrap_or(manifests.to_owned()),
        None => manifests.to_owned(),
    };
    let own = serde_json::Value::from(seen_from_file.to_string_lossy().as_ref());
    let parse = |text: &str| {
        Scenario::parse("new", path, text)
            .map_err(|it| CliError::from(harness_scenario::FindError::from(it)))
    };
    let any_journey =
        "[[workload.journey]]\nname = 'a'\nentry = 'api-list'\nrate = 1\nobjective = 1\n";
    let read = parse(&format!("title = ''\nmanifests = {own}\n{FRAME}{any_journey}"))?.manifests;
    let read = Application::of(&read);
    let guesses = Guesses::of(&read);
    if guesses.entries.is_empty() {
        let message = "has no Deployment, StatefulSet or DaemonSet with a Service, so no request could reach it";
        return Err(CliError::Usage(format!("{} {message}", manifests.display())));
    }
    let (workers, nodes) = prerequisites::workers(&read, WORKERS_MIN);
    let missing = match prerequisites::missing_objects(&read, workers) {
        text if text.is_empty() => text,
        text => format!(
            ",\n  # Objects that the pods need but the manifests do not define.\n  '''\n{text}'''"
        ),
    };
    let mut text = format!(
        "# `anatomy run FILE` runs this scenario, and `anatomy fuzz FILE` searches for faults \
         that cause an outage.\n\
         # docs/outages/manifests.md describes how manifests are simulated, and which keys you \
         can add.\n\n\
         format = 1\n\
         title = \"The application under normal load\"\n\
         manifests = [\n  {own}{missing}\n\
         ]\n\
         {FRAME}"
    );
    for entry in &guesses.entries {
        let name = entry.get(..40).unwrap_or(entry).trim_end_matches('-');
        text += &format!(
            "\n[[workload.journey]]\nname = \"{name}\"\nentry = \"app\"\npath = [\"{entry}\"]\nrate = 2\n\
             objective = 0.99\ncritical = true\n"
        );
    }
    text += "\n# These calls were guessed from addresses in the manifests. Check them, and set \
             each service's CPU cost\n\
             # per request and the time that a new container needs before it serves.\n\
             # A service ignores failures of its `optional-calls`.\n";
    for workload in read.manifests.workloads.iter().filter(|workload| workload.route.is_some()) {
        text +=
            &format!("[[service]]\nname = \"{}\"\ncpu-per-request = \"1ms\"\n", workload.service);
        text += &start_time(main_container(read.template(workload), &workload.name));
        for (key, calls) in [("calls", &guesses.calls), ("optional-calls", &guesses.optional_calls)]
        {
            text.extend(
                calls
                    .get(workload.service.as_str())
                    .map(|callees| format!("{key} = {callees:?}\n")),
            );
        }
        text.push('\n');
    }
    text += &format!(
        "{nodes}\n[[number]]\nname = \"workers\"\ndefault = {workers}\nmin = 1\nmax = {}\n",
        workers.max(200)
    );
    let complete = parse(&text)?;
    let warnings = read.manifests.warnings.iter().cloned().chain(read.manifests.data_warnings());
    let warnings = warnings.chain(complete.manifests.volume_warnings());
    let warnings = warnings.map(|warning| format!("warning: {warning}"));
    notes
        .extend(warnings.chain(guesses.describe(&read)).map(|line| escape::terminal(&line) + "\n"));
    Ok(text)
}

/// Returns the line with a container's `start-time`. The real container starts before its probes would kill it.
fn start_time(container: &Value) -> String {
    let mut probes = ["startupProbe", "livenessProbe"].into_iter();
    if let Some(name) = probes.find(|name| container[name].is_object()) {
        // Kubernetes takes 0 for the default.
        let number = |field: &str| container[name][field].as_u64().filter(|number| *number > 0);
        let retries = number("failureThreshold").unwrap_or(3) - 1;
        let killed_after = number("initialDelaySeconds").unwrap_or(0)
            + retries * number("periodSeconds").unwrap_or(10);
        if killed_after <= START_SECONDS {
            let seconds = killed_after.saturating_sub(1);
            return format!("start-time = \"{seconds}s\" # its {name} allows no more\n");
        }
    }
    format!("start-time = \"{START_SECONDS}s\"\n")
}

/// Manifests with an index of their objects.
pub(super) struct Application<'m> {
    pub manifests: &'m Manifests,
    index: BTreeMap<[&'m str; 3], &'m Value>,
}

impl<'m> Application<'m> {
    fn of(manifests: &'m Manifests) -> Self {
        let key = |it: &'m Value| {
            [&it["kind"], &it["metadata"]["namespace"], &it["metadata"]["name"]]
                .map(|it| it.as_str().unwrap_or_default())
        };
        Application {
            manifests,
            index: manifests.objects.iter().rev().map(|it| (key(it), it)).collect(),
        }
    }

    pub fn find(&self, kind: &str, namespace: &str, name: &str) -> Option<&'m Value> {
        let index: &BTreeMap<[&str; 3], &'m Value> = &self.index;
        index.get(&[kind, namespace, name]).copied()
    }

    /// Returns the pod template of a workload.
    pub fn template(&self, workload: &InstalledWorkload) -> &'m Value {
        self.find(&workload.kind, &workload.namespace, &workload.name)
            .map_or(&Value::Null, |it| &it["spec"]["template"])
    }
}
