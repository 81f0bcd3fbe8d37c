//! Stand-in: decides card payments without the ledger.
//!
//! It does not know balances. It approves small payments, and a limited sum for each card until all
//! payments are replayed; each data centre counts for itself. An approved payment is an *advice*:
//! it is durable before the response, and is later replayed to the ledger with the same id.

use std::collections::BTreeMap;
use std::io;

use harness_env::Env;
use serde::{Deserialize, Serialize};

use crate::services::payments::journal::Journal;
use crate::services::payments::payment::Request;

/// The highest approved amount in pence. This value and the next one are assumptions.
pub const AMOUNT_MAX: u64 = 10_000;
/// The highest sum for one card until the ledger has booked all advices, in pence.
pub const CARD_MAX: u64 = 30_000;
/// The name of the journal.
const FILE: &str = "advices.log";

/// A line of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    /// An approved payment.
    Advice(Request),
    /// The id of a payment that the ledger has booked.
    Booked(String),
}

/// The state of stand-in at a data centre.
pub struct StandIn {
    journal: Journal,
    /// Payments that are not booked yet, in the order of their approval.
    advices: BTreeMap<u64, Request>,
    /// The key in `advices` for each id.
    numbers: BTreeMap<String, u64>,
    next: u64,
    spent: BTreeMap<u32, u64>,
}

impl StandIn {
    /// Reads the journal.
    ///
    /// # Errors
    /// The disk fails, or the journal is invalid.
    pub async fn open(env: &Env) -> io::Result<Self> {
        let (journal, lines) = Journal::open::<Line>(env, FILE).await?;
        let mut standin = StandIn {
            journal,
            advices: BTreeMap::new(),
            numbers: BTreeMap::new(),
            next: 0,
            spent: BTreeMap::new(),
        };
        for line in lines {
            match line {
                Line::Advice(request) => standin.remember(request),
                Line::Booked(id) => standin.forget(&id),
            }
        }
        Ok(standin)
    }

    /// Approves or declines a payment. An approved one is durable.
    ///
    /// # Errors
    /// The disk fails, and nothing is approved.
    pub async fn decide(&mut self, request: &Request) -> io::Result<bool> {
        let card = request.card.unwrap_or_default();
        if self.numbers.contains_key(&request.id) {
            return Ok(true);
        }
        let spent = self.spent.get(&card).copied().unwrap_or_default();
        if request.amount > AMOUNT_MAX || spent + request.amount > CARD_MAX {
            return Ok(false);
        }
        self.journal.append(&Line::Advice(request.clone())).await?;
        self.remember(request.clone());
        Ok(true)
    }

    fn remember(&mut self, request: Request) {
        *self.spent.entry(request.card.unwrap_or_default()).or_default() += request.amount;
        self.numbers.insert(request.id.clone(), self.next);
        self.advices.insert(self.next, request);
        self.next += 1;
    }

    fn forget(&mut self, id: &str) {
        if let Some(number) = self.numbers.remove(id) {
            self.advices.remove(&number);
        }
    }

    /// The oldest payment that is not booked.
    pub fn oldest(&self) -> Option<&Request> {
        self.advices.values().next()
    }

    /// The payments that are not booked, the oldest first.
    pub fn advices(&self) -> impl ExactSizeIterator<Item = &Request> {
        self.advices.values()
    }

    /// Records that the ledger has booked a payment. After the last one the journal and the sums of
    /// the cards are reset.
    ///
    /// # Errors
    /// The disk fails. The payment may be replayed again.
    pub async fn booked(&mut self, id: &str) -> io::Result<()> {
        let last = self.numbers.len() == 1 && self.numbers.contains_key(id);
        if last {
            self.journal.clear().await?;
            self.spent.clear();
        } else {
            self.journal.append(&Line::Booked(id.to_owned())).await?;
        }
        self.forget(id);
        Ok(())
    }
}
