//! Evaluates the journeys' calls against the manifests, and warns where a run will have to assume the result.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use harness_scenario::manifests::{Addresses, RefutedGuess};
use harness_scenario::platform::Role;
use harness_scenario::{Calls, Scenario};
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::{Value, json};

use super::assumptions::Verdict;
use super::directory::{Entry, entries};
use super::endpoints::Port;
use super::policy::{End, NAMESPACE_NAME, Policies, any_port, declared_ports, workload_labels};
use crate::base::wording::join_names;
use crate::services::pods::real_pods::RealPods;

/// Returns a warning for each assumption that decides whether a journey's call gets through, and for
/// what the network model ignores.
pub fn network_warnings(scenario: &Scenario) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    if !scenario.manifests.is_given {
        return warnings;
    }
    let (objects, calls) = (scenario.all_objects(), Calls::of(scenario, &scenario.defaults()));
    let (entries, real) = (entries(scenario, &objects), RealPods::of(scenario));
    let refuted = scenario.manifests.refuted_guesses();
    warnings.extend(super::unmodelled::warnings(scenario, &entries, &calls, &real, &refuted));
    let hops = scenario.workload.journeys.iter().flat_map(|it| calls.hops(&it.name));
    let hops = BTreeSet::from_iter(hops.map(|it| (it.from.as_deref(), it.to.as_str())));
    let dns = scenario.platform.with_role(Role::Dns).next();
    let callees = hops.iter().map(|(_, to)| (*to, "TCP")).chain(dns.map(|it| (it, "UDP")));
    for (name, usual) in callees.filter(|(name, _)| !real.services.contains(*name)) {
        let unusual = entries.get(name).filter(|it| it.has_manifest && it.protocol != usual);
        warnings.extend(unusual.map(|Entry { key, protocol, .. }| {
            format!("the Service {key} has no {usual} port; the run assumes that its clients use {protocol}")
        }));
    }
    for (from, to) in &hops {
        let Some(caller) = from.and_then(|from| scenario.manifests.workload(from)) else {
            continue;
        };
        let Some(Entry { key, .. }) = entries.get(*to).filter(|_| !refuted.is_empty()) else {
            continue;
        };
        let addresses = scenario.manifests.addresses(caller);
        if let ([port, ..], []) =
            (&addresses.ports(key, &[])[..], &addresses.ports(key, &refuted)[..])
        {
            warnings.insert(format!(
                "the settings of {} suggest port {port} for {to}, which the Service {key} lacks; the run assumes \
                 that it calls another port",
                caller.service
            ));
        }
    }
    let mut assumed: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    // The cluster before the first step, and after the last.
    for count in BTreeSet::from([scenario.manifests.objects.len(), objects.len()]) {
        let cluster = Cluster::new(scenario, &entries, &objects[..count], &refuted);
        for &(from, to) in &hops {
            if let Some(verdict) = cluster.call(from, to) {
                assumed.entry((verdict, "calls to")).or_default().insert(to.to_owned());
            }
            let from = from.filter(|it| scenario.platform.profile(it).dns_lookups > 0);
            match from.and_then(|it| Some((it, cluster.lookup(it, dns)?))) {
                Some((from, verdict)) if !real.services.contains(from) => {
                    assumed
                        .entry((verdict, "DNS queries from"))
                        .or_default()
                        .insert(from.to_owned());
                }
                Some((from, verdict)) if !verdict.is_allowed() => {
                    warnings.insert(format!(
                        "NetworkPolicy: no policy allows DNS queries from {from}, but the run does not filter \
                         a real program's UDP traffic"
                    ));
                }
                _ => {}
            }
        }
    }
    warnings.extend(assumed.into_iter().filter_map(|((verdict, traffic), names)| {
        verdict.warning(&format!("{traffic} {}", join_names(&Vec::from_iter(names))))
    }));
    warnings
}

/// The manifests as a cluster in which a call crosses nodes, unless its traffic policy is Local.
pub(super) struct Cluster<'s> {
    scenario: &'s Scenario,
    entries: &'s BTreeMap<String, Entry>,
    /// The last version of each object, by kind and key.
    objects: BTreeMap<(&'s str, String), &'s Value>,
    all: &'s [Value],
    refuted: &'s [RefutedGuess],
    pub policies: Policies,
    workloads: Arc<[Value]>,
}

