//! Routes a request: resolves its service, picks an endpoint and repeats what was not sent.
//!
//! linkerd repeats a request in three places:
//!
//! * If connecting fails, it picks again, up to [`EFFORT`] times while an endpoint is not marked dead. This needs no
//!   budget, but counts as binding and so ends after [`BINDING_TIMEOUT`].
//! * If the connection closes before the request is sent, it requeues the request from the retry budget.
//! * After both have given up, 0.9.1 begins again for as long as the budget lasts. It has one budget for the whole
//!   router. 1.0.0 has one in each [`Binding`], and does not begin again.

mod binding;
mod cache;

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use http::Response;
use tokio::time::{Instant, timeout_at};

pub use binding::Binding;
pub use cache::BindingCache;

use crate::balance::call::Call;
use crate::balance::{Failure, RetryBudget};
use crate::dtab::{Dtab, Path};
use crate::namer::namespace::{Namespace, Resolution};
use crate::namer::{Namer, Service};
use crate::{Config, Retries, Version};

/// Limit on resolving a service and connecting to it (linkerd's `bindingTimeoutMs` default).
pub const BINDING_TIMEOUT: Duration = Duration::from_secs(10);
/// The further picks of a request whose connection attempts fail (finagle's `Retries.Effort`).
const EFFORT: u32 = 25;

/// A request without a response of its service.
#[derive(Debug, thiserror::Error)]
pub enum RouteError {
    /// The namer's cache was Pending, or no endpoint accepted a connection, for [`BINDING_TIMEOUT`].
    #[error("exceeded 10.seconds to unspecified while binding {0}")]
    BindingTimeout(Path),
    /// The service does not exist, or has no such port or no ready pod.
    #[error("No hosts are available for {path}, Dtab.base=[{dtab}]")]
    NoHosts {
        /// The path of the service.
        path: Path,
        /// The rule that resolved it.
        dtab: Dtab,
    },
    /// The endpoint did not respond, and the request could not be requeued.
    #[error(transparent)]
    Endpoint(#[from] Failure),
}

/// Routes requests to services.
pub struct Router {
    env: Env,
    dtab: Dtab,
    namer: Namer,
    bindings: Lock<BindingCache<Binding>>,
    /// The retry budget of all services, in 0.9.1.
    budget: Option<Arc<Lock<RetryBudget>>>,
    retries: Retries,
}

impl Router {
    /// Returns a router without bindings.
    pub fn new(env: &Env, config: &Config) -> Self {
        Router {
            env: env.clone(),
            dtab: Dtab::new(&config.namespace, &config.port_name),
            namer: Namer::new(env, config.apiserver, config.token.clone(), config.version),
            bindings: Lock::default(),
            budget: (config.version == Version::V0_9_1)
                .then(|| Arc::new(Lock::new(RetryBudget::new(Instant::now(), config.retries)))),
            retries: config.retries,
        }
    }

    /// Returns the namer.
    pub fn namer(&self) -> &Namer {
        &self.namer
    }

    /// Returns the cached bindings.
    pub fn bindings(&self) -> Vec<Arc<Binding>> {
        self.cache().all()
    }

    /// Sends a request to the service `path` and returns its response. Only binding and connecting
    /// have timeouts, which is linkerd's default.
    ///
    /// # Errors
    /// The service did not respond.
    pub async fn route<C: Call>(
        &self,
        path: &Path,
        call: &mut C,
    ) -> Result<Response<C::Body>, RouteError> {
        let budget = self.budget.as_deref();
        if let Some(budget) = budget {
            budget.lock().deposit(Instant::now());
        }
        loop {
            match self.dispatch(path, call).await {
                Err(RouteError::Endpoint(Failure::Unsent { .. }))
                    if budget.is_some_and(|budget| budget.lock().withdraw(Instant::now())) => {}
                result => return result,
            }
        }
    }

    /// Binds a request and sends it to an endpoint that takes it.
    async fn dispatch<C: Call>(
        &self,
        path: &Path,
        call: &mut C,
    ) -> Result<Response<C::Body>, RouteError> {
        let mut deadline = Instant::now() + BINDING_TIMEOUT;
        let no_hosts = || RouteError::NoHosts { path: path.clone(), dtab: self.dtab.clone() };
        let target = self.dtab.delegate(path).ok_or_else(no_hosts)?;
        let namespace = self.namer.namespace(&target.namespace);
        let mut service = bind(&namespace, path, &target.service).await?.ok_or_else(no_hosts)?;

        let make = || {
            let binding = Binding::new(&self.env, path, &target.port, self.retries);
            match &self.budget {
                Some(budget) => binding.with_budget(budget.clone()),
                None => binding,
            }
        };
        let binding = self.cache().lease(path, Instant::now(), make);
        let _lease = Lease { router: self, path, binding: &binding };
        let (mut requeues, mut effort) = (binding.requeues(), EFFORT);
        loop {
            let endpoint = binding.pick(&service).ok_or_else(no_hosts)?;
            match timeout_at(deadline, endpoint.acquire::<C>()).await {
                Ok(Ok(session)) => match session.call(call).await {
                    Err(Failure::Unsent { .. }) if binding.is_open() && requeues.take() => {
                        (deadline, effort) = (Instant::now() + BINDING_TIMEOUT, EFFORT);
                    }
                    result => return Ok(result?),
                },
                Ok(Err(_)) if effort > 0 && binding.is_open() => effort -= 1,
                Ok(Err(failure)) => return Err(failure.into()),
                Err(_) => return Err(RouteError::BindingTimeout(path.clone())),
            }
            if let Some(resolution) = namespace.lookup(&target.service) {
                service = bound(resolution).ok_or_else(no_hosts)?;
            }
        }
    }

    fn cache(&self) -> std::sync::MutexGuard<'_, BindingCache<Binding>> {
        self.bindings.lock()
    }
}

async fn bind(
    namespace: &Namespace,
    path: &Path,
    service: &str,
) -> Result<Option<Arc<Service>>, RouteError> {
    if let Some(resolution) = namespace.lookup(service) {
        return Ok(bound(resolution));
    }
    let resolution = tokio::time::timeout(BINDING_TIMEOUT, namespace.resolve(service)).await;
    resolution.map(bound).map_err(|_| RouteError::BindingTimeout(path.clone()))
}

fn bound(resolution: Resolution) -> Option<Arc<Service>> {
    match resolution {
        Resolution::Neg => None,
        Resolution::Bound(service) => Some(service),
    }
}

/// Releases a binding when its request ends or is cancelled.
struct Lease<'a> {
    router: &'a Router,
    path: &'a Path,
    binding: &'a Arc<Binding>,
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.router.cache().release(self.path, self.binding, Instant::now());
    }
}
