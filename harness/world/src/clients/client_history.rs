//! Records what clients of etcd sent and received, in one order.
//!
//! Only the outcome and the checkers read it, after the run. All clients run on one thread, so a
//! counter orders operations even if they happen at the same virtual time.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use harness_env::Lock;
use tokio::time::Instant;

use crate::record::samples::Samples;
use crate::record::stop_condition::StopCondition;
use harness_checkers::Violation;
use harness_checkers::durability::StoredValue;
use harness_checkers::linearizability::kv::Request;
use harness_checkers::linearizability::{Moment, Operation, Outcome};
use harness_checkers::lock::Hold;
use harness_checkers::revisions::RevisionedResponse;
use harness_checkers::transfers::Reading;
use harness_checkers::watch::Watch;

/// The history of a run. Clones share it.
#[derive(Clone)]
pub struct ClientHistory {
    /// The requests of the journeys.
    pub samples: Samples,
    began: Instant,
    data: Arc<Lock<HistoryData>>,
}

/// The data of a history.
#[derive(Default)]
pub struct HistoryData {
    order: u64,
    /// Operations of the KV and transfer workloads.
    pub operations: Vec<Operation>,
    /// Responses with their revisions.
    pub stamps: Vec<RevisionedResponse>,
    /// Acknowledged puts of the journeys.
    pub acknowledged: Vec<(String, StoredValue)>,
    /// Periods in which a client held the lock.
    pub holds: Vec<Hold>,
    /// Reads of all accounts.
    pub readings: Vec<Reading>,
    /// Watches with their responses.
    pub watches: Vec<Watch>,
    /// The last watch of each watcher, as an index of `watches`.
    pub last_watches: BTreeMap<u32, usize>,
    /// The highest revision of a compaction.
    pub compacted: i64,
    /// Violations that were found during the run.
    pub violations: Vec<Violation>,
    /// The operations that violations are about, each by the order of its call.
    pub culprits: Vec<u64>,
    /// When violations first showed. The others showed in the final checks.
    pub(crate) violation_times: Vec<(Violation, Duration)>,
    /// When the clients made their `readings`.
    pub(crate) reading_times: Vec<Duration>,
    /// When the responses of each of the `watches` arrived.
    pub(crate) response_times: BTreeMap<usize, Vec<Duration>>,
}

impl ClientHistory {
    /// Creates the history of a run that begins now. `stop_condition` ends it early.
    pub fn new(stop_condition: Option<StopCondition>) -> Self {
        ClientHistory {
            samples: Samples::new(stop_condition),
            began: Instant::now(),
            data: Arc::default(),
        }
    }

    /// Locks the data.
    pub fn data(&self) -> MutexGuard<'_, HistoryData> {
        self.data.lock()
    }

    /// The current time, with its place in the order.
    pub fn moment(&self) -> Moment {
        let mut data = self.data();
        data.order += 1;
        Moment { order: data.order, at: self.began.elapsed() }
    }

    /// Records a sent request. Its result is unknown until [`ClientHistory::end_operation`].
    pub fn begin_operation(&self, client: u32, request: &Request) -> usize {
        let called = self.moment();
        let mut data = self.data();
        let request = request.clone();
        data.operations.push(Operation { client, request, called, outcome: Outcome::Unknown });
        data.operations.len() - 1
    }

    /// Records the result of an operation.
    pub fn end_operation(&self, operation: usize, outcome: Outcome) {
        self.data().operations[operation].outcome = outcome;
    }

    /// Records a response with its revision.
    pub fn record_revision(&self, what: String, called: Moment, revision: i64, writes: bool) {
        let returned = self.moment();
        self.data().stamps.push(RevisionedResponse { what, called, returned, revision, writes });
    }

    /// Records a violation.
    pub fn record_violation(&self, checker: &str, text: String, data_loss: bool) {
        let violation = Violation { checker: checker.to_owned(), text, data_loss };
        self.data().violation_times.push((violation.clone(), self.elapsed()));
        self.data().violations.push(violation);
    }

    /// Returns the time on the history's clock.
    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Describes the operations and the revisions that clients saw, one line each, in the order of their calls.
    pub(crate) fn describe(&self, clock: impl Fn(Duration) -> String) -> Vec<String> {
        let data = self.data();
        let operations = data.operations.iter().map(|it| {
            let result = match &it.outcome {
                Outcome::Ok(answer, at) => format!("{answer} at {}", clock(at.at)),
                Outcome::Failed => "failed".to_owned(),
                Outcome::Unknown => "unknown".to_owned(),
            };
            (it.called, format!("client {}: {} → {result}", it.client, it.request))
        });
        let revisions = data.stamps.iter().map(|it| {
            let end = clock(it.returned.at);
            (it.called, format!("{} → revision {} at {end}", it.what, it.revision))
        });
        let mut lines = Vec::from_iter(operations.chain(revisions));
        lines.sort();
        lines.into_iter().map(|(called, text)| format!("{} {text}", clock(called.at))).collect()
    }
}
