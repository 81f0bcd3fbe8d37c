//! Guesses where users enter an application, and which of its services call which.
//!
//! YAML says neither. The addresses in variables, arguments, ConfigMaps and Secrets are taken for calls.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::manifests::{InstalledWorkload, texts_below};
use serde_json::Value;

use super::from_manifests::Application;

/// The journeys of a file. More would make each run slow.
const JOURNEYS_MAX: usize = 5;
/// The names in one line of the output, and the lines about calls.
const SHOWN_MAX: usize = 25;
/// Parts of the names of services that observe an application, of those that send it requests, and of its front.
const TELEMETRY: &str = "otel opentelemetry collector jaeger zipkin tempo loki prometheus grafana statsd datadog sentry fluent tracing telemetry";
const GENERATORS: &str = "loadgen load-gen load-test loadtest locust";
const FRONTS: &str = "front web page gateway ingress portal -ui";

fn has_part(name: &str, parts: &str) -> bool {
    parts.split(' ').any(|part| name.contains(part))
}

type Calls<'m> = BTreeMap<&'m str, Vec<&'m str>>;

/// The entries and the calls, by the names of services.
pub(super) struct Guesses<'m> {
    pub entries: Vec<&'m str>,
    pub calls: Calls<'m>,
    /// The calls of telemetry, whose failure no user sees.
    pub optional_calls: Calls<'m>,
}

impl<'m> Guesses<'m> {
    pub fn of(application: &Application<'m>) -> Self {
        let workloads = &application.manifests.workloads;
        let mut by_host: BTreeMap<&str, Vec<&InstalledWorkload>> = BTreeMap::new();
        for workload in workloads.iter().filter(|it| !has_part(&it.service, GENERATORS)) {
            if let Some(host) = workload.route.as_ref().and_then(|key| key.rsplit('/').next()) {
                by_host.entry(host).or_default().push(workload);
            }
        }
        let mut guesses =
            Guesses { entries: Vec::new(), calls: Calls::new(), optional_calls: Calls::new() };
        let (mut called, mut loaded) = (BTreeSet::new(), BTreeSet::new());
        // Telemetry reads the addresses of what it observes, which are no calls for a user.
        for caller in workloads.iter().filter(|it| !has_part(&it.service, TELEMETRY)) {
            let mut seen = BTreeSet::from([caller.service.as_str()]);
            let addresses = application.manifests.addresses(caller);
            let callees = addresses.hosts().filter_map(|host| {
                by_host.get(host)?.iter().min_by_key(|it| it.namespace != caller.namespace)
            });
            for to in callees.map(|it| it.service.as_str()).filter(|to| seen.insert(to)) {
                let (from, is_optional) = (caller.service.as_str(), has_part(to, TELEMETRY));
                if has_part(from, GENERATORS) {
                    loaded.extend((!is_optional).then_some(to));
                } else if caller.route.is_some()
                    && !(called.contains(from) && guesses.reachable(&[to]).contains(from))
                {
                    let calls =
                        if is_optional { &mut guesses.optional_calls } else { &mut guesses.calls };
                    calls.entry(from).or_default().push(to);
                    called.insert(to);
                }
            }
        }
        let callable = workloads.iter().filter(|it| {
            it.route.is_some() && it.replicas != Some(0) && !has_part(&it.service, GENERATORS)
        });
        let (own, exposed) =
            (callable.clone().filter(|it| !has_part(&it.service, TELEMETRY)), exposed(application));
        let roots = own.clone().filter(|it| !called.contains(&*it.service));
        let is_exposed = |it: &&InstalledWorkload| {
            let labels = &application.template(it)["metadata"]["labels"];
            exposed.iter().any(|selector| selector.iter().all(|(key, to)| labels[key] == *to))
        };
        // The first kind of evidence that some service has decides.
        let kinds: [Vec<&InstalledWorkload>; 6] = [
            own.clone().filter(is_exposed).collect(),
            own.filter(|it| loaded.contains(&*it.service))
                .take(1)
                .filter(|_| loaded.len() == 1)
                .collect(),
            roots.clone().filter(|it| has_part(&it.service, FRONTS)).collect(),
            roots.clone().filter(|it| has_web_port(application, it)).collect(),
            roots.collect(),
            callable.filter(|it| !called.contains(&*it.service)).collect(),
        ];
        let entries = kinds.into_iter().find(|it| !it.is_empty()).unwrap_or_default();
        guesses.entries =
            entries.into_iter().take(JOURNEYS_MAX).map(|it| it.service.as_str()).collect();
        guesses
    }

