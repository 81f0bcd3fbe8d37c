//! Matches the leader's responses with the requests that wait for them.

use std::collections::BTreeMap;

use harness_env::Lock;
use tokio::sync::oneshot;

use super::wire::Answer;

/// The requests that wait for a response.
#[derive(Default)]
pub(crate) struct PendingRequests(Lock<Open>);

#[derive(Default)]
struct Open {
    next: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
}

impl PendingRequests {
    pub(super) fn open(&self) -> (u64, oneshot::Receiver<Answer>) {
        let (sender, receiver) = oneshot::channel();
        let mut open = self.0.lock();
        open.waiting.retain(|_, waiting| !waiting.is_closed());
        open.next += 1;
        let number = open.next;
        open.waiting.insert(number, sender);
        (number, receiver)
    }

    /// Sends a response to the waiting caller.
    pub fn answered(&self, answer: Answer) {
        let mut open = self.0.lock();
        if let Some(waiting) = open.waiting.remove(&answer.number) {
            drop(waiting.send(answer));
        }
    }
}
