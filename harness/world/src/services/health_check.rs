//! An external health check like Pingdom, which sends requests from another network.
//!
//! It exports its results at `GET /metrics` for the pager. The real one calls the pager itself;
//! here all alerts have one source.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Env;
use http::{Method, StatusCode};
use tokio::time::{MissedTickBehavior, interval};

use super::client_history::ClientHistory;
use super::customers::{Customer, IDS_PER_START};
use super::metrics::Metrics;
use super::payments::payment::Request;
use super::{Entries, journeys_from};
use crate::base::http::{Answer, Client, IncomingRequest, listen, serve};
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
        let (env, client, history) = (env.clone(), client.clone(), config.history.clone());
        let request_timeout = config.workload.patience;
        let customer =
            Customer { env, client, history, request_timeout, retries: None, to, journey };
        tasks.spawn(check(customer, metrics.clone()));
    }
    let listener = listen(&env, config.port).await?;
    let answer = move |incoming: IncomingRequest| {
        std::future::ready(match (incoming.method, incoming.path.as_str()) {
            (Method::GET, "/metrics") => Answer::text(StatusCode::OK, metrics.render()),
            _ => Answer::not_found("GET /metrics"),
        })
    };
    serve(&tasks, listener, answer).await;
    Ok(())
}

async fn check(customer: Customer, metrics: Metrics) {
    let Journey { name, rate, .. } = &*customer.journey;
    if *rate <= 0.0 {
        return;
    }
    let mut ticks = interval(Duration::from_secs_f64(1.0 / rate));
    // One check at a time: a slow check replaces those that become due meanwhile.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for n in customer.env.identity().incarnation * IDS_PER_START + 1..u64::MAX {
        ticks.tick().await;
        let (journey, id) = (name.clone(), format!("{name}-{n}"));
        let request = Request { id, journey, amount: 0, card: None, hops: Vec::new() };
        metrics.count(name, customer.clone().send(request.at_entry(&customer.journey)).await);
    }
}
