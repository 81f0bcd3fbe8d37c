//! The search settings of an operator test, and the methods that run it and print its result.

use std::fmt::Display;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use super::baseline;
use super::plan::Plan;
use super::rounds::Rounds;
use crate::cluster::ClusterConfig;
use crate::operator::Operator;
use crate::or_panic::OrPanic;
use crate::search::record::injection::{Fault, Schedule};
use crate::search::report::accepted::AcceptedFindings;
use crate::search::report::coverage::{Coverage, Summary};
use crate::search::report::failure::Failure;
use crate::search::report::findings::{Findings, variable};
use crate::search::run::deadline::Deadline;
use crate::search::run::settings::Settings;

/// The environment variable that replays a schedule.
const SCHEDULE: &str = "ANATOMY_SCHEDULE";
/// The environment variable for the number of schedules.
const BUDGET: &str = "ANATOMY_SCHEDULES";
/// The default number of schedules.
const SCHEDULES: usize = 500;
/// That number if the budget is a time.
const SCHEDULES_IN_TIME: usize = 100_000;
const ACCEPTED_FILE: &str = "anatomy.accepted.toml";

/// A value that a test's functions can return: `()`, or a `Result` whose error fails the test.
pub trait Outcome: Send + 'static {
    /// Converts the value into a `Result`.
    ///
    /// # Errors
    /// Returns the error's message if the value is an error.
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

/// A builder for an operator test, which repeats a run under different fault schedules. Run it with [`OperatorTest::test`].
#[must_use = "call test()"]
pub struct OperatorTest {
    pub(crate) case: Operator,
    pub(crate) settings: Settings,
    schedules: Option<usize>,
}

/// Creates a test that injects these faults.
pub(crate) fn test(case: Operator, faults: Vec<Fault>) -> OperatorTest {
    let settings = Settings {
        seed: 1,
        faults,
        has_chosen_faults: false,
        timeout: Duration::from_mins(15),
        cluster: ClusterConfig::default(),
        name: std::thread::current().name().unwrap_or_default().to_owned(),
        accepted_file: ACCEPTED_FILE.into(),
        keeps_going: false,
        accepts: false,
        max_time: None,
        deadline: Deadline::default(),
        cache: None,
        identity: Vec::new(),
        files: Vec::new(),
        shows_state: false,
        is_patient: false,
        favours_late_watches: false,
    };
    OperatorTest { case, settings, schedules: None }
}

impl OperatorTest {
    /// Sets the random seed, which also determines network delays. Default: 1.
    pub fn seed(mut self, seed: u64) -> Self {
        self.settings.seed = seed;
        self
    }

