//! Finds the keys of a valid file that cannot act, because another key or a request is missing.
//!
//! A key counts as present if a step can set it, and a value in braces can be anything. So a warning
//! holds for every run of the file.

use std::ops::Range;

use super::document::Document;
use super::file::{File, WrittenKeys};
use super::include::Sources;
use super::object_warnings;
use super::services::CALLS;
use crate::manifests::PROBES;
use crate::platform::{Profile, Role, Schema};
use crate::{Action, EntryPoint, Scenario, Source, escape, placeholder, text_file};

/// The keys for calls to the next service.
const OF_CALLS: [&str; 18] = [
    "timeout",
    "retries",
    "retry-backoff",
    "retry-budget",
    "breaker-requests",
    "breaker-failures",
    "breaker-time",
    "eject-failures",
    "eject-time",
    "eject-share",
    "eject-panic",
    "connection",
    "connection-age",
    "keepalive",
    "dns-lookups",
    "dns-cache",
    "dns-stale",
    "dns-timeout",
];
/// The keys for the requests that a pod receives.
const OF_REQUESTS: [&str; 7] = [
    "cpu-per-request",
    "delay",
    "errors",
    "memory-per-request",
    "leak-per-request",
    "max-requests",
    "cancels",
];
const MEMORY: [&str; 3] = ["memory", "memory-per-request", "leak-per-request"];

/// The position of a key, and what is wrong with it.
type Warning = (Range<usize>, String);

impl Source {
    /// Returns a sentence with the file and the line for each key that cannot act, and one for each
    /// reference in a manifest that leads nowhere. `scenario` is the result of [`Source::parse`].
    pub fn warnings(&self, scenario: &Scenario) -> Vec<String> {
        let text = text_file::normalize(&self.text);
        let mut sources = Sources::new(&self.file, &text);
        let read = Document::parse(&text).and_then(|document| {
            sources.load(&document)?;
            let mut document = sources.merge(document)?;
            let parameters = document.parameters(None);
            sources.read(&mut document, &parameters)
        });
        let Ok(file) = read else { return Vec::new() };
        let mut all = journeys(&file, scenario);
        all.extend(control_plane(&file));
        all.extend(users(&file, scenario));
        all.extend(services(&file, scenario));
        all.extend(rules(&file, scenario, &sources));
        all.extend(object_warnings::of_steps(&file, scenario));
        // The requests of the pods of manifests are not known here.
        if !scenario.manifests.is_given {
            all.extend(nodes(&file, scenario));
        }
        all.sort_by_key(|(span, _)| span.start);
        let describe = |(span, why): Warning| {
            let (path, line) = (sources.path_at(&span), sources.line_at(&span));
            escape::terminal(&format!("{path}, line {line}: {why}"))
        };
        let of_objects = object_warnings::of_manifests(scenario).into_iter();
        let of_objects = scenario.manifests.warnings.iter().cloned().chain(of_objects);
        let of_objects = of_objects.chain(scenario.manifests.data_warnings());
        let of_objects = of_objects.chain(scenario.manifests.volume_warnings());
        let of_objects = of_objects.map(|why| escape::terminal(&format!("{}: {why}", self.file)));
        all.into_iter().map(describe).chain(of_objects).collect()
    }
}

/// Returns the tables `set` of the steps with an action, and with this service if they name one.
fn changes<'f>(
    file: &'f File,
    action: &'f str,
    service: &'f str,
) -> impl Iterator<Item = &'f WrittenKeys> + Clone {
    let steps = file.step.iter().filter(move |step| {
        step.action.get_ref() == action
            && step.service.as_ref().is_none_or(|name| name.get_ref() == service)
    });
    steps.filter_map(|step| Some(step.set.as_ref()?.get_ref()))
}

/// Checks each key of the tables of one thing. `why` gets a key, and whether any table has another.
fn check<'f>(
    tables: impl Iterator<Item = &'f WrittenKeys> + Clone,
    why: impl Fn(&str, &dyn Fn(&str) -> bool) -> Option<String>,
) -> Vec<Warning> {
    let has = |key: &str| tables.clone().any(|table| table.contains_key(key));
    let keys = tables.clone().flat_map(WrittenKeys::keys);
    keys.filter_map(|key| Some((key.span(), format!("`{key}` {}", why(key.get_ref(), &has)?))))
        .collect()
}

