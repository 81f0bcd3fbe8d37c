//! Searches for schedules of faults that break a program.
//!
//! Runs without faults give the end state that every other run has to reach, and the moments at which a fault can
//! be injected. Then every fault is injected at every moment where it fits, one in each run and in the [`order`] of
//! their promise, and after that random pairs. [`rounds`] adds faults on the error paths that these runs show, and
//! [`causes`] groups the failing runs into findings.

mod accepted;
mod accepted_file;
mod any_http;
mod baseline;
mod builder;
mod cache;
mod causes;
mod change_coverage;
mod comparison;
mod confirmation;
mod coverage;
mod deadline;
mod failure;
mod findings;
mod forks;
pub(crate) mod gateway;
mod history;
mod injection;
mod injector;
mod log_line;
mod opening;
mod order;
mod output;
mod plan;
mod protocol;
mod replicas;
mod rounds;
mod service_gaps;
mod tally;
mod timeline;
mod trace;
mod user;
mod violation;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use harness_sim::{Digest, Report};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ClusterConfig;

pub(crate) use any_http::Http;
pub(crate) use builder::test;
pub use builder::{Outcome, Test};
pub use change_coverage::{ChangeCoverage, FieldResult};
pub use confirmation::{Confirmation, ConfirmationResult};
pub use coverage::{Coverage, Passed, Summary};
pub(crate) use deadline::Deadline;
pub(crate) use failure::FailedRun;
pub use failure::Failure;
pub use findings::Findings;
pub(crate) use forks::{Chooser, Completion};
pub use history::Entry;
pub(crate) use history::{ApiRequest, Changes, Effect, History, Kind, Request, Sender};
pub(crate) use injection::one_word;
pub use injection::{Fault, Injection, Moment, Schedule};
pub(crate) use injector::{DOWNTIME, GATEWAY, Injector, SECOND_CONTROL_PLANE};
pub(crate) use log_line::{Level, LogLine};
pub(crate) use order::steps;
pub(crate) use output::{OutputLine, ProgramExit};
pub use plan::Plan;
pub(crate) use plan::{DETERMINISM, EFFECTS};
pub(crate) use protocol::{Body, Described, Exchange, Message, Part, Protocol, full};
pub(crate) use replicas::{Launcher, Replicas, Signal};
pub use rounds::{Rounds, Task, Tried};
pub use service_gaps::ServiceGap;
pub(crate) use service_gaps::ServiceGaps;
pub(crate) use trace::{Line, Role, Trace};
pub(crate) use user::run_to_end;
pub use violation::Remedy;
pub(crate) use violation::{Basis, Damage, HOST, Violation};

/// The system under test in a fault search. Use this trait only as a bound; do not implement it outside this crate.
pub trait Subject: Sync {
    /// What the runs without faults have shown, and other runs are compared with.
    #[doc(hidden)]
    type Expected: Send + Sync + Serialize + DeserializeOwned;

    /// Executes the runs without faults that are needed to judge other runs.
    ///
    /// # Errors
    /// A run that violates a check.
    #[doc(hidden)]
    fn learn(&self, settings: &Settings) -> Result<Self::Expected, Box<RunResult>>;

    /// Executes a run.
    #[doc(hidden)]
    fn run(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: &Arc<Self::Expected>,
    ) -> RunResult;

