//! The schedules of a test, and the execution of one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness_env::Rng;

use super::baseline::{self, Baseline, FILES};
use super::cache::Cache;
use super::rounds::{Rounds, Task, Tried};
use crate::operator::{Completion, Expected, Operator};
use crate::search::planning::order;
use crate::search::record::history::Entry;
use crate::search::record::injection::{Fault, Injection, Schedule};
use crate::search::record::result::RunResult;
use crate::search::record::violation::{HOST, Violation};
use crate::search::report::accepted::AcceptedFindings;
use crate::search::report::coverage::{Coverage, NewRequest, Passed, Summary};
use crate::search::report::failure::{FailedRun, Failure};
use crate::search::run::settings::Settings;
use crate::text::counted;

/// The name of the check that a fault has had an effect.
pub(crate) const EFFECTS: &str = "effects";
/// The name of the check that two runs without faults are equal.
pub(crate) const DETERMINISM: &str = "determinism";
/// The number of the run with the first schedule. The runs without faults count as two.
pub(super) const FIRST_RUN: usize = 3;

/// The schedules that a test will run.
///
/// [`OperatorTest::plan`](crate::OperatorTest::plan) builds the same plan in every process, so you can split the runs across
/// processes.
pub struct Plan<'a> {
    pub(super) case: &'a Operator,
    pub(super) settings: &'a Settings,
    pub(super) expected: Arc<Expected>,
    /// The run without faults, and the names of its requests.
    pub(super) good: RunResult,
    names: BTreeSet<String>,
    pub(super) schedules: Vec<Schedule>,
    /// Their number before [`Plan::retain`].
    planned: usize,
    /// The largest number of schedules.
    pub(super) budget: usize,
    /// Whether it has only a part of the schedules, and whether the first one is among them.
    pub(super) is_shard: bool,
    pub(super) has_first: bool,
    /// The coverage of the runs without faults.
    pub(super) base: Coverage,
    pub(super) doubts: Vec<String>,
    /// The findings of those runs, in a test that keeps going.
    pub(super) flaws: Vec<Failure>,
    pub(super) notes: Vec<String>,
    pub(super) accepted: AcceptedFindings,
    pub(super) cache: Option<Cache>,
    /// Whether the cache had the runs without faults.
    pub(super) is_reused: bool,
    pub(super) start: Instant,
}

