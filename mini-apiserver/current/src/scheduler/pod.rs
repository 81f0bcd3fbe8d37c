//! What the scheduler needs of a pod, read once: requests, host ports and terms of pod affinity.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use apimachinery::quantity;
use apimachinery::selector::Selector;
use mini_apiserver_common::rest_client::accessors;
use mini_apiserver_common::rest_client::informer::Store;
use serde_json::{Value, json};

/// Billionths of each resource.
pub(crate) type Amounts = BTreeMap<String, i128>;
/// Protocol, port and address.
pub(super) type HostPort = (String, i64, String);

/// The amount of one core, byte or pod.
pub(super) const ONE: i128 = 1_000_000_000;
/// More than any quantity, and so small that sums and scores do not overflow.
const AMOUNT_MAX: i128 = 1 << 96;
/// The resources that scores consider, with what a container counts as if it requests none
/// (`DefaultMilliCPURequest`, `DefaultMemoryRequest`).
pub(super) const SCORED: [(&str, i128); 2] = [("cpu", ONE / 10), ("memory", (200 << 20) * ONE)];
/// The address of a host port that is open on all addresses.
pub(super) const ANY_ADDRESS: &str = "0.0.0.0";

pub(super) struct Pod {
    pub(super) key: String,
    pub(super) object: Arc<Value>,
    pub(super) priority: i64,
    pub(super) requests: Amounts,
    /// Its requests of [`SCORED`], with the defaults.
    pub(super) scored: [i128; 2],
    pub(super) ports: BTreeSet<HostPort>,
    /// The required terms of pod affinity and of anti-affinity.
    pub(super) attracted: Vec<Term>,
    pub(super) repelled: Vec<Term>,
    /// The preferred terms with their weights, which are negative for anti-affinity.
    pub(super) preferred: Vec<(Term, i64)>,
}

impl Pod {
    pub(super) fn new(object: Arc<Value>) -> Self {
        let terms = |kind: &str, list: &str| {
            let list = &object["spec"]["affinity"][kind][list];
            list.as_array().into_iter().flatten()
        };
        let required = |kind| {
            let terms = terms(kind, "requiredDuringSchedulingIgnoredDuringExecution");
            terms.map(|term| Term::new(term, &object)).collect()
        };
        let mut preferred = Vec::new();
        for (kind, sign) in [("podAffinity", 1), ("podAntiAffinity", -1)] {
            for term in terms(kind, "preferredDuringSchedulingIgnoredDuringExecution") {
                let weight = term["weight"].as_i64().unwrap_or(0).clamp(0, 100);
                preferred.push((Term::new(&term["podAffinityTerm"], &object), sign * weight));
            }
        }
        let with_defaults = requests(&object, &SCORED);
        Pod {
            key: accessors::key(&object),
            priority: accessors::number(&object, "/spec/priority").unwrap_or(0),
            requests: requests(&object, &[]),
            scored: SCORED.map(|(name, _)| amount(&with_defaults, name)),
            ports: host_ports(&object),
            attracted: required("podAffinity"),
            repelled: required("podAntiAffinity"),
            preferred,
            object,
        }
    }

    pub(super) fn namespace(&self) -> &str {
        accessors::namespace(&self.object)
    }

    pub(super) fn labels(&self) -> &Value {
        &self.object["metadata"]["labels"]
    }

    /// Returns all terms of pod affinity and anti-affinity.
    pub(super) fn terms(&self) -> impl Iterator<Item = &Term> {
        let preferred = self.preferred.iter().map(|(term, _)| term);
        self.attracted.iter().chain(&self.repelled).chain(preferred)
    }

    pub(super) fn spread_constraints(&self) -> &[Value] {
        accessors::items(&self.object, "/spec/topologySpreadConstraints")
    }
}

/// A `PodAffinityTerm`.
pub(super) struct Term {
    /// `None` selects nothing.
    pods: Option<Selector>,
    namespaces: BTreeSet<String>,
    namespace_selector: Option<Selector>,
    pub(super) topology_key: String,
}

impl Term {
    fn new(term: &Value, pod: &Value) -> Self {
        let selector = &term["namespaceSelector"];
        let names = accessors::items(term, "/namespaces").iter().filter_map(Value::as_str);
        let mut namespaces: BTreeSet<String> = names.map(str::to_string).collect();
        if namespaces.is_empty() && selector.is_null() {
            namespaces.insert(accessors::namespace(pod).to_string());
        }
        Term {
            pods: pod_selector(term, pod),
            namespaces,
            namespace_selector: selector.is_object().then(|| Selector::of_labels(selector)),
            topology_key: accessors::text(term, "/topologyKey").to_string(),
        }
    }

