//! The card network (Mastercard), which sends card payments to the bank.
//!
//! It is connected to two data centres of the bank and alternates between them. If one does not
//! answer, the network asks the other one and avoids the first for a while. The bank then gets the
//! same authorisation twice, with the same id.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use http::{Method, StatusCode};
use tokio::time::Instant;

use super::payment::{Authorisation, Request};
use crate::base::http::{Client, OutgoingRequest, to_json};
use crate::record::telemetry::Trace;
use crate::services::client_history::ClientHistory;
use crate::services::customers::Arrivals;
use harness_scenario::outcome::FailurePlace;
use harness_scenario::{EntryPoint, Journey, Workload};

/// How long the network waits for one data centre: longer than a data centre waits for the cluster.
/// This value and the next two are assumptions.
const CENTRE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a data centre is avoided after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// The name of the data centres in requests and failures.
const DATA_CENTRE: &str = "data-centre";
/// The number of cards.
const CARDS: u64 = 20_000;

/// Settings of the card network.
#[derive(Clone)]
pub struct CardNetworkConfig {
    /// The bank's data centres.
    pub data_centres: Vec<SocketAddr>,
    /// The journeys and their timeout.
    pub workload: Arc<Workload>,
    /// Records the results.
    pub history: ClientHistory,
}

/// Sends card payments until dropped.
///
/// # Errors
/// There is no data centre.
pub async fn run(env: Env, config: CardNetworkConfig) -> Result<(), String> {
    if config.data_centres.is_empty() {
        return Err("the card network is connected to no data centre".to_owned());
    }
    let centre =
        |address: &SocketAddr| Centre { address: *address, unavailable_until: Instant::now() };
    let network = Network {
        env: env.clone(),
        client: Client::new(&env),
        history: config.history,
        request_timeout: config.workload.patience,
        rotation: Arc::new(Lock::new(DataCentreRotation {
            centres: config.data_centres.iter().map(centre).collect(),
            turn: 0,
        })),
    };
    let tasks = env.tasks();
    let cards = config.workload.journeys.iter().filter(|j| j.entry == EntryPoint::DataCentre);
    for journey in cards {
        let (name, network): (Arc<str>, _) = (journey.name.as_str().into(), network.clone());
        let journey = Arc::new(journey.clone());
        let arrivals = Arrivals::of(&env, &journey);
        let mut drawn = env.rng(&format!("card/{name}"));
        let payments = env.tasks();
        tasks.spawn(async move {
            let begin = |request| {
                let card = Some(drawn.below(CARDS) as u32);
                payments.spawn(network.clone().pay(
                    name.clone(),
                    journey.clone(),
                    Request { card, ..request },
                ));
            };
            arrivals.run(begin).await;
        });
    }
    std::future::pending().await
}

#[derive(Clone)]
struct Network {
    env: Env,
    client: Client,
    history: ClientHistory,
    request_timeout: Duration,
    rotation: Arc<Lock<DataCentreRotation>>,
}

struct DataCentreRotation {
    centres: Vec<Centre>,
    turn: usize,
}

struct Centre {
    address: SocketAddr,
    unavailable_until: Instant,
}

impl Network {
    async fn pay(self, name: Arc<str>, journey: Arc<Journey>, request: Request) {
        let (began, start) = (self.env.wall(), Instant::now());
        let trace = Trace::begin(&request.id, FailurePlace::Service, DATA_CENTRE);
        let response = tokio::time::timeout(self.request_timeout, self.authorise(&request)).await;
        let approved = response.ok().flatten().filter(|authorisation| authorisation.approved);
        if let Some(authorisation) = &approved {
            self.history.acknowledge(&request.id, authorisation.by, request.amount);
        }
        let failure = trace.end(&journey, start, approved.is_some());
        self.history.samples.record(&name, began, self.env.wall(), failure);
    }

    async fn authorise(&self, request: &Request) -> Option<Authorisation> {
        let order = self.rotation.lock().order(Instant::now());
        for to in order {
            let path = format!("/{}", request.journey);
            let (method, host, body) = (Method::POST, DATA_CENTRE, to_json(request));
            let outgoing =
                OutgoingRequest { method, to, host, path: &path, body, within: CENTRE_TIMEOUT };
            let (trace, from) = (Trace(&request.id), Instant::now());
            trace.heads_for(None, FailurePlace::Service, DATA_CENTRE);
            let answer = self.client.send(outgoing).await;
            trace.called(from, &answer);
            match answer {
                Ok(answer) if answer.status == StatusCode::OK => return answer.read().ok(),
                _ => self.rotation.lock().mark_unavailable(to, Instant::now()),
            }
        }
        None
    }
}

impl DataCentreRotation {
    /// The data centres in the order in which they are asked, the avoided ones last.
    fn order(&mut self, now: Instant) -> Vec<SocketAddr> {
        let n = self.centres.len();
        let mut order: Vec<&Centre> = (0..n).map(|i| &self.centres[(self.turn + i) % n]).collect();
        self.turn = (self.turn + 1) % n;
        order.sort_by_key(|centre| centre.unavailable_until > now);
        order.into_iter().map(|centre| centre.address).collect()
    }

    fn mark_unavailable(&mut self, address: SocketAddr, now: Instant) {
        for centre in self.centres.iter_mut().filter(|centre| centre.address == address) {
            centre.unavailable_until = now + RETRY_AFTER;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn centres_alternate_and_a_failed_one_is_asked_last_for_a_while() {
        let [a, b]: [SocketAddr; 2] = ["10.0.0.1:1", "10.0.0.2:1"].map(|s| s.parse().unwrap());
        let now = Instant::now();
        let centres = [a, b].map(|address| Centre { address, unavailable_until: now }).into();
        let mut rotation = DataCentreRotation { centres, turn: 0 };
        assert_eq!(rotation.order(now), [a, b]);
        assert_eq!(rotation.order(now), [b, a]);
        rotation.mark_unavailable(a, now);
        assert_eq!(rotation.order(now), [b, a]);
        assert_eq!(rotation.order(now), [b, a]);
        assert_eq!(rotation.order(now + RETRY_AFTER), [a, b]);
    }
}
