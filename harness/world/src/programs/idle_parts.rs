//! Finds the objects and keys that have no effect because of which images have programs.

use std::collections::BTreeSet;

use harness_scenario::manifests::{Manifests, server_containers};
use harness_scenario::{Calls, Journey, Scenario, describe_object};
use mini_apiserver::rest_client::accessors::{items, text};
use serde_json::Value;

use crate::services::pods::real_pods::{RealPods, has_program, rule_for, template_of};

/// Whether an object needs no server in the cluster, or that server has a program or the role `webhook`.
pub(crate) fn has_server(manifests: &Manifests, object: &Value) -> bool {
    let services: Vec<&Value> = match text(object, "/kind") {
        "APIService" => vec![&object["spec"]["service"]],
        kind if kind.ends_with("WebhookConfiguration") => {
            items(object, "/webhooks").iter().map(|it| &it["clientConfig"]["service"]).collect()
        }
        _ => return true,
    };
    let is_real = |workload: &Value| {
        server_containers(&workload["spec"]["template"]).any(|it| has_program(manifests, it))
    };
    let is_served = |service: &Value| {
        let is_near = |it: &&Value| it["metadata"]["namespace"] == service["namespace"];
        manifests.objects.iter().filter(is_near).any(is_real)
    };
    manifests.has_simulated_webhooks(object) || services.into_iter().all(is_served)
}

/// Returns a sentence on each part of a scenario with `[[image]]` that does not act.
pub fn idle_parts(scenario: &Scenario) -> BTreeSet<String> {
    let (manifests, mut all) = (&scenario.manifests, BTreeSet::new());
    if manifests.images.is_empty() {
        return all;
    }
    let (real, objects) = (RealPods::of(scenario), scenario.all_objects());
    let calls = Calls::of(scenario, &scenario.defaults());
    let is_proxied = |journey: &Journey| {
        calls.hops(&journey.name).iter().any(|it| real.services.contains(&it.to))
    };
    for object in &objects {
        let name = describe_object(object);
        let can_use = |journey: &Journey| {
            let mut rest =
                journey.path.iter().skip_while(|it| !real.services.contains(*it)).skip(1);
            let is_open = journey.path.last().is_some_and(|it| real.services.contains(it))
                || !journey.path.iter().any(|it| real.services.contains(it));
            is_proxied(journey)
                && (is_open || rest.any(|it| rule_for(scenario, object, it).is_some()))
        };
        if !has_server(manifests, object) {
            all.insert(format!(
                "{name} is skipped because no [[image]] provides a binary for its server"
            ));
        } else if object["kind"] == "Ingress" && !scenario.workload.journeys.iter().any(can_use) {
            all.insert(format!(
                "{name} routes no requests: no `path` has a real program before one of its \
                 backends"
            ));
        } else if object["kind"] == "Ingress" && !items(object, "/spec/tls").is_empty() {
            all.insert(format!("{name}: journeys send plain HTTP, and do not use spec.tls"));
        }
    }
    for service in &real.services {
        let keys = scenario.platform.services.get(service).into_iter().flat_map(|it| it.keys());
        all.extend(
            keys.filter(|key| *key != "role")
                .map(|key| format!("`{key}` has no effect: {service} runs a real program")),
        );
        let containers = || server_containers(template_of(manifests, &objects, service));
        let has_limits =
            |it: &Value| it["resources"]["limits"].as_object().is_some_and(|it| !it.is_empty());
        if containers().any(has_limits) {
            all.insert(format!(
                "the run ignores the limits of {service}, which runs a real program"
            ));
        }
        let empty = containers().filter(|it| !has_program(manifests, it));
        all.extend(empty.filter(|_| real.called.contains(service)).map(|it| {
            let name = text(it, "/name");
            format!(
                "the container {name} of {service} serves no requests: it has no binary, but \
                 another container in its pod does"
            )
        }));
    }
    let journeys = scenario.workload.journeys.iter();
    let idle = journeys.filter(|it| manifests.requests.contains_key(&it.name) && !is_proxied(it));
    all.extend(idle.map(|it| {
        format!("`url` and `method` have no effect: the journey {} calls no real program", it.name)
    }));
    all
}
