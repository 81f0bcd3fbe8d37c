//! Records why requests fail, and the figures of each service, beside the run.
//!
//! Nothing here sends a packet, logs an event or draws a number, so the record does not change the
//! digest. It belongs to the thread of the run, so every simulated program reaches it. Outside a
//! run, as in the tests of one program, nothing is recorded.
//!
//! * `trace`: the way of one request, from which follow the reason and the place of its failure
//! * `figures`: the requests of services and journeys, live and for the outcome
//! * `notes`: overloads, retries and other sampled states
//! * `paused`: requests that wait at a paused pod
//! * `programs`: the pods with real programs, and their connections
//! * `rollouts`: when the pods of a service had a change

mod figures;
mod notes;
mod paused;
mod programs;
mod rollouts;
mod trace;

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use harness_env::WallTime;
use harness_scenario::Scenario;
use harness_scenario::outcome::{ActSpan, DowntimeKind, StepOutcome};
use harness_sim::World;
use tokio::time::Instant;

pub use figures::{Live, journey, service};
pub(crate) use figures::{Load, Miss, PodRecord, Visit, containers, request_ended, unanswered};
pub(super) use figures::{bucket, is_during};
pub(crate) use notes::{Note, SAMPLE_GAP, note};
pub(crate) use paused::{paused, visit_paused};
pub(crate) use programs::{Connection, Fate, RealServices, connects};
pub(crate) use rollouts::{rollout_began, scaling_began};
pub(crate) use trace::{DATABASE, FailureKind, Hop, Located, POD_START, Trace};

/// The record of a run.
pub(crate) struct Record {
    world: World,
    zero: WallTime,
    /// The last reading of the scenario's clock. Destructors must not use `world`.
    reading: (Instant, f64),
    traces: BTreeMap<String, trace::Way>,
    pub figures: figures::Figures,
    paused: Vec<paused::Paused>,
    rollouts: Vec<rollouts::Rollout>,
    /// The last call of the request whose trace has just ended with a failure.
    last_hop: Option<Hop>,
    /// The kind of that failure.
    last_kind: FailureKind,
    /// One item for each downtime of the run.
    pub downtimes: Vec<DowntimeKind>,
    /// The entries of etcd's log that have changed the recorded objects, with their times.
    pub entries: Vec<(f64, Bytes)>,
    pub writes: Vec<Write>,
    pub notes: Vec<Note>,
    pub real: RealServices,
}

/// A request of a step that changes an object.
pub(crate) struct Write {
    pub at: f64,
    /// The number of the step in its file.
    pub step: usize,
    pub resource: String,
    /// `NAMESPACE/NAME`, or `NAME`.
    pub key: String,
    pub is_deletion: bool,
}

thread_local! {
    static RECORD: RefCell<Option<Record>> = const { RefCell::new(None) };
}

/// Begins the record of this thread's run.
pub(crate) fn begin(world: World, zero: WallTime) {
    RECORD.set(Some(Record {
        world,
        zero,
        reading: (Instant::now(), f64::MIN),
        traces: BTreeMap::new(),
        figures: figures::Figures::default(),
        paused: Vec::new(),
        rollouts: Vec::new(),
        last_hop: None,
        last_kind: FailureKind::Other,
        downtimes: Vec::new(),
        entries: Vec::new(),
        writes: Vec::new(),
        notes: Vec::new(),
        real: RealServices::default(),
    }));
}

fn with<T>(change: impl FnOnce(&mut Record) -> T) -> Option<T> {
    RECORD.try_with(|record| record.borrow_mut().as_mut().map(change)).ok().flatten()
}

/// Corrects the steps that began a rollout: they end when its pods are ready.
pub(crate) fn finish_rollouts(steps: &mut [StepOutcome], acts: &[ActSpan], scenario: &Scenario) {
    let end = acts.last().map_or(f64::MIN, |act| act.end);
    with(|record| rollouts::finish(record, steps, end, scenario));
}

/// Records an entry of etcd's log that has changed the store.
pub(crate) fn stored(entry: &[u8]) {
    if super::states::objects::is_recorded(entry) {
        with(|record| {
            let at = record.now();
            // The entry can be a part of a much larger buffer.
            record.entries.push((at, Bytes::copy_from_slice(entry)));
        });
    }
}

/// Records that the step with a number is about to change the object at a path of the API.
pub(crate) fn writes(step: usize, path: &str, is_deletion: bool) {
    let (resource, key) = match Vec::from_iter(path.rsplit('/'))[..] {
        [name, resource, namespace, "namespaces", ..] => {
            (resource.to_owned(), format!("{namespace}/{name}"))
        }
        [name, resource, ..] => (resource.to_owned(), name.to_owned()),
        _ => return,
    };
    with(|record| {
        let at = record.now();
        record.writes.push(Write { at, step, resource, key, is_deletion });
    });
}

/// Records the kinds of the downtimes.
pub(crate) fn classify_downtimes(kinds: Vec<DowntimeKind>) {
    with(|record| record.downtimes = kinds);
}

/// Ends the record.
pub(crate) fn finish() -> Option<Record> {
    RECORD.take()
}

impl Record {
    /// Returns the seconds from the scenario's zero, as [`crate::record::samples`] computes them.
    fn offset(&self, at: WallTime) -> f64 {
        (at.0 as f64 - self.zero.0 as f64) / 1e9
    }

    /// Reads the scenario's clock, which no fault of a machine moves.
    fn now(&mut self) -> f64 {
        self.reading = (Instant::now(), self.offset(self.world.wall()));
        self.reading.1
    }

    /// As [`Record::now`], for destructors.
    fn estimated_now(&self) -> f64 {
        self.reading.1 + self.reading.0.elapsed().as_secs_f64()
    }
}
