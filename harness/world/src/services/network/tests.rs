//! The rules of kube-proxy 1.35 and of the NetworkPolicy API, as one table.

use std::collections::BTreeSet;
use std::net::IpAddr;

use harness_env::Rng;
use harness_scenario::outcome::FailureReason;
use harness_scenario::{Scenario, Source};
use mini_apiserver::rest_client::informer::{Change, Store};
use mini_apiserver::rest_client::reflector::Delta;
use serde_json::{Value, json};

use self::Caller::{HostNetwork, Itself, Lookup, LookupWithoutServer, Program, User, Web};
use self::Given::{Calls, Egress, Endpoints, HasIngress, Ingress, Policy, Ports, Service};
use super::directory::Directory;
use super::endpoints::Table;
use super::policy::NAMESPACE_NAME;
use super::routes::{Routes, ServicePort};
use super::warnings::network_warnings;
use crate::base::topology::Topology;
use crate::services::pods::mechanisms::Mechanisms;

/// Who calls back/api, from node-1.
#[derive(Clone, Copy, PartialEq)]
enum Caller {
    /// The pod front/web.
    Web,
    HostNetwork,
    /// The first pod of api.
    Itself,
    User,
    /// web, with api as its DNS server.
    Lookup,
    LookupWithoutServer,
    /// web as a real program.
    Program,
}

