//! Repeats the failed calls of a pod, within its budget.

use std::sync::Arc;
use std::time::Duration;

use harness_env::{Lock, Rng};
use harness_scenario::outcome::event_kind::CALL_RETRIED;

use super::container::Container;
use crate::base::retry::wait;

/// The retries that a budget can save up. An assumption: Finagle's reserve of ten each second is more than
/// all requests of a pod here.
const RESERVE: f64 = 10.0;

pub struct Retries {
    container: Arc<Container>,
    balance: Lock<f64>,
    jitter: Lock<Rng>,
}

impl Retries {
    pub fn new(container: &Arc<Container>) -> Self {
        let jitter = Lock::new(container.env.rng("retries"));
        Retries { container: container.clone(), balance: Lock::new(RESERVE), jitter }
    }

    /// Calls `attempt` until it succeeds or no retry is left. `to` is the service that it calls.
    pub async fn call<E, F>(&self, to: &str, attempt: impl Fn() -> F) -> Result<(), E>
    where
        F: Future<Output = Result<(), E>>,
    {
        let profile = &self.container.profile;
        self.book(profile.retry_budget.unwrap_or_default());
        let mut result = attempt().await;
        for retry in 0..profile.retries {
            if result.is_ok() || (profile.retry_budget.is_some() && !self.book(-1.0)) {
                break;
            }
            self.container.report(CALL_RETRIED, format_args!("retries its calls to {to}"));
            let pause =
                self.jitter.lock().duration(Duration::ZERO..profile.retry_backoff * (1 << retry));
            wait(pause).await;
            result = attempt().await;
        }
        result
    }

    /// Adds to the balance, unless that overdraws it.
    fn book(&self, retries: f64) -> bool {
        let mut balance = self.balance.lock();
        let is_covered = *balance + retries >= 0.0;
        if is_covered {
            *balance = (*balance + retries).min(RESERVE);
        }
        is_covered
    }
}
