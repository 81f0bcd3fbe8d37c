//! The part of a test that its users see: settings, and what it prints.

use std::fmt::Display;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use super::accepted::AcceptedFindings;
use super::findings::variable;
use super::injection::{Fault, Schedule};
use super::{Coverage, Failure, Findings, Plan, Rounds, Settings, Subject, Summary, baseline};
use crate::ClusterConfig;
use crate::or_panic::OrPanic;

/// The environment variable that replays a schedule.
const SCHEDULE: &str = "ANATOMY_SCHEDULE";
/// The environment variable for the number of schedules.
const BUDGET: &str = "ANATOMY_SCHEDULES";
/// The default number of schedules.
const SCHEDULES: usize = 500;
/// That number if the budget is a time.
const SCHEDULES_IN_TIME: usize = 100_000;
const ACCEPTED_FILE: &str = "anatomy.accepted.toml";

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
        name: std::thread::current().name().unwrap_or_default().to_owned(),
        accepted_file: ACCEPTED_FILE.into(),
        keeps_going: false,
        accepts: false,
        max_time: None,
        deadline: super::Deadline::default(),
        cache: None,
        identity: Vec::new(),
        files: Vec::new(),
        shows_state: false,
        is_patient: false,
        favours_late_watches: false,
    };
    Test { case, settings, schedules: None }
}

impl<C: Subject> Test<C> {
    /// Sets the seed of the random numbers, from which also the delays of the network come. Default: 1.
    pub fn seed(mut self, seed: u64) -> Self {
        self.settings.seed = seed;
        self
    }

    /// Injects only these kinds of faults. Default: for operators, all except `dropped-connections`,
    /// `changed-child` and `lagging-watch`.
    ///
    /// `dropped-connections` drops the connections of the program without a reset, as a router does that has
    /// lost its state. The default client of `kube` 5 then waits forever for an answer, so an operator passes
    /// only if it limits the time of its reconciles.
    ///
    /// # Panics
    /// If there is no such fault. The message has the names of all.
    #[track_caller]
    pub fn faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_faults(names).or_panic()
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
    #[track_caller]
    pub fn with_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_with_faults(names).or_panic()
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
    #[track_caller]
    pub fn without_faults<'a>(self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.try_without_faults(names).or_panic()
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
            fault if self.case.allows(fault) && !Fault::is_change(fault) => Ok(fault),
            fault if Fault::ETCD.contains(&fault) => Err(format!(
                "this test cannot inject {:?}: call `programs().etcd(…)` first, with two or more zones for a zone loss",
                fault.name()
            )),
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
    /// `ANATOMY_SCHEDULES`, or 500, or 100,000 after [`Test::max_time`].
    pub fn schedules(mut self, schedules: usize) -> Self {
        self.schedules = Some(schedules);
        self
    }

    /// Begins no further run after this much real time, except to confirm a finding. The result then depends on the
    /// machine. If no schedule is judged in that time, the test fails.
    pub fn max_time(mut self, time: Duration) -> Self {
        self.settings.max_time = Some(time);
        self
    }

    /// Uses the whole budget, and groups the failing runs into findings. By default, the first new finding ends the test.
    pub fn keep_going(mut self) -> Self {
        self.settings.keeps_going = true;
        self
    }

    /// Keeps going, and adds the new findings to the file of accepted findings instead of failing. It also removes
    /// those that no longer occur. A replay adds only the finding of its schedule.
    pub fn accept(mut self) -> Self {
        self.settings.accepts = true;
        self.keep_going()
    }

