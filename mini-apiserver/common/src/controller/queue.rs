//! The work queue of a controller.
//!
//! Follows client-go `util/workqueue`. A key is in the queue at most once. A key that is added
//! while a worker processes it is processed again afterwards, never by two workers at once. A
//! failed key returns after 5 ms, doubled with each failure of that key. Some controllers have
//! other delays.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// First and longest delay of a failed key (`DefaultControllerRateLimiter`). Its limit over all
/// keys, 10 per second with bursts of 100, is left out: the load here is far below it.
const BACKOFF: Duration = Duration::from_millis(5);
const BACKOFF_MAX: Duration = Duration::from_secs(1000);

/// The longest delay. Those of objects go up to 2⁶³ s, which no clock can add.
const DELAY_MAX: Duration = Duration::from_hours(365 * 24);

/// A queue of keys.
#[derive(Debug)]
pub struct Queue {
    state: Mutex<State>,
    changed: Notify,
    /// The first and the longest delay of a failed key.
    backoff: (Duration, Duration),
}

impl Default for Queue {
    fn default() -> Self {
        Queue::with_backoff(BACKOFF, BACKOFF_MAX)
    }
}

#[derive(Debug, Default)]
struct State {
    ready: VecDeque<String>,
    /// Keys that were added since a worker last took them.
    dirty: BTreeSet<String>,
    processing: BTreeSet<String>,
    delayed: BTreeSet<(Instant, u64, String)>,
    sequence: u64,
    failures: BTreeMap<String, u32>,
}

impl Queue {
    /// Returns a queue whose failed keys return after `first`, doubled up to `longest`.
    pub fn with_backoff(first: Duration, longest: Duration) -> Self {
        Queue { state: Mutex::default(), changed: Notify::new(), backoff: (first, longest) }
    }

    /// Adds a key.
    pub fn add(&self, key: &str) {
        self.lock().add(key);
        self.changed.notify_one();
    }

    /// Adds a key after `delay`.
    pub fn add_after(&self, key: &str, delay: Duration) {
        let mut state = self.lock();
        state.sequence += 1;
        let entry = (Instant::now() + delay.min(DELAY_MAX), state.sequence, key.to_string());
        state.delayed.insert(entry);
        drop(state);
        self.changed.notify_one();
    }

    /// Adds a key after `delay`, unless it returns by then anyway.
    pub fn add_within(&self, key: &str, delay: Duration) {
        let at = Instant::now() + delay.min(DELAY_MAX);
        if !self.lock().delayed.iter().any(|(due, _, known)| *due <= at && known == key) {
            self.add_after(key, delay);
        }
    }

    /// Adds a failed key after its backoff.
    pub(crate) fn add_failed(&self, key: &str) {
        let delay = {
            let mut state = self.lock();
            let failures = state.failures.entry(key.to_string()).or_default();
            *failures += 1;
            let (first, longest) = self.backoff;
            first.saturating_mul(1 << (*failures - 1).min(20)).min(longest)
        };
        self.add_after(key, delay);
    }

    /// Returns the number of consecutive failures of the key.
    pub fn failures(&self, key: &str) -> u32 {
        self.lock().failures.get(key).copied().unwrap_or_default()
    }

    /// Resets the failures and the backoff of the key.
    pub fn forget(&self, key: &str) {
        self.lock().failures.remove(key);
    }

