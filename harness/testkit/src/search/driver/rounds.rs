//! A search in rounds, which adapts to its results and collects the findings.
//!
//! A fault can make the program send a request that no run has shown, and such error paths have errors of their own.
//! So a later round repeats that fault, and strikes the new request too. A round is fixed before it begins and its
//! results are read in their order, so nothing depends on the number of threads or workers. A shard follows up all of
//! its own runs, and so has every schedule that the whole test derives from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::cache;
use super::plan::{FIRST_RUN, Plan};
use crate::search::planning::opening::{FOLLOW_UPS, OPENING};
use crate::search::planning::order;
use crate::search::record::injection::{Injection, Schedule};
use crate::search::report::accepted_file::Accepted;
use crate::search::report::coverage::{Coverage, Passed};
use crate::search::report::failure::{FailedRun, Failure};
use crate::search::report::findings::Findings;
use crate::text::counted;

/// The size of the first two rounds. Each later one doubles the number of runs, so that workers start rarely.
const ROUND: usize = 16;
/// While single faults are left, one of this many runs follows up an earlier one. In the opening, it is half as
/// many.
const FOLLOW_UP_INTERVAL: usize = 4;
const _: () = assert!((OPENING - ROUND) / (2 * FOLLOW_UP_INTERVAL) <= FOLLOW_UPS);
/// The number of new requests of one verb and resource that are struck, and the number of faults for each.
const NAMES_MAX: usize = 3;
const FAULTS_MAX: usize = 2;

/// A schedule of a round.
#[derive(Clone, Deserialize, Serialize)]
pub struct Task {
    pub(super) index: usize,
    pub(super) schedule: Schedule,
    /// Whether none of its faults is enough alone.
    pub(super) is_minimal: bool,
}

/// The result of a [`Task`].
#[derive(Deserialize, Serialize)]
pub struct Tried {
    pub(super) task: Task,
    /// `None` if the time was over before its verdict.
    pub(super) run: Option<Passed>,
    pub(super) failure: Option<Box<FailedRun>>,
    /// Whether the search ends with it.
    pub is_last: bool,
}

/// The state of a search. The caller executes the tasks of each round, and adds their results in any order.
pub struct Rounds<'a> {
    plan: &'a Plan<'a>,
    planned: VecDeque<Schedule>,
    follow_ups: VecDeque<Schedule>,
    /// The names of the requests that only runs with faults have, by verb and resource.
    seen: BTreeMap<String, BTreeSet<String>>,
    /// The schedules of all rounds so far.
    issued: BTreeSet<String>,
    /// The results that wait for those of earlier tasks, and the index of the next one to read.
    results: BTreeMap<usize, Tried>,
    next: usize,
    stored: BTreeMap<String, Passed>,
    reused: usize,
    executed: usize,
    /// Each finding with the index of the entry that accepts it.
    found: Vec<(Option<usize>, Failure)>,
    /// The indices of the new findings that were the first of their cause.
    causes: Vec<usize>,
    /// The schedules whose results are read.
    finished: BTreeSet<String>,
    /// The schedules whose verdict needs further runs, for which the time was over.
    unjudged: Vec<Schedule>,
    coverage: Coverage,
    notes: Vec<String>,
    has_stopped: bool,
    error: Option<String>,
}

impl<'a> Rounds<'a> {
    /// Begins a search.
    pub fn new(plan: &'a Plan<'a>) -> Self {
        let read = plan.cache.as_ref().map(|cache| cache.passed()).transpose();
        let error = read.as_ref().err().cloned();
        let (stored, damaged) = read.ok().flatten().unwrap_or_default();
        let (mut notes, mut coverage) = (plan.notes.clone(), plan.base.clone());
        coverage.failed = plan.flaws.len();
        notes.extend((damaged > 0).then(|| {
            format!("the cache has {}, whose schedules run again", counted(damaged, "damaged line"))
        }));
        Rounds {
            plan,
            planned: plan.schedules.iter().cloned().collect(),
            follow_ups: VecDeque::new(),
            seen: BTreeMap::new(),
            issued: BTreeSet::new(),
            results: BTreeMap::new(),
            next: 0,
            stored,
            reused: 0,
            executed: 0,
            found: plan.flaws.iter().map(|it| (None, it.0.to_failure())).collect(),
            causes: (0..plan.flaws.len()).collect(),
            finished: BTreeSet::new(),
            unjudged: Vec::new(),
            coverage,
            notes,
            has_stopped: false,
            error,
        }
    }

