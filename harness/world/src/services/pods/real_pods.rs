//! What a scenario says about its pods with real programs: which of them are called, and with which requests.

use std::collections::{BTreeMap, BTreeSet};

use harness_containers::Selector;
use harness_scenario::manifests::{Manifests, main_container, server_containers};
use harness_scenario::platform::{Profile, Role, Schema};
use harness_scenario::{Action, ChangeAction, Journey, Scenario};
use http::Method;
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::Value;

/// The port of a URL that names none.
const HTTP_PORT: u16 = 80;

/// The request that a journey sends to a real program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub method: Method,
    /// The header `Host`.
    pub host: String,
    /// The port of the Service.
    pub port: u16,
    pub path: String,
}

/// The services with real programs. It is empty in a scenario without `[[image]]`.
#[derive(Default)]
pub struct RealPods {
    pub services: BTreeSet<String>,
    /// Those of them that a journey, another service or a look-up calls.
    pub called: BTreeSet<String>,
    /// The requests, by journey and service.
    targets: BTreeMap<[String; 2], Target>,
    /// The image of each simulated service, without its tag.
    images: BTreeMap<String, String>,
}

/// Whether the image of a container has a program.
pub fn has_program(manifests: &Manifests, container: &Value) -> bool {
    manifests.images.iter().any(|it| Selector(it.name.clone()).matches(text(container, "/image")))
}

/// Returns the first pod template of a service.
pub fn template_of<'v>(manifests: &Manifests, objects: &'v [Value], service: &str) -> &'v Value {
    let object = manifests.workload(service).and_then(|own| {
        objects.iter().find(|it| {
            it["kind"] == own.kind
                && [accessors::namespace(it), accessors::name(it)] == [&own.namespace, &own.name]
        })
    });
    object.map_or(&Value::Null, |it| &it["spec"]["template"])
}

/// Returns the host and the path of the first rule of an Ingress that leads to a service. The host can be empty.
pub fn rule_for(scenario: &Scenario, ingress: &Value, service: &str) -> Option<[String; 2]> {
    let route = scenario.manifests.workload(service).and_then(|it| it.route.as_deref());
    let (namespace, name) = route.map_or((&*scenario.cluster.namespace, service), accessors::split);
    if ingress["kind"] != "Ingress" || accessors::namespace(ingress) != namespace {
        return None;
    }
    let found = items(ingress, "/spec/rules").iter().find_map(|rule| {
        let mut paths = items(rule, "/http/paths").iter();
        let own = paths.find(|it| text(it, "/backend/service/name") == name)?;
        let mut path = text(own, "/path");
        if own["pathType"] == "ImplementationSpecific" {
            // Controllers take a pattern here, and its literal beginning usually matches it.
            let literal = path.split(['(', '[', '*', '?', '+', '$', '\\', '{']).next();
            path = literal.unwrap_or_default().trim_end_matches('.');
        }
        let path = format!("/{}", path.trim_prefix('/'));
        Some([text(rule, "/host").replace('*', "www"), path])
    });
    let is_default = text(ingress, "/spec/defaultBackend/service/name") == name;
    found.or_else(|| is_default.then(|| [String::new(), "/".to_owned()]))
}

/// Checks that no real program is a route source, uses certificates or has the role `webhook`.
/// Only simulated pods speak those protocols.
pub fn check_simulated_roles(scenario: &Scenario) -> Result<(), String> {
    let sources = scenario.route_sources();
    for name in RealPods::of(scenario).services {
        if sources.contains(&name) {
            return Err(format!("`routes-from` cannot name {name}, which runs a real program"));
        }
        let needs_certificates = |(service, profile): (&str, Profile)| {
            profile.certificate_from.as_ref() == Some(&name)
                || service == name && profile.certificate().is_some()
        };
        if scenario.profiles().any(needs_certificates) {
            return Err(format!(
                "{name} runs a real program, and cannot hold or issue certificates"
            ));
        }
        if scenario.platform.profile(&name).role == Role::Webhook {
            return Err(format!("{name} runs a real program; remove its role `webhook`"));
        }
    }
    Ok(())
}

