//! Decides whether a cluster's NetworkPolicies allow a connection, as `networking.k8s.io/v1` specifies.
//!
//! A pod that no policy selects for a direction is open in that direction. Otherwise a rule of a selecting policy must
//! match. The source's egress and the destination's ingress must both allow the connection.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use apimachinery::selector::Selector;
use harness_scenario::manifests::server_containers;
use mini_apiserver::rest_client::accessors::{self, items, text};
use serde_json::{Value, json};

use super::assumptions::{Assumption, Verdict};
use super::endpoints::{Port, protocol};

/// The label that the apiserver sets on every Namespace.
pub const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";
const KUBE_SYSTEM: &str = "kube-system";
/// A public address, from the range for documentation.
const USER: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1));

/// The pod and the Namespace of CoreDNS as kubeadm installs it.
static KUBE_DNS: LazyLock<[Value; 2]> = LazyLock::new(|| {
    let ports = json!([{ "name": "dns", "containerPort": 53, "protocol": "UDP" }]);
    let metadata = json!({ "namespace": KUBE_SYSTEM, "labels": { "k8s-app": "kube-dns" } });
    [
        json!({ "metadata": metadata, "spec": { "containers": [{ "ports": ports }] } }),
        json!({ "metadata": { "labels": { NAMESPACE_NAME: KUBE_SYSTEM } } }),
    ]
});

/// One end of a connection.
pub enum End {
    Pod {
        ip: IpAddr,
        pod: Arc<Value>,
        namespace: Arc<Value>,
    },
    /// A pod address that belongs to no known pod.
    Unassigned(IpAddr),
    /// A pod with its node's address.
    HostNetwork(IpAddr),
    /// A user whose address kube-proxy has replaced with the node's.
    Masqueraded(IpAddr),
    /// A user with a public address.
    User,
    /// An Ingress controller that the manifests lack.
    IngressController,
    /// A DNS server that the manifests lack, with the [`workload_labels`] that it does not have.
    ClusterDns(Arc<[Value]>),
}

impl End {
    /// Returns the source that a pod sees for a user's request that enters at `node`.
    pub fn of_user(has_ingress: bool, is_local_only: bool, node: IpAddr) -> Self {
        match (has_ingress, is_local_only) {
            (true, _) => End::IngressController,
            (false, true) => End::User,
            (false, false) => End::Masqueraded(node),
        }
    }

    pub fn pod(&self) -> &Value {
        match self {
            End::Pod { pod, .. } => pod,
            End::ClusterDns(_) => &KUBE_DNS[0],
            _ => &Value::Null,
        }
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Ingress,
    Egress,
}

/// The policies by namespace and by one label that their pods must have, so that a call evaluates only a few.
#[derive(Default)]
pub struct Policies(BTreeMap<[String; 3], Vec<Arc<Value>>>);

/// Returns an index key for each label, and then the key for policies without `matchLabels`.
fn keys(object: &Value, labels: &Value) -> Vec<[String; 3]> {
    let labels = labels.as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| (key.as_str(), value.as_str().unwrap_or_default()));
    let key = |(key, value)| [accessors::namespace(object), key, value].map(str::to_owned);
    labels.chain([("", "")]).map(key).collect()
}

impl Policies {
    pub fn new(policies: impl IntoIterator<Item = Arc<Value>>) -> Self {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for policy in policies {
            let keys = keys(&policy, &policy["spec"]["podSelector"]["matchLabels"]).into_iter();
            let rarest =
                keys.min_by_key(|it| (it[1].is_empty(), index.get(it).map_or(0, Vec::len)));
            index.entry(rarest.unwrap_or_default()).or_default().push(policy);
        }
        Policies(index)
    }

    /// Decides a call that can use any of `ports`.
    pub fn decide(&self, from: &End, to: &End, ports: &[Port]) -> Verdict {
        let verdicts = Vec::from_iter(ports.iter().map(|port| {
            let egress = self.at(Direction::Egress, from, to, port);
            egress.min(self.at(Direction::Ingress, from, to, port))
        }));
        let allowed = || ports.iter().zip(&verdicts).filter(|it| it.1.is_allowed()).map(|it| it.0);
        let is_clear = allowed().count() == ports.len()
            || allowed().any(|it| it.is_http && !it.is_monitoring());
        let assumed = Verdict::assumed(allowed().any(|it| !it.is_monitoring()), Assumption::Port);
        let best = verdicts.iter().copied().max().unwrap_or(Verdict::Deny);
        if is_clear || !best.is_allowed() { best } else { best.min(assumed) }
    }

    /// Decides a query to a DNS server that the manifests lack. A denial is uncertain, because the real program may
    /// not call by name.
    pub fn decide_dns(&self, from: &End, workloads: &Arc<[Value]>) -> Verdict {
        let verdict = self.decide(from, &End::ClusterDns(workloads.clone()), &[Port::DNS]);
        verdict.max(Verdict::AssumeDeny(Assumption::ClusterDns))
    }

