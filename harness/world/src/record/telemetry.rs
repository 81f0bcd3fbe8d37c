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
//! * `store`: the writes that etcd has committed
//! * `triggers`: the change that made a rule's condition true

mod figures;
mod notes;
mod paused;
mod programs;
mod rollouts;
mod store;
mod trace;
mod triggers;

use std::cell::RefCell;
use std::collections::BTreeMap;

use harness_env::WallTime;
use harness_scenario::Scenario;
use harness_scenario::outcome::{ActSpan, DowntimeKind, StepOutcome};
use harness_sim::World;
use tokio::time::Instant;

pub(crate) use figures::{
    Figures, Load, Miss, PodRecord, Timing, Visit, containers, request_ended, unanswered,
};
pub use figures::{Live, journey, service};
pub(super) use figures::{bucket, is_during};
pub(crate) use notes::{Note, SAMPLE_GAP, cpu_wait, note, silent_member};
pub(crate) use paused::{paused, visit_paused};
#[cfg(test)]
pub(crate) use programs::ProgramWrite;
pub(crate) use programs::{Connection, Fate, RealServices, connects, program_wrote};
pub(crate) use rollouts::{rollout_began, scaling_began};
pub(crate) use store::{stored, write_seen};
pub(crate) use trace::{DATABASE, FailureKind, Hop, Located, POD_START, Trace};
pub(crate) use triggers::{Input, Metric, Trigger, triggered};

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
    pub store: store::Store,
    pub triggers: Vec<Trigger>,
    /// For each master, when it had no free core and how long the wait was.
    pub cpu_waits: BTreeMap<String, Vec<(f64, f64)>>,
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
        store: store::Store::default(),
        triggers: Vec::new(),
        cpu_waits: BTreeMap::new(),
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

/// Returns the resource and key of the object at an API path, which may name a subresource.
fn object_at(path: &str) -> Option<(String, String)> {
    match Vec::from_iter(path.split('?').next()?.rsplit('/'))[..] {
        [name, resource, namespace, "namespaces", ..]
        | [_, name, resource, namespace, "namespaces", ..] => {
            Some((resource.to_owned(), format!("{namespace}/{name}")))
        }
        [name, resource, ..] => Some((resource.to_owned(), name.to_owned())),
        _ => None,
    }
}

/// Records that the step with a number is about to change the object at a path of the API.
pub(crate) fn writes(step: usize, path: &str, is_deletion: bool) {
    let Some((resource, key)) = object_at(path) else { return };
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

#[test]
fn path_names_its_object() {
    for (path, resource, key) in [
        ("/api/v1/nodes/a?fieldManager=x/y", "nodes", "a"),
        ("/api/v1/namespaces/a", "namespaces", "a"),
        ("/api/v1/namespaces/a/pods/b", "pods", "a/b"),
        ("/apis/apps/v1/namespaces/a/deployments/b/scale", "deployments", "a/b"),
    ] {
        assert_eq!(object_at(path), Some((resource.to_owned(), key.to_owned())));
    }
}
