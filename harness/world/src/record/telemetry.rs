//! Records why requests fail, and the figures of each service, beside the run.
//!
//! Nothing here sends a packet, logs an event or draws a number, so the record does not change the
//! digest. It belongs to the thread of the run, so every simulated program reaches it. Outside a
//! run, as in the tests of one program, nothing is recorded.
//!
//! * `trace`: the way of one request, from which follow the reason and the place of its failure
//! * `figures`: the requests of services and journeys, live and for the outcome
//! * `rollouts`: when the pods of a service had a change

mod figures;
mod rollouts;
mod trace;

use std::cell::RefCell;
use std::collections::BTreeMap;

use harness_env::WallTime;
use harness_scenario::outcome::{ActSpan, StepOutcome};
use harness_scenario::{Outcome, Scenario};
use harness_sim::World;
use tokio::time::Instant;

pub use figures::{Live, journey, service};
pub(crate) use figures::{Load, PodRecord, Visit, request_ended};
pub(crate) use rollouts::{rollout_began, scaling_began};
pub(crate) use trace::{Located, Trace};

struct Record {
    world: World,
    zero: WallTime,
    /// The last reading of the scenario's clock. Destructors must not use `world`.
    reading: (Instant, f64),
    traces: BTreeMap<String, trace::Way>,
    figures: figures::Figures,
    rollouts: Vec<rollouts::Rollout>,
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
        rollouts: Vec::new(),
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

/// Ends the record, and adds the failures and the services to the outcome.
pub(crate) fn finish(outcome: &mut Outcome) {
    if let Some(record) = RECORD.take() {
        outcome.failures = record.figures.failures(&outcome.acts);
        outcome.services = record.figures.services(&outcome.acts);
    }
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