    /// Returns the number of finished schedules, of all as far as they are known, and of the new findings so far.
    pub fn progress(&self) -> (usize, usize, usize) {
        let (done, issued) = (self.finished.len() + self.results.len(), self.issued.len());
        let all = issued + self.planned.len() + self.follow_ups.len();
        let all = all.min(self.limit()).max(issued);
        (done, all, self.causes.len())
    }

    /// Returns the new findings so far, in the order in which the search has met them.
    pub fn met(&self) -> impl Iterator<Item = &Failure> {
        self.causes.iter().map(|index| &self.found[*index].1)
    }

    /// Returns the result of a test that ends now. No finding has run again, and no accepted one counts as gone.
    pub fn so_far(&self) -> Findings {
        let (plan, mut coverage) = (self.plan, self.coverage.clone());
        let mut failures = Vec::from_iter(self.found.iter().map(|(_, it)| it.0.to_failure()));
        for Tried { run, failure, .. } in self.results.values() {
            let Some(run) = run else { continue };
            coverage.add(run.clone());
            coverage.failed += usize::from(failure.is_some());
            failures.extend(failure.as_ref().map(|it| it.to_failure()));
        }
        let mut findings = plan.accepted.review(failures, |_| false, &plan.good, false);
        findings.new.sort_by_key(|it| it.0.violation.basis);
        Findings { warnings: plan.doubts.clone(), coverage: Some(coverage), ..findings }
    }

    /// Returns the largest number of schedules. The follow-ups of a shard displace no planned schedule, so neither do
    /// those of a test that accepts: it has to meet what its shards will.
    fn limit(&self) -> usize {
        if self.plan.is_shard || self.plan.settings.accepts { usize::MAX } else { self.plan.budget }
    }

    /// Returns the time after which no further run begins.
    pub fn time_left(&self) -> Option<Duration> {
        self.plan.time_left()
    }

    /// Reads the results of the last round, and returns the tasks of the next one that the cache does not have.
    pub fn next_round(&mut self) -> Option<Vec<Task>> {
        loop {
            self.read_results(true);
            let is_late = self.executed > 0 && self.time_left().is_some_and(|it| it.is_zero());
            if self.has_stopped || self.error.is_some() || is_late {
                return None;
            }
            let mut round = self.choose();
            if round.is_empty() {
                round = self.unconfirmed();
            }
            round.first()?;
            let mut tasks = Vec::new();
            for task in round {
                let Some(run) = self.stored.remove(&task.schedule.to_string()) else {
                    tasks.push(task);
                    continue;
                };
                self.reused += 1;
                let tried = Tried { task, run: Some(run), failure: None, is_last: false };
                self.results.insert(tried.task.index, tried);
            }
            if !tasks.is_empty() {
                return Some(tasks);
            }
        }
    }

    fn issue(&mut self, schedule: Schedule, is_minimal: bool) -> Option<Task> {
        let index = self.issued.len();
        self.issued.insert(schedule.to_string()).then_some(Task { index, schedule, is_minimal })
    }

    fn choose(&mut self) -> Vec<Task> {
        let (done, limit) = (self.issued.len(), self.limit());
        let mut round = Vec::new();
        while round.len() < done.max(ROUND).min(limit.saturating_sub(done)) {
            let has_single = self.planned.front().is_some_and(|it| it.0.len() == 1);
            let number = done + round.len() + 1;
            let interval = FOLLOW_UP_INTERVAL * if number <= OPENING { 2 } else { 1 };
            let is_turn = !has_single || number % interval == 0;
            let is_follow_up = is_turn && !self.follow_ups.is_empty();
            let queue = if is_follow_up { &mut self.follow_ups } else { &mut self.planned };
            let Some(schedule) = queue.pop_front() else { break };
            round.extend(self.issue(schedule, is_follow_up));
        }
        round
    }