impl<'a> Plan<'a> {
    /// `learned` is the text of [`Plan::learned`] in another process.
    pub(crate) fn new(
        case: &'a Operator,
        settings: &'a Settings,
        budget: usize,
        learned: Option<&str>,
    ) -> Result<Self, Failure> {
        #[expect(clippy::disallowed_methods, reason = "limits the test, not a run")]
        let start = Instant::now();
        let accepted = AcceptedFindings::read(settings).map_err(Failure::of_host)?;
        // A worker gets its time with each round.
        let timed = settings.within(settings.max_time.filter(|_| learned.is_none()));
        let Baseline { expected, mut good, cache, is_reused, notes } =
            Baseline::new(case, &timed, learned)?;
        let flaws = expected.failures();
        if let Some(flaw) = flaws.first().filter(|_| !settings.keeps_going) {
            let doubts = case.doubts(&expected);
            return Err(Failure(Box::new(FailedRun { doubts, ..*flaw.0.clone() })));
        }
        let mut warnings = Vec::new();
        if !is_reused {
            baseline::check_time(&timed)?;
            let mut again = case.run(settings, &Schedule::default(), &expected);
            if baseline::fingerprint(case, &good) != baseline::fingerprint(case, &again) {
                let violation = non_deterministic(&good, &again);
                if case.has_exact_digest() && case.has(DETERMINISM) {
                    again.violation = Some(violation.skippable(true));
                    return Err(Failure::without_faults(&again, 2));
                }
                let files = if case.keeps_files() { format!("; {FILES}") } else { String::new() };
                let difference = violation.details.concat();
                warnings.push(format!("two baseline runs differ: {difference}{files}"));
            }
            if budget > 0 {
                baseline::check_time(&timed)?;
            }
        }
        let mut offers = case.faults(settings, &good.history);
        for faults in &mut offers {
            faults.retain(|it| settings.faults.contains(it) && case.allows(*it));
        }
        let mut all = order::single_faults(&good.history, &offers);
        if settings.favours_late_watches {
            all = order::alternate_with_late_watches(all);
        }
        let (changes, change_coverage) = case.changes(&expected).map_err(Failure::of_host)?;
        // An upgrade after which the operator has nothing to write is correct, and has no moment for a fault.
        if settings.has_chosen_faults && all.is_empty() && !changes.is_empty() {
            warnings.push(
                "none of the selected faults is injected: this test only runs changes".to_owned(),
            );
        }
        let mut schedules: Vec<_> =
            changes.iter().chain(&all).take(budget).map(|it| Schedule(vec![it.clone()])).collect();
        let rest = budget - schedules.len();
        schedules.extend(order::pairs(&all, &mut Rng::from_key(settings.seed), rest));
        if budget > 0 && all.is_empty() && changes.is_empty() && case.has(EFFECTS) {
            good.violation =
                Some(no_effect("none of the selected faults applies to the program's requests"));
            return Err(Failure::without_faults(&good, 2));
        }
        let mut base = Coverage::new(Summary {
            single: 0,
            possible: changes.len() + all.len(),
            pairs: 0,
            moments: good.history.len(),
            missed: 0,
            requests: BTreeMap::new(),
            random: Vec::new(),
            rejected: good.history.iter().find_map(rejection),
            simulated: Duration::ZERO,
            digest: good.digest,
        });
        let doubts = [case.doubts(&expected), change_coverage.warnings.clone()].concat();
        base.changes = change_coverage;
        base.warnings.extend(warnings.into_iter().chain(doubts.clone()));
        base.doubts.clone_from(&doubts);
        case.describe(&expected, &mut base);
        base.add(Passed::new(&good, 0));
        Ok(Plan {
            case,
            settings,
            expected,
            names: good.history.iter().map(Entry::kind_name).collect(),
            good,
            planned: schedules.len(),
            schedules,
            budget,
            is_shard: false,
            has_first: true,
            base,
            doubts,
            flaws,
            notes,
            accepted,
            cache,
            is_reused,
            start,
        })
    }

    /// Returns the schedules in priority order, in the format that [`OperatorTest::replay`](crate::OperatorTest::replay) accepts.
    /// [`Plan::search`] derives more schedules from their results.
    pub fn schedules(&self) -> Vec<String> {
        self.schedules.iter().map(ToString::to_string).collect()
    }

    /// Keeps only the schedules for whose index `keep` returns `true`, for example to select a shard. If none
    /// is left, the search fails.
    pub fn retain(&mut self, mut keep: impl FnMut(usize) -> bool) {
        let (mut indices, first) = (0.., self.schedules.first().cloned());
        let count = self.schedules.len();
        self.schedules.retain(|_| indices.next().is_some_and(&mut keep));
        self.is_shard |= self.schedules.len() < count;
        self.has_first &= self.schedules.first() == first.as_ref();
    }

    /// Runs the schedule at `index`.
    ///
    /// # Errors
    /// Returns an error if the run fails a check. If one fault of a pair is enough to cause the failure, the
    /// schedule is shrunk to that fault.
    ///
    /// # Panics
    /// Panics if `index` is out of bounds.
    pub fn run(&self, index: usize) -> Result<Passed, Failure> {
        let task = Task { index, schedule: self.schedules[index].clone(), is_minimal: false };
        let Tried { run, failure, .. } = self.try_task(task, None);
        let Some(failure) = failure else { return Ok(run.expect("it had no time limit")) };
        let mut failure = self.confirm(Failure(failure));
        self.sign(&mut failure);
        Err(failure)
    }

    /// Returns what the runs without faults have shown, for a worker.
    #[doc(hidden)]
    pub fn learned(&self) -> String {
        baseline::to_text(self.case, &self.expected, &self.good)
    }

    /// Returns the warnings about the run without faults.
    #[doc(hidden)]
    pub fn warnings(&self) -> &[String] {
        &self.doubts
    }

    /// Returns the first fault of a task if the run without faults lacks its moment.
    #[doc(hidden)]
    pub fn find_unknown(&self, task: &Task) -> Option<String> {
        let first =
            task.schedule.0.first().filter(|it| !task.is_minimal && !it.fault.is_change())?;
        self.good.history.iter().all(|it| !it.is_at(&first.moment)).then(|| first.to_string())
    }