/// A change to a cluster in which api has one ready pod on node-2, with TCP port 8080. Objects are in YAML.
#[derive(Clone, Copy)]
enum Given {
    /// The state and the node of each pod of api.
    Endpoints(&'static [(&'static str, u8)]),
    Ports(&'static str),
    /// A field of the Service's spec.
    Service(&'static str, &'static str),
    HasIngress,
    /// The ports in web's address of api.
    Calls(&'static [u16]),
    /// The rules of a policy for api.
    Ingress(&'static str),
    /// The rules of a policy for web.
    Egress(&'static str),
    /// The namespace and the spec of a policy.
    Policy(&'static str, &'static str),
}

const READY: &str = "{ready: true, serving: true, terminating: false}";
const UNREADY: &str = "{ready: false, serving: false, terminating: false}";
const DRAINING: &str = "{ready: false, serving: true, terminating: true}";
const STOPPED: &str = "{ready: false, serving: false, terminating: true}";
const LOCAL: Given = Service("internalTrafficPolicy", "Local");
const EXTERNAL_LOCAL: Given = Service("externalTrafficPolicy", "Local");
const HEADLESS: Given = Service("clusterIP", "None");
const SAME_NODE: Given = Endpoints(&[(READY, 1)]);
const DENY: Given = Ingress("[]");
const DNS_PORTS: Given = Ports("[{name: u, port: 53, protocol: UDP}, {name: t, port: 53}]");
const TWO_PORTS: Given = Ports("[{name: http, port: 8080}, {name: proxy, port: 9090}]");
const FROM_NGINX: Given =
    Ingress("[{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: nginx}}}]}]");
const FROM_PUBLIC: Given =
    Ingress("[{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8]}}]}]");

/// The result lists the pods that calls reach, counted from 1, or the failure. A `?` stands for a warning.
#[rustfmt::skip]
const RULES: &[(&str, Caller, &[Given], &str)] = &[
    // pkg/proxy/topology.go and pkg/proxy/iptables/proxier.go
    ("ready endpoints share calls", Web, &[Endpoints(&[(READY, 1), (UNREADY, 1), (READY, 2)])], "1 3"),
    ("missing conditions mean ready", Web, &[Endpoints(&[("{}", 2)])], "1"),
    ("ready beats terminating", Web, &[Endpoints(&[(DRAINING, 1), (READY, 2)])], "2"),
    ("terminating is the fallback", Web, &[Endpoints(&[(UNREADY, 1), (DRAINING, 2), (STOPPED, 2)])], "2"),
    ("no serving endpoint", Web, &[Endpoints(&[(UNREADY, 1), (STOPPED, 2)])], "rejected"),
    ("Local stays on the node", Web, &[LOCAL, Endpoints(&[(READY, 1), (READY, 2), (DRAINING, 1)])], "1"),
    ("Local has its own fallback", Web, &[LOCAL, Endpoints(&[(DRAINING, 1), (READY, 2)])], "1"),
    ("Local with only remote endpoints", Web, &[LOCAL], "dropped"),
    ("Local with no endpoint at all", Web, &[LOCAL, Endpoints(&[(STOPPED, 1)])], "rejected"),
    ("internal policy ignores users", User, &[LOCAL], "1"),
    ("external policy ignores pods", Web, &[EXTERNAL_LOCAL], "1"),
    ("external Local with only remote endpoints", User, &[EXTERNAL_LOCAL], "dropped"),
    ("external Local has its own fallback", User, &[EXTERNAL_LOCAL, Endpoints(&[(DRAINING, 1), (READY, 2)])], "1"),
    // ShouldSkipService in pkg/proxy/util/utils.go
    ("headless has no traffic policy", Web, &[HEADLESS, LOCAL], "1"),
    ("headless has no fallback", Web, &[HEADLESS, Endpoints(&[(DRAINING, 1)])], "rejected"),
    ("headless needs no ports", Web, &[HEADLESS, Ports("[]"), Ingress("[{ports: [{port: 8080}]}]")], "1"),
    ("headless obeys policies", Web, &[HEADLESS, Ports("[]"), Ingress("[{ports: [{port: 80}]}]")], "dropped"),
    // Isolation
    ("ingress isolation", Web, &[DENY], "dropped"),
    ("egress isolation", Web, &[Egress("[]")], "dropped"),
    ("policies add up", Web, &[DENY, Ingress("[{}]")], "1"),
    ("both ends must allow", Web, &[Egress("[{}]"), DENY], "dropped"),
    ("empty selector", Web, &[Policy("back", "{podSelector: {}}")], "dropped"),
    ("selector expression", Web, &[Policy("back", "{podSelector: {matchExpressions: [{key: app, operator: Exists}]}}")], "dropped"),
    ("other direction", Web, &[Policy("back", "{podSelector: {}, policyTypes: [Egress]}")], "1"),
    ("other pods", Web, &[Policy("back", "{podSelector: {matchLabels: {app: api, tier: db}}}")], "1"),
    ("other namespace", Web, &[Policy("front", "{podSelector: {}}")], "1"),
    ("a pod reaches itself", Itself, &[SAME_NODE, DENY], "1"),
    ("a node reaches its pods", HostNetwork, &[SAME_NODE, DENY], "1"),
    ("another node does not", HostNetwork, &[DENY], "dropped"),
    ("a pod on the same node does not", Web, &[SAME_NODE, DENY], "dropped"),
    // Peers
    ("podSelector stays in its namespace", Web, &[Ingress("[{from: [{podSelector: {matchLabels: {app: web}}}]}]")], "dropped"),
    ("both selectors match", Web, &[Ingress("[{from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: web}}}]}]")], "1"),
    ("one of both fails", Web, &[Ingress("[{from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: db}}}]}]")], "dropped"),
    ("one peer is enough", Web, &[Ingress("[{from: [{podSelector: {}}, {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: front}}}]}]")], "1"),
    ("wrong namespace", Web, &[FROM_NGINX], "dropped"),
    ("selectors and hostNetwork", HostNetwork, &[Ingress("[{from: [{namespaceSelector: {}}]}]")], "dropped?"),
    ("all addresses", Web, &[Ingress("[{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]")], "1"),
    ("excepted addresses", Web, &[Ingress("[{from: [{ipBlock: {cidr: 100.64.0.0/16, except: [100.64.0.0/24]}}]}]")], "dropped?"),
    // Ports and protocols
    ("wrong port", Web, &[Ingress("[{ports: [{port: 80}]}]")], "dropped"),
    ("port range", Web, &[Ingress("[{ports: [{port: 8000, endPort: 8080}]}]")], "1"),
    ("whole protocol", Web, &[Ingress("[{ports: [{protocol: TCP}]}]")], "1"),
    ("wrong protocol", Web, &[Ingress("[{ports: [{port: 8080, protocol: UDP}]}]")], "dropped"),
    ("a call uses TCP", Web, &[DNS_PORTS, Ingress("[{ports: [{protocol: UDP}]}]")], "dropped"),
    ("named port of the destination", Web, &[Egress("[{ports: [{port: http}, {port: 53, protocol: UDP}]}]")], "1"),
    ("named port of a native sidecar", Web, &[Ports("[{port: 9090}]"), Ingress("[{ports: [{port: proxy}]}]")], "1"),
    ("only the HTTP port", Web, &[TWO_PORTS, Ingress("[{ports: [{port: 8080}]}]")], "1"),
    ("only another port", Web, &[TWO_PORTS, Ingress("[{ports: [{port: 9090}]}]")], "1?"),
    ("only the metrics port", Web, &[Ports("[{name: http, port: 8080}, {name: http-metrics, port: 9090}]"), Ingress("[{ports: [{port: 9090}]}]")], "dropped?"),
    ("the called port is allowed", Web, &[TWO_PORTS, Calls(&[9090]), Ingress("[{ports: [{port: 9090}]}]")], "1"),
    ("the called port is blocked", Web, &[TWO_PORTS, Calls(&[8080]), Ingress("[{ports: [{port: 9090}]}]")], "dropped"),
    ("one of two called ports", Web, &[TWO_PORTS, Calls(&[8080, 9090]), Ingress("[{ports: [{port: 9090}]}]")], "1?"),
    ("the Service lacks the called port", Web, &[TWO_PORTS, Calls(&[80])], "rejected"),
    ("headless passes the called port on", Web, &[HEADLESS, Calls(&[9090]), Ingress("[{ports: [{port: 9090}]}]")], "1"),
    // DNS
    ("DNS over UDP", Lookup, &[DNS_PORTS, Egress("[{ports: [{port: 53, protocol: UDP}]}]")], "1"),
    ("port 53 means TCP", Lookup, &[DNS_PORTS, Egress("[{ports: [{port: 53}]}]")], "dropped"),
    ("DNS is forgotten", LookupWithoutServer, &[Egress("[{ports: [{port: 8080}, {port: 53}]}]")], "dropped?"),
    ("DNS is in another namespace", LookupWithoutServer, &[Egress("[{to: [{podSelector: {}}]}]")], "dropped?"),
    ("kube-dns", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}], ports: [{port: dns, protocol: UDP}]}]")], "resolved"),
    ("DNS by a custom label", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {matchLabels: {name: system}}}]}]")], "resolved?"),
    ("DNS by address", LookupWithoutServer, &[Egress("[{to: [{ipBlock: {cidr: 169.254.20.10/32}}]}]")], "resolved?"),
    ("DNS in a private range", LookupWithoutServer, &[Egress("[{to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.0.0.0/16]}}]}]")], "resolved?"),
    ("only the internet", LookupWithoutServer, &[Egress("[{to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16]}}]}]")], "dropped?"),
    ("only a public address", LookupWithoutServer, &[Egress("[{to: [{ipBlock: {cidr: 198.51.100.7/32}}]}]")], "dropped?"),
    ("only listed namespaces", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [front, back]}]}}]}]")], "dropped?"),
    ("all but kube-system", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}]}}]}]")], "dropped?"),
    ("a workload is not DNS", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {}, podSelector: {matchLabels: {app: api}}}]}]")], "dropped?"),
    ("an unknown pod may be DNS", LookupWithoutServer, &[Egress("[{to: [{namespaceSelector: {}, podSelector: {matchLabels: {app: coredns}}}]}]")], "resolved?"),
    // Users
    ("a user is not the node", User, &[SAME_NODE, DENY], "dropped"),
    ("Cluster hides the client address", User, &[FROM_PUBLIC], "dropped?"),
    ("Local keeps the client address", User, &[SAME_NODE, EXTERNAL_LOCAL, FROM_PUBLIC], "1"),
    ("controller's namespace", User, &[HasIngress, FROM_NGINX], "1?"),
    ("controller in any namespace", User, &[HasIngress, Ingress("[{from: [{namespaceSelector: {}}]}]")], "1"),
    ("controller is forgotten", User, &[HasIngress, Ingress("[{from: [{podSelector: {}}]}]")], "dropped?"),
    ("own namespace by expression", User, &[HasIngress, Ingress("[{from: [{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [back]}]}}]}]")], "dropped?"),
    ("controller at a wrong port", User, &[HasIngress, Ingress("[{ports: [{port: 80}]}]")], "dropped"),
    ("no controller without an Ingress", User, &[FROM_NGINX], "dropped?"),
];

