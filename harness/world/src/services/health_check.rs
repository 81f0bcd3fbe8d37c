//! An external health check like Pingdom, which sends requests from another network.
//!
//! It exports its results at `GET /metrics` for the pager. The real one calls the pager itself;
//! here all alerts have one source.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use http::{Method, StatusCode};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::client_history::ClientHistory;
use super::metrics::Metrics;
use super::payments::payment::Request;
use super::{Entries, journeys_from};
use crate::base::http::{Answer, Client, IncomingRequest, OutgoingRequest, listen, serve, to_json};
use crate::record::telemetry::Trace;
use harness_scenario::outcome::FailurePlace;
use harness_scenario::{EntryPoint, Journey, Workload};

/// Settings of the health check.
#[derive(Clone)]
pub struct HealthCheckConfig {
    /// The port of `/metrics`.
    pub port: u16,
    /// The addresses of the entry services.
    pub entries: Entries,
    /// The journeys and their timeout.
    pub workload: Arc<Workload>,
    /// Records the results.
    pub history: ClientHistory,
}

/// Checks every journey with entry `health-check` at its rate until dropped.
///
/// # Errors
/// The port is in use, or the first service of a journey has no address outside the cluster.
pub async fn run(env: Env, config: HealthCheckConfig) -> Result<(), String> {
    let tasks = env.tasks();
    let client = Client::without_keep_alive(&env);
    let journeys = journeys_from(&config.workload, EntryPoint::HealthCheck, &config.entries)?;
    let metrics = Metrics::of(journeys.iter().map(|(journey, _)| journey.name.as_str()));
    for (journey, to) in journeys {
        let check = Check {
            env: env.clone(),
            client: client.clone(),
            metrics: metrics.clone(),
            history: config.history.clone(),
            request_timeout: config.workload.patience,
            journey,
            to,
        };
        tasks.spawn(check.run());
    }
    let listener = listen(&env, config.port).await?;
    let answer = move |incoming: IncomingRequest| {
        let metrics = metrics.clone();
        async move {
            match (incoming.method, incoming.path.as_str()) {
                (Method::GET, "/metrics") => Answer::text(StatusCode::OK, metrics.render()),
                _ => Answer::not_found("GET /metrics"),
            }
        }
    };
    serve(&tasks, listener, answer).await;
    Ok(())
}

struct Check {
    env: Env,
    client: Client,
    metrics: Metrics,
    history: ClientHistory,
    request_timeout: Duration,
    journey: Arc<Journey>,
    to: SocketAddr,
}

impl Check {
    async fn run(self) {
        if self.journey.rate <= 0.0 {
            return;
        }
        let name: Arc<str> = self.journey.name.as_str().into();
        let mut ticks = interval(Duration::from_secs_f64(1.0 / self.journey.rate));
        // One check at a time: a slow check replaces those that become due meanwhile.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut n = first_check_number(&self.env);
        loop {
            ticks.tick().await;
            let (journey, id) = (self.journey.name.clone(), format!("{name}-{n}"));
            n += 1;
            let request =
                Request { id: id.clone(), journey, amount: 0, card: None, hops: Vec::new() };
            let (began, start) = (self.env.wall(), Instant::now());
            let outgoing = OutgoingRequest {
                method: Method::POST,
                to: self.to,
                host: &self.journey.path[0],
                path: &format!("/{name}"),
                body: to_json(&request.at_entry(&self.journey)),
                within: self.request_timeout,
            };
            let trace = Trace::begin(&id, FailurePlace::LoadBalancer, outgoing.host);
            let answer = self.client.send(outgoing).await;
            trace.called(start, &answer);
            let ok = answer.is_ok_and(|answer| answer.status == StatusCode::OK);
            let failure = trace.end(&self.journey, start, ok);
            self.metrics.count(&name, failure.is_none());
            self.history.samples.record_result(&name, began, self.env.wall(), failure);
        }
    }
}

fn first_check_number(env: &Env) -> u64 {
    env.identity().incarnation * super::customers::IDS_PER_START + 1
}