    /// Executes a schedule, and looks for a smaller one if it fails. The further runs that its verdict needs begin
    /// only within `time_left`, unless that is over already: a test executes at least one schedule.
    #[doc(hidden)]
    pub fn try_task(&self, task: Task, time_left: Option<Duration>) -> Tried {
        let run = |settings: &_, schedule: &_| self.case.run(settings, schedule, &self.expected);
        self.try_with(task, time_left.filter(|it| !it.is_zero()), Box::new(run))
    }

    /// As [`Plan::try_task`], for a run that may have begun.
    pub(super) fn try_with(
        &self,
        task: Task,
        time: Option<Duration>,
        run: Completion<'_>,
    ) -> Tried {
        let describe = |run: &RunResult, schedule: &Schedule| {
            let number = task.index + FIRST_RUN;
            run.violation.as_ref().map(|_| Failure::new(run, schedule, number, Some(&self.good)))
        };
        let timed = self.settings.within(time);
        let outcome = run(&timed, &task.schedule);
        let mut failure = describe(&outcome, &task.schedule);
        if timed.deadline.has_refused() {
            return Tried { task, run: None, failure: None, is_last: false };
        }
        let injections = &task.schedule.0;
        if injections.len() > 1 && !task.is_minimal {
            let alone = injections.iter().map(|it| Schedule(vec![it.clone()]));
            let alone = alone
                .filter_map(|it| describe(&self.case.run(self.settings, &it, &self.expected), &it));
            failure = failure.map(|pair| self.shrink(pair, alone));
        }
        let mut run = Passed::new(&outcome, injections.len());
        if injections.len() == 1 && task.schedule.change().is_none() {
            run.new_requests = self.new_requests(&outcome.history);
        }
        let is_last = failure.as_ref().is_some_and(|failure| {
            let goes_on = self.settings.keeps_going && failure.check() != HOST;
            !goes_on && self.accepted.find(failure).is_none()
        });
        Tried { task, run: Some(run), failure: failure.map(|it| it.0), is_last }
    }

    /// Returns the failure of one fault in place of that of a pair, unless accepting it would hide a difference.
    fn shrink(&self, pair: Failure, alone: impl Iterator<Item = Failure>) -> Failure {
        let (mut first, mut unexplained) = (None, pair.differences());
        for failure in alone {
            if !self.settings.accepts && self.accepted.find(&failure).is_none() {
                return failure;
            }
            unexplained.retain(|it| !failure.differences().contains(it));
            first.get_or_insert(failure);
            if unexplained.is_empty() {
                break;
            }
        }
        first.filter(|_| unexplained.is_empty()).unwrap_or(pair)
    }

    /// Returns the requests that the run without faults does not have. Events only report, so they are left out.
    fn new_requests(&self, history: &[Entry]) -> Vec<NewRequest> {
        let mut names = BTreeSet::new();
        let entries = history.iter().zip(self.case.faults(self.settings, history));
        let requests = entries.filter(|(it, _)| it.request().is_some() && !it.is_report());
        let new = requests.filter_map(|(entry, faults)| {
            let name = Some(entry.kind_name()).filter(|it| !self.names.contains(it))?;
            let at = |fault| Injection { fault, moment: entry.moment.clone() };
            let offers = Schedule(faults.into_iter().map(at).collect());
            let class = format!("{} {}", entry.moment.verb, entry.request()?.resource);
            names.insert(name.clone()).then_some((class, name, offers))
        });
        new.take(NEW_REQUESTS_MAX).collect()
    }

    pub(super) fn time_left(&self) -> Option<Duration> {
        Some(self.settings.max_time?.saturating_sub(self.start.elapsed()))
    }

    pub(super) fn injects(&self, fault: Fault) -> bool {
        let Coverage { changes, summary, .. } = &self.base;
        let has_faults = changes.possible == 0 || changes.possible < summary.possible;
        self.case.allows(fault)
            && (fault.is_change() || (has_faults && self.settings.faults.contains(&fault)))
    }

    /// See [`baseline::confirm`].
    pub(super) fn confirm(&self, failure: Failure) -> Failure {
        match failure.0.schedule.0.is_empty() {
            true => failure,
            false => {
                baseline::confirm(self.case, self.settings, &self.expected, &self.good, failure)
            }
        }
    }

