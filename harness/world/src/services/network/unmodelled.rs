//! Warns about manifests and steps that would change traffic in a real cluster, but not in a run.

use std::collections::{BTreeMap, BTreeSet};

use harness_scenario::manifests::RefutedGuess;
use harness_scenario::platform::{Connection, Profile, Role, Schema};
use harness_scenario::{Action, Calls, ChangeAction, Scenario, describe_object};
use mini_apiserver::rest_client::accessors::{items, text};
use serde_json::Value;

use super::assumptions::{Assumption, Verdict};
use super::directory::Entry;
use super::endpoints::Port;
use super::policy::End;
use super::revisions::revisions;
use super::warnings::Cluster;
use crate::base::wording::join_names;
use crate::services::pods::real_pods::RealPods;

/// The API groups, with their subgroups, whose objects route or filter traffic.
const TRAFFIC_GROUPS: [&str; 13] = [
    "networking.istio.io",
    "security.istio.io",
    "linkerd.io",
    "smi-spec.io",
    "consul.hashicorp.com",
    "kuma.io",
    "gateway.networking.k8s.io",
    "gateway.networking.x-k8s.io",
    "gateway.envoyproxy.io",
    "traefik.io",
    "policy.networking.k8s.io",
    "cilium.io",
    "projectcalico.org",
];

/// Returns the warnings for every revision of the cluster's objects.
pub(super) fn warnings(
    scenario: &Scenario,
    entries: &BTreeMap<String, Entry>,
    calls: &Calls,
    real: &RealPods,
    refuted: &[RefutedGuess],
) -> BTreeSet<String> {
    let revisions = revisions(scenario);
    let hops =
        Vec::from_iter(scenario.workload.journeys.iter().flat_map(|it| calls.hops(&it.name)));
    let mut all = BTreeSet::from_iter(traffic_objects(revisions.iter().flatten()));
    let mut previous: Option<Cluster> = None;
    for objects in &revisions {
        let cluster = Cluster::new(scenario, entries, objects, refuted);
        all.extend(entries.keys().filter_map(|it| blocked_api(scenario, &cluster, it)));
        all.extend(blocked_webhooks(scenario, &cluster));
        for hop in &hops {
            if hop.from.as_ref().is_some_and(|it| real.services.contains(it)) {
                continue;
            }
            all.extend(hop.from.as_ref().and_then(|it| node_resolver(scenario, &cluster, it)));
            let Some(new) = cluster.service(&hop.to) else { continue };
            let old = previous.as_ref().and_then(|it| it.service(&hop.to)).unwrap_or(new);
            let named = cluster.called_ports(hop.from.as_deref(), &hop.to);
            if named.is_none_or(|ports| ports.len() > 1) || real.services.contains(&hop.to) {
                all.extend(lost_port(old, new));
            }
            if hop.from.is_none() && !entries[&hop.to].has_ingress {
                all.extend(lost_access(old, new));
            }
        }
        previous = Some(cluster);
    }
    for hop in hops.iter().filter(|it| real.services.contains(&it.to)) {
        if let Some(from) = &hop.from
            && can_have(scenario, from, |it| it.connection != Connection::PerCall)
        {
            let to = &hop.to;
            all.insert(format!(
                "`connection` has no effect on {from}'s calls to the real program {to}"
            ));
        }
    }
    all
}

/// Whether a service's keys meet a condition, at the start or after a step.
fn can_have(scenario: &Scenario, service: &str, condition: fn(&Profile) -> bool) -> bool {
    condition(&scenario.platform.profile(service))
        || scenario.steps().any(|step| match &step.action {
            Action::Change(ChangeAction::Configure(name, keys)) => {
                name == service && condition(&Profile::of(keys))
            }
            _ => false,
        })
}

fn traffic_objects<'v>(objects: impl Iterator<Item = &'v Value>) -> Option<String> {
    let names = BTreeSet::from_iter(objects.filter(|it| shapes_traffic(it)).map(describe_object));
    (!names.is_empty()).then(|| {
        format!(
            "simulated calls ignore {}: mesh, gateway and network plugin objects are not modelled. Use service keys \
             such as `timeout`, `retries` and `breaker-requests`, or a `partition`",
            join_names(&Vec::from_iter(names))
        )
    })
}

