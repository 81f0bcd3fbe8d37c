//! The retry budget, which limits how often failed requests are sent again.
//!
//! A leaky bucket (finagle 6 `RetryBudget`): each request deposits tokens that expire, each requeue costs tokens, and
//! a reserve allows some requeues without any request. One request may use a fifth of the balance for requeues
//! (`Retries.MaxRequeuesPerReq`).

use tokio::time::Instant;

use crate::config::Retries;

/// The tokens that a request deposits (finagle's `ScaleFactor`).
const DEPOSIT: i64 = 1000;

/// The retry budget of a router (linkerd 0.9.1) or of one service (1.0.0).
#[derive(Debug)]
pub struct RetryBudget {
    origin: Instant,
    /// The tokens for one request, for one requeue, and in the reserve.
    deposit: i64,
    cost: i64,
    reserve: i64,
    /// Deposits minus withdrawals, by second modulo the window.
    slots: Vec<i64>,
    /// The newest second that `slots` holds.
    second: u64,
}

impl RetryBudget {
    /// Returns a budget with its whole reserve.
    pub fn new(now: Instant, Retries { min_per_second, ratio, ttl_seconds }: Retries) -> Self {
        let (deposit, cost) =
            if ratio > 0.0 { (DEPOSIT, (DEPOSIT as f64 / ratio) as i64) } else { (0, 1) };
        let reserve = cost.saturating_mul(i64::from(min_per_second) * i64::from(ttl_seconds));
        let slots = vec![0; ttl_seconds.into()];
        RetryBudget { origin: now, deposit, cost, reserve, slots, second: 0 }
    }

    /// Adds the tokens of a request.
    pub fn deposit(&mut self, now: Instant) {
        *self.slot(now) += self.deposit;
    }

    /// Returns the number of requeues that the budget allows now.
    pub fn balance(&mut self, now: Instant) -> u64 {
        self.slot(now);
        let tokens = self.reserve.saturating_add(self.slots.iter().sum());
        u64::try_from(tokens / self.cost).unwrap_or(0)
    }

    /// Returns the number of requeues that one request can make.
    pub fn per_request(&mut self, now: Instant) -> u64 {
        self.balance(now).div_ceil(5)
    }

    /// Pays for a requeue; returns false if the balance is too low.
    pub fn withdraw(&mut self, now: Instant) -> bool {
        let allowed = self.balance(now) > 0;
        if allowed {
            *self.slot(now) -= self.cost;
        }
        allowed
    }

    /// Returns the slot of `now` after clearing the slots that are older than the window.
    fn slot(&mut self, now: Instant) -> &mut i64 {
        let second = now.saturating_duration_since(self.origin).as_secs().max(self.second);
        let count = self.slots.len();
        for passed in (self.second + 1..=second).take(count) {
            self.slots[passed as usize % count] = 0;
        }
        self.second = second;
        &mut self.slots[second as usize % count]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const TTL: Duration = Duration::from_secs(10);

    fn exhaust(budget: &mut RetryBudget, now: Instant) -> usize {
        (0..).take_while(|_| budget.withdraw(now)).count()
    }

    #[test]
    fn unused_budget_allows_100_requeues_and_20_for_one_request() {
        let now = Instant::now();
        let mut budget = RetryBudget::new(now, Retries::DEFAULT);
        assert_eq!(budget.per_request(now), 20);
        assert_eq!(exhaust(&mut budget, now), 100);
        assert_eq!(budget.per_request(now), 0);
    }

    #[test]
    fn five_requests_pay_for_one_requeue() {
        let now = Instant::now();
        let mut budget = RetryBudget::new(now, Retries::DEFAULT);
        (0..1000).for_each(|_| budget.deposit(now));
        assert_eq!(exhaust(&mut budget, now), 300);
    }

    #[test]
    fn settings_decide_the_reserve_and_the_share_of_the_requests() {
        for (min_per_second, ratio, ttl_seconds, expected) in
            [(0, 0.0, 10, 0), (3, 0.0, 2, 6), (0, 0.5, 1, 50), (1, 2.0, 60, 260)]
        {
            let now = Instant::now();
            let mut budget = RetryBudget::new(now, Retries { min_per_second, ratio, ttl_seconds });
            (0..100).for_each(|_| budget.deposit(now));
            assert_eq!(exhaust(&mut budget, now), expected);
        }
    }

    #[test]
    fn deposits_and_withdrawals_expire_after_the_window() {
        let start = Instant::now();
        let mut budget = RetryBudget::new(start, Retries::DEFAULT);
        exhaust(&mut budget, start);
        assert_eq!(budget.balance(start + TTL - Duration::from_millis(1)), 0);
        assert_eq!(budget.balance(start + TTL), 100);
        (0..50).for_each(|_| budget.deposit(start + TTL));
        assert_eq!(budget.balance(start + TTL), 110);
        assert_eq!(budget.balance(start + 100 * TTL), 100);
    }
}
