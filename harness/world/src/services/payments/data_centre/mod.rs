//! A physical data centre of the bank, which receives card payments from the card network.
//!
//! It asks the card processor in the cluster. If that fails, it stands in: it decides on its own,
//! or declines if stand-in is off. Approved payments are replayed to the ledger once it answers
//! again. The id of a payment makes repetitions safe.
//!
//! * `POST /<journey>` with a [`Request`] returns an [`Authorisation`].
//! * `GET /advices` returns the approved payments that the ledger has not booked.
//! * `GET /healthz` returns 200 as long as the program runs.

mod circuit_breaker;
mod standin;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use harness_env::{Env, Lock};
use http::{Method, StatusCode};
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep};

use self::circuit_breaker::CircuitBreaker;
use self::standin::StandIn;
use super::payment::{Approver, Authorisation, Booking, Request};
use crate::base::http::{Answer, Client, IncomingRequest, OutgoingRequest, listen, serve, to_json};
use crate::base::wording::info_with_detail;
use crate::record::telemetry::Trace;
use crate::services::{Entries, journeys_from};
use harness_scenario::outcome::{FailurePlace, FailureReason};
use harness_scenario::{EntryPoint, Journey, Workload};

#[cfg(test)]
pub use standin::{AMOUNT_MAX, CARD_MAX};

/// The timeout of a card payment in the cluster. Monzo's value is unknown; a terminal waits about
/// 15 s in total.
pub const CLUSTER_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of a replayed payment.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause after a failed replay.
const REPLAY_PAUSE: Duration = Duration::from_secs(5);

/// Settings of a data centre.
#[derive(Clone, Debug)]
pub struct DataCentreConfig {
    /// The port for the card network.
    pub port: u16,
    /// The addresses of the entry services, for the card processor.
    pub entries: Entries,
    /// The journeys.
    pub workload: Arc<Workload>,
    /// Whether stand-in is on.
    pub stand_in: bool,
    /// Set once the cluster has failed to answer a card payment. Until then `stand_in` has no
    /// effect. No simulated program reads it.
    pub needed: Arc<AtomicBool>,
}

/// Serves until dropped.
///
/// # Errors
/// The port is in use, the disk fails at the start, or the first service of a journey has no
/// address outside the cluster.
pub async fn run(env: Env, config: DataCentreConfig) -> Result<(), String> {
    let standin = StandIn::open(&env).await.map_err(|e| format!("advices: {e}"))?;
    let unbooked = standin.advices().len();
    let centre = Arc::new(Centre {
        journeys: journeys_from(&config.workload, EntryPoint::DataCentre, &config.entries)?,
        client: Client::without_keep_alive(&env),
        stands_in: config.stand_in,
        needed: config.needed,
        breaker: Lock::default(),
        standin: Mutex::new(standin),
        wake: Notify::new(),
        env: env.clone(),
    });
    let tasks = env.tasks();
    let reconciling = centre.clone();
    tasks.spawn(async move { reconciling.reconcile(unbooked > 0).await });
    let listener = listen(&env, config.port).await?;
    let answer = move |incoming| {
        let centre = centre.clone();
        async move { centre.answer(incoming).await }
    };
    serve(&tasks, listener, answer).await;
    Ok(())
}

struct Centre {
    env: Env,
    client: Client,
    journeys: Vec<(Arc<Journey>, SocketAddr)>,
    stands_in: bool,
    needed: Arc<AtomicBool>,
    breaker: Lock<CircuitBreaker>,
    standin: Mutex<StandIn>,
    /// Wakes the replay.
    wake: Notify,
}

impl Centre {
    async fn answer(&self, incoming: IncomingRequest) -> Answer {
        match (&incoming.method, incoming.path.as_str()) {
            (&Method::POST, path) => match serde_json::from_slice::<Request>(&incoming.body) {
                Ok(request) if path.strip_prefix('/') == Some(&request.journey) => {
                    self.authorise(request).await
                }
                Ok(_) => Answer::not_found("POST /<the request's journey>"),
                Err(why) => Answer::text(StatusCode::BAD_REQUEST, why.to_string()),
            },
            (&Method::GET, "/advices") => {
                let book = &self.env.identity().machine;
                let standin = self.standin.lock().await;
                let held = standin.advices().map(|advice| Booking {
                    book: book.clone(),
                    id: advice.id.clone(),
                    amount: advice.amount,
                });
                Answer::json(StatusCode::OK, &held.collect::<Vec<_>>())
            }
            (&Method::GET, "/healthz") => Answer::text(StatusCode::OK, "ok"),
            _ => Answer::not_found("POST /<journey>, GET /advices or GET /healthz"),
        }
    }