fn shapes_traffic(object: &Value) -> bool {
    let version = format!(".{}", text(object, "/apiVersion"));
    TRAFFIC_GROUPS.iter().any(|group| version.contains(&format!(".{group}/")))
}

/// An apiserver is on the host network of a machine that is not a worker.
fn apiserver() -> End {
    End::HostNetwork([10, 2, 0, 1].into())
}

/// Words a verdict on traffic to or from the apiservers, whose real addresses are unknown.
fn blocks(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Deny => Some("blocks"),
        Verdict::AssumeDeny(_) | Verdict::AssumeAllow(Assumption::Addresses) => Some("may block"),
        Verdict::AssumeAllow(_) | Verdict::Allow => None,
    }
}

fn uses_api(profile: &Profile) -> bool {
    profile.api_request.is_some() || profile.api_grace.is_some() || profile.role == Role::Dns
}

fn blocked_api(scenario: &Scenario, cluster: &Cluster, service: &str) -> Option<String> {
    if !can_have(scenario, service, uses_api) {
        return None;
    }
    let pod = cluster.pod(service, 0, 1)?;
    let verdicts = [443, 6443]
        .map(|port| cluster.policies.decide(&pod, &apiserver(), &[Port::tcp(Some(port))]));
    Some(format!(
        "NetworkPolicy: a policy {} {service}'s requests to the Kubernetes API, but the run does not filter them. To \
         see the effect, partition `service {service}` from `load-balancer`",
        blocks(verdicts.into_iter().max()?)?
    ))
}

fn blocked_webhooks(scenario: &Scenario, cluster: &Cluster) -> Vec<String> {
    // A webhook's Service can have further ports, such as one for metrics.
    let mut ports = Vec::from_iter(&scenario.manifests.webhooks);
    ports.sort_by_key(|it| (&it.service, it.port != 443));
    ports.dedup_by(|one, other| one.service == other.service);
    let mut all = Vec::new();
    for webhook in ports {
        let Some(pod) = cluster.pod(&webhook.service, 0, 1) else { continue };
        let port = Port::tcp(Some(webhook.target.into()));
        if let Some(blocks) = blocks(cluster.policies.decide(&apiserver(), &pod, &[port])) {
            all.push(format!(
                "NetworkPolicy: a policy {blocks} the apiservers' calls to webhook {}, but the run does not filter \
                 them. To see the effect, pause the webhook",
                webhook.service
            ));
        }
    }
    all
}

/// Follows the kubelet's `getPodDNSType`.
fn node_resolver(scenario: &Scenario, cluster: &Cluster, caller: &str) -> Option<String> {
    let pod = &cluster.template(caller)?["spec"];
    let setting = match text(pod, "/dnsPolicy") {
        _ if scenario.platform.profile(caller).dns_lookups == 0 => return None,
        "Default" => "`dnsPolicy: Default`",
        "" | "ClusterFirst" if pod["hostNetwork"] == true => {
            "`hostNetwork` without `dnsPolicy: ClusterFirstWithHostNet`"
        }
        _ => return None,
    };
    Some(format!(
        "{caller} has {setting}, so it cannot resolve Service names in a real cluster; the run resolves them anyway"
    ))
}

fn lost_port(old: &Value, new: &Value) -> Option<String> {
    let ports = items(new, "/spec/ports");
    let mut former =
        items(old, "/spec/ports").iter().map(Port::of).filter(|it| !it.is_monitoring());
    let lost = former.find(|it| ports.iter().all(|port| Port::of(port).number != it.number))?;
    Some(format!(
        "{}: a step removes port {}, which cuts off its clients in a real cluster; a simulated caller whose \
         manifest names no single port switches to another",
        describe_object(new),
        lost.number?
    ))
}

fn lost_access(old: &Value, new: &Value) -> Option<String> {
    let ranges = "/spec/loadBalancerSourceRanges";
    let field = match [old, new].map(|it| text(it, "/spec/type")) {
        ["LoadBalancer", "" | "ClusterIP" | "NodePort"] | ["NodePort", "" | "ClusterIP"] => "type",
        _ if !items(new, ranges).is_empty() && items(old, ranges) != items(new, ranges) => {
            "loadBalancerSourceRanges"
        }
        _ => return None,
    };
    Some(format!(
        "{}: a step changes spec.{field}, which can cut off users in a real cluster; the run keeps serving them",
        describe_object(new)
    ))
}