    /// Returns the schedules of the accepted findings that the search has not met, to see whether they still occur.
    fn unconfirmed(&mut self) -> Vec<Task> {
        let plan = self.plan;
        let has_occurred = |entry: &Accepted| self.found.iter().any(|(_, it)| entry.accepts(it));
        let open = plan.accepted.entries.iter().filter(|it| it.test.is_some() && !has_occurred(it));
        let schedules = open.filter_map(Accepted::schedule);
        let is_wanted = |it: &Schedule| {
            plan.budget > 0 && plan.has_first && it.0.iter().all(|it| plan.injects(it.fault))
        };
        let schedules: Vec<_> = schedules.filter(is_wanted).collect();
        schedules.into_iter().filter_map(|schedule| self.issue(schedule, true)).collect()
    }

    /// Adds the result of a task.
    pub fn add(&mut self, tried: Tried) {
        if let (Some(cache), Some(run), None) = (&self.plan.cache, &tried.run, &tried.failure) {
            let added = cache.add(&tried.task.schedule.to_string(), run);
            self.error = self.error.take().or(added.err());
        }
        self.executed += 1;
        self.results.insert(tried.task.index, tried);
        self.read_results(false);
    }

    /// Reads the results in the order of their tasks. With `is_over`, no earlier one can arrive any more.
    fn read_results(&mut self, is_over: bool) {
        while !self.has_stopped
            && let Some(first) =
                self.results.first_entry().filter(|it| is_over || *it.key() == self.next)
        {
            let Tried { task, run, failure, is_last } = first.remove();
            self.next = task.index + 1;
            let Some(mut run) = run else {
                self.unjudged.push(task.schedule);
                continue;
            };
            self.finished.insert(task.schedule.to_string());
            for (class, name, offers) in std::mem::take(&mut run.new_requests) {
                let names = self.seen.entry(class).or_default();
                let is_adaptive = self.plan.budget > ROUND && failure.is_none();
                if is_adaptive && names.len() < NAMES_MAX && names.insert(name) {
                    self.follow_up(&task.schedule, offers.0);
                }
            }
            self.coverage.add(run);
            if let Some(failure) = failure {
                self.coverage.failed += 1;
                self.group(Failure(failure));
            }
            self.has_stopped = is_last;
        }
        if self.has_stopped {
            self.results.clear();
        }
    }

    fn follow_up(&mut self, parent: &Schedule, mut offers: Vec<Injection>) {
        offers.retain(|it| self.plan.injects(it.fault));
        offers.sort_by_key(|it| order::rank_at_new_request(it.fault));
        let with_parent = |second| Schedule(parent.0.iter().cloned().chain([second]).collect());
        self.follow_ups.extend(offers.into_iter().take(FAULTS_MAX).map(with_parent));
    }

    fn group(&mut self, mut failure: Failure) {
        let entry = self.plan.accepted.find(&failure);
        let is_same = |(index, other): &&mut (Option<usize>, Failure)| {
            *index == entry
                && other.differences() == failure.differences()
                && other.has_cause_of(&failure)
        };
        let Some((_, first)) = self.found.iter_mut().find(is_same) else {
            let is_known =
                self.found.iter().any(|(entry, it)| entry.is_none() && it.has_cause_of(&failure));
            self.causes.extend((entry.is_none() && !is_known).then_some(self.found.len()));
            return self.found.push((entry, failure));
        };
        if failure.0.schedule.0.len() < first.0.schedule.0.len() {
            failure.0.similar = std::mem::take(&mut first.0.similar);
            std::mem::swap(first, &mut failure);
        }
        let schedule = failure.0.schedule;
        if first.0.schedule != schedule && !first.0.similar.contains(&schedule) {
            first.0.similar.push(schedule);
        }
    }

    /// Executes all rounds on `jobs` threads. `progress` is called after each run.
    pub fn run(&mut self, jobs: usize, progress: impl FnMut(&Self)) {
        self.run_with(jobs, 0, progress);
    }