    /// Begins a run, and calls the chooser where the process can fork. `then` is called on the thread of the run. A
    /// test that cannot fork calls neither.
    #[doc(hidden)]
    fn install(
        &self,
        _: &Settings,
        _: &Arc<Self::Expected>,
        _: Chooser,
        _then: &(dyn Fn(Completion<'_>) + Sync),
    ) {
    }

    /// Returns whether a fault is possible.
    #[doc(hidden)]
    fn allows(&self, fault: Fault) -> bool;

    /// Returns the faults that fit each entry of the run without faults.
    #[doc(hidden)]
    fn faults(&self, _: &Settings, history: &[Entry]) -> Vec<Vec<Fault>> {
        history.iter().map(Entry::faults).collect()
    }

    /// Returns the spec changes and the upgrade that run before any fault, and their coverage so far.
    #[doc(hidden)]
    fn changes(&self, _: &Self::Expected) -> Result<(Vec<Injection>, ChangeCoverage), String> {
        Ok(Default::default())
    }

    /// Adds what is not compared, and what else the runs without faults have shown.
    #[doc(hidden)]
    fn describe(&self, _: &Self::Expected, _: &mut Coverage) {}

    /// Returns the signs that the program does not do its work even without faults.
    #[doc(hidden)]
    fn doubts(&self, _: &Self::Expected) -> Vec<String> {
        Vec::new()
    }

    /// Returns the findings of the runs without faults after which a search can go on.
    #[doc(hidden)]
    fn flaws(&self, _: &Self::Expected) -> Vec<Failure> {
        Vec::new()
    }

    /// Returns what tells this test from another one of the same program, for the cache.
    #[doc(hidden)]
    fn identity(&self) -> String;

    /// Returns whether two runs of a schedule must have the same packets.
    #[doc(hidden)]
    fn has_exact_digest(&self) -> bool {
        true
    }

    /// Returns whether a run can see the files that an earlier one has written.
    #[doc(hidden)]
    fn keeps_files(&self) -> bool {
        false
    }

    /// Returns whether the test has general checks that users can switch off.
    #[doc(hidden)]
    fn can_skip_checks(&self) -> bool {
        false
    }

    /// Returns whether a general check is on.
    #[doc(hidden)]
    fn has_check(&self, _name: &str) -> bool {
        true
    }

    /// Returns whether the test fails if no fault has an effect.
    #[doc(hidden)]
    fn needs_effect(&self) -> bool {
        self.can_skip_checks() && self.has_check(EFFECTS)
    }
}

/// The settings of every kind of test.
#[derive(Clone)]
pub struct Settings {
    /// The seed of the random numbers.
    pub seed: u64,
    /// The kinds of faults to inject.
    pub faults: Vec<Fault>,
    /// Whether the user has named the faults. They are then injected also where a correct program may not cope.
    pub has_chosen_faults: bool,
    /// Whether a replay fails if none of its faults is injected. Otherwise it warns.
    pub replay_needs_fault: bool,
    /// The time without changes after which a run counts as settled.
    pub quiet_time: Duration,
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
    /// The texts that a cache depends on, besides [`Subject::identity`].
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

/// The result of a run.
#[derive(Default)]
pub struct RunResult {
    pub(crate) history: Vec<Entry>,
    /// The names of the machines of the tested processes.
    pub(crate) machines: Vec<String>,
    /// The reason why the run fails.
    pub(crate) violation: Option<Violation>,
    /// Ends of the program's processes that no fault caused, and panics of its tasks.
    pub(crate) exits: Vec<ProgramExit>,
    /// The program's own log.
    pub(crate) log: Vec<OutputLine>,
    /// The faults whose moment did not occur.
    pub(crate) missed: Vec<Injection>,
    /// The granted permissions that a request needed.
    pub(crate) used_permissions: BTreeSet<String>,
    pub(crate) warnings: BTreeSet<String>,
    /// The assertions that some run should meet, each with its place and whether this one has.
    pub(crate) goals: BTreeMap<String, (String, bool)>,
    /// The reason why a difference of the end state is no violation.
    pub(crate) tolerated: Option<String>,
    /// See [`Settings::shows_state`].
    pub(crate) state: Option<BTreeMap<String, serde_json::Value>>,
    /// The timeline, in a test of programs.
    pub(crate) trace: Option<Trace>,
    pub(crate) gaps: ServiceGaps,
    pub(crate) tally: tally::Tally,
    pub(crate) changes: ChangeCoverage,
    pub(crate) digest: Digest,
    pub(crate) simulated: Duration,
}

impl RunResult {
    /// Collects the result at the end of the director.
    pub(crate) fn new(
        history: &mut History,
        replicas: &Replicas,
        violation: Option<Violation>,
    ) -> Self {
        history.name_programs();
        RunResult {
            missed: history.pending().to_vec(),
            history: std::mem::take(&mut history.entries),
            machines: replicas.names(),
            violation: replicas.unsupported().or(violation),
            exits: replicas.exits(),
            ..RunResult::default()
        }
    }

    /// Returns a hash of the moments and their times.
    pub(crate) fn steps(&self) -> u64 {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for entry in &self.history {
            hash.update(format!("{} {:?}\n", entry.moment, entry.at).as_bytes());
        }
        hash.digest()
    }

    /// Adds what only the report of the simulator has. The director has returned this result and something else.
    pub(crate) fn complete<T>(report: Report<(RunResult, T)>) -> (RunResult, T) {
        let (mut run, other) = report.result;
        let panics = report.events.iter().filter(|event| event.kind == "task.panicked");
        let panics = panics.filter(|event| run.machines.contains(&event.machine));
        run.exits.extend(panics.map(|it| ProgramExit::task_panicked(it.at, it.message.clone())));
        run.exits.sort();
        (RunResult { digest: report.digest, simulated: report.simulated, ..run }, other)
    }
}