    /// Adds what the report of a new finding has besides its run.
    pub(super) fn sign(&self, failure: &mut Failure) {
        let nearest = self.accepted.describe_nearest(failure);
        failure.0.violation.details.extend(nearest);
        failure.0.test = std::thread::current().name().unwrap_or_default().to_owned();
        failure.0.doubts.clone_from(&self.doubts);
    }

    /// Runs all schedules on `jobs` threads. `progress` receives the finished and total run counts.
    ///
    /// # Errors
    /// Returns the first finding that is not accepted, which is the same for any `jobs`. Also fails if no fault had
    /// an effect.
    pub fn search(
        &self,
        jobs: usize,
        mut progress: impl FnMut(usize, usize),
    ) -> Result<Coverage, Failure> {
        let mut rounds = Rounds::new(self);
        rounds.run(jobs, |rounds| progress(rounds.progress().0, rounds.progress().1));
        rounds.finish(jobs).into_result()
    }

    /// Like [`Plan::coverage`], but also applies the final check of [`Plan::search`].
    ///
    /// # Errors
    /// Returns an error if `runs` is empty, or if no fault had an effect.
    pub fn conclude(&self, runs: impl IntoIterator<Item = Passed>) -> Result<Coverage, Failure> {
        if let Some(flaw) = self.flaws.first() {
            return Err(flaw.0.to_failure());
        }
        let coverage = self.coverage(runs);
        let runs = coverage.summary.single + coverage.summary.pairs;
        self.find_no_effect(&coverage, runs + FIRST_RUN - 1).map_or(Ok(coverage), Err)
    }

    pub(super) fn find_no_effect(&self, coverage: &Coverage, number: usize) -> Option<Failure> {
        let runs = coverage.summary.single + coverage.summary.pairs;
        if self.is_shard && self.schedules.is_empty() {
            let all = counted(self.planned, "schedule");
            return Some(Failure::of_host(format!(
                "nothing was tested: this shard is empty, because the test has only {all}; use fewer shards"
            )));
        }
        if runs == 0 && !self.schedules.is_empty() {
            return Some(Failure::of_host(
                "nothing was tested: no schedule was executed".to_owned(),
            ));
        }
        let has_only_changes = runs == coverage.changes.executed;
        // A shard may get only the fields that have no effect.
        let has_changed = has_only_changes && (self.is_shard || coverage.changes.has_effect());
        let noun = if has_only_changes { "spec change" } else { "fault" };
        if runs == 0 || !coverage.faults.is_empty() || has_changed || !self.case.has(EFFECTS) {
            return None;
        }
        let mut failure = Failure::without_faults(&self.good, number);
        failure.0.violation =
            no_effect(&format!("no {noun} had an effect in {}", counted(runs, "run")));
        failure
            .0
            .violation
            .details
            .extend(coverage.changes.describe(true).lines().map(str::to_owned));
        Some(failure)
    }

    /// Aggregates the results of [`Plan::run`].
    pub fn coverage(&self, runs: impl IntoIterator<Item = Passed>) -> Coverage {
        let mut coverage = self.base.clone();
        runs.into_iter().for_each(|passed| coverage.add(passed));
        coverage
    }
}

/// The number of new requests that the result of a run keeps.
const NEW_REQUESTS_MAX: usize = 16;

pub(super) fn no_effect(why: &str) -> Violation {
    Violation::new(EFFECTS, format!("nothing was tested: {why}"), Vec::new()).skippable(true)
}

/// Describes a request that the apiserver rejected although no other client caused it.
fn rejection(entry: &Entry) -> Option<String> {
    let status = entry.request()?.status.filter(|it| *it >= 400 && ![404, 409].contains(it))?;
    Some(format!("{} → {status}", entry.moment))
}

/// Describes the difference between two runs without faults.
fn non_deterministic(one: &RunResult, two: &RunResult) -> Violation {
    let step = |entry: &Entry| format!("{} at {:?}", entry.moment, entry.at);
    let mut steps = one.history.iter().map(step).zip(two.history.iter().map(step));
    let details = match steps.find(|(one, two)| one != two) {
        Some((one, two)) => vec![format!("first difference: {one}, then {two}")],
        None => vec!["the same requests have different content".to_owned()],
    };
    let title = "the program is not deterministic: two baseline runs differ. Look for threads, memory addresses \
        used as keys, or a random generator that is seeded once per process";
    Violation::new(DETERMINISM, title, details)
}
