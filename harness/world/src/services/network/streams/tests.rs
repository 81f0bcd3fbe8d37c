//! Streams over the simulated network. The tests write the endpoints, so they need no control plane.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Rng;
use harness_scenario::Scenario;
use harness_sim::{Config, Process, World};
use mini_apiserver::rest_client::informer::Store;
use mini_apiserver::rest_client::reflector::Delta;
use serde_json::json;
use tokio::sync::watch;

use super::Subscription;
use super::source::serve_feed;
use crate::base::topology::{Topology, port};
use crate::record::telemetry::FailureKind::{
    self, NodeWithoutRoutes, Other, PodWithoutRoutes, StaleRoute,
};
use crate::services::network::directory::Directory;
use crate::services::network::endpoints::Table;
use crate::services::network::routes::{Routes, ServicePort};
use crate::services::pods::container::{self, Spec};
use crate::services::pods::mechanisms::Mechanisms;

/// A pod's address: its worker, counted from 0, and its number there.
type Address = [u8; 2];
const WEB: Address = [0, 1];
const API: [Address; 2] = [[1, 2], [1, 3]];
const PILOT: [Address; 2] = [[2, 1], [1, 1]];
const AGENT: [Address; 2] = [[0, 9], [1, 9]];
const FROM_PILOT: &str = "routes-from = 'pilot'\n";

fn ip([node, pod]: Address) -> IpAddr {
    [100, 64, node, pod].into()
}

async fn wait(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

struct Cluster {
    world: World,
    scenario: Scenario,
    routes: Vec<Routes>,
    endpoints: Store,
    feed: watch::Sender<Option<Store>>,
    web: Option<Arc<Subscription>>,
}

impl Cluster {
    fn set(&self, service: &str, pod: Address) {
        let subset = json!({ "addresses": [{ "ip": ip(pod) }], "ports": [{ "port": 8000 }] });
        let metadata = json!({ "namespace": "shop", "name": service });
        self.change(Delta::Upsert(json!({ "metadata": metadata, "subsets": [subset] })));
    }

    fn change(&self, delta: Delta) {
        self.endpoints.apply(delta);
        self.feed.send_modify(|_| ());
    }

    fn start_source(&self, service: &str, at: Address) -> Process {
        let (routes, feed) = (self.routes[usize::from(at[0])].clone(), self.feed.subscribe());
        let (machine, profile) = (routes.node.0.clone(), self.scenario.platform.profile(service));
        let spec = Spec {
            service: service.into(),
            profile,
            routes: Some(routes.clone()),
            ..Spec::default()
        };
        self.world.start_at(&machine, service, ip(at), move |env| {
            container::run(env, spec, move |container| {
                let feed = container.subscription.as_ref().map_or(feed, |it| it.store.subscribe());
                serve_feed(container, routes, feed, port::SERVICE)
            })
        })
    }

    fn pick(&self, service: &str, port: ServicePort) -> Result<IpAddr, FailureKind> {
        let (routes, rng) = (&self.routes[0], &mut Rng::from_key(0));
        let to = routes.pick_with(self.web.as_deref(), service, port, Some(ip(WEB)), rng);
        let to = to.map_err(|(_, kind, _)| kind)?.ip();
        match routes.failure_kind(service, to) {
            Other => Ok(to),
            kind => Err(kind),
        }
    }

    /// Returns where web's call to api goes.
    fn call(&self) -> Result<IpAddr, FailureKind> {
        self.pick("api", ServicePort::Http(80))
    }
}

/// Runs a test with pilot's first pod, once that serves. `keys` follow web's name. Returns web's route events.
fn run<F>(keys: &str, test: impl FnOnce(Cluster, Process) -> F + Send + 'static) -> String
where
    F: Future<Output = ()>,
{
    let text = format!(
        "title = 'Streams'
        time-zero = 2026-01-01T12:00:00Z
        manifests = []
        cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}
        act = [{{ name = 'day', starts = '12:00', ends = '12:01' }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'j', entry = 'app', path = ['web', 'api'], rate = 1, objective = 0.9 }}]
        [[service]]\nname = 'api'\nreplicas = 1
        [[service]]\nname = 'pilot'\nreplicas = 2
        [[service]]\nname = 'agent'\nrole = 'agent'\n{FROM_PILOT}
        [[service]]\nname = 'web'\nreplicas = 1\n{keys}"
    );
    let scenario = Scenario::parse("streams", "streams.toml", &text).expect("a valid scenario");
    let topology = Topology::of(&scenario, &scenario.defaults());
    let config = topology.machines().into_iter().fold(Config::new(1), Config::machine);
    let report = harness_sim::run(config, move |world| async move {
        let directory = Directory::of(&scenario, &topology, Mechanisms::of(&scenario));
        let (endpoints, mut routes) = (Store::default(), Vec::new());
        for worker in &topology.workers[..3] {
            let (own, name) = (Routes::new(directory.clone(), &worker.host), &worker.host.name);
            own.tables.lock().endpoints =
                Some((world.boot(name), Table::Endpoints(endpoints.clone())));
            routes.push(own.clone());
            world.start(name, "routes", move |env| own.follow_source(world, env));
        }
        let web = scenario.platform.profile("web").route_stream().map(Subscription::new);
        if let Some(web) = web.clone() {
            let routes = routes[0].clone();
            world.start_at("node-1", "web", ip(WEB), move |env| async move {
                web.follow(env, routes, Some("web".to_owned())).await;
                Ok(())
            });
        }
        let feed = watch::Sender::new(Some(endpoints.clone()));
        let cluster = Cluster { world, scenario, routes, endpoints, feed, web };
        cluster.set("api", API[0]);
        cluster.set("pilot", PILOT[0]);
        let pilot = cluster.start_source("pilot", PILOT[0]);
        wait(2).await;
        test(cluster, pilot).await;
    });
    let own = report.events.iter().filter(|it| it.process == "web");
    let words = own.filter_map(|event| {
        let kind = event.kind.strip_prefix("routes.")?;
        Some(event.fields.get("reason").map_or(kind, String::as_str))
    });
    Vec::from_iter(words).join(" ")
}

