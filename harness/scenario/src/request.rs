//! The request for one run.

use std::sync::Arc;
use std::time::Duration;

use crate::outcome;
use crate::{Scenario, Settings};

/// One run, fully described: the same request gives the same outcome, except for its wall time.
#[derive(Clone)]
pub struct Request {
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// The level of every factor and the value of every number.
    pub settings: Settings,
    /// The seed of every random stream of the run.
    pub seed: u64,
    /// The act after which the run stops, or the time at which it does; `None`: at its end.
    pub until: Option<String>,
    /// The severity at which the run stops as soon as it is reached.
    pub goal: Option<outcome::Severity>,
    /// The digest trace of another run; [`Outcome::diverged`](crate::Outcome::diverged) is the first event that differs.
    pub against: Option<Arc<[u16]>>,
    /// Receives each event when it happens.
    pub on_event: Option<EventSink>,
    /// Receives the progress of the run, with each event and several times a second.
    pub on_progress: Option<ProgressSink>,
}

/// Receives every event of a run, in order, on the run's own thread.
pub type EventSink = Arc<dyn Fn(&outcome::Event) + Send + Sync>;

/// How far a run has come.
pub struct Progress<'a> {
    /// Virtual time since the run began.
    pub simulated: Duration,
    /// Seconds from the scenario's zero on its calendar, which jumps between two acts.
    pub at: f64,
    /// The entry of the timeline that has just been added.
    pub entry: Option<&'a outcome::TimelineEntry>,
}

/// Receives the progress of a run on the run's own thread.
pub type ProgressSink = Arc<dyn Fn(Progress<'_>) + Send + Sync>;

impl Request {
    /// A run of `scenario` to its end, without an event sink.
    pub fn new(scenario: Arc<Scenario>, settings: Settings, seed: u64) -> Self {
        Request {
            scenario,
            settings,
            seed,
            until: None,
            goal: None,
            against: None,
            on_event: None,
            on_progress: None,
        }
    }
}

/// Why a run has no outcome.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A real program cannot run. That is wrong use.
    #[error("cannot run a real program: {0}")]
    CannotRun(String),
    /// The system cannot be built, or the run has panicked.
    #[error("{0}")]
    Failed(String),
}

impl From<String> for RunError {
    fn from(why: String) -> Self {
        RunError::Failed(why)
    }
}