fn services(file: &File, scenario: &Scenario) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let paths = || scenario.workload.journeys.iter().map(|journey| &journey.path[..]);
    let configured = file.step.iter().filter(|step| step.set.is_some());
    if configured
        .clone()
        .any(|it| it.service.as_ref().is_some_and(|it| placeholder::is_in(it.get_ref())))
    {
        // A rule can give its keys to any service.
        return warnings;
    }
    let sets = configured.filter_map(|step| Some(step.set.as_ref()?.get_ref()));
    let written = sets.chain(file.service.iter().map(|service| &service.keys));
    let has_calls = CALLS.iter().any(|key| written.clone().any(|keys| keys.contains_key(*key)));
    let mut sources = scenario.route_sources();
    sources.extend(scenario.profiles().filter_map(|(_, it)| it.certificate_from));
    for name in scenario.services.iter().map(|service| &service.name) {
        let own = file.service.iter().filter(|service| service.name.get_ref() == name);
        let tables = own.map(|service| &service.keys).chain(changes(file, "configure", name));
        let has_next =
            paths().any(|path| path.split_last().is_some_and(|(_, most)| most.contains(name)));
        // Probes are requests too, and a manifest can have a CPU limit.
        let has_manifest = scenario.manifests.has_service(name);
        let is_called = has_calls
            || has_manifest
            || sources.contains(name)
            || paths().any(|path| path.contains(name))
            || matches!(scenario.platform.profile(name).role, Role::Dns | Role::Webhook);
        warnings.extend(check(tables, |key, has| {
            Some(match key {
                "readiness-calls" if !has_probe(scenario, name, &PROBES[..1]) => {
                    format!("has no effect: {name} has no HTTP, gRPC or exec readiness probe")
                }
                "liveness-calls" if !has_probe(scenario, name, &PROBES[1..]) => {
                    format!("has no effect: {name} has no HTTP, gRPC or exec liveness probe")
                }
                "cancels" if has_manifest => return None,
                _ if OF_CALLS.contains(&key) && !has_next && !CALLS.iter().any(|key| has(key)) => {
                    format!("has no effect: {name} calls no other service")
                }
                _ if OF_REQUESTS.contains(&key) && !is_called => {
                    format!("has no effect: no request reaches {name}")
                }
                "memory-limit" if !MEMORY.iter().any(|key| has(key)) => {
                    format!("is never reached: {name} has no `memory`, and its requests use none")
                }
                "dns-stale" if !has("dns-cache") => {
                    "without `dns-cache` makes every response stale immediately, so each call \
                     uses the last response and still sends a query"
                        .to_owned()
                }
                "cancels"
                    if !["cpu-per-request", "cpu-limit", "delay"].iter().any(|key| has(key)) =>
                {
                    format!("has no effect: requests to {name} use too little CPU to queue up")
                }
                "retry-backoff" | "retry-budget" if !has("retries") => {
                    format!("has no effect: {name} has no `retries`")
                }
                "breaker-time" if !has("breaker-failures") => {
                    format!("has no effect: {name} has no `breaker-failures`")
                }
                "eject-time" | "eject-share" | "eject-panic" if !has("eject-failures") => {
                    format!("has no effect: {name} has no `eject-failures`")
                }
                "connection-age" if !has("connection") => {
                    format!("has no effect: {name} has no `connection`")
                }
                "api-count" | "api-interval" | "api-size" if !has("api-request") => {
                    format!("has no effect: {name} has no `api-request`")
                }
                _ => return None,
            })
        }));
    }
    warnings
}

/// Whether a service can have one of these probes, and its program answers it. The kernel answers one by TCP.
fn has_probe(scenario: &Scenario, service: &str, probes: &[&str]) -> bool {
    let is_added = scenario
        .steps()
        .any(|step| matches!(step.action, Action::Object(ref it) if it.may_write("Probe")));
    let is_answered = |probe: &serde_json::Value| probe.is_object() && probe["tcpSocket"].is_null();
    let container = scenario.manifests.container(service);
    is_added || container.is_none_or(|it| probes.iter().any(|name| is_answered(&it[name])))
}

/// Finds the rules whose `for` outlasts the scenario.
fn rules(file: &File, scenario: &Scenario, sources: &Sources) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (n, act) in scenario.acts.iter().enumerate() {
        let rest: std::time::Duration =
            scenario.acts[n..].iter().map(|it| it.lasts_at_most()).sum();
        for step in &act.steps {
            let is_too_long = step.rule.as_ref().is_some_and(|rule| step.at + rule.delay > rest);
            let written = file.step.get(step.number - 1).and_then(|it| it.delay.as_ref());
            let written =
                written.filter(|it| is_too_long && !sources.text_at(&it.span()).contains('{'));
            let why = "`for` is never reached: the scenario ends earlier";
            warnings.extend(written.map(|it| (it.span(), why.to_owned())));
        }
    }
    warnings
}

fn control_plane(file: &File) -> Vec<Warning> {
    let own = file.control_plane.iter().map(|table| table.get_ref());
    check(own.chain(changes(file, "configure-control-plane", "")), |key, has| match key {
        "memory-limit" if !has("memory-per-object") => {
            Some("is never reached: without `memory-per-object`, lists need no memory".to_owned())
        }
        "memory-per-object" if !has("memory-limit") => {
            Some("has no effect: the control plane has no `memory-limit`".to_owned())
        }
        _ => None,
    })
}

fn users(file: &File, scenario: &Scenario) -> Vec<Warning> {
    let workload = &scenario.workload;
    let has_users = workload.journeys.iter().any(|it| it.entry == EntryPoint::App);
    check(file.users.iter().map(|table| table.get_ref()), |key, has| {
        let why = match key {
            _ if !has_users => "has no effect: no journey has the entry `app`",
            "retry-backoff" if !has("retries") => "has no effect without `retries`",
            "timeout" if scenario.platform.users.timeout >= Some(workload.patience) => {
                "has no effect: users give up earlier, after `patience`"
            }
            _ => return None,
        };
        Some(why.to_owned())
    })
}