    /// Whether the term depends on the labels of namespaces.
    pub(super) fn reads_namespaces(&self) -> bool {
        self.namespace_selector.as_ref().is_some_and(|selector| !selector.is_empty())
    }

    pub(super) fn matches(&self, pod: &Pod, namespaces: &Store) -> bool {
        let is_selected = |selector: &Selector| {
            selector.is_empty()
                || namespaces.get(pod.namespace()).is_some_and(|found| selector.matches(&found))
        };
        self.pods.as_ref().is_some_and(|selector| selector.matches_labels(pod.labels()))
            && (self.namespaces.contains(pod.namespace())
                || self.namespace_selector.as_ref().is_some_and(is_selected))
    }
}

/// Returns the selector of a term or of a spread constraint, with the labels that it takes from its pod.
pub(super) fn pod_selector(term: &Value, pod: &Value) -> Option<Selector> {
    let mut selector = Value::Object(term["labelSelector"].as_object()?.clone());
    let mut expressions = accessors::items(&selector, "/matchExpressions").to_vec();
    for (list, operator) in [("/matchLabelKeys", "In"), ("/mismatchLabelKeys", "NotIn")] {
        for key in accessors::items(term, list).iter().filter_map(Value::as_str) {
            if let Some(value) = pod["metadata"]["labels"].get(key) {
                expressions.push(json!({ "key": key, "operator": operator, "values": [value] }));
            }
        }
    }
    selector["matchExpressions"] = expressions.into();
    Some(Selector::of_labels(&selector))
}

/// Reads a map of quantities.
pub(super) fn amounts(quantities: &Value) -> Amounts {
    let entries = quantities.as_object().into_iter().flatten();
    entries.map(|(name, text)| (name.clone(), nanos(text))).collect()
}

/// Reads a quantity.
pub(super) fn nanos(text: &Value) -> i128 {
    quantity::nanos(text.as_str().unwrap_or_default()).unwrap_or(0).clamp(0, AMOUNT_MAX)
}

pub(super) fn amount(amounts: &Amounts, name: &str) -> i128 {
    amounts.get(name).copied().unwrap_or(0)
}

/// Returns the most that a pod needs at any time (`PodRequests` of `k8s.io/component-helpers`). An
/// init container runs beside the sidecars before it; the other containers run beside all sidecars.
pub(crate) fn requests(pod: &Value, defaults: &[(&str, i128)]) -> Amounts {
    let of = |container: &Value| {
        let mut requests = amounts(&container["resources"]["requests"]);
        for (name, default) in defaults {
            requests.entry((*name).to_string()).or_insert(*default);
        }
        requests
    };
    let add = |total: &mut Amounts, more: Amounts| {
        for (name, amount) in more {
            let total = total.entry(name).or_default();
            *total = (*total + amount).min(AMOUNT_MAX);
        }
    };
    let (mut total, mut peaks) = (Amounts::new(), Vec::new());
    for container in accessors::items(pod, "/spec/initContainers") {
        if container["restartPolicy"] == "Always" {
            add(&mut total, of(container));
        } else {
            let own = of(container).into_iter();
            peaks.extend(own.map(|(name, own)| (own + amount(&total, &name), name)));
        }
    }
    for container in accessors::items(pod, "/spec/containers") {
        add(&mut total, of(container));
    }
    for (peak, name) in peaks {
        let total = total.entry(name).or_default();
        *total = peak.max(*total);
    }
    total.extend(amounts(&pod["spec"]["resources"]["requests"]));
    add(&mut total, amounts(&pod["spec"]["overhead"]));
    total.retain(|_, amount| *amount > 0);
    total
}

fn host_ports(pod: &Value) -> BTreeSet<HostPort> {
    let sidecars = accessors::items(pod, "/spec/initContainers").iter();
    let sidecars = sidecars.filter(|container| container["restartPolicy"] == "Always");
    let containers = sidecars.chain(accessors::items(pod, "/spec/containers"));
    let field = if pod["spec"]["hostNetwork"] == true { "containerPort" } else { "hostPort" };
    let ports = containers.flat_map(|container| accessors::items(container, "/ports"));
    ports
        .filter_map(|port| {
            let text = |field: &str, default: &str| {
                port[field].as_str().filter(|text| !text.is_empty()).unwrap_or(default).to_string()
            };
            let number = port[field].as_i64().filter(|number| *number > 0)?;
            Some((text("protocol", "TCP"), number, text("hostIP", ANY_ADDRESS)))
        })
        .collect()
}
