//! The part of a test that its users see: settings, and what it prints.

use std::fmt::Display;
use std::time::{Duration, Instant};

use harness_sim::Exit;

use super::injection::{Fault, Schedule};
use super::{FailedRun, Failure, Settings, Subject, Summary, report, run_schedule, search};
use crate::ClusterConfig;

/// The environment variable that replays a schedule.
const SCHEDULE: &str = "ANATOMY_SCHEDULE";
/// The environment variable for the number of schedules.
const BUDGET: &str = "ANATOMY_SCHEDULES";
/// The default number of schedules.
const SCHEDULES: usize = 500;

/// The return value of a function of a test: nothing, or a result whose error fails the test.
pub trait Outcome: Send + 'static {
    /// Converts it.
    ///
    /// # Errors
    /// The text of the error.
    fn into_result(self) -> Result<(), String>;
}

impl Outcome for () {
    fn into_result(self) -> Result<(), String> {
        Ok(())
    }
}

impl<E: Display + Send + 'static> Outcome for Result<(), E> {
    fn into_result(self) -> Result<(), String> {
        self.map_err(|error| error.to_string())
    }
}

/// Returns the result of a program that has ended.
pub(crate) fn program_result(exit: Exit) -> Result<(), String> {
    match exit {
        Exit::Returned(result) => result,
        Exit::Crashed(message) | Exit::Unsupported(message) => Err(message),
        Exit::Killed | Exit::PowerLost => Err(format!("{exit:?}")),
    }
}

/// A test that repeats a run with other faults. [`Test::test`] executes it.
#[must_use = "call test()"]
pub struct Test<C> {
    pub(crate) case: C,
    pub(crate) settings: Settings,
    schedules: Option<usize>,
}

/// Creates a test that injects these faults.
pub(crate) fn test<C: Subject>(case: C, faults: Vec<Fault>) -> Test<C> {
    let settings = Settings {
        seed: 1,
        faults,
        quiet_time: Duration::from_secs(30),
        timeout: Duration::from_secs(900),
        cluster: ClusterConfig::new(),
    };
    Test { case, settings, schedules: None }
}

impl<C: Subject> Test<C> {
    /// Sets the seed of the random numbers, from which also the delays of the network come. Default: 1.
    pub fn seed(mut self, seed: u64) -> Self {
        self.settings.seed = seed;
        self
    }

    /// Injects only these kinds of faults. Default: all except `dropped-connections`.
    ///
    /// `dropped-connections` drops the connections of the program without a reset, as a router does that has
    /// lost its state. The default client of `kube` 5 then waits forever for an answer, so an operator passes
    /// only if it limits the time of its reconciles.
    ///
    /// # Panics
    /// If there is no such fault. The message has the names of all.
    pub fn faults<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let parse = |name: &str| name.parse::<Fault>().unwrap_or_else(|error| panic!("{error}"));
        self.settings.faults = names.into_iter().map(parse).collect();
        for fault in &self.settings.faults {
            assert!(self.case.allows(*fault), "this test cannot inject {:?}", fault.name());
        }
        self
    }

    /// Sets the time that the program has after the workload and the last fault to reach the end state.
    /// Default: 15 minutes of virtual time.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = timeout;
        self
    }

    /// Uses a cluster without admission of service accounts, default StorageClass and root certificate
    /// ([`ClusterConfig::bare`]).
    pub fn bare_cluster(mut self) -> Self {
        self.settings.cluster = self.settings.cluster.bare();
        self
    }

    /// Sets the largest number of schedules. Default: the value of the environment variable
    /// `ANATOMY_SCHEDULES`, or 500.
    pub fn schedules(mut self, schedules: usize) -> Self {
        self.schedules = Some(schedules);
        self
    }

    /// Executes the test and prints its figures.
    ///
    /// # Panics
    /// If a run violates a check. The message has the fewest faults, a timeline and the command that
    /// replays the run.
    pub fn test(self) {
        if let Ok(text) = std::env::var(SCHEDULE) {
            let schedule = text.parse().unwrap_or_else(|error| panic!("{SCHEDULE}: {error}"));
            return self.replay_verbosely(&schedule);
        }
        #[expect(clippy::disallowed_methods, reason = "measures the test, not a run")]
        let start = Instant::now();
        match self.search() {
            Ok(summary) => print!("{}", report::describe_summary(&summary, start.elapsed())),
            Err(failure) => panic!("{}", Failure::new(failure)),
        }
    }

    /// Executes only the run with these faults: a regression test for a failure that was found before.
    /// `schedule` is the value of `ANATOMY_SCHEDULE` from its report.
    ///
    /// # Panics
    /// If the run violates a check, or if `schedule` is not valid.
    pub fn replay(self, schedule: &str) {
        let schedule: Schedule = schedule.parse().unwrap_or_else(|error| panic!("{error}"));
        if let Err(failure) = run_schedule(&self.case, &self.settings, &schedule) {
            panic!("{}", Failure::new(failure));
        }
    }

    /// Executes the test. Returns the text of the first failure.
    ///
    /// # Errors
    /// A run violates a check.
    pub fn try_test(self) -> Result<Summary, String> {
        self.run().map_err(|failure| failure.to_string())
    }

    /// Executes the test without printing anything.
    ///
    /// # Errors
    /// The first run that violates a check.
    pub fn run(self) -> Result<Summary, Failure> {
        self.search().map_err(Failure::new)
    }

    fn search(&self) -> Result<Summary, Box<FailedRun>> {
        let budget = self.schedules.unwrap_or_else(|| match std::env::var(BUDGET) {
            Ok(text) => text.parse().unwrap_or_else(|_| panic!("{BUDGET}: {text:?} is no number")),
            Err(_) => SCHEDULES,
        });
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        search(&self.case, &self.settings, budget, jobs)
    }

    fn replay_verbosely(&self, schedule: &Schedule) {
        match run_schedule(&self.case, &self.settings, schedule) {
            Ok(outcome) => println!("{}no violation", report::timeline(&outcome, false)),
            Err(failure) => {
                println!("{}", report::timeline(&failure.outcome, false));
                panic!("{}", Failure::new(failure));
            }
        }
    }
}