fn yaml(text: &str) -> Value {
    apimachinery::manifest::documents(&format!("it: {text}")).expect(text)[0].1["it"].clone()
}

fn object(version: &str, kind: &str, [namespace, name]: [&str; 2], spec: &Value) -> Value {
    json!({ "apiVersion": version, "kind": kind, "metadata": { "namespace": namespace, "name": name }, "spec": spec })
}

fn store(objects: impl IntoIterator<Item = Value>) -> Store {
    let store = Store::default();
    store.apply(Delta::Replace(objects.into_iter().collect()));
    store
}

fn template(app: &str, has_host_network: bool) -> Value {
    let mut spec = yaml(
        "{containers: [{name: a, image: a, ports: [{name: http, containerPort: 8080}]}], \
         initContainers: [{name: b, image: b, restartPolicy: Always, ports: [{name: proxy, containerPort: 9090}]}]}",
    );
    spec["hostNetwork"] = has_host_network.into();
    json!({ "metadata": { "labels": { "app": app } }, "spec": spec })
}

fn called_ports(given: &[Given]) -> &'static [u16] {
    given
        .iter()
        .find_map(|given| if let Calls(ports) = given { Some(*ports) } else { None })
        .unwrap_or_default()
}

fn scenario(caller: Caller, given: &[Given]) -> Scenario {
    let mut service = yaml("{selector: {app: api}, ports: [{port: 8080}]}");
    let mut objects = vec![object(
        "v1",
        "Service",
        ["front", "web"],
        &yaml("{selector: {app: web}, ports: [{port: 8080}]}"),
    )];
    for (n, given) in given.iter().enumerate() {
        let mut add = |kind, namespace, spec: &str| {
            objects.push(object(
                "networking.k8s.io/v1",
                kind,
                [namespace, &format!("o{n}")],
                &yaml(spec),
            ));
        };
        match *given {
            Endpoints(_) | Calls(_) => {}
            Ports(ports) => service["ports"] = yaml(ports),
            Service(field, value) => service[field] = value.into(),
            HasIngress => add(
                "Ingress",
                "back",
                "{defaultBackend: {service: {name: api, port: {number: 8080}}}}",
            ),
            Ingress(rules) => add(
                "NetworkPolicy",
                "back",
                &format!("{{podSelector: {{matchLabels: {{app: api}}}}, ingress: {rules}}}"),
            ),
            Egress(rules) => add(
                "NetworkPolicy",
                "front",
                &format!("{{podSelector: {{}}, policyTypes: [Egress], egress: {rules}}}"),
            ),
            Policy(namespace, spec) => add("NetworkPolicy", namespace, spec),
        }
    }
    if service["clusterIP"].is_null() {
        service["type"] = "NodePort".into();
    }
    objects.push(object("v1", "Service", ["back", "api"], &service));
    for [namespace, app] in [["front", "web"], ["back", "api"]] {
        let mut template = template(app, app == "web" && caller == HostNetwork);
        let addresses = called_ports(given).iter().map(|port| format!("api.back:{port}"));
        template["spec"]["containers"][0]["args"] = addresses.collect();
        let spec = json!({ "selector": { "matchLabels": { "app": app } }, "template": template });
        objects.push(object("apps/v1", "Deployment", [namespace, app], &spec));
    }
    let manifests = Vec::from_iter(objects.iter().map(Value::to_string)).join("\n---\n");
    let (path, role) = match caller {
        User => ("'api'", ""),
        Lookup => ("'web'", "service = [{ name = 'api', role = 'dns' }]"),
        Program => ("'web', 'api'", "image = [{ name = 'a', command = 'true' }]"),
        _ => ("'web', 'api'", ""),
    };
    let text = format!(
        "title = 'Rules'
        time-zero = 2026-01-01T12:00:00Z
        manifests = '''{manifests}'''
        literal-manifests = true
        cluster = {{ zones = ['a'], namespace = 'front', etcd-members = 1, apiservers = 1 }}
        act = [{{ name = 'day', starts = '12:00', ends = '12:01' }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'j', entry = 'app', path = [{path}], rate = 1, objective = 0.9 }}]
        {role}"
    );
    let name = || "rules".to_owned();
    Source { name: name(), found_by: name(), file: name(), text }.parse().expect("a valid scenario")
}