    fn at(&self, direction: Direction, from: &End, to: &End, port: &Port) -> Verdict {
        let (own, other, rules, peers) = match direction {
            Direction::Ingress => (to, from, "/spec/ingress", "/from"),
            Direction::Egress => (from, to, "/spec/egress", "/to"),
        };
        let End::Pod { ip, pod, .. } = own else { return Verdict::Allow };
        // No policy separates a pod from itself or from its node.
        match other {
            End::Pod { ip: other, .. } if other == ip => return Verdict::Allow,
            End::HostNetwork(node) if text(pod, "/status/hostIP").parse() == Ok(*node) => {
                return Verdict::Allow;
            }
            _ => {}
        }
        let matches = |rule: &Value| {
            let peer = |it: &Value| match_peer(it, accessors::namespace(pod), other);
            let ports = items(rule, "/ports").iter().map(|it| match_port(it, port, to.pod())).max();
            let peers = items(rule, peers).iter().map(peer).max();
            ports.unwrap_or(Verdict::Allow).min(peers.unwrap_or(Verdict::Allow))
        };
        keys(pod, &pod["metadata"]["labels"])
            .iter()
            .filter_map(|key| self.0.get(key))
            .flatten()
            .filter(|it| isolates(it, direction) && has_labels(pod, &it["spec"]["podSelector"]))
            .map(|it| items(it, rules).iter().map(matches).max().unwrap_or(Verdict::Deny))
            .max()
            .unwrap_or(Verdict::Allow)
    }
}

/// Applies the default of `policyTypes` too, because the warnings read manifests that no apiserver has seen.
fn isolates(policy: &Value, direction: Direction) -> bool {
    match (items(policy, "/spec/policyTypes"), direction) {
        ([], Direction::Ingress) => true,
        ([], Direction::Egress) => !items(policy, "/spec/egress").is_empty(),
        (types, Direction::Ingress) => types.iter().any(|it| it == "Ingress"),
        (types, Direction::Egress) => types.iter().any(|it| it == "Egress"),
    }
}

fn has_labels(object: &Value, selector: &Value) -> bool {
    Selector::of_labels(selector).matches_labels(&object["metadata"]["labels"])
}

/// Matches an item of `from` or `to`, in a policy of the namespace `home`.
fn match_peer(peer: &Value, home: &str, end: &End) -> Verdict {
    if peer["ipBlock"].is_object() {
        return match_block(&peer["ipBlock"], end);
    }
    let (namespaces, pods) = (&peer["namespaceSelector"], &peer["podSelector"]);
    let selects = |pod: &Value, namespace: &Value| {
        has_labels(pod, pods)
            && match namespaces {
                Value::Null => accessors::namespace(pod) == home,
                selector => has_labels(namespace, selector),
            }
    };
    let is_empty = |selector| Selector::of_labels(selector).is_empty();
    match end {
        End::Pod { pod, namespace, .. } => Verdict::certain(selects(pod, namespace)),
        End::Unassigned(_) => Verdict::Deny,
        End::HostNetwork(_) => Verdict::AssumeDeny(Assumption::HostNetwork),
        End::Masqueraded(_) | End::User => Verdict::AssumeDeny(Assumption::NoIngress),
        End::IngressController
            if namespaces.is_object() && is_empty(namespaces) && is_empty(pods) =>
        {
            Verdict::Allow
        }
        End::IngressController => {
            let is_only_home = namespaces.is_null()
                || namespaces["matchLabels"][NAMESPACE_NAME] == home
                || name_lists(namespaces, "In").any(|names| names.iter().all(|it| it == home));
            Verdict::assumed(!is_only_home, Assumption::IngressController)
        }
        End::ClusterDns(_) if selects(&KUBE_DNS[0], &KUBE_DNS[1]) => Verdict::Allow,
        End::ClusterDns(workloads) => {
            let is_for_workload = || {
                let selector = Selector::of_labels(pods);
                !has_labels(&KUBE_DNS[0], pods)
                    && workloads.iter().any(|it| selector.matches_labels(it))
            };
            let may_match = may_select(namespaces, home, KUBE_SYSTEM) && !is_for_workload();
            Verdict::assumed(may_match, Assumption::ClusterDns)
        }
    }
}

/// Returns the lists of namespace names in a selector's expressions with this operator.
fn name_lists<'v>(selector: &'v Value, operator: &'v str) -> impl Iterator<Item = &'v [Value]> {
    let terms = items(selector, "/matchExpressions").iter();
    terms
        .filter(move |it| it["key"] == NAMESPACE_NAME && it["operator"] == operator)
        .map(|it| items(it, "/values"))
}

