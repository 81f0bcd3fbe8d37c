//! Records the requests of the journeys and ends the run at its stop condition.

use std::sync::Arc;

use harness_env::{Lock, WallTime};
use harness_scenario::outcome::{ActSpan, Sample};
use tokio::sync::Notify;

use super::stop_condition::{RequestResult, StopCondition};
use super::telemetry::{self, Located};

/// The requests of a run. Clones share them.
#[derive(Clone, Default)]
pub struct Samples {
    state: Arc<Lock<State>>,
    stop: Arc<Notify>,
}

#[derive(Default)]
struct State {
    requests: Vec<RequestResult>,
    stop_condition: Option<StopCondition>,
}

impl Samples {
    /// Creates an empty record. `stop_condition` ends the run early.
    pub fn new(stop_condition: Option<StopCondition>) -> Self {
        let state = State { requests: Vec::new(), stop_condition };
        Samples { state: Arc::new(Lock::new(state)), stop: Arc::default() }
    }

    /// Records a request that began at `began` and ended at `now`. A failed one has a reason and a place.
    pub(crate) fn record(
        &self,
        journey: &Arc<str>,
        began: WallTime,
        now: WallTime,
        failure: Option<Located>,
    ) {
        let ok = failure.is_none();
        telemetry::request_ended(journey, (began, now), ok, failure);
        self.count(journey, began, now, ok);
    }

    fn count(&self, journey: &Arc<str>, began: WallTime, now: WallTime, ok: bool) {
        let state = &mut *self.state.lock();
        state.requests.push((journey.clone(), began, ok));
        if state
            .stop_condition
            .as_mut()
            .is_some_and(|stop_condition| stop_condition.is_reached(now, &state.requests))
        {
            state.stop_condition = None;
            self.stop.notify_one();
        }
    }

    /// Waits for the stop condition; never returns without one.
    pub async fn stop_condition_reached(&self) {
        self.stop.notified().await;
    }

    /// All requests in the order in which they ended, in seconds from `zero`.
    pub fn all(&self, zero: WallTime) -> Vec<Sample> {
        let sample = |(journey, began, ok): &RequestResult| Sample {
            journey: journey.clone(),
            at: (began.0 as f64 - zero.0 as f64) / 1e9,
            ok: *ok,
        };
        self.state.lock().requests.iter().map(sample).collect()
    }

    /// The requests that began during one of `acts`.
    pub fn during(&self, acts: &[ActSpan], zero: WallTime) -> Vec<Sample> {
        let mut samples = self.all(zero);
        samples.retain(|sample| telemetry::is_during(acts, sample.at));
        samples
    }
}