/// Returns the routes of node-1, filled as its watches would, and the caller's address.
fn routes(scenario: &Scenario, caller: Caller, given: &[Given]) -> (Routes, IpAddr) {
    let topology = Topology::of(scenario, &scenario.defaults());
    let directory = Directory::of(scenario, &topology, Mechanisms::of(scenario));
    let add_pod = |[namespace, app]: [&str; 2], node: u8, ip: IpAddr| {
        let mut pod = template(app, directory.nodes.contains(&ip));
        pod["metadata"]["namespace"] = namespace.into();
        pod["status"] = json!({ "podIP": ip, "hostIP": format!("10.3.0.{node}") });
        directory.pods.apply(&Change::Added(pod.into()));
        ip
    };
    let pods =
        given.iter().find_map(|it| if let Endpoints(pods) = it { Some(*pods) } else { None });
    let endpoints = pods.unwrap_or(&[(READY, 2)]).iter().zip(1..).map(|((state, node), n)| {
        let ip = add_pod(["back", "api"], *node, [100, 64, 1, n].into());
        json!({ "addresses": [ip], "nodeName": format!("node-{node}"), "conditions": yaml(state) })
    });
    let of_kind = |kind: &str| {
        store(scenario.manifests.objects.iter().filter(|it| it["kind"] == kind).cloned())
    };
    let service = of_kind("Service").get("back/api").expect("the Service");
    let mut metadata =
        yaml("{namespace: back, name: api-1, labels: {kubernetes.io/service-name: api}}");
    if service["spec"]["clusterIP"] == "None" {
        metadata["labels"]["service.kubernetes.io/headless"] = "".into();
    }
    let slice = json!({ "metadata": metadata, "ports": service["spec"]["ports"], "endpoints": Vec::from_iter(endpoints) });
    let from = match caller {
        Itself => [100, 64, 1, 1].into(),
        HostNetwork => add_pod(["front", "web"], 1, directory.nodes[0]),
        _ => add_pod(["front", "web"], 1, [100, 64, 0, 1].into()),
    };
    let namespace =
        |name| json!({ "metadata": { "name": name, "labels": { NAMESPACE_NAME: name } } });
    directory.pods.namespaces.get_or_init(|| store(["front", "back"].map(namespace)));
    let routes = Routes::new(directory, &topology.workers[0].host);
    *routes.tables.lock() = super::kube_proxy::Tables {
        endpoints: Some((0, Table::Slices(store([slice])))),
        services: of_kind("Service"),
        policies: of_kind("NetworkPolicy"),
        ..Default::default()
    };
    (routes, from)
}