    /// Sets the file of accepted findings. Default: `anatomy.accepted.toml` in the current folder, which in
    /// `cargo test` is that of the package.
    pub fn accepted_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.accepted_file = path.into();
        self
    }

    /// Sets the name of the test in that file. Default: that of the thread, and so of the function with `#[test]`.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.settings.name = name.into();
        self
    }

    /// Keeps the runs without faults and the passed schedules in a folder, from which a later test with the same
    /// settings and programs goes on.
    pub fn cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.settings.cache = Some(folder.into());
        self
    }

    /// Adds the objects at the end of an operator's run without faults, or of the replayed run, to the result.
    pub fn show_state(mut self) -> Self {
        self.settings.shows_state = true;
        self
    }

    /// Executes the test and prints its figures. The variables `ANATOMY_KEEP_GOING`, `ANATOMY_ACCEPT` and
    /// `ANATOMY_SHOW_STATE` stand for the methods with these names, and `ANATOMY_VERBOSE` prints all lists.
    ///
    /// # Panics
    /// If a run violates a check. The message has the fewest faults, a timeline and the command that
    /// replays the run.
    #[track_caller]
    pub fn test(mut self) {
        let is_set =
            |name| std::env::var_os(variable(name)).is_some_and(|it| it != "0" && !it.is_empty());
        self.settings.accepts |= is_set("accept");
        self.settings.keeps_going |= self.settings.accepts || is_set("keep-going");
        self.settings.shows_state |= is_set("show-state");
        let mut findings = match std::env::var(SCHEDULE) {
            Ok(text) => {
                let findings =
                    self.replayed(&text).map_err(|error| format!("{SCHEDULE}: {error}")).or_panic();
                findings.new.iter().for_each(|failure| println!("{}", failure.timeline(false)));
                findings
            }
            Err(_) => self.findings(),
        };
        let passed = findings.coverage.as_mut().filter(|_| findings.new.is_empty());
        let tally = passed.map(|it| std::mem::take(&mut it.tally)).unwrap_or_default();
        let text = if is_set("verbose") { format!("{findings:#}") } else { findings.to_string() };
        assert!(findings.new.is_empty(), "{text}");
        print!("{text}");
        // A test that passes hides the output of `print!`.
        let _ = write!(std::io::stderr(), "{}", tally.describe());
        for gone in &findings.gone {
            let _ = writeln!(
                std::io::stderr(),
                "warning: an accepted finding no longer occurs: {gone}"
            );
        }
    }

    /// Executes the test without printing anything, and returns all that [`Test::test`] prints.
    pub fn findings(self) -> Findings {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        self.plan().map_or_else(Findings::from, |plan| {
            let mut rounds = Rounds::new(&plan);
            rounds.run(jobs, |_| {});
            let findings = rounds.finish(jobs);
            Findings { took: Some(plan.start.elapsed()), ..findings }
        })
    }

    /// Executes only the run with these faults: a regression test for a failure that was found before.
    /// `schedule` is the value of `ANATOMY_SCHEDULE` from its report.
    ///
    /// # Panics
    /// If the run violates a check, or if `schedule` is not valid.
    #[track_caller]
    pub fn replay(self, schedule: &str) {
        let findings = self.replayed(schedule).or_panic();
        if let Some(failure) = findings.new.first() {
            panic!("{failure}");
        }
        // A test that passes hides the output of `eprint!`.
        let _ = write!(std::io::stderr(), "{}", findings.replay_warnings);
    }

    /// As [`Test::replay`], but returns the timeline of a run that passes, or the failure.
    ///
    /// # Errors
    /// `schedule` is not valid.
    pub fn try_replay(&self, schedule: &str) -> Result<Result<String, Failure>, String> {
        let Findings { timeline, mut new, .. } = self.replayed(schedule)?;
        Ok(timeline.ok_or_else(|| new.remove(0)))
    }

    /// As [`Test::try_replay`], with the warnings and the end state.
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

    /// As [`Test::run`], but returns all figures of the summary.
    ///
    /// # Errors
    /// The first run that violates a check.
    pub fn coverage(self) -> Result<Coverage, Failure> {
        self.findings().into_result()
    }

    /// Executes the runs without faults and chooses the schedules, which the caller can then run one by one.
    ///
    /// # Errors
    /// A run without faults violates a check.
    ///
    /// # Panics
    /// If `ANATOMY_SCHEDULES` is no number.
    pub fn plan(&self) -> Result<Plan<'_, C>, Failure> {
        self.plan_after(None)
    }

    /// As [`Test::plan`], with the text of [`Plan::learned`] in place of most runs without faults.
    #[doc(hidden)]
    pub fn plan_after(&self, learned: Option<&str>) -> Result<Plan<'_, C>, Failure> {
        let budget = self.schedules.unwrap_or_else(|| match std::env::var(BUDGET) {
            Ok(text) => text.parse().unwrap_or_else(|_| panic!("{BUDGET}: {text:?} is no number")),
            Err(_) if self.settings.max_time.is_some() => SCHEDULES_IN_TIME,
            Err(_) => SCHEDULES,
        });
        Plan::new(&self.case, &self.settings, budget, learned)
    }
}
