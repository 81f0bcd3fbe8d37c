//! Gives the Services of manifests their cluster IPs, port mappings and DNS names.
//!
//! One `kube-proxy` on the control plane's host serves all nodes. While it is down, the last routes stay.

use std::net::{IpAddr, SocketAddr};

use futures_util::future::join_all;
use harness_env::Env;
use harness_sim::World;
use mini_apiserver::cluster::services::{Balancer, Flow, Objects};
use mini_apiserver::rest_client::informer::Informer;
use mini_apiserver::rest_client::{Client, Identity, accessors};
use mini_apiserver::tls::Acceptor;

use super::access::{self, TLS_PORT, serve_tls};
use super::cluster::kubernetes;
use super::dns;
use super::layout::{CONTROL_PLANE, apiserver};
use super::routes::Routes;
use crate::hosts::services::{Kubeconfig, Services};
use crate::hosts::units::units;
use crate::model::pod::Pod;
use crate::state::world;

const NAME: &str = "kube-proxy";
const POLICIES: &str = "/apis/networking.k8s.io/v1/networkpolicies";

pub(super) fn start(acceptor: Acceptor) {
    units().start(CONTROL_PLANE, NAME, move || {
        let acceptor = acceptor.clone();
        world().start(CONTROL_PLANE, NAME, move |env| run(env, acceptor))
    });
}

async fn run(env: Env, acceptor: Acceptor) -> Result<(), String> {
    let server = apiserver(world());
    let tasks = env.tasks();
    // A controller can create policies too.
    let client = Client::new(&env, NAME, server, Identity::User("admin".to_owned()));
    let policies = Informer::start(&env, &tasks, &client, POLICIES);
    policies.subscribe(|change| super::policies::add(change.object()));
    let replica_sets = Informer::start(&env, &tasks, &client, "/apis/apps/v1/replicasets").store;
    let informers = Objects::watch(&env, &tasks, server);
    join_all(informers.iter().map(Informer::synced)).await;
    let balancer = Balancer::new(|stream| world().rng(stream));
    let routes = Routes { objects: Objects::new(informers), replica_sets, balancer };
    kubernetes().routes.replace(Some(routes));
    serve_tls(env, acceptor, server).await.map_err(|error| error.to_string())
}

pub(super) struct ClusterServices;

impl Services for ClusterServices {
    fn target_names(&self) -> Vec<String> {
        kubernetes().target_names()
    }

    fn selects(&self, service: &str, pod: &Pod) -> bool {
        let cluster = kubernetes();
        let routes = cluster.routes.borrow();
        let service = routes.as_ref().and_then(|routes| routes.service(&pod.namespace, service));
        let Some(service) = service else { return false };
        let selector = accessors::map(&service, "/spec/selector");
        !selector.is_empty()
            && selector.iter().all(|(key, value)| pod.labels.get(key) == Some(value))
    }

    fn addresses(&self, name: &str, namespace: &str) -> Option<Vec<IpAddr>> {
        let cluster = kubernetes();
        let routes = cluster.routes.borrow();
        let routes = routes.as_ref()?;
        let (service, host) = routes.find(name, namespace)?;
        if cluster.services().contains(&dns::name(&service)) {
            return None;
        } else if let Some(alias) = service["spec"]["externalName"].as_str() {
            return Some(vec![World::lookup(alias.trim_end_matches('.'))?]);
        }
        Some(routes.objects.addresses(&service, host).into_iter().map(IpAddr::from).collect())
    }

    fn route(
        &self,
        from: IpAddr,
        to: SocketAddr,
        is_udp: bool,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        let cluster = kubernetes();
        let routes = cluster.routes.borrow();
        let (Some(routes), IpAddr::V4(from)) = (&*routes, from) else { return Some(to) };
        let Some(service) = routes.objects.service_at(to) else { return Some(to) };
        let flow = Flow { from, to, is_udp };
        let backend = routes.balancer.pick(&routes.objects, &service, flow, former)?;
        let is_api = accessors::key(&service) == "default/kubernetes";
        Some(if is_api || backend == apiserver(world()) {
            (world().ip(CONTROL_PLANE), TLS_PORT).into()
        } else {
            backend
        })
    }

    fn kubeconfig(&self, pod: Option<&Pod>) -> Option<Kubeconfig> {
        Some(access::kubeconfig(pod))
    }
}