fn node_address(worker: u8) -> IpAddr {
    [10, 3, 0, worker + 1].into()
}

impl<'s> Cluster<'s> {
    pub fn new(
        scenario: &'s Scenario,
        entries: &'s BTreeMap<String, Entry>,
        all: &'s [Value],
        refuted: &'s [RefutedGuess],
    ) -> Self {
        let objects =
            BTreeMap::from_iter(all.iter().map(|it| ((text(it, "/kind"), accessors::key(it)), it)));
        let policies = objects.values().filter(|it| {
            it["kind"] == "NetworkPolicy" && it["apiVersion"] == "networking.k8s.io/v1"
        });
        let policies = Policies::new(policies.map(|it| Arc::new((*it).clone())));
        Cluster {
            scenario,
            entries,
            objects,
            all,
            refuted,
            policies,
            workloads: workload_labels(all),
        }
    }

    pub fn service(&self, service: &str) -> Option<&'s Value> {
        self.objects.get(&("Service", self.entries.get(service)?.key.clone())).copied()
    }

    pub fn template(&self, service: &str) -> Option<&'s Value> {
        let workload = self.scenario.manifests.workload(service)?;
        let key = accessors::join(&workload.namespace, &workload.name);
        self.objects.get(&(workload.kind.as_str(), key))?.pointer("/spec/template")
    }

    pub fn pod(&self, service: &str, worker: u8, number: u8) -> Option<End> {
        let home = &self.scenario.manifests.workload(service)?.namespace;
        let mut pod = self.template(service)?.clone();
        if pod["spec"]["hostNetwork"] == true {
            return Some(End::HostNetwork(node_address(worker)));
        }
        pod["metadata"]["namespace"] = json!(home);
        pod["status"]["hostIP"] = json!(node_address(worker));
        let namespace = self.objects.get(&("Namespace", home.clone()));
        let mut namespace = namespace.map_or(Value::Null, |it| (*it).clone());
        namespace["metadata"]["labels"][NAMESPACE_NAME] = json!(home);
        Some(End::Pod {
            ip: [100, 64, worker, number].into(),
            pod: pod.into(),
            namespace: namespace.into(),
        })
    }

    /// Returns the ports that a caller's settings name for a service.
    pub fn called_ports(&self, from: Option<&str>, to: &str) -> Option<Vec<u16>> {
        let caller = self.scenario.manifests.workload(from?)?;
        let addresses = Addresses::of(self.template(from?)?, &caller.namespace, self.all);
        Some(addresses.ports(&self.entries.get(to)?.key, self.refuted))
            .filter(|ports| !ports.is_empty())
    }

    fn call(&self, from: Option<&str>, to: &str) -> Option<Verdict> {
        let named = self.called_ports(from, to);
        let spec = &self.service(to)?["spec"];
        let (entry, to) = (self.entries.get(to)?, self.pod(to, 1, 2)?);
        let from = match from {
            Some(from) => self.pod(from, u8::from(spec["internalTrafficPolicy"] == "Local"), 1)?,
            None => End::of_user(
                entry.has_ingress,
                spec["externalTrafficPolicy"] == "Local",
                node_address(0),
            ),
        };
        let resolve = |port: &'s Value| {
            let number = match &port["targetPort"] {
                Value::String(name) if !name.is_empty() => {
                    declared_ports(to.pod()).find(|it| it.name == name)?.number
                }
                number => number.as_u64().filter(|it| *it != 0).or(port["port"].as_u64()),
            };
            Some(Port { number, ..Port::of(port) }).filter(|it| it.protocol == entry.protocol)
        };
        let is_called =
            |port: &&Value| named.as_ref().is_none_or(|named| Port::of(port).is_among(named));
        let ports = match (&named, items(spec, "/ports")) {
            (Some(named), _) if spec["clusterIP"] == "None" => Port::direct(named, &entry.protocol),
            (_, []) => any_port(&to),
            (_, ports) => ports.iter().filter(is_called).filter_map(resolve).collect(),
        };
        Some(self.policies.decide(&from, &to, &ports))
    }

    fn lookup(&self, from: &str, server: Option<&str>) -> Option<Verdict> {
        match server.filter(|it| self.scenario.manifests.has_service(it)) {
            Some(server) => self.call(Some(from), server),
            None => Some(self.policies.decide_dns(&self.pod(from, 0, 1)?, &self.workloads)),
        }
    }
}
