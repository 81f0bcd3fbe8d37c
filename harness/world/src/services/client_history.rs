//! Records what the users of the services sent and received, for the checkers and the outcome.
//!
//! Clients write here and no simulated program reads it, so the record does not change the run.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_checkers::payments::{Acknowledged, Books};
use harness_env::{Env, Lock};

use super::payments::database;
use super::payments::payment::{Approver, Booking};
use crate::base::http::Client;
use crate::record::samples::Samples;
use crate::record::stop_condition::StopCondition;

/// The history of a run. Clones share it.
#[derive(Clone, Default)]
pub struct ClientHistory {
    /// The requests of the journeys.
    pub samples: Samples,
    acknowledged: Arc<Lock<Vec<Acknowledged>>>,
}

impl ClientHistory {
    /// Creates an empty history. `stop_condition` ends the run early.
    pub fn new(stop_condition: Option<StopCondition>) -> Self {
        ClientHistory { samples: Samples::new(stop_condition), acknowledged: Arc::default() }
    }

    /// Records a payment that a client saw succeed.
    pub fn acknowledge(&self, id: &str, by: Approver, amount: u64) {
        self.acknowledged.lock().push(Acknowledged { id: id.to_owned(), by, amount });
    }

    /// The acknowledged payments in their order.
    pub fn acknowledged(&self) -> Vec<Acknowledged> {
        self.acknowledged.lock().clone()
    }
}

/// Reads the books of the database and the advices of the data centres. Call it after the clients
/// have stopped.
///
/// # Errors
/// One of them does not answer within ten seconds.
pub async fn collect_books(
    env: &Env,
    database: SocketAddr,
    data_centres: &[SocketAddr],
) -> Result<Books, String> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    let client = Client::new(env);
    let mut books = Books::default();
    // Advices first: a payment that is replayed meanwhile appears twice, otherwise it would be missing.
    for centre in data_centres {
        let answer = client.get(*centre, "/advices", TIMEOUT).await.map_err(|e| e.to_string())?;
        books.advices.extend(answer.read::<Vec<Booking>>()?);
    }
    books.booked = database::booked(&client, database, TIMEOUT).await?;
    Ok(books)
}