    /// Injects only these kinds of faults. Default: all except `dropped-connections`,
    /// `changed-child` and `lagging-watch`.
    ///
    /// `dropped-connections` drops the program's connections without a reset, like a router that has lost its
    /// state. The default `kube` 5 client then waits forever for a response, so an operator passes only if its
    /// reconciles have a timeout.
    ///
    /// # Panics
    /// Panics if a fault is unknown or this test cannot inject it. For an unknown fault, the message lists the
    /// valid names.
    #[track_caller]
    pub fn faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_faults(names).or_panic()
    }

    /// Like [`OperatorTest::faults`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// Returns an error if a fault is unknown or this test cannot inject it.
    pub fn try_faults<'a>(
        mut self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, String> {
        self.settings.faults = self.parse_faults(names)?;
        self.settings.has_chosen_faults = true;
        Ok(self)
    }

    /// Adds these kinds of faults to the current selection.
    ///
    /// # Panics
    /// Panics if a fault is unknown or this test cannot inject it.
    #[track_caller]
    pub fn with_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_with_faults(names).or_panic()
    }

    /// Like [`OperatorTest::with_faults`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// Returns an error if a fault is unknown or this test cannot inject it.
    pub fn try_with_faults<'a>(
        mut self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, String> {
        let faults = self.parse_faults(names)?;
        self.settings.faults.extend(faults);
        Ok(self)
    }

    /// Removes these kinds of faults from the current selection.
    ///
    /// # Panics
    /// Panics if a fault is unknown.
    #[track_caller]
    pub fn without_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_without_faults(names).or_panic()
    }

    /// Like [`OperatorTest::without_faults`], but returns an error instead of panicking.
    ///
    /// # Errors
    /// Returns an error if a fault is unknown.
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
            fault if self.case.allows(fault) && !Fault::is_change(fault) => Ok(fault),
            fault => Err(format!("this test cannot inject {:?}", fault.name())),
        };
        names.into_iter().map(parse).collect()
    }

    /// Sets how long the program has to converge after the workload and the last fault. Default: 15 minutes of
    /// virtual time.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = timeout;
        self
    }

    /// Disables service account admission, the default StorageClass and the root certificate ConfigMap.
    pub fn bare_cluster(mut self) -> Self {
        self.settings.cluster = self.settings.cluster.bare();
        self
    }

    /// Sets the maximum number of schedules.
    ///
    /// Defaults to the `ANATOMY_SCHEDULES` environment variable if it is set. Otherwise the default is 500, or
    /// 100,000 with [`OperatorTest::max_time`].
    pub fn schedules(mut self, schedules: usize) -> Self {
        self.schedules = Some(schedules);
        self
    }

    /// Stops starting new runs after this much real time, except to confirm a finding.
    ///
    /// The result then depends on the machine's speed. The test fails if no schedule gets a verdict in time.
    pub fn max_time(mut self, time: Duration) -> Self {
        self.settings.max_time = Some(time);
        self
    }

    /// Continues after the first new finding until the budget is spent, and groups the failing runs by likely
    /// cause.
    pub fn keep_going(mut self) -> Self {
        self.settings.keeps_going = true;
        self
    }

    /// Like [`OperatorTest::keep_going`], but adds new findings to the accepted findings file instead of failing.
    ///
    /// Entries that no longer occur are removed. A replay adds only its own finding.
    pub fn accept(mut self) -> Self {
        self.settings.accepts = true;
        self.keep_going()
    }

    /// Sets the path of the accepted findings file. Default: `anatomy.accepted.toml` in the current directory,
    /// which is the package root under `cargo test`.
    pub fn accepted_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.accepted_file = path.into();
        self
    }

    /// Sets the test's name in the accepted findings file. Defaults to the thread name, which under `cargo test` is
    /// the test function's name.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.settings.name = name.into();
        self
    }

    /// Caches the baseline and the passed schedules in a directory, so that a later test with the same settings and
    /// binaries can resume.
    pub fn cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.settings.cache = Some(folder.into());
        self
    }

    /// Includes the end state of the baseline or the replayed run in the result.
    pub fn show_state(mut self) -> Self {
        self.settings.shows_state = true;
        self
    }

    /// Runs the test and prints a summary.
    ///
    /// The environment variables `ANATOMY_KEEP_GOING`, `ANATOMY_ACCEPT` and `ANATOMY_SHOW_STATE` have the same
    /// effect as the corresponding methods. `ANATOMY_VERBOSE` prints all lists in full, and `ANATOMY_JOBS` limits
    /// the parallel runs.
    ///
    /// # Panics
    /// Panics if a run fails a check. The message includes the minimal schedule, a timeline and a replay command.
    #[track_caller]
    pub fn test(mut self) {
        let is_set =
            |name| std::env::var_os(variable(name)).is_some_and(|it| it != "0" && !it.is_empty());
        self.settings.accepts |= is_set("accept");
        self.settings.keeps_going |= self.settings.accepts || is_set("keep-going");
        self.settings.shows_state |= is_set("show-state");
        let findings = match std::env::var(SCHEDULE) {
            Ok(text) => {
                let findings =
                    self.replayed(&text).map_err(|error| format!("{SCHEDULE}: {error}")).or_panic();
                findings.new.iter().for_each(|failure| println!("{}", failure.timeline(false)));
                findings
            }
            Err(_) => self.findings(),
        };
        let text = if is_set("verbose") { format!("{findings:#}") } else { findings.to_string() };
        assert!(findings.new.is_empty(), "{text}");
        print!("{text}");
        // A test that passes hides the output of `print!`.
        for gone in &findings.gone {
            let _ = writeln!(
                std::io::stderr(),
                "warning: an accepted finding no longer occurs: {gone}"
            );
        }
    }

    /// Runs the test silently, and returns everything that [`OperatorTest::test`] would print.
    pub fn findings(self) -> Findings {
        let jobs = anatomy_cluster::internal::jobs();
        self.plan().map_or_else(Findings::from, |plan| {
            let mut rounds = Rounds::new(&plan);
            rounds.run(jobs, |_| {});
            let findings = rounds.finish(jobs);
            Findings { took: Some(plan.start.elapsed()), ..findings }
        })
    }

    /// Runs a single schedule, typically as a regression test. `schedule` is the `ANATOMY_SCHEDULE` value from a
    /// failure report.
    ///
    /// # Panics
    /// Panics if `schedule` is invalid, if the run fails a check, if a fault is not injected, or if none has an effect.
    #[track_caller]
    pub fn replay(self, schedule: &str) {
        let findings = self.replayed(schedule).or_panic();
        if let Some(failure) = findings.new.first() {
            panic!("{failure}");
        }
    }

    /// Like [`OperatorTest::replay`], but returns the passing run's timeline or the failure.
    ///
    /// # Errors
    /// Returns an error if `schedule` is invalid.
    pub fn try_replay(&self, schedule: &str) -> Result<Result<String, Failure>, String> {
        let Findings { timeline, mut new, .. } = self.replayed(schedule)?;
        Ok(timeline.ok_or_else(|| new.remove(0)))
    }

    /// As [`OperatorTest::try_replay`], with the warnings and the end state.
    #[doc(hidden)]
    pub fn replayed(&self, schedule: &str) -> Result<Findings, String> {
        let schedule: Schedule = schedule.parse()?;
        Ok(baseline::replay(&self.case, &self.settings, &schedule).unwrap_or_else(Findings::from))
    }

    /// Reads the file of accepted findings, before any run.
    #[doc(hidden)]
    pub fn check_accepted(&self) -> Result<(), String> {
        AcceptedFindings::read(&self.settings).map(drop)
    }

    /// Runs the test without printing anything.
    ///
    /// # Errors
    /// Returns the first run that fails a check.
    pub fn run(self) -> Result<Summary, Failure> {
        self.coverage().map(|coverage| coverage.summary)
    }

    /// Like [`OperatorTest::run`], but returns the full coverage statistics.
    ///
    /// # Errors
    /// Returns the first run that fails a check.
    pub fn coverage(self) -> Result<Coverage, Failure> {
        self.findings().into_result()
    }

    /// Runs the baseline and plans the schedules, which you can then run one at a time.
    ///
    /// # Errors
    /// Returns an error if a baseline run fails a check.
    ///
    /// # Panics
    /// Panics if `ANATOMY_SCHEDULES` is not a number.
    pub fn plan(&self) -> Result<Plan<'_>, Failure> {
        self.plan_after(None)
    }

    /// As [`OperatorTest::plan`], with the text of [`Plan::learned`] in place of most runs without faults.
    #[doc(hidden)]
    pub fn plan_after(&self, learned: Option<&str>) -> Result<Plan<'_>, Failure> {
        let budget = self.schedules.unwrap_or_else(|| match std::env::var(BUDGET) {
            Ok(text) => {
                text.parse().unwrap_or_else(|_| panic!("{BUDGET}: {text:?} is not a number"))
            }
            Err(_) if self.settings.max_time.is_some() => SCHEDULES_IN_TIME,
            Err(_) => SCHEDULES,
        });
        Plan::new(&self.case, &self.settings, budget, learned)
    }
}