    async fn authorise(&self, request: Request) -> Answer {
        let admitted = !self.stands_in || self.breaker.lock().allows(Instant::now());
        if admitted {
            let result = self.call_cluster(&request, CLUSTER_TIMEOUT).await;
            if result.is_err() {
                self.needed.store(true, Ordering::Relaxed);
            }
            self.record_result(result.is_ok()).await;
            if result.is_ok() {
                let yes = Authorisation { approved: true, by: Approver::Cluster };
                return Answer::json(StatusCode::OK, &yes);
            }
        }
        let approved = match self.stands_in {
            true => self.standin.lock().await.decide(&request).await,
            false => Ok(false),
        };
        match approved {
            Ok(approved) => {
                if !approved && !admitted {
                    Trace(&request.id).fails(FailureReason::Refused, "stand-in declines it");
                }
                self.wake.notify_one();
                let by = if self.stands_in { Approver::StandIn } else { Approver::Cluster };
                Answer::json(StatusCode::OK, &Authorisation { approved, by })
            }
            Err(why) => Answer::text(StatusCode::INTERNAL_SERVER_ERROR, why.to_string()),
        }
    }

    async fn call_cluster(&self, request: &Request, within: Duration) -> Result<(), String> {
        let journey = self.journeys.iter().find(|(journey, _)| journey.name == request.journey);
        let (journey, to) = journey.ok_or(format!("{} is no card payment", request.journey))?;
        let outgoing = OutgoingRequest {
            method: Method::POST,
            to: *to,
            host: &journey.path[0],
            path: &format!("/{}", journey.name),
            body: to_json(&request.clone().at_entry(journey)),
            within,
        };
        let (trace, from) = (Trace(&request.id), Instant::now());
        trace.heads_for(None, FailurePlace::LoadBalancer, outgoing.host);
        let answer = self.client.send(outgoing).await;
        trace.called(from, &answer);
        let answer = answer.map_err(|e| e.to_string())?;
        (answer.status == StatusCode::OK).ok_or_else(|| answer.status.to_string())
    }

    /// Updates the circuit breaker and logs its changes.
    async fn record_result(&self, ok: bool) {
        if !self.stands_in {
            return;
        }
        let is_changed = match ok {
            true => self.breaker.lock().succeeded(),
            false => self.breaker.lock().failed(Instant::now()),
        };
        if !is_changed {
            return;
        }
        let machine = &self.env.identity().machine;
        if ok {
            let held = self.standin.lock().await.advices().len();
            let text = format!("the ledger answers again, {held} payments to replay");
            info_with_detail!(machine, text, kind = "standin.off", advices = held);
            self.wake.notify_one();
        } else {
            let text = "the ledger does not answer, stand-in approves card payments";
            info_with_detail!(machine, text, kind = "standin.on");
        }
    }

    /// Replays approved payments while the breaker is closed. `behind` is true if the journal held
    /// payments at the start.
    async fn reconcile(&self, mut behind: bool) {
        let mut replayed = 0u64;
        loop {
            let open = self.breaker.lock().is_open();
            behind |= open;
            let oldest = match open {
                true => None,
                false => self.standin.lock().await.oldest().cloned(),
            };
            let Some(advice) = oldest else {
                self.wake.notified().await;
                continue;
            };
            let done = match self.call_cluster(&advice, REPLAY_TIMEOUT).await {
                Ok(()) => self.standin.lock().await.booked(&advice.id).await.is_ok(),
                Err(_) => false,
            };
            if !done {
                sleep(REPLAY_PAUSE).await;
                continue;
            }
            replayed += 1;
            if self.standin.lock().await.oldest().is_none() {
                if std::mem::take(&mut behind) {
                    let machine = &self.env.identity().machine;
                    let text = format!("all {replayed} approved payments are replayed");
                    info_with_detail!(machine, text, kind = "reconciled", payments = replayed);
                }
                replayed = 0;
            }
        }
    }
}
