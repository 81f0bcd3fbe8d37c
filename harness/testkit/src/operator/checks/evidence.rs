//! What a [`Check`](super::check::Check) can see in each phase of a test.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_containers::{Assertions, Selector};

use crate::operator::compare::end_state::{Difference, EndState};
use crate::operator::compare::steady_state::Rest;
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::setup::case::Operator;
use crate::operator::state::fields::Rewritten;
use crate::operator::state::given::Given;
use crate::operator::state::mirror::Change;
use crate::operator::state::pattern::Pattern;
use crate::search::{Entry, History, ProgramCrash, ProgramExit, RunResult};

/// How a run without faults differs from the first one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timing {
    Usual,
    /// The requests of the program take longer, and those of later replicas even more.
    Slow,
    /// The program starts after five minutes, its replicas in the opposite order.
    Late,
    /// The program is started again when it has done its work.
    Restarted,
    /// Single requests or events are late.
    Delayed,
    /// The operator and the workload both start this much later.
    Shifted(Duration),
}

/// Why a run is executed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To find the expected states.
    First,
    /// To see what varies without faults.
    Variation(Timing),
    /// To be judged.
    Test,
}

/// The states in which the first run is at rest and passes the checks of the test.
pub(crate) struct Observed {
    pub states: Vec<EndState>,
    /// The time at which it has reached the first of them.
    pub at: Duration,
    /// The time between the end of the workload and the last change before that state.
    pub span: Duration,
}

/// What a real cluster would have done, and a run has not.
#[derive(Default)]
pub(crate) struct Untested {
    /// The NetworkPolicies that restrict the operator's egress.
    pub policies: Vec<String>,
    /// A sentence for each hook and webhook.
    pub code: Vec<String>,
}

/// What a run shows besides its result.
#[derive(Default)]
pub(crate) struct Evidence {
    /// The objects when the run was judged, unless it ended earlier.
    pub end: Option<EndState>,
    /// Those objects, or else the ones at its end.
    pub last: EndState,
    /// The objects before the last deletion, if the faults were over and the cluster was in a steady state.
    pub before_deletion: Option<EndState>,
    pub changes: Vec<Change>,
    pub host_warnings: Vec<String>,
    /// The values that the users have written.
    pub given: Given,
    /// The images that have programs.
    pub programs: Vec<Selector>,
    /// Whether the test makes containers fail, or the cluster lacks something that was asked for.
    pub lacks_parts: bool,
    /// The time at which each step of the workload began.
    pub steps: Vec<Duration>,
    /// The time at which the last fault ended.
    pub end_of_faults: Duration,
    pub assertions: Assertions,
    pub crashes: Vec<ProgramCrash>,
    /// Only the first run looks for it.
    pub untested: Untested,
    /// The time of the verdict, if the run continued after it to look for a repair.
    pub judged_at: Option<Duration>,
    /// Only the first run has these two.
    pub observed: Option<Observed>,
    pub periodic: BTreeSet<Pattern>,
}

/// The runs without faults.
pub(crate) struct Baseline<'a> {
    pub case: &'a Operator,
    pub tolerance: &'a Tolerance,
    /// The first run, followed by its variations. A variation may have failed.
    pub runs: &'a [BaselineRun],
}

pub(crate) struct BaselineRun {
    pub purpose: Purpose,
    pub seed: u64,
    pub result: RunResult,
    pub evidence: Evidence,
    /// How its end state differs from the first run's, apart from random values. Empty if it failed.
    pub differences: Vec<Difference>,
    /// Whether it reached the expected state with requests of normal speed.
    pub is_typical: bool,
}

impl Baseline<'_> {
    /// Returns the runs whose behaviour counts as correct.
    pub fn typical_runs(&self) -> impl Iterator<Item = &BaselineRun> {
        self.runs.iter().filter(|it| it.is_typical)
    }
}

/// A run in progress.
pub(crate) struct Running<'a> {
    pub purpose: Purpose,
    pub tolerance: &'a Tolerance,
    pub history: &'a History,
    pub exits: &'a [ProgramExit],
}

/// A run in which no fault is active.
pub(crate) struct Settling<'a> {
    pub history: &'a [Entry],
    pub rest: &'a Rest,
    /// The end of the last fault or workload step.
    pub since: Duration,
    pub now: Duration,
}

/// A run that has not passed within the timeout.
pub(crate) struct TimedOut<'a> {
    pub history: &'a [Entry],
    pub rest: &'a Rest,
    pub now: Duration,
    pub timeout: Duration,
    /// The differences from the nearest expected state.
    pub differences: &'a [Difference],
    /// Whether the run has to match the baseline. A variation of the baseline need not.
    pub is_strict: bool,
}

/// A finished run, or its part before the workload's last deletion.
pub(crate) struct Finished<'a> {
    pub case: &'a Operator,
    pub purpose: Purpose,
    pub tolerance: &'a Tolerance,
    pub result: &'a RunResult,
    pub evidence: &'a Evidence,
    /// The end of the part to judge. `history` and `changes` stop there.
    pub until: Duration,
    pub history: &'a [Entry],
    pub changes: &'a [Change],
    /// The end state, if the operator's writes should be compared with the baseline's. That excludes runs without
    /// faults, and runs in which a fault changed objects and so gave the operator more to do.
    pub comparable_end: Option<&'a EndState>,
    /// Returns the places that every new process overwrites. The first call executes a run.
    pub values_of_process: &'a dyn Fn() -> Rewritten,
}
