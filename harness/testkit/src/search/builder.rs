//! The part of a test that its users see: settings, and what it prints.

use std::fmt::Display;
use std::io::Write;
use std::time::{Duration, Instant};

use super::injection::{Fault, Schedule};
use super::plan::{Plan, not_injected, run_schedule};
use super::{Coverage, Failure, RunResult, Settings, Subject, Summary, timeline};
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
        has_chosen_faults: false,
        replay_needs_fault: false,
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

    /// Injects only these kinds of faults. Default: for operators, all except `dropped-connections` and
    /// `changed-child`.
    ///
    /// `dropped-connections` drops the connections of the program without a reset, as a router does that has
    /// lost its state. The default client of `kube` 5 then waits forever for an answer, so an operator passes
    /// only if it limits the time of its reconciles.
    ///
    /// # Panics
    /// If there is no such fault. The message has the names of all.
    pub fn faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_faults(names).unwrap_or_else(|error| panic!("{error}"))
    }

    /// As [`Test::faults`], for names that a user has typed.
    ///
    /// # Errors
    /// There is no such fault, or this test cannot inject it.
    pub fn try_faults<'a>(
        mut self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, String> {
        self.settings.faults = self.parse_faults(names)?;
        self.settings.has_chosen_faults = true;
        Ok(self)
    }

    /// Injects these kinds of faults too.
    ///
    /// # Panics
    /// As [`Test::faults`].
    pub fn with_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_with_faults(names).unwrap_or_else(|error| panic!("{error}"))
    }

    /// As [`Test::with_faults`], for names that a user has typed.
    ///
    /// # Errors
    /// As [`Test::try_faults`].
    pub fn try_with_faults<'a>(
        mut self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, String> {
        let faults = self.parse_faults(names)?;
        self.settings.faults.extend(faults);
        Ok(self)
    }

    /// Does not inject these kinds of faults.
    ///
    /// # Panics
    /// If there is no such fault.
    pub fn without_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_without_faults(names).unwrap_or_else(|error| panic!("{error}"))
    }

    /// As [`Test::without_faults`], for names that a user has typed.
    ///
    /// # Errors
    /// There is no such fault.
    pub fn try_without_faults<'a>(
        mut self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, String> {
        for name in names {
            let fault: Fault = name.trim().parse()?;
            self.settings.faults.retain(|other| *other != fault);
        }
        Ok(self)
    }

    fn parse_faults<'a>(
        &self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Vec<Fault>, String> {
        let parse = |name: &str| match name.trim().parse()? {
            fault if self.case.allows(fault) => Ok(fault),
            fault => Err(format!("this test cannot inject {:?}", fault.name())),
        };
        names.into_iter().map(parse).collect()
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
    #[track_caller]
    pub fn test(self) {
        if let Ok(text) = std::env::var(SCHEDULE) {
            match self.try_replay(&text).unwrap_or_else(|error| panic!("{SCHEDULE}: {error}")) {
                Ok(timeline) => return println!("{timeline}no violation"),
                Err(failure) => {
                    println!("{}", failure.timeline(false));
                    panic!("{failure}");
                }
            }
        }
        #[expect(clippy::disallowed_methods, reason = "measures the test, not a run")]
        let start = Instant::now();
        match self.coverage() {
            Ok(coverage) => print!("{}", coverage.describe(Some(start.elapsed()))),
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Executes only the run with these faults: a regression test for a failure that was found before.
    /// `schedule` is the value of `ANATOMY_SCHEDULE` from its report.
    ///
    /// # Panics
    /// If the run violates a check, or if `schedule` is not valid.
    #[track_caller]
    pub fn replay(self, schedule: &str) {
        let result = self.try_replay(schedule).unwrap_or_else(|error| panic!("{error}"));
        let timeline = match result {
            Ok(timeline) => timeline,
            Err(failure) => panic!("{failure}"),
        };
        for warning in timeline.lines().filter(|line| line.starts_with("warning: ")) {
            // A test that passes hides the output of `eprintln!`.
            let _ = writeln!(std::io::stderr(), "{warning}");
        }
    }

    /// As [`Test::replay`], but returns the timeline of a run that passes, or the failure.
    ///
    /// # Errors
    /// `schedule` is not valid.
    pub fn try_replay(&self, schedule: &str) -> Result<Result<String, Failure>, String> {
        let schedule: Schedule = schedule.parse()?;
        let result = run_schedule(&self.case, &self.settings, &schedule);
        let describe = |outcome: RunResult| {
            let missed = outcome.missed.iter().map(|it| format!("warning: {}\n", not_injected(it)));
            timeline::describe(&outcome, false) + &missed.collect::<String>()
        };
        Ok(result.map(describe).map_err(Failure::new))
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
        self.coverage().map(|coverage| coverage.summary)
    }

    /// As [`Test::run`], but returns all that [`Test::test`] prints.
    ///
    /// # Errors
    /// The first run that violates a check.
    pub fn coverage(self) -> Result<Coverage, Failure> {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        self.plan()?.search(jobs, |_, _| {})
    }

    /// Executes the runs without faults and chooses the schedules, which the caller can then run one by one.
    ///
    /// # Errors
    /// A run without faults violates a check.
    ///
    /// # Panics
    /// If `ANATOMY_SCHEDULES` is no number.
    pub fn plan(&self) -> Result<Plan<'_, C>, Failure> {
        let budget = self.schedules.unwrap_or_else(|| match std::env::var(BUDGET) {
            Ok(text) => text.parse().unwrap_or_else(|_| panic!("{BUDGET}: {text:?} is no number")),
            Err(_) => SCHEDULES,
        });
        Plan::new(&self.case, &self.settings, budget).map_err(Failure::new)
    }
}
