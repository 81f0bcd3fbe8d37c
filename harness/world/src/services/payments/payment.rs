//! Requests between the bank's services, and their replies.

pub use harness_checkers::payments::{Approver, Booking};
use serde::{Deserialize, Serialize};

use harness_scenario::Journey;

/// A request of a journey. It can be repeated safely, because a payment is booked once for its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Unique in a run: `JOURNEY-N`.
    pub id: String,
    /// The journey.
    pub journey: String,
    /// The amount in pence; 0 without a payment.
    pub amount: u64,
    /// The card of a card payment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card: Option<u32>,
    /// The remaining services, the next one first.
    #[serde(default)]
    pub hops: Vec<String>,
}

impl Request {
    /// The request as the first service of the path receives it.
    #[must_use]
    pub fn at_entry(mut self, journey: &Journey) -> Self {
        self.hops = journey.path.iter().skip(1).cloned().collect();
        self
    }
}

/// Whether a journey books a payment.
pub fn books(journey: &Journey) -> bool {
    journey.books
}

/// The response of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// Whether the request succeeded.
    pub ok: bool,
    /// The error, with the services that passed it on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The response of a data centre to a card payment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorisation {
    /// Whether the payment is approved.
    pub approved: bool,
    /// The system that decided.
    pub by: Approver,
}