/// Returns whether a peer's `namespaceSelector` can match the namespace `name`, whose other labels are unknown.
fn may_select(selector: &Value, home: &str, name: &str) -> bool {
    let has_name = |names: &[Value]| names.iter().any(|it| it == name);
    (selector.is_object() || home == name)
        && selector["matchLabels"][NAMESPACE_NAME].as_str().is_none_or(|it| it == name)
        && name_lists(selector, "In").all(has_name)
        && !name_lists(selector, "NotIn").any(has_name)
}

/// Returns the pod labels of the workloads outside kube-system. A peer that selects one is not meant for DNS.
pub fn workload_labels(objects: &[Value]) -> Arc<[Value]> {
    let own = objects.iter().filter(|it| accessors::namespace(it) != KUBE_SYSTEM);
    own.filter_map(|it| it.pointer("/spec/template/metadata/labels")).cloned().collect()
}

/// Returns whether an `ipBlock` has an address that a cluster's DNS server may have.
fn may_contain_dns(block: &Value) -> bool {
    let Some(own) = addresses(text(block, "/cidr")) else { return false };
    let except =
        Vec::from_iter(items(block, "/except").iter().filter_map(|it| addresses(it.as_str()?)));
    let overlaps = |range: Range<u64>| {
        // The lowest common address starts a range or follows an exception.
        let mut starts = except.iter().map(|it| it.end).chain([own.start, range.start]);
        starts.any(|ip| {
            own.contains(&ip) && range.contains(&ip) && !except.iter().any(|it| it.contains(&ip))
        })
    };
    // A rule for the internet rarely excludes these ranges, so they count only for a block inside them.
    let special = ["100.64.0.0/10", "169.254.0.0/16"].into_iter().filter_map(addresses);
    let private =
        ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].into_iter().filter_map(addresses);
    private.chain(special.filter(|it| it.contains(&own.start))).any(overlaps)
}

fn match_block(block: &Value, end: &End) -> Verdict {
    let (is_everything, except) = (block["cidr"] == "0.0.0.0/0", items(block, "/except"));
    let ip = match end {
        _ if is_everything && except.is_empty() => return Verdict::Allow,
        End::IngressController => return Verdict::AssumeAllow(Assumption::IngressController),
        End::ClusterDns(_) => {
            return Verdict::assumed(may_contain_dns(block), Assumption::ClusterDns);
        }
        End::User => USER,
        End::Pod { ip, .. } | End::Unassigned(ip) | End::HostNetwork(ip) | End::Masqueraded(ip) => {
            *ip
        }
    };
    let contains = |cidr: &Value| is_within(ip, cidr.as_str().unwrap_or_default()) == Some(true);
    match contains(&block["cidr"]) && !except.iter().any(contains) {
        true if is_everything && ip == USER => Verdict::Allow,
        is_inside => Verdict::assumed(is_inside, Assumption::Addresses),
    }
}

fn is_within(ip: IpAddr, cidr: &str) -> Option<bool> {
    let IpAddr::V4(ip) = ip else { return None };
    Some(addresses(cidr)?.contains(&u64::from(ip.to_bits())))
}

/// Returns the addresses of an IPv4 block.
fn addresses(cidr: &str) -> Option<Range<u64>> {
    let (first, bits) = cidr.split_once('/')?;
    let size = 1_u64 << 32_u32.checked_sub(bits.parse().ok()?)?;
    let start = u64::from(first.parse::<Ipv4Addr>().ok()?.to_bits()) & !(size - 1);
    Some(start..start + size)
}

/// Matches an item of `ports`. A name refers to a port of the destination `pod`.
fn match_port(allowed: &Value, port: &Port, pod: &Value) -> Verdict {
    match (&allowed["port"], port.number) {
        _ if protocol(allowed) != port.protocol => Verdict::Deny,
        (Value::Null, _) => Verdict::Allow,
        (Value::String(name), number) => {
            let mut declared = declared_ports(pod).filter(|it| it.protocol == port.protocol);
            Verdict::certain(declared.any(|it| it.name == name && it.number == number))
        }
        (_, None) => Verdict::AssumeAllow(Assumption::Port),
        (first, number) => {
            let last = allowed["endPort"].as_u64().or(first.as_u64());
            Verdict::certain((first.as_u64()..=last).contains(&number))
        }
    }
}

/// Returns the ports of a pod's containers, including native sidecars.
pub fn declared_ports(pod: &Value) -> impl Iterator<Item = Port<'_>> {
    let ports = server_containers(pod).flat_map(|it| items(it, "/ports"));
    ports.map(|it| Port { number: it["containerPort"].as_u64(), ..Port::of(it) })
}

/// Returns the ports that a call through a headless Service without ports can use.
pub fn any_port(to: &End) -> Vec<Port<'_>> {
    let declared = Vec::from_iter(declared_ports(to.pod()));
    if declared.is_empty() { vec![Port::tcp(None)] } else { declared }
}
