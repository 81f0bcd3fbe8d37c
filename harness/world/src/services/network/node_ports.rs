//! Forwards users' requests from a worker's node ports to pods.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::{Env, Lock, Rng};
use harness_scenario::Workload;
use harness_sim::World;
use http::{Method, StatusCode};
use tokio::time::{Instant, sleep};

use super::routes::{Routes, await_dropped, explain};
use crate::base::http::{Answer, Client, IncomingRequest, OutgoingRequest, listen, serve};
use crate::record::telemetry::Trace;
use crate::services::metrics::Metrics;
use crate::services::payments::payment::Request;

/// How often a node port looks at its worker's tables.
const POLL: Duration = Duration::from_secs(1);
/// How long the load balancer needs to see that a node has no local pod: two checks, five seconds apart.
const LOCAL_GRACE: Duration = Duration::from_secs(10);

impl Routes {
    /// Returns the load balancer's view of `healthCheckNodePort`, if the external traffic policy is Local.
    pub fn local_health(&self, service: &str) -> Option<bool> {
        let last = self.tables.lock().last_local.get(service).copied();
        self.is_local_only(service, true)
            .then(|| last.is_some_and(|at| at.elapsed() <= LOCAL_GRACE))
    }

    /// Notes every second whether the worker has a ready pod of a service. A terminating pod does not count.
    async fn watch_local(self, service: String) {
        loop {
            if let Some(backends) = self.backends(&service)
                && backends.serving().iter().any(|it| it.is_ready && it.node == self.node.0)
            {
                self.tables.lock().last_local.insert(service.clone(), Instant::now());
            }
            sleep(POLL).await;
        }
    }

    pub(super) fn is_of_boot(&self, boot: u64) -> bool {
        self.tables.lock().endpoints.as_ref().is_some_and(|(known, _)| *known == boot)
    }

    /// Passes the requests of journeys from the ports of a node to the pods of their first services, and counts them for
    /// the monitor.
    pub async fn serve_node_ports(
        self,
        world: World,
        env: Env,
        entries: Vec<(String, u16)>,
        workload: Arc<Workload>,
    ) -> Result<(), String> {
        while !self.is_of_boot(world.boot(&env.identity().machine)) || self.awaits_first_routes() {
            sleep(POLL).await;
        }
        let tasks = env.tasks();
        for (service, port) in entries {
            let (listener, requests) = (listen(&env, port).await?, env.tasks());
            if self.directory.mechanisms.services {
                tasks.spawn(self.clone().watch_local(service.clone()));
            }
            let own = workload.journeys.iter().filter(|it| it.path.first() == Some(&service));
            let port = Arc::new(NodePort {
                metrics: Metrics::of(own.map(|journey| journey.name.as_str())),
                rng: Lock::new(env.rng(&format!("routes/{service}"))),
                client: Client::new(&env),
                routes: self.clone(),
                workload: workload.clone(),
                service,
            });
            let answer = move |incoming| port.clone().answer(incoming);
            tasks.spawn(async move { serve(&requests, listener, answer).await });
        }
        std::future::pending().await
    }
}

struct NodePort {
    service: String,
    routes: Routes,
    workload: Arc<Workload>,
    client: Client,
    metrics: Metrics,
    rng: Lock<Rng>,
}

impl NodePort {
    async fn answer(self: Arc<Self>, incoming: IncomingRequest) -> Answer {
        let mut journeys = self.workload.journeys.iter();
        let journey = journeys.find(|it| incoming.path.strip_prefix('/') == Some(&it.name));
        let request = serde_json::from_slice::<Request>(&incoming.body).ok();
        let Some((journey, request)) = journey.zip(request) else {
            return Answer::text(StatusCode::OK, self.metrics.render());
        };
        let (pending, began, trace) =
            (self.metrics.begin(&journey.name), Instant::now(), Trace(&request.id));
        let port = self.routes.port_of(&journey.name, &self.service);
        let picked = self.routes.pick(&self.service, port, None, &mut self.rng.lock());
        trace.calls(
            ("", &self.routes.node.0),
            &self.service,
            picked.as_ref().ok().map(SocketAddr::ip),
        );
        let to = match picked {
            Ok(to) => to,
            Err((reason, kind, detail)) => {
                trace.fails_as(reason, kind, &detail);
                await_dropped(reason, 2 * self.workload.patience).await;
                return Answer::text(StatusCode::SERVICE_UNAVAILABLE, "no ready pod");
            }
        };
        // The client gives up first.
        let (host, path, within) = (&self.service, &incoming.path, 2 * self.workload.patience);
        let result = match self.routes.real_call((&journey.name, host), to, within) {
            Some(call) => Box::pin(call.send(&self.client, async { Ok(()) }, &request)).await,
            None => {
                trace.sends(&self.routes.node.0, host, Some(to.ip()));
                let kind = self.routes.failure_kind(host, to.ip());
                trace.classify(kind);
                let (method, body) = (Method::POST, incoming.body);
                // Users have no certificate of their own.
                let result = self
                    .client
                    .with_handshake(self.routes.has_certificates(host).then(Bytes::new))
                    .send(OutgoingRequest { method, to, host, path, body, within })
                    .await;
                explain(trace, kind, &result);
                trace.called(began, &result);
                result
            }
        };
        let answer =
            result.unwrap_or_else(|why| Answer::text(StatusCode::BAD_GATEWAY, why.to_string()));
        pending.end(answer.status == StatusCode::OK && journey.is_in_time(began.elapsed()));
        answer
    }
}
