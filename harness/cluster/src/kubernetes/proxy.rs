//! Gives the Services of manifests their cluster IPs, port mappings and DNS names.
//!
//! One `kube-proxy` on the control plane's host serves all nodes. While it is down, the last routes stay.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::future::join_all;
use mini_apiserver::cluster::services::{Balancer, Flow, Objects};
use mini_apiserver::rest_client::informer::{Informer, Store};
use mini_apiserver::rest_client::{Client, Identity, accessors};
use mini_apiserver::tls::Acceptor;
use serde_json::Value;

use super::access::{TLS_PORT, serve_tls};
use super::layout::{CONTROL_PLANE, apiserver};
use crate::unit::Pod;
use crate::{Env, Sim};

const NAME: &str = "kube-proxy";
const POLICIES: &str = "/apis/networking.k8s.io/v1/networkpolicies";

pub(super) struct Proxy {
    pub objects: Objects,
    /// Only for failure reports.
    pub replica_sets: Store,
    balancer: Balancer,
}

impl Proxy {
    pub fn service_names(&self) -> Vec<String> {
        self.objects.services.all().iter().map(|it| accessors::name(it).to_owned()).collect()
    }

    fn service(&self, namespace: &str, name: &str) -> Option<Arc<Value>> {
        self.objects.services.get(&accessors::join(namespace, name))
    }

    /// Finds `[HOST.]SERVICE[.NAMESPACE]`, and returns the Service and the host.
    fn find<'a>(&self, name: &'a str, namespace: &str) -> Option<(Arc<Value>, Option<&'a str>)> {
        let found = |host, name, namespace| Some((self.service(namespace, name)?, host));
        match Vec::from_iter(name.split('.'))[..] {
            [name] => found(None, name, namespace),
            [first, second] => {
                found(None, first, second).or_else(|| found(Some(first), second, namespace))
            }
            [host, name, namespace] => found(Some(host), name, namespace),
            _ => None,
        }
    }
}

impl Sim {
    pub(super) fn start_proxy(self, acceptor: Acceptor) {
        self.start_unit(CONTROL_PLANE, NAME, move || {
            let acceptor = acceptor.clone();
            self.world.start(CONTROL_PLANE, NAME, move |env| self.run_proxy(env, acceptor))
        });
    }

    async fn run_proxy(self, env: Env, acceptor: Acceptor) -> Result<(), String> {
        let server = apiserver(self.world);
        let tasks = env.tasks();
        // A controller can create policies too.
        let client = Client::new(&env, NAME, server, Identity::User("admin".to_owned()));
        let policies = Informer::start(&env, &tasks, &client, POLICIES);
        policies.subscribe(move |change| self.warn_of_policy(change.object()));
        let replica_sets =
            Informer::start(&env, &tasks, &client, "/apis/apps/v1/replicasets").store;
        let informers = Objects::watch(&env, &tasks, server);
        join_all(informers.iter().map(Informer::synced)).await;
        let balancer = Balancer::new(move |stream| self.world.rng(stream));
        self.state().kubernetes.proxy.replace(Some(Proxy {
            objects: Objects::new(informers),
            replica_sets,
            balancer,
        }));
        serve_tls(env, acceptor, server).await.map_err(|error| error.to_string())
    }

    pub(super) fn warn_of_policy(self, policy: &Value) {
        let name = accessors::name(policy);
        self.warn(format!(
            "the NetworkPolicy {name} is not enforced; use `partition` to block traffic"
        ));
    }

    /// Resolves a name without its `.svc.cluster.local` suffix, for a caller in `namespace`.
    pub(crate) fn service_addresses(self, name: &str, namespace: &str) -> Option<Vec<IpAddr>> {
        let state = &self.state().kubernetes;
        let proxy = state.proxy.borrow();
        let proxy = proxy.as_ref()?;
        let (service, host) = proxy.find(name, namespace)?;
        if state.services().contains(&super::dns::name(&service)) {
            return None;
        } else if let Some(alias) = service["spec"]["externalName"].as_str() {
            return Some(vec![harness_sim::World::lookup(alias.trim_end_matches('.'))?]);
        }
        Some(proxy.objects.addresses(&service, host).into_iter().map(IpAddr::from).collect())
    }

    /// See [`System::route`](harness_sim::posix::System::route).
    pub(crate) fn route(
        self,
        from: IpAddr,
        to: SocketAddr,
        is_udp: bool,
        former: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        let state = self.state();
        let proxy = state.kubernetes.proxy.borrow();
        let (Some(proxy), IpAddr::V4(from)) = (&*proxy, from) else { return Some(to) };
        let Some(service) = proxy.objects.service_at(to) else { return Some(to) };
        let backend =
            proxy.balancer.pick(&proxy.objects, &service, Flow { from, to, is_udp }, former)?;
        Some(if backend == apiserver(self.world) {
            (backend.ip(), TLS_PORT).into()
        } else {
            backend
        })
    }

    pub(crate) fn is_selected_by(self, service: &str, pod: &Pod) -> bool {
        let state = self.state();
        let service = state
            .kubernetes
            .proxy
            .borrow()
            .as_ref()
            .and_then(|it| it.service(&pod.namespace, service));
        let selector = service.map(|it| accessors::map(&it, "/spec/selector")).unwrap_or_default();
        !selector.is_empty()
            && selector.iter().all(|(key, value)| pod.labels.get(key) == Some(value))
    }
}