    /// As [`Rounds::run`], but [with forks](Plan::with_forks).
    pub fn run_with_forks(&mut self, jobs: usize, progress: impl FnMut(&Self)) {
        self.run_with(jobs, jobs, progress);
    }

    fn run_with(&mut self, jobs: usize, servers: usize, mut progress: impl FnMut(&Self)) {
        while let Some(tasks) = self.next_round() {
            let try_task = self.plan.with_forks(if tasks.len() > servers { servers } else { 0 });
            let (plan, first, last) = (self.plan, tasks[0].index, AtomicUsize::new(usize::MAX));
            let one = |task: Task| {
                let time_left = plan.time_left();
                let is_late = time_left.is_some_and(|it| it.is_zero());
                if task.index > last.load(Ordering::Relaxed) || (is_late && task.index > first) {
                    return None;
                }
                let tried = try_task(task, time_left);
                last.fetch_min(
                    if tried.is_last { tried.task.index } else { usize::MAX },
                    Ordering::Relaxed,
                );
                Some(tried)
            };
            harness_env::run_parallel(jobs, tasks, one, |tried| {
                tried.into_iter().for_each(|tried| self.add(tried));
                progress(self);
            });
        }
    }

    /// Returns whether the runs so far would have shown an accepted finding.
    fn has_tested(&self, entry: &Accepted) -> bool {
        let summary = &self.coverage.summary;
        match entry.schedule() {
            Some(schedule) => self.finished.contains(&schedule.to_string()),
            None if entry.names_change() || !self.coverage.changes.is_empty() => false,
            None => summary.single >= summary.possible && !self.plan.settings.has_chosen_faults,
        }
    }

    /// Ends the search. Each new finding runs again, on `jobs` threads.
    pub fn finish(mut self, jobs: usize) -> Findings {
        self.read_results(true);
        if self.found.is_empty()
            && let Some(why) = self.error
        {
            return Failure::of_host(why).into();
        }
        let (plan, (done, all, _)) = (self.plan, self.progress());
        if let Some(first) = self.unjudged.first().filter(|_| done == 0 && self.found.is_empty()) {
            let why =
                "time ran out before the first verdict, so no fault was tested; allow more time";
            return Failure::of_host(format!("{why}, or replay `{first}`")).into();
        }
        if plan.is_reused {
            let (passed, limit) =
                (counted(self.reused, "passed schedule"), cache::limit(plan.settings));
            self.notes.push(format!("reused the cached baseline and {passed}{limit}"));
        }
        if !self.has_stopped && self.error.is_none() && done < all {
            self.notes.push(format!("time ran out after {}", counted(done, "schedule")));
        }
        self.notes.extend(self.unjudged.iter().map(|it| {
            format!(
                "`{it}` is not counted because its verdict needs more runs; replay it to get one"
            )
        }));
        let failures = std::mem::take(&mut self.found).into_iter().map(|(_, failure)| failure);
        let is_tested = |entry: &Accepted| self.has_tested(entry);
        let Findings { new, accepted, gone, notes, .. } =
            plan.accepted.review(failures, is_tested, &plan.good, plan.settings.accepts);
        self.notes.extend(notes);
        let mut confirmed = BTreeMap::new();
        let confirm = |(index, failure)| (index, plan.confirm(failure));
        harness_env::run_parallel(
            jobs,
            new.into_iter().enumerate(),
            confirm,
            |(index, failure)| {
                confirmed.insert(index, failure);
            },
        );
        let mut new: Vec<_> = confirmed.into_values().collect();
        new.extend(self.error.map(Failure::of_host));
        new.sort_by_key(|it| (it.is_test_error(), it.0.violation.basis));
        if new.is_empty() {
            new.extend(plan.find_no_effect(&self.coverage, done + FIRST_RUN - 1));
        }
        new.iter_mut().for_each(|failure| plan.sign(failure));
        Findings {
            new,
            accepted,
            gone,
            warnings: plan.doubts.clone(),
            notes: self.notes,
            state: plan.good.state.clone(),
            has_stopped: self.has_stopped,
            coverage: Some(self.coverage),
            ..Findings::default()
        }
    }
}