    fn reachable(&self, from: &[&'m str]) -> BTreeSet<&'m str> {
        let (mut seen, mut open) = (BTreeSet::from_iter(from.iter().copied()), from.to_vec());
        while let Some(name) = open.pop() {
            let callees =
                [&self.calls, &self.optional_calls].into_iter().filter_map(|calls| calls.get(name));
            open.extend(callees.flatten().copied().filter(|callee| seen.insert(callee)));
        }
        seen
    }

    /// Returns the lines that tell the user what to check.
    pub fn describe(&self, application: &Application) -> Vec<String> {
        let list = |names: &[&str]| match names.split_at_checked(SHOWN_MAX) {
            Some((shown, rest)) if !rest.is_empty() => {
                format!("{} and {} more", shown.join(", "), rest.len())
            }
            _ => names.join(", "),
        };
        let mut lines = vec![format!("guessed entry points: {}", list(&self.entries))];
        for (kind, calls) in [("calls", &self.calls), ("optional calls", &self.optional_calls)] {
            lines.extend(
                calls
                    .iter()
                    .take(SHOWN_MAX)
                    .map(|(from, to)| format!("guessed {kind} from {from}: {}", list(to))),
            );
            lines.extend((calls.len() > SHOWN_MAX).then(|| {
                format!(
                    "see the file for the {kind} from {} more services",
                    calls.len() - SHOWN_MAX
                )
            }));
        }
        let (reached, all) =
            (self.reachable(&self.entries), application.manifests.workloads.iter());
        let idle =
            Vec::from_iter(all.map(|it| it.service.as_str()).filter(|it| !reached.contains(it)));
        lines.extend((!idle.is_empty()).then(|| {
            format!(
                "no journey reaches {}; their failures count only if you add a journey or a call",
                list(&idle)
            )
        }));
        lines
    }
}

/// Returns the selectors of the Services that can be reached from outside the cluster.
fn exposed<'m>(application: &Application<'m>) -> Vec<&'m serde_json::Map<String, Value>> {
    let (objects, mut backends) = (&application.manifests.objects, Vec::new());
    for route in objects.iter().filter(|it| it["kind"] == "Ingress" || it["kind"] == "HTTPRoute") {
        backends.extend(texts_below(&route["spec"], &["service", "backendRefs"]));
    }
    let is_exposed = |it: &&Value| {
        it["kind"] == "Service"
            && (it["spec"]["type"] == "LoadBalancer"
                || it["spec"]["type"] == "NodePort"
                || backends.iter().any(|name| it["metadata"]["name"] == *name))
    };
    objects.iter().filter(is_exposed).filter_map(|it| it["spec"]["selector"].as_object()).collect()
}

/// Returns whether a workload's Service has the default port of HTTP or HTTPS.
fn has_web_port(application: &Application<'_>, workload: &InstalledWorkload) -> bool {
    let services = application.manifests.objects.iter().filter(|it| it["kind"] == "Service");
    let own = services.filter(|it| {
        let [namespace, name] =
            ["namespace", "name"].map(|key| it["metadata"][key].as_str().unwrap_or_default());
        workload.route == Some(format!("{namespace}/{name}"))
    });
    own.filter_map(|it| it["spec"]["ports"].as_array())
        .flatten()
        .any(|it| it["port"] == 80 || it["port"] == 443)
}