#[test]
fn live_stream_delivers_changes_and_deletions() {
    let keys = format!("{FROM_PILOT}routes-grace = '0s'\nroutes-keepalive = '3s'");
    let events = run(&keys, |cluster, _| async move {
        assert_eq!(cluster.call(), Ok(ip(API[0])));
        cluster.set("api", API[1]);
        wait(60).await;
        assert_eq!(cluster.call(), Ok(ip(API[1])));
        cluster.change(Delta::Replace(Vec::new()));
        wait(1).await;
        assert_eq!(cluster.call(), Err(Other));
    });
    assert_eq!(events, "");
}

#[test]
fn subscriber_stays_on_a_silent_stream_without_keepalive_or_failover() {
    for (key, expected, events) in [
        ("", Err(StaleRoute), "silent frozen"),
        ("routes-grace = '20s'", Err(PodWithoutRoutes), "silent frozen dropped"),
        ("routes-keepalive = '20s'", Ok(ip(API[1])), "silent frozen restored"),
        ("routes-failover = true", Ok(ip(API[1])), "silent frozen restored"),
    ] {
        for loses_power in [false, true] {
            let seen = run(&format!("{FROM_PILOT}{key}"), move |cluster, pilot| async move {
                match loses_power {
                    true => cluster.world.power_off("node-3"),
                    false => cluster.world.pause(&pilot),
                }
                cluster.start_source("pilot", PILOT[1]);
                cluster.set("api", API[1]);
                wait(18).await;
                assert_eq!(cluster.call(), Err(StaleRoute), "{key}");
                cluster.set("pilot", PILOT[1]);
                wait(3).await;
                assert_eq!(cluster.call(), expected, "{key}");
            });
            assert_eq!(seen, events, "{key}");
        }
    }
}

#[test]
fn closed_stream_moves_to_another_pod_without_freezing() {
    let events = run(FROM_PILOT, |cluster, pilot| async move {
        cluster.start_source("pilot", PILOT[1]);
        cluster.set("pilot", PILOT[1]);
        cluster.world.kill(&pilot);
        cluster.set("api", API[1]);
        wait(5).await;
        assert_eq!(cluster.call(), Ok(ip(API[1])));
    });
    assert_eq!(events, "closed restored");
}

#[test]
fn dropped_routes_spare_dns_and_return_with_a_heartbeat() {
    let events = run(&format!("{FROM_PILOT}routes-grace = '0s'"), |cluster, pilot| async move {
        cluster.world.pause(&pilot);
        wait(4).await;
        assert_eq!(cluster.call(), Err(PodWithoutRoutes));
        assert_eq!(cluster.pick("api", ServicePort::Dns), Ok(ip(API[0])));
        cluster.world.resume(&pilot);
        wait(1).await;
        assert_eq!(cluster.call(), Ok(ip(API[0])));
    });
    assert_eq!(events, "silent dropped restored");
}

#[test]
fn relay_serves_nothing_until_it_has_routes_itself() {
    let events = run("routes-from = 'agent'", |cluster, pilot| async move {
        cluster.world.kill(&pilot);
        cluster.start_source("agent", AGENT[0]);
        wait(10).await;
        assert_eq!(cluster.call(), Err(PodWithoutRoutes));
        cluster.start_source("pilot", PILOT[0]);
        wait(5).await;
        cluster.set("api", API[1]);
        wait(1).await;
        assert_eq!(cluster.call(), Ok(ip(API[1])));
    });
    assert_eq!(events, "missing restored");
}

#[test]
fn node_without_routes_loses_calls_in_both_directions_unless_they_are_limited() {
    for (destinations, node, is_lost) in
        [("", 0, true), ("", 1, true), ("'api'", 0, true), ("'api'", 1, false), ("'web'", 0, false)]
    {
        let keys = format!(
            "[nodes]\nroutes-from = 'agent'\nroutes-grace = '10s'\nroutes-to = [{destinations}]"
        );
        run(&keys, move |cluster, _| async move {
            assert_eq!(cluster.routes[0].awaits_first_routes(), destinations.is_empty());
            let agents = AGENT.map(|at| cluster.start_source("agent", at));
            wait(5).await;
            cluster.world.kill(&agents[node]);
            wait(9).await;
            assert_eq!(cluster.call(), Ok(ip(API[0])));
            wait(2).await;
            let expected = is_lost.then_some(NodeWithoutRoutes);
            assert_eq!(cluster.call().err(), expected, "[{destinations}] on node {node}");
        });
    }
}