#[test]
fn calls_follow_the_rules_of_kube_proxy_and_network_policies() {
    for &(rule, caller, given, expected) in RULES {
        let scenario = scenario(caller, given);
        let ((routes, from), mut rng) = (routes(&scenario, caller, given), Rng::from_key(0));
        let port = match called_ports(given) {
            _ if caller == Lookup => ServicePort::Dns,
            [] => ServicePort::Http(80),
            ports => ServicePort::Named(ports),
        };
        let call = |_| match caller {
            LookupWithoutServer if routes.reaches_cluster_dns(from) => "resolved".to_owned(),
            LookupWithoutServer => "dropped".to_owned(),
            _ => match routes.pick("api", port, (caller != User).then_some(from), &mut rng) {
                Ok(to) => to.ip().to_string().replace("100.64.1.", ""),
                Err((FailureReason::TimedOut, ..)) => "dropped".to_owned(),
                Err(_) => "rejected".to_owned(),
            },
        };
        let results = Vec::from_iter(BTreeSet::from_iter((0..20).map(call))).join(" ");
        let mark = if routes.directory.assumed.lock().is_empty() { "" } else { "?" };
        assert_eq!(results + mark, expected, "{rule}");

        // The warnings before a run agree with the run.
        let traffic =
            if caller == LookupWithoutServer { "DNS queries from web" } else { "calls to api" };
        let warning = network_warnings(&scenario).into_iter().find(|it| it.contains(traffic));
        let verdict = routes.directory.assumed.lock().first().map(|it| it.0);
        assert_eq!(warning, verdict.and_then(|it| it.warning(traffic)), "{rule}");
    }
}