    /// Waits for the next key. The caller must then call [`Queue::done`] or [`Queue::finish`].
    pub async fn next(&self) -> String {
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            let due = {
                let mut state = self.lock();
                state.promote(Instant::now());
                if let Some(key) = state.take() {
                    if !state.ready.is_empty() {
                        self.changed.notify_one();
                    }
                    return key;
                }
                state.delayed.first().map(|(at, ..)| *at)
            };
            match due {
                Some(at) => tokio::select! {
                    biased;
                    () = changed => {}
                    () = tokio::time::sleep_until(at) => {}
                },
                None => changed.await,
            }
        }
    }

    /// Marks the key as processed.
    pub fn done(&self, key: &str) {
        let mut state = self.lock();
        state.processing.remove(key);
        if state.dirty.contains(key) {
            state.ready.push_back(key.to_string());
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Marks the key as processed. A failed key returns after its backoff until it has failed
    /// `retries` times in a row; then it is dropped until it is added again.
    pub fn finish<E>(&self, key: &str, result: &Result<(), E>, retries: u32) {
        match result {
            Err(_) if self.failures(key) < retries => self.add_failed(key),
            _ => self.forget(key),
        }
        self.done(key);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().expect("no panic with the lock")
    }
}

impl State {
    fn add(&mut self, key: &str) {
        if self.dirty.insert(key.to_string()) && !self.processing.contains(key) {
            self.ready.push_back(key.to_string());
        }
    }

    fn promote(&mut self, now: Instant) {
        while self.delayed.first().is_some_and(|(at, ..)| *at <= now) {
            let (_, _, key) = self.delayed.pop_first().expect("not empty");
            self.add(&key);
        }
    }

    fn take(&mut self) -> Option<String> {
        let key = self.ready.pop_front()?;
        assert!(self.dirty.remove(&key), "ready keys are dirty");
        assert!(self.processing.insert(key.clone()), "a key has one worker");
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_added_key_is_processed_later_by_one_worker_at_a_time(
            steps in prop::collection::vec((0..3u8, 0..4u8), 0..60),
        ) {
            let queue = Queue::default();
            let (mut owed, mut held) = (BTreeSet::new(), Vec::new());
            for (step, key) in steps {
                let key = key.to_string();
                match step {
                    0 => {
                        queue.add(&key);
                        owed.insert(key);
                    }
                    1 => match queue.next().now_or_never() {
                        Some(key) => {
                            prop_assert!(!held.contains(&key), "two workers");
                            prop_assert!(owed.remove(&key), "never added");
                            held.push(key);
                        }
                        None => prop_assert!(owed.iter().all(|key| held.contains(key))),
                    },
                    _ => {
                        if let Some(key) = held.pop() {
                            queue.done(&key);
                        }
                    }
                }
            }
            held.iter().for_each(|key| queue.done(key));
            while let Some(Some(key)) = (!owed.is_empty()).then(|| queue.next().now_or_never()) {
                owed.remove(&key);
                queue.done(&key);
            }
            prop_assert!(owed.is_empty(), "never processed: {owed:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failing_key_backs_off_and_is_dropped_after_15_retries() {
        let queue = Queue::default();
        queue.add("a");
        let (begun, mut tries) = (Instant::now(), Vec::new());
        let work = async {
            loop {
                let key = queue.next().await;
                tries.push(begun.elapsed());
                queue.finish(&key, &Err::<(), ()>(()), 15);
            }
        };
        let _: Result<(), _> = tokio::time::timeout(Duration::from_hours(1), work).await;
        assert_eq!(tries.len(), 16, "one try and 15 more");
        let last = tries[15].as_secs();
        assert!((160..170).contains(&last), "5 ms doubled 15 times is about 164 s, not {last} s");
        assert_eq!(queue.failures("a"), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn backoff_of_a_controller_doubles_up_to_its_longest_delay() {
        let queue = Queue::with_backoff(Duration::from_secs(1), Duration::from_secs(60));
        queue.add("a");
        let (begun, mut tries) = (Instant::now(), Vec::new());
        for _ in 0..9 {
            let key = queue.next().await;
            tries.push(begun.elapsed().as_secs());
            queue.finish(&key, &Err::<(), ()>(()), u32::MAX);
        }
        assert_eq!(tries, [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    }

    #[tokio::test(start_paused = true)]
    async fn delayed_key_wakes_a_waiting_worker() {
        let queue = Queue::default();
        let (key, ()) = tokio::join!(queue.next(), async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            queue.add_after("later", Duration::from_secs(10));
            queue.add_after("sooner", Duration::from_secs(5));
        });
        assert_eq!(key, "sooner");
    }
}