impl RealPods {
    pub fn of(scenario: &Scenario) -> Self {
        let (manifests, mut real) = (&scenario.manifests, RealPods::default());
        if manifests.images.is_empty() {
            return real;
        }
        let objects = scenario.all_objects();
        for workload in &manifests.workloads {
            let (service, template) =
                (workload.service.clone(), template_of(manifests, &objects, &workload.service));
            if server_containers(template).any(|it| has_program(manifests, it)) {
                real.services.insert(service);
            } else {
                let image = text(main_container(template, &workload.name), "/image");
                real.images.insert(service, mini_apiserver::kubelet::repository(image).to_owned());
            }
        }
        let later = scenario.steps().filter_map(|step| match &step.action {
            Action::Change(ChangeAction::Configure(_, keys)) => Some(keys),
            _ => None,
        });
        let callees = scenario.platform.services.values().chain(later).flat_map(|keys| {
            let it = Profile::of(keys);
            [it.calls, it.optional_calls, it.readiness_calls, it.liveness_calls, it.start_calls]
                .concat()
        });
        let journeys = &scenario.workload.journeys;
        let all = callees
            .chain(journeys.iter().flat_map(|it| it.path.clone()))
            .chain(scenario.platform.with_role(Role::Dns).map(str::to_owned));
        real.called = all.filter(|it| real.services.contains(it)).collect();
        for journey in journeys {
            for service in &real.called {
                let target = real.find_target(scenario, &objects, journey, service);
                real.targets.insert([journey.name.clone(), service.clone()], target);
            }
        }
        real
    }

    /// Returns the first simulated service after `service` on the path of a journey.
    pub fn backend<'j>(&self, journey: &'j Journey, service: &str) -> Option<&'j String> {
        let mut rest = journey.path.iter().skip_while(|it| *it != service);
        rest.find(|it| !self.services.contains(*it))
    }

    fn find_target(
        &self,
        scenario: &Scenario,
        objects: &[Value],
        journey: &Journey,
        service: &str,
    ) -> Target {
        let mut target = Target::plain(&journey.name, service);
        let mut rest = journey.path.iter().skip_while(|it| *it != service).skip(1);
        let mut rule =
            || rest.find_map(|next| objects.iter().find_map(|it| rule_for(scenario, it, next)));
        let written = scenario.manifests.requests.get(&journey.name);
        if let Some(url) = written.and_then(|it| it.url.clone()) {
            (target.host, target.port, target.path) =
                (url.host, url.port.unwrap_or(HTTP_PORT), url.path);
        } else if let Some([host, path]) = rule() {
            target.path = path;
            target.host = if host.is_empty() { target.host } else { host };
        }
        if let Some(method) = written.and_then(|it| it.method.as_deref()) {
            target.method = method.parse().expect("the file was checked");
        }
        target
    }

    /// Returns the request of a journey to a service that runs a real program.
    pub fn target(&self, journey: &str, service: &str) -> Target {
        let known = self.targets.get(&[journey, service].map(str::to_owned));
        known.cloned().unwrap_or_else(|| Target::plain(journey, service))
    }

    /// Returns the port of the Service at which a journey calls a service, if that runs a real program.
    pub fn port(&self, journey: &str, service: &str) -> u16 {
        if self.called.contains(service) { self.target(journey, service).port } else { HTTP_PORT }
    }

    /// Whether the pods of `own` can serve the requests for `wanted`, as those of a canary do.
    pub fn can_serve(&self, own: &str, wanted: &str) -> bool {
        own == wanted || self.images.get(own).is_some_and(|it| self.images.get(wanted) == Some(it))
    }
}

impl Target {
    /// Returns the request that a simulated pod would get.
    fn plain(journey: &str, service: &str) -> Self {
        let (host, path) = (service.to_owned(), format!("/{journey}"));
        Target { method: Method::POST, host, port: HTTP_PORT, path }
    }
}
