//! The state of one service: a balancer over its endpoints, and the retry budget that it uses.

use std::net::SocketAddr;
use std::sync::{Arc, MutexGuard};

use harness_env::{Env, Lock};
use tokio::time::Instant;

use crate::balance::{Endpoint, Node, P2c, RetryBudget};
use crate::config::Retries;
use crate::dtab::Path;
use crate::namer::Service;

/// The balancer and retry budget of one service.
pub struct Binding {
    env: Env,
    path: Path,
    port: String,
    balancer: Lock<Balancer>,
    budget: Arc<Lock<RetryBudget>>,
    /// Whether the budget is that of the router, which then makes the deposits.
    is_budget_shared: bool,
}

struct Balancer {
    /// The service that `p2c` was last updated from; the same `Arc` means no change.
    service: Option<Arc<Service>>,
    p2c: P2c<Arc<Endpoint>>,
}

impl Binding {
    /// Returns a binding of `path` to the port `port` of its service, without endpoints.
    pub fn new(env: &Env, path: &Path, port: &str, retries: Retries) -> Self {
        let p2c = P2c::new(env.rng(&format!("mesh.balance{path}")));
        Binding {
            env: env.clone(),
            path: path.clone(),
            port: port.to_owned(),
            balancer: Lock::new(Balancer { service: None, p2c }),
            budget: Arc::new(Lock::new(RetryBudget::new(Instant::now(), retries))),
            is_budget_shared: false,
        }
    }

    /// Lets the binding pay its requeues from the budget of its router.
    pub(super) fn with_budget(self, budget: Arc<Lock<RetryBudget>>) -> Self {
        Binding { budget, is_budget_shared: true, ..self }
    }

    /// Returns whether an endpoint is not marked dead.
    pub(super) fn is_open(&self) -> bool {
        self.balancer().p2c.nodes().any(Node::is_open)
    }

    /// Returns the path of the service.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Picks the endpoint for the next request; `None` if the service has no ready pod.
    pub fn pick(&self, service: &Arc<Service>) -> Option<Arc<Endpoint>> {
        let mut balancer = self.balancer();
        if !balancer.service.as_ref().is_some_and(|known| Arc::ptr_eq(known, service)) {
            let addresses = service.addresses(&self.port).unwrap_or_default();
            balancer.update(addresses, |address| self.endpoint(address));
            balancer.service = Some(Arc::clone(service));
        }
        balancer.p2c.pick()
    }

    /// Returns the endpoints, sorted by address.
    pub fn endpoints(&self) -> Vec<Arc<Endpoint>> {
        let mut endpoints: Vec<_> = self.balancer().p2c.nodes().cloned().collect();
        endpoints.sort_by_key(|endpoint| endpoint.address());
        endpoints
    }

    /// Adds a new request to the retry budget and returns its requeues.
    pub fn requeues(&self) -> Requeues<'_> {
        let now = Instant::now();
        let mut budget = self.budget.lock();
        if !self.is_budget_shared {
            budget.deposit(now);
        }
        Requeues { binding: self, left: budget.per_request(now) }
    }

    fn endpoint(&self, address: SocketAddr) -> Arc<Endpoint> {
        let rng = self.env.rng(&format!("mesh.accrual{}/{address}", self.path));
        Arc::new(Endpoint::new(&self.env, address, rng))
    }

    fn balancer(&self) -> MutexGuard<'_, Balancer> {
        self.balancer.lock()
    }
}

impl Balancer {
    /// Replaces the endpoints. Those that stay keep their connections and failure record.
    fn update(&mut self, addresses: Vec<SocketAddr>, new: impl Fn(SocketAddr) -> Arc<Endpoint>) {
        let known = |address: &SocketAddr| {
            self.p2c.nodes().find(|endpoint| endpoint.address() == *address).cloned()
        };
        let nodes = addresses.into_iter().map(|address| match known(&address) {
            Some(endpoint) => endpoint,
            None => new(address),
        });
        let nodes = nodes.collect();
        self.p2c.set(nodes);
    }
}

/// The requeues that one request can make.
pub struct Requeues<'a> {
    binding: &'a Binding,
    left: u64,
}

impl Requeues<'_> {
    /// Takes one requeue; returns false if the request or the budget has none left.
    pub fn take(&mut self) -> bool {
        if self.left == 0 {
            return false;
        }
        self.left -= 1;
        self.binding.budget.lock().withdraw(Instant::now())
    }
}
