//! The settings that the driver passes to each run.

use std::path::PathBuf;
use std::time::Duration;

use super::deadline::Deadline;
use crate::cluster::ClusterConfig;
use crate::search::record::injection::Fault;
use crate::search::record::result::RunResult;
use crate::search::record::violation::{HOST, Violation};

/// The time without changes after which a run counts as settled.
pub(crate) const QUIET_TIME: Duration = Duration::from_secs(30);

/// The settings of a search.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The seed of the random numbers.
    pub seed: u64,
    /// The kinds of faults to inject.
    pub faults: Vec<Fault>,
    /// Whether the user has named the faults. They are then injected also where a correct program may not cope.
    pub has_chosen_faults: bool,
    /// The time that the program has to reach the end state.
    pub timeout: Duration,
    /// The cluster, without the machines of the test.
    pub cluster: ClusterConfig,
    /// The name of the test in the file of accepted findings.
    pub name: String,
    /// That file.
    pub accepted_file: PathBuf,
    /// Whether the search goes on after a new finding.
    pub keeps_going: bool,
    /// Whether new findings are added to the file.
    pub accepts: bool,
    /// The real time after which no further schedule begins.
    pub max_time: Option<Duration>,
    /// The end of that time, for the runs that have to keep it.
    pub deadline: Deadline,
    /// The folder of the cache.
    pub cache: Option<PathBuf>,
    /// The texts that a cache depends on, besides [`Operator::identity`](crate::operator::Operator::identity).
    pub identity: Vec<String>,
    /// The files that it depends on.
    pub files: Vec<PathBuf>,
    /// Whether a run keeps its end state.
    pub shows_state: bool,
    /// Whether a failing run goes on, to look for a late repair. That costs more than the run.
    pub is_patient: bool,
    /// Whether every second schedule is a late watch, as long as there are any.
    pub favours_late_watches: bool,
}

impl Settings {
    /// Returns the settings for runs that may begin only within `time`, or at any time.
    pub(crate) fn within(&self, time: Option<Duration>) -> Settings {
        Settings { deadline: Deadline::after(time), ..self.clone() }
    }

    /// Fails if the time for the runs without faults is over. No schedule can be judged without all of them.
    pub(crate) fn check_time(&self) -> Result<(), Box<RunResult>> {
        if self.deadline.allows_run() {
            return Ok(());
        }
        let title = "time ran out during the baseline runs, so no fault was tested; allow more time, or limit the \
            number of schedules instead";
        let violation = Some(Violation::new(HOST, title, Vec::new()));
        Err(Box::new(RunResult { violation, ..RunResult::default() }))
    }
}
