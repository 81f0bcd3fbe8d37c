//! Queries for a run: the settings, the seed, and how much of the run is needed.

use std::sync::Arc;

use super::equivalence;
use super::summary::RunSummary;
use harness_scenario::outcome::Severity;
use harness_scenario::{Request, Scenario, Settings};

/// How much of a run a query needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extent {
    /// The complete run.
    FullRun,
    /// The run until it reaches this severity.
    UntilSeverity(Severity),
    /// The run until the end of this act.
    UntilAct(String),
}

/// A query for a run.
#[derive(Clone, Debug)]
pub struct RunQuery {
    /// The level of every factor and the value of every number.
    pub settings: Settings,
    /// The random seed.
    pub seed: u64,
    /// How much of the run is needed.
    pub extent: Extent,
    /// The digest of the run to compare with, for [`RunSummary::divergence`].
    pub against: Option<String>,
}

impl RunQuery {
    /// Creates a query without a comparison.
    pub fn new(settings: Settings, seed: u64, extent: Extent) -> Self {
        RunQuery { settings, seed, extent, against: None }
    }

    /// Whether a summary answers the query.
    pub(crate) fn is_answered_by(&self, scenario: &Scenario, row: &RunSummary) -> bool {
        self.seed == row.seed
            && self.extent.is_answered_by(row)
            && equivalence::is_equivalent(scenario, row, &self.settings)
            && self.against.as_ref().is_none_or(|digest| row.is_compared_with(digest))
    }

    /// Returns the request of the run that answers the query.
    pub fn request(&self, scenario: &Arc<Scenario>) -> Request {
        let mut request = Request::new(scenario.clone(), self.settings.clone(), self.seed);
        match &self.extent {
            Extent::FullRun => {}
            Extent::UntilSeverity(severity) => request.goal = Some(*severity),
            Extent::UntilAct(act) => request.until = Some(act.clone()),
        }
        request
    }
}

impl Extent {
    /// Whether a summary with matching settings and seed covers this extent.
    fn is_answered_by(&self, row: &RunSummary) -> bool {
        let has_all_acts = row.key.until.is_none();
        match self {
            Extent::FullRun => has_all_acts && row.stopped_at.is_none(),
            Extent::UntilSeverity(severity) => {
                has_all_acts && row.stopped_at.is_none_or(|stopped| stopped >= *severity)
            }
            Extent::UntilAct(act) => {
                let executed = row.acts.iter().any(|one| one.name == *act);
                // A run that stopped early has not completed its last act.
                let stopped_in = || row.acts.last().is_some_and(|last| last.name == *act);
                executed && !(row.stopped_at.is_some() && stopped_in())
            }
        }
    }
}