#[test]
fn service_without_the_usual_protocol_is_believed_with_a_warning() {
    let given = [Ports("[{port: 8125, protocol: UDP}]")];
    let scenario = scenario(Web, &given);
    let (routes, from) = routes(&scenario, Web, &given);
    assert!(routes.pick("api", ServicePort::Http(80), Some(from), &mut Rng::from_key(0)).is_ok());
    assert!(network_warnings(&scenario).iter().any(|it| it.contains("back/api has no TCP port")));
}

#[test]
fn dns_answer_may_name_any_address_that_leads_to_the_pods() {
    let given = [Service("clusterIP", "10.96.0.1")];
    let (routes, _) = routes(&scenario(Web, &given), Web, &given);
    let Some(Table::Slices(slices)) = routes.table() else { panic!("no slices") };
    for (name, ip, pod) in
        [("alias", "10.96.0.2", "100.64.1.1"), ("other", "10.96.0.3", "100.64.1.2")]
    {
        let service = object("v1", "Service", ["back", name], &json!({ "clusterIP": ip }));
        let mut slice = json!({ "metadata": service["metadata"], "ports": [{}], "endpoints": [{ "addresses": [pod] }] });
        slice["metadata"]["labels"]["kubernetes.io/service-name"] = name.into();
        routes.tables.lock().services.apply(Delta::Upsert(service));
        slices.apply(Delta::Upsert(slice));
    }
    let leads = |ip: &str| routes.leads_to(ip.parse().expect("an address"), "api");
    assert_eq!(["10.96.0.1", "10.96.0.2", "100.64.1.1"].map(leads), [true; 3]);
    assert_eq!(["10.96.0.3", "10.96.0.4", "100.64.1.2"].map(leads), [false; 3]);
}

#[test]
fn blocked_dns_of_a_real_program_gets_a_warning() {
    for (rules, is_blocked) in [("[{ports: [{port: 8080}]}]", true), ("[{}]", false)] {
        let warnings = network_warnings(&scenario(Program, &[Egress(rules)]));
        let warns = warnings.iter().any(|it| it.contains("no policy allows DNS queries from web"));
        assert_eq!(warns, is_blocked, "{warnings:?}");
    }
}