fn nodes(file: &File, scenario: &Scenario) -> Vec<Warning> {
    let Some(nodes) = &scenario.platform.nodes else { return Vec::new() };
    let mut reserved = [0, 0];
    for service in &scenario.services {
        let keys = scenario.platform.services.get(&service.name);
        let [cpu, memory] = keys.map_or([0, 0], |keys| Profile::of(keys).requests());
        let pods = u64::from(service.replicas.unwrap_or(1));
        reserved = [reserved[0] + pods * cpu, reserved[1] + pods * memory];
    }
    let can_grow = !scenario.parameters.is_empty()
        || file.step.iter().any(|step| step.set.is_some() || step.replicas.is_some());
    let always_fits = !can_grow && reserved[0] <= nodes.cpu && reserved[1] <= nodes.memory;
    check(file.nodes.iter().map(|table| table.get_ref()), |key, has| {
        let why = match key {
            "repairs-at-once" if !has("repair-after") => "has no effect without `repair-after`",
            "boot-time" if !has("repair-after") && !has("spare") => {
                "has no effect without `repair-after` or `spare`"
            }
            "spare" if always_fits => {
                "has no effect while any worker remains: all pods' resource requests fit on one \
                 worker"
            }
            _ => return None,
        };
        Some(why.to_owned())
    })
}

fn journeys(file: &File, scenario: &Scenario) -> Vec<Warning> {
    let workload = &scenario.workload;
    let too_long = file.workload.journey.iter().filter_map(|written| {
        let journey = workload.journeys.iter().find(|one| one.name == *written.name.get_ref())?;
        written.latency.as_ref().filter(|_| journey.latency >= Some(workload.patience))
    });
    let why = "`latency` has no effect: users give up earlier, after `patience`";
    too_long.map(|latency| (latency.span(), why.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use crate::{BUILT_IN, Source, source};

    const FILE: &str = "title = 'Keys'
        time-zero = 2024-05-14T12:00:00Z
        cluster = { zones = ['a'], etcd-members = 1, namespace = 'default', apiservers = 1 }
        act = [{ name = 'day', starts = '12:00', ends = '12:01' }]
        nodes.spare = 3
        nodes.repairs-at-once = 5
        control-plane.memory-limit = '1Mi'
        service = [
            { name = 'edge', dns-stale = true, timeout = '1s' },
            { name = 'back', replicas = 1, timeout = '1ms', errors = '1%' },
            { name = 'dns', role = 'dns', memory-limit = '1Mi', delay = '1ms' },
            { name = 'logs', role = 'agent', leak-per-request = '1Gi' },
        ]
        workload.patience = '5s'
        workload.journey = [
            { name = 'j', entry = 'app', path = ['edge', 'back'], rate = 1, objective = 0.9, latency = '1m' },
        ]\n";

    fn warnings(source: &Source) -> Vec<String> {
        source.warnings(&source.parse().expect("a valid file"))
    }

    fn keys(text: String) -> Vec<String> {
        let name = || "keys".to_owned();
        let all = warnings(&Source { name: name(), found_by: name(), file: name(), text });
        let words = |text: &String| text.split(' ').skip(2).take(2).collect::<Vec<_>>().join(" ");
        all.iter().map(words).collect()
    }

    #[test]
    fn each_key_that_cannot_act_is_named_with_its_line() {
        let expected = [
            "5: `spare`",
            "6: `repairs-at-once`",
            "7: `memory-limit`",
            "9: `dns-stale`",
            "10: `timeout`",
            "11: `memory-limit`",
            "12: `leak-per-request`",
            "16: `latency`",
        ];
        assert_eq!(keys(FILE.to_owned()), expected);
    }

    #[test]
    fn key_that_a_step_sets_counts_as_present() {
        let step = "step = [{ act = 'day', at = '+1s', actor = 'ops', action = 'configure', \
                    service = 'dns', set = { memory = '2Mi', retries = 1 } }]";
        let found = keys(FILE.to_owned() + step);
        assert!(!found.contains(&"11: `memory-limit`".to_owned()), "{found:?}");
        assert_eq!(found.last().map(String::as_str), Some("18: `retries`"));
    }

    #[test]
    fn warning_names_the_file_that_has_the_key() {
        let directory = tempfile::tempdir().expect("a directory");
        let [base, variant] = ["base.toml", "variant.toml"].map(|it| directory.path().join(it));
        std::fs::write(base, FILE).expect("a file");
        std::fs::write(&variant, "include = 'base.toml'\nnodes.spare = 2").expect("a file");
        let found = warnings(&source(&variant.to_string_lossy()).expect("a file"));
        assert!(found[0].contains("variant.toml, line 2: `spare`"), "{found:?}");
        assert!(found[1].contains("base.toml, line 6: `repairs-at-once`"), "{found:?}");
    }

    #[test]
    fn built_in_scenarios_have_no_warning() {
        for (name, _) in BUILT_IN {
            assert_eq!(warnings(&source(name).expect("it is built in")), [""; 0]);
        }
    }
}
