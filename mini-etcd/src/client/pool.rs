//! The quota pool of grpc-go's HTTP/2 client, the place of grpc-go#1005: how many more streams a
//! connection may open. It is a pure state machine, so that `model_check.rs` can test it
//! exhaustively.
//!
//! In Go the quota is *either* on a channel with capacity one or in an integer. A new stream takes
//! all of it from the channel and returns the rest. grpc-go 1.0.4 adds that to the integer and
//! *tries* to send it; if the channel is occupied, it stays in the integer until a later `add`
//! (`transport/control.go`). 1.0.5 first empties the channel, so a positive quota is always on it.

use std::collections::VecDeque;

use super::Generation;

/// The number of a waiting receiver.
pub(super) type Ticket = u64;

/// A value that a waiting receiver gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub ticket: Ticket,
    pub quota: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QuotaPool {
    generation: Generation,
    chan: Option<i64>,
    field: i64,
    waiting: VecDeque<Ticket>,
}

impl QuotaPool {
    /// Creates a pool for `quota` streams. A quota of zero or less is a debt in the integer.
    pub fn new(generation: Generation, quota: i64) -> Self {
        let (chan, field) = if quota > 0 { (Some(quota), 0) } else { (None, quota) };
        QuotaPool { generation, chan, field, waiting: VecDeque::new() }
    }

    /// Returns the quota on the channel.
    pub fn chan(&self) -> Option<i64> {
        self.chan
    }

    /// Returns the quota in the integer.
    pub fn field(&self) -> i64 {
        self.field
    }

    /// Returns the number of waiting receivers.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Receives the whole quota, or queues the ticket for a later [`Grant`].
    pub fn acquire(&mut self, ticket: Ticket) -> Option<i64> {
        let taken = self.chan.take();
        if taken.is_none() {
            self.waiting.push_back(ticket);
        }
        taken
    }

    /// Removes a ticket from the queue.
    pub fn cancel(&mut self, ticket: Ticket) {
        self.waiting.retain(|waiting| *waiting != ticket);
    }

    /// Returns `n` to the pool, as this release does.
    #[must_use = "the granted receiver must be woken"]
    pub fn add(&mut self, n: i64) -> Option<Grant> {
        match self.generation {
            Generation::Grpc100 | Generation::Grpc104 => {}
            Generation::Grpc105 | Generation::Grpc175 | Generation::Grpc127 => self.drain(),
        }
        self.field += n;
        self.try_send()
    }

    /// Changes the quota by `n` because the server changed its limit, or because a stream was not
    /// counted. Correct in both releases.
    #[must_use = "the granted receiver must be woken"]
    pub fn reset(&mut self, n: i64) -> Option<Grant> {
        self.drain();
        self.field += n;
        self.try_send()
    }

    fn drain(&mut self) {
        self.field += self.chan.take().unwrap_or(0);
    }

    fn try_send(&mut self) -> Option<Grant> {
        if self.field <= 0 || self.chan.is_some() {
            return None;
        }
        let quota = std::mem::take(&mut self.field);
        match self.waiting.pop_front() {
            Some(ticket) => Some(Grant { ticket, quota }),
            None => {
                self.chan = Some(quota);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const Q: i64 = 250;

    fn pool(generation: Generation) -> QuotaPool {
        QuotaPool::new(generation, Q)
    }

    /// The first trace of grpc-go#1005: two unary calls overlap, a watch takes the quota on the
    /// channel, and a third call follows.
    fn two_unary_then_a_watch(pool: &mut QuotaPool) -> Option<i64> {
        let u0 = pool.acquire(0).unwrap();
        assert_eq!(pool.add(u0 - 1), None);
        let u1 = pool.acquire(1).unwrap();
        assert_eq!(pool.add(1), None, "u0 closes while u1 holds the quota");
        assert_eq!(pool.add(u1 - 1), None);
        assert_eq!(pool.add(1), None, "u1 closes");
        let watch = pool.acquire(2).unwrap();
        if watch > 1 {
            assert_eq!(pool.add(watch - 1), None);
        }
        pool.acquire(3)
    }

    /// The second trace: a unary call closes in the window of a first watch, a second watch takes
    /// the quota on the channel, and a call follows.
    fn one_unary_and_two_watches(pool: &mut QuotaPool) -> Option<i64> {
        let u0 = pool.acquire(0).unwrap();
        assert_eq!(pool.add(u0 - 1), None);
        let w1 = pool.acquire(1).unwrap();
        assert_eq!(pool.add(1), None, "u0 closes while w1 holds the quota");
        assert_eq!(pool.add(w1 - 1), None);
        let w2 = pool.acquire(2).unwrap();
        if w2 > 1 {
            assert_eq!(pool.add(w2 - 1), None);
        }
        pool.acquire(3)
    }

    #[test]
    fn grpc_1_0_4_loses_quota_after_two_calls_and_a_watch() {
        let mut pool = pool(Generation::Grpc104);
        assert_eq!(two_unary_then_a_watch(&mut pool), None);
        assert_eq!((pool.chan(), pool.field(), pool.waiting()), (None, Q - 1, 1));
    }

    #[test]
    fn grpc_1_0_4_loses_quota_after_one_call_and_two_watches() {
        let mut pool = pool(Generation::Grpc104);
        assert_eq!(one_unary_and_two_watches(&mut pool), None);
        assert_eq!((pool.chan(), pool.field(), pool.waiting()), (None, Q - 2, 1));
    }

    #[test]
    fn grpc_1_0_5_keeps_quota_in_both_traces() {
        assert_eq!(two_unary_then_a_watch(&mut pool(Generation::Grpc105)), Some(Q - 1));
        assert_eq!(one_unary_and_two_watches(&mut pool(Generation::Grpc105)), Some(Q - 2));
    }

    #[test]
    fn receivers_are_served_in_order_of_arrival() {
        let mut pool = QuotaPool::new(Generation::Grpc105, 1);
        assert_eq!(pool.acquire(7), Some(1));
        assert_eq!((pool.acquire(3), pool.acquire(5), pool.acquire(4)), (None, None, None));
        pool.cancel(5);
        assert_eq!(pool.add(1), Some(Grant { ticket: 3, quota: 1 }));
        assert_eq!(pool.add(1), Some(Grant { ticket: 4, quota: 1 }));
        assert_eq!(pool.add(1), None);
        assert_eq!(pool.chan(), Some(1));
    }

    #[test]
    fn limit_below_open_streams_becomes_a_debt() {
        let mut pool = QuotaPool::new(Generation::Grpc104, 2 - 3);
        assert_eq!(pool.acquire(0), None);
        assert_eq!(pool.add(1), None);
        assert_eq!(pool.add(1), Some(Grant { ticket: 0, quota: 1 }));
    }

    #[test]
    fn changed_limit_recovers_stranded_quota() {
        let mut pool = pool(Generation::Grpc104);
        let _ = two_unary_then_a_watch(&mut pool);
        assert_eq!(pool.reset(0), Some(Grant { ticket: 3, quota: Q - 1 }));
    }
}
