//! The retry budget, which limits how often failed requests are sent again.
//!
//! A leaky bucket (finagle 6 `RetryBudget`): each request deposits a token that expires after 10 s,
//! each requeue costs five tokens, and a reserve allows ten requeues a second without any request.
//! One request may use a fifth of the balance for requeues (`Retries.MaxRequeuesPerReq`).

use tokio::time::Instant;

/// Lifetime of a deposit, and window of the reserve (finagle's default).
const TTL_SECONDS: i64 = 10;
/// Requeues per second that need no deposit (finagle's default).
const MIN_PER_SECOND: i64 = 10;
/// Tokens for one requeue. A request deposits one, so 20 % can be requeued (finagle's default).
const COST: i64 = 5;

/// The retry budget of a router (linkerd 0.9.1) or of one service (1.0.0).
#[derive(Debug)]
pub struct RetryBudget {
    origin: Instant,
    /// Deposits minus withdrawals, by second modulo the window.
    slots: [i64; TTL_SECONDS as usize],
    /// The newest second that `slots` holds.
    second: u64,
}

impl RetryBudget {
    /// Returns a budget with its whole reserve.
    pub fn new(now: Instant) -> Self {
        RetryBudget { origin: now, slots: [0; TTL_SECONDS as usize], second: 0 }
    }

    /// Adds the token of a request.
    pub fn deposit(&mut self, now: Instant) {
        *self.slot(now) += 1;
    }

    /// Returns the number of requeues that the budget allows now.
    pub fn balance(&mut self, now: Instant) -> u64 {
        self.slot(now);
        let reserve = MIN_PER_SECOND * TTL_SECONDS * COST;
        let tokens = self.slots.iter().sum::<i64>() + reserve;
        u64::try_from(tokens / COST).unwrap_or(0)
    }

    /// Returns the number of requeues that one request can make.
    pub fn per_request(&mut self, now: Instant) -> u64 {
        self.balance(now).div_ceil(5)
    }

    /// Pays for a requeue; returns false if the balance is too low.
    pub fn withdraw(&mut self, now: Instant) -> bool {
        let allowed = self.balance(now) > 0;
        if allowed {
            *self.slot(now) -= COST;
        }
        allowed
    }

    /// Returns the slot of `now` after clearing the slots that are older than the window.
    fn slot(&mut self, now: Instant) -> &mut i64 {
        let second = now.saturating_duration_since(self.origin).as_secs().max(self.second);
        for passed in (self.second + 1..=second).take(self.slots.len()) {
            self.slots[passed as usize % self.slots.len()] = 0;
        }
        if second - self.second >= self.slots.len() as u64 {
            self.slots.fill(0);
        }
        self.second = second;
        &mut self.slots[second as usize % TTL_SECONDS as usize]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const TTL: Duration = Duration::from_secs(TTL_SECONDS as u64);

    fn exhaust(budget: &mut RetryBudget, now: Instant) -> usize {
        (0..).take_while(|_| budget.withdraw(now)).count()
    }

    #[test]
    fn unused_budget_allows_100_requeues_and_20_for_one_request() {
        let now = Instant::now();
        let mut budget = RetryBudget::new(now);
        assert_eq!(budget.per_request(now), 20);
        assert_eq!(exhaust(&mut budget, now), 100);
        assert_eq!(budget.per_request(now), 0);
    }

    #[test]
    fn five_requests_pay_for_one_requeue() {
        let now = Instant::now();
        let mut budget = RetryBudget::new(now);
        (0..1000).for_each(|_| budget.deposit(now));
        assert_eq!(exhaust(&mut budget, now), 300);
    }

    #[test]
    fn deposits_and_withdrawals_expire_after_the_window() {
        let start = Instant::now();
        let mut budget = RetryBudget::new(start);
        exhaust(&mut budget, start);
        assert_eq!(budget.balance(start + TTL - Duration::from_millis(1)), 0);
        assert_eq!(budget.balance(start + TTL), 100);
        (0..50).for_each(|_| budget.deposit(start + TTL));
        assert_eq!(budget.balance(start + TTL), 110);
        assert_eq!(budget.balance(start + 100 * TTL), 100);
    }
}
