//! What a run of an unchanged test suite has shown, and what the search asks of such a run.
//!
//! A suite that knows nothing of faults fails for many reasons. A run therefore only raises an [`Alarm`], and the
//! search tests that with two controls: an [imitation](Role::Imitation) and a [patient run](Role::Patient).

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A summary names this many excuses.
const EXCUSES_SHOWN: usize = 5;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Guidance {
    pub role: Role,
    /// What the baseline has reached.
    pub recovery: Recovery,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Role {
    /// It fails at its first alarm.
    #[default]
    Alone,
    /// It only records its alarms, so that it counts as a warm run.
    Probe,
    /// It fails at this alarm, which the controls have confirmed.
    Confirmed(Alarm),
    /// The suite meets the delays and errors of another run, but the services meet no fault.
    Imitation { of: SuiteRun, failed_writes_count: bool },
    /// The services get far more time to recover, and the suite's wall clock waits for them too.
    Patient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Alarm {
    /// This copy of the suite has failed, although no error has reached it.
    WrongAnswer(usize),
    NoRecovery,
    FailedCheck,
}

/// How the suite ends when it runs again, from best to worst. It can fail because its fixtures exist already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Recovery {
    #[default]
    Passes,
    FailsWithoutErrors,
    MeetsErrors,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SuiteRun {
    /// The copies that have run under faults.
    pub copies: Vec<Pass>,
    /// From the start of the first fault to the end of the last.
    pub faults: Option<Range<Duration>>,
    pub recovery: Recovery,
    pub has_check: bool,
    pub alarms: Vec<Alarm>,
    /// The alarm at which the run has failed.
    pub raised: Option<Alarm>,
    /// Why a failure of the suite does not count.
    pub excuse: Option<String>,
}

/// One execution of a command behind a gateway.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pass {
    pub failure: Option<String>,
    /// The first error that can have reached it.
    pub error: Option<String>,
    /// Its HTTP requests, in order.
    pub exchanges: Vec<Exchange>,
    /// When a connection with another protocol has first failed.
    pub cut: Option<Duration>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// Its method and its path, without IDs.
    pub label: String,
    pub is_write: bool,
    /// How long it has taken, if it has ended after the first fault's start.
    pub delay: Duration,
    pub status: Option<u16>,
    pub is_error: bool,
    /// Whether the service can have got it more than once.
    pub is_repeated: bool,
}

impl Pass {
    /// Returns a repeated write that got a different status than without faults, such as 200 instead of 201.
    pub fn changed_write(&self, usual: &Pass) -> Option<&Exchange> {
        let status = |index: usize| usual.exchanges.get(index)?.status;
        let mut all = self.exchanges.iter().enumerate();
        let found =
            all.find(|(index, it)| it.is_write && it.is_repeated && it.status != status(*index));
        found.map(|(_, exchange)| exchange)
    }

    pub fn has_failed_write(&self) -> bool {
        self.exchanges.iter().any(|it| it.is_write && it.is_error)
    }
}

/// The totals of several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SuiteTally {
    /// The runs with a fault.
    runs: usize,
    /// Those that have passed after the gateway has repeated a request.
    repeated: usize,
    excuses: BTreeMap<String, usize>,
    /// That of the baseline.
    recovery: Option<Recovery>,
    has_check: bool,
}

impl SuiteTally {
    pub fn add(&mut self, run: &SuiteRun) {
        self.has_check = run.has_check;
        if run.faults.is_none() {
            self.recovery.get_or_insert(run.recovery);
            return;
        }
        self.runs += 1;
        match &run.excuse {
            Some(excuse) => *self.excuses.entry(excuse.clone()).or_default() += 1,
            None if run.raised.is_some() => {}
            None => {
                let mut exchanges = run.copies.iter().flat_map(|copy| &copy.exchanges);
                self.repeated += usize::from(exchanges.any(|it| it.is_repeated));
            }
        }
    }

    pub fn excused(&self) -> usize {
        self.excuses.values().sum()
    }

    /// Returns the problem of a search in which the suite has seldom reached its assertions.
    pub fn too_many_excuses(&self) -> Option<String> {
        (self.excused() * 2 > self.runs && !self.has_check).then(|| {
            format!(
                "the suite's failure was excused in {} of {} runs with faults, so its assertions have seldom run:{}\n\
                 If such a request is safe to repeat, name it with `Suite::repeat`. Or add a `Suite::check` of the \
                 end state, which also judges these runs. If the suite handles errors itself, use `Suite::plain`",
                self.excused(),
                self.runs,
                self.describe_excuses()
            )
        })
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self) -> String {
        let SuiteTally { runs, repeated, .. } = self;
        if *runs == 0 {
            return String::new();
        }
        let recovery = match self.recovery.unwrap_or_default() {
            Recovery::Passes => "",
            Recovery::FailsWithoutErrors => {
                "\n  the suite cannot run twice, so recovery means only that it meets no error then"
            }
            Recovery::MeetsErrors => {
                "\n  left out: recovery, because the suite meets errors when it runs twice without a fault"
            }
        };
        format!(
            "\n  runs of the suite with faults: {runs}; passed after a repeated request: {repeated}; excused: {}{}{recovery}",
            self.excused(),
            self.describe_excuses()
        )
    }

    fn describe_excuses(&self) -> String {
        let mut excuses = Vec::from_iter(&self.excuses);
        excuses.sort_by_key(|(_, runs)| std::cmp::Reverse(**runs));
        let shown = excuses.iter().take(EXCUSES_SHOWN);
        shown.map(|(excuse, runs)| format!("\n  {runs:5}  {excuse}")).collect()
    }
}
