//! The customers of the services.
//!
//! The load is open-loop: each journey is a Poisson process with its own random stream. Every
//! request uses a new connection, like a phone, and the load balancer spreads them over all
//! machines.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use harness_env::{Env, Rng};
use http::{Method, StatusCode};
use tokio::time::{Instant, sleep_until};

use super::client_history::ClientHistory;
use super::payments::payment::{self, Approver, Request};
use super::user_retries::UserRetries;
use super::{Entries, journeys_from};
use crate::base::http::{Client, OutgoingRequest, to_json};
use crate::record::telemetry::Trace;
use harness_scenario::outcome::FailurePlace;
use harness_scenario::platform::Users;
use harness_scenario::{EntryPoint, Journey, Workload};

/// The highest amount of a payment in pence. An assumption.
const AMOUNT_MAX: u64 = 6_000;
/// Reserved request ids for each start of a program, so that a restart does not repeat ids.
pub(super) const IDS_PER_START: u64 = 1_000_000_000;

/// Settings of the customers.
#[derive(Clone)]
pub struct CustomersConfig {
    /// The addresses of the entry services.
    pub entries: Entries,
    /// The journeys and their timeout.
    pub workload: Arc<Workload>,
    /// Records the results.
    pub history: ClientHistory,
}

/// Sends requests until dropped, or until those of a `duration` have ended.
///
/// # Errors
/// The first service of a journey has no address outside the cluster.
pub(super) async fn run(
    env: Env,
    config: CustomersConfig,
    users: Users,
    duration: Option<Duration>,
) -> Result<(), String> {
    let (tasks, start) = (env.tasks(), Instant::now());
    let client = Client::without_keep_alive(&env);
    for (journey, to) in journeys_from(&config.workload, EntryPoint::App, &config.entries)? {
        let customer = Customer {
            env: env.clone(),
            client: client.clone(),
            history: config.history.clone(),
            request_timeout: config.workload.patience,
            retries: UserRetries::of(&env, &journey.name, &users).map(Arc::new),
            to,
            journey,
        };
        let arrivals = Arrivals::of(&env, &customer.journey);
        let requests = env.tasks();
        tasks.spawn(async move {
            let begin = |request| {
                if duration.is_none_or(|duration| start.elapsed() < duration) {
                    requests.spawn(customer.clone().send(request).map(drop));
                }
            };
            arrivals.run(begin).await
        });
    }
    let Some(duration) = duration else { return std::future::pending().await };
    sleep_until(start + duration + 2 * config.workload.patience).await;
    Ok(())
}

/// Generates the requests of a journey.
pub(super) struct Arrivals {
    journey: Arc<Journey>,
    rng: Rng,
    amounts: Rng,
    next: u64,
}

impl Arrivals {
    /// The requests that this program sends.
    pub fn of(env: &Env, journey: &Arc<Journey>) -> Self {
        Arrivals {
            rng: env.rng(&format!("journey/{}", journey.name)),
            amounts: env.rng(&format!("amount/{}", journey.name)),
            journey: journey.clone(),
            next: env.identity().incarnation * IDS_PER_START + 1,
        }
    }

    /// Calls `begin` for each request when it is due. Never returns.
    pub async fn run(mut self, mut begin: impl FnMut(Request)) {
        if self.journey.rate <= 0.0 {
            return;
        }
        let mean = Duration::from_secs_f64(1.0 / self.journey.rate);
        let mut due = Instant::now();
        loop {
            due += self.rng.exponential(mean);
            sleep_until(due).await;
            begin(self.request());
        }
    }

    fn request(&mut self) -> Request {
        let id = format!("{}-{}", self.journey.name, self.next);
        self.next += 1;
        let paid = payment::books(&self.journey);
        Request {
            id,
            journey: self.journey.name.clone(),
            amount: if paid { 1 + self.amounts.below(AMOUNT_MAX) } else { 0 },
            card: None,
            hops: Vec::new(),
        }
        .at_entry(&self.journey)
    }
}

/// A customer that sends one request and records the result.
#[derive(Clone)]
pub(super) struct Customer {
    pub env: Env,
    pub client: Client,
    pub history: ClientHistory,
    pub request_timeout: Duration,
    pub retries: Option<Arc<UserRetries>>,
    pub to: SocketAddr,
    pub journey: Arc<Journey>,
}

impl Customer {
    /// Returns whether the request has succeeded in time.
    pub async fn send(self, request: Request) -> bool {
        let (began, start, journey) = (self.env.wall(), Instant::now(), &self.journey);
        let outgoing = OutgoingRequest {
            method: Method::POST,
            to: self.to,
            host: &journey.path[0],
            path: &format!("/{}", request.journey),
            body: to_json(&request),
            within: self.request_timeout,
        };
        let trace = Trace::begin(&request.id, FailurePlace::LoadBalancer, outgoing.host);
        let ok = self.deliver(trace, outgoing).await;
        if ok && journey.entry == EntryPoint::App && payment::books(journey) {
            self.history.acknowledge(&request.id, Approver::Cluster, request.amount);
        }
        let failure = trace.end(journey, start, ok);
        let is_ok = failure.is_none();
        self.history.samples.record(&journey.name.as_str().into(), began, self.env.wall(), failure);
        is_ok
    }

    /// Repeats a request until it succeeds or the user gives up. Returns whether it has succeeded.
    async fn deliver(&self, trace: Trace<'_>, outgoing: OutgoingRequest<'_>) -> bool {
        let deadline = Instant::now() + outgoing.within;
        let left = || deadline.saturating_duration_since(Instant::now());
        let mut retry = 0;
        loop {
            let start = Instant::now();
            let within = self.retries.as_ref().map_or(outgoing.within, |it| it.timeout(left()));
            trace.sends("", outgoing.host, None);
            let answer = self.client.send(OutgoingRequest { within, ..outgoing.clone() }).await;
            trace.called(start, &answer);
            if answer.is_ok_and(|answer| answer.status == StatusCode::OK) {
                return true;
            }
            let Some(retries) = &self.retries else { return false };
            if !retries.back_off(retry, left()).await {
                return false;
            }
            retry += 1;
            trace.heads_for(None, FailurePlace::LoadBalancer, outgoing.host);
        }
    }
}
