//! Searches for schedules of faults that break a program.
//!
//! The run without faults gives the end state that every other run has to reach, and the moments at
//! which a fault can be injected. Then every fault is injected at every moment where it fits, one in each
//! run, and after that random pairs. A failing pair needs both faults, because each alone has passed.
//! If the budget is too small for every fault, those that are injected are spread over the whole run.

mod builder;
mod failure;
pub(crate) mod gateway;
mod history;
mod injection;
mod injector;
mod protocol;
mod replicas;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use harness_env::Rng;
use harness_sim::{Digest, Event};

use crate::ClusterConfig;

pub use builder::{Outcome, Test};
pub(crate) use builder::{program_result, test};
pub use failure::Failure;
pub(crate) use history::{Entry, History, Kind, Request, Sender};
pub use injection::{Fault, Injection, Schedule};
pub(crate) use injector::{GATEWAY, Injector, SECOND_CONTROL_PLANE};
pub(crate) use protocol::{Body, Described, Protocol, full};
pub(crate) use replicas::Replicas;

/// A kind of test. It executes the runs of a search.
pub trait Subject: Sync {
    /// The end state of a run without faults, with which the other runs compare theirs.
    type State: Send + Sync;

    /// Executes a run. Its end state has to equal `expected`.
    fn run(
        &self,
        settings: &Settings,
        schedule: &Schedule,
        expected: Option<Arc<Self::State>>,
    ) -> (RunResult, Self::State);

    /// Returns whether a fault is possible.
    fn allows(&self, fault: Fault) -> bool;

    /// Removes random values from the end state of a run without faults. `other` is that of a run with another
    /// seed. Returns the places of the values.
    fn remove_random_values(state: &mut Self::State, other: &Self::State) -> Vec<String>;
}

/// The settings of every kind of test.
#[derive(Clone)]
pub struct Settings {
    /// The seed of the random numbers.
    pub seed: u64,
    /// The kinds of faults to inject.
    pub faults: Vec<Fault>,
    /// The time without changes after which a run counts as settled.
    pub quiet_time: Duration,
    /// The time that the program has to reach the end state.
    pub timeout: Duration,
    /// The cluster, without the machines of the test.
    pub cluster: ClusterConfig,
}

/// The result of a run.
pub struct RunResult {
    pub(crate) history: Vec<Entry>,
    /// The names of the machines of the tested processes.
    pub(crate) machines: Vec<String>,
    /// The reason why the run fails.
    pub(crate) violation: Option<Violation>,
    /// Ends of the program's processes that no fault caused, and panics of its tasks.
    pub(crate) exits: Vec<(Duration, String)>,
    /// The faults whose moment did not occur.
    pub(crate) missed: Vec<Injection>,
    pub(crate) digest: Digest,
    pub(crate) simulated: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Violation {
    pub title: String,
    pub details: Vec<String>,
}

impl Violation {
    pub fn new(title: impl Into<String>, details: Vec<String>) -> Self {
        Violation { title: title.into(), details }
    }
}

/// Returns the panics of tasks that a run recorded.
pub(crate) fn panics(events: &[Event]) -> impl Iterator<Item = (Duration, String)> {
    let panics = events.iter().filter(|event| event.kind == "task.panicked");
    panics.map(|event| (event.at, event.message.clone()))
}

/// The result of a search that found no violation.
#[derive(Clone, Debug)]
pub struct Summary {
    /// The number of runs with one fault.
    pub single: usize,
    /// The number of runs with one fault that are possible. If it is larger than `single`, the number of
    /// schedules was too small for all of them.
    pub possible: usize,
    /// The number of runs with two faults.
    pub pairs: usize,
    /// The number of moments of the run without faults.
    pub moments: usize,
    /// The number of runs in which a fault was not injected, because its moment did not occur.
    pub missed: usize,
    /// The requests of all runs, by verb and object, and whether any run injected a fault at them. Faults
    /// reach only requests that the run without faults has too.
    pub requests: BTreeMap<String, bool>,
    /// The first request that the apiserver rejected in the run without faults, with the status of the
    /// answer. 404 and 409 do not count.
    pub rejected: Option<String>,
    /// Values that are not compared, because they are random: they differ between runs with different seeds.
    pub random: Vec<String>,
    /// The simulated time of all runs.
    pub simulated: Duration,
    /// The digest of the run without faults. It depends only on the programs and the seed.
    pub digest: Digest,
}

impl Summary {
    fn add_requests(&mut self, history: &[Entry]) {
        for entry in history.iter().filter(|entry| entry.kind != Kind::Event) {
            let request = format!("{} {}", entry.moment.verb, entry.moment.object);
            *self.requests.entry(request).or_default() |= entry.fault.is_some();
        }
    }
}

/// A failing run.
pub(crate) struct FailedRun {
    pub schedule: Schedule,
    pub outcome: RunResult,
    /// The number of runs up to this one, including those without faults.
    pub runs: usize,
}

impl FailedRun {
    fn without_faults(outcome: RunResult, runs: usize) -> Box<Self> {
        Box::new(FailedRun { schedule: Schedule::default(), outcome, runs })
    }
}

/// The runs without faults.
struct Reference<S> {
    outcome: RunResult,
    state: Arc<S>,
    random: Vec<String>,
}

impl<S> Reference<S> {
    fn new<C: Subject<State = S>>(case: &C, settings: &Settings) -> Result<Self, Box<FailedRun>> {
        let quiet = Schedule::default();
        let (outcome, mut state) = case.run(settings, &quiet, None);
        if outcome.violation.is_some() {
            return Err(FailedRun::without_faults(outcome, 1));
        }
        let other = Settings { seed: settings.seed.wrapping_add(1), ..settings.clone() };
        let random = match case.run(&other, &quiet, None) {
            (RunResult { violation: None, .. }, other) => {
                C::remove_random_values(&mut state, &other)
            }
            _ => Vec::new(),
        };
        Ok(Reference { outcome, state: Arc::new(state), random })
    }
}

/// Runs the program with these faults.
fn run_schedule<C: Subject>(
    case: &C,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<RunResult, Box<FailedRun>> {
    let reference = Reference::new(case, settings)?;
    if schedule.0.is_empty() {
        return Ok(reference.outcome);
    }
    let (outcome, _) = case.run(settings, schedule, Some(reference.state));
    if outcome.violation.is_none() {
        return Ok(outcome);
    }
    Err(Box::new(FailedRun { schedule: schedule.clone(), outcome, runs: 2 }))
}

/// Runs the program without faults, then with the faults of up to `budget` schedules.
fn search<C: Subject>(
    case: &C,
    settings: &Settings,
    budget: usize,
    jobs: usize,
) -> Result<Summary, Box<FailedRun>> {
    let Reference { outcome: quiet, state: expected, random } = Reference::new(case, settings)?;
    let (mut again, _) = case.run(settings, &Schedule::default(), None);
    if again.digest != quiet.digest {
        again.violation = Some(non_deterministic(&quiet, &again));
        return Err(FailedRun::without_faults(again, 2));
    }
    let is_enabled = |fault: &Fault| settings.faults.contains(fault) && case.allows(*fault);
    let all = single_faults(&quiet.history, is_enabled);
    let mut rng = Rng::from_key(settings.seed);
    let single = sample(&all, budget, &mut rng);
    let pairs = pairs(&all, &mut rng, budget - single.len());
    let mut summary = Summary {
        single: single.len(),
        possible: all.len(),
        pairs: pairs.len(),
        moments: quiet.history.len(),
        missed: 0,
        requests: BTreeMap::new(),
        random,
        rejected: quiet.history.iter().find_map(rejection),
        simulated: quiet.simulated,
        digest: quiet.digest,
    };
    summary.add_requests(&quiet.history);
    let mut schedules: Vec<_> =
        single.into_iter().map(|injection| Schedule(vec![injection])).collect();
    schedules.extend(pairs);
    let run = |number: usize| case.run(settings, &schedules[number], Some(expected.clone())).0;
    match first_failure(&schedules, run, jobs, &mut summary) {
        Some(failure) => Err(Box::new(failure)),
        None => Ok(summary),
    }
}

/// Describes a request that the apiserver rejected although no other client caused it.
fn rejection(entry: &Entry) -> Option<String> {
    let Kind::Request(request) = &entry.kind else { return None };
    let status = request.status.filter(|status| *status >= 400 && ![404, 409].contains(status))?;
    Some(format!("{} → {status}", entry.moment))
}

/// Describes the difference between two runs without faults.
fn non_deterministic(one: &RunResult, two: &RunResult) -> Violation {
    let step = |entry: &Entry| format!("{} at {:?}", entry.moment, entry.at);
    let mut steps = one.history.iter().map(step).zip(two.history.iter().map(step));
    let details = match steps.find(|(one, two)| one != two) {
        Some((one, two)) => vec![format!("first difference: {one}, then {two}")],
        None => vec!["the requests are equal, but not their content".to_owned()],
    };
    let title = "the program is not deterministic: two runs without faults differ. It may use threads, \
                 addresses as keys, or a random generator that is seeded once for the process";
    Violation::new(title, details)
}

/// Returns the failing run with the lowest number, which does not depend on `jobs`.
fn first_failure(
    schedules: &[Schedule],
    run: impl Fn(usize) -> RunResult + Sync,
    jobs: usize,
    summary: &mut Summary,
) -> Option<FailedRun> {
    let lowest = AtomicUsize::new(usize::MAX);
    let mut found: Option<FailedRun> = None;
    let one = |number: usize| {
        if number > lowest.load(Ordering::Relaxed) {
            return None;
        }
        let outcome = run(number);
        if outcome.violation.is_some() {
            lowest.fetch_min(number, Ordering::Relaxed);
        }
        Some((number, outcome))
    };
    harness_env::run_parallel(jobs, 0..schedules.len(), one, |done| {
        let Some((number, outcome)) = done else { return };
        summary.simulated += outcome.simulated;
        summary.missed += usize::from(!outcome.missed.is_empty());
        summary.add_requests(&outcome.history);
        let runs = number + 3;
        if outcome.violation.is_some() && found.as_ref().is_none_or(|found| runs < found.runs) {
            found = Some(FailedRun { schedule: schedules[number].clone(), outcome, runs });
        }
    });
    found
}

/// Returns every enabled fault at every moment where it fits, in the order of the moments.
fn single_faults(history: &[Entry], is_enabled: impl Fn(&Fault) -> bool) -> Vec<Injection> {
    let injections = history.iter().flat_map(|entry| {
        let faults = entry.faults().into_iter().filter(&is_enabled);
        faults.map(|fault| Injection { fault, moment: entry.moment.clone() })
    });
    injections.collect()
}

/// Returns up to `count` elements in their order: one from each of `count` parts of equal length.
fn sample(all: &[Injection], count: usize, rng: &mut Rng) -> Vec<Injection> {
    let count = count.min(all.len());
    let bound = |part: usize| part * all.len() / count;
    let parts = (0..count).map(|part| (bound(part), bound(part + 1)));
    parts.map(|(from, to)| all[from + rng.below((to - from) as u64) as usize].clone()).collect()
}

/// Draws up to `count` different pairs of faults at different moments.
fn pairs(all: &[Injection], rng: &mut Rng, count: usize) -> Vec<Schedule> {
    let at_same_moment = all.chunk_by(|a, b| a.moment == b.moment).map(<[_]>::len);
    let choose = |count: usize| count * count.saturating_sub(1) / 2;
    let possible = choose(all.len()) - at_same_moment.map(choose).sum::<usize>();
    let mut drawn = BTreeSet::new();
    let mut pairs = Vec::new();
    while pairs.len() < count.min(possible) {
        let pair = [0, 1].map(|_| rng.below(all.len() as u64) as usize);
        let (first, second) = (pair[0].min(pair[1]), pair[0].max(pair[1]));
        if all[first].moment != all[second].moment && drawn.insert((first, second)) {
            pairs.push(Schedule(vec![all[first].clone(), all[second].clone()]));
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::injection::Moment;
    use super::*;

    fn injections(moments: usize) -> Vec<Injection> {
        let at = |number| Moment { verb: "PUT".into(), object: "pods/d/p".into(), number };
        let faults = [Fault::Kill, Fault::LostAnswer];
        let all = (1..=moments)
            .flat_map(|number| faults.map(|fault| Injection { fault, moment: at(number) }));
        all.collect()
    }

    #[test]
    fn sample_is_spread_over_the_run_and_has_every_fault_if_possible() {
        let all = injections(50);
        let mut rng = Rng::from_key(1);
        assert_eq!(sample(&all, 200, &mut rng), all);
        assert!(sample(&all, 0, &mut rng).is_empty());
        let sample = sample(&all, 10, &mut rng);
        let parts: Vec<_> = sample.iter().map(|it| (it.moment.number - 1) / 5).collect();
        assert_eq!(parts, Vec::from_iter(0..10));
        assert!(Fault::ALL[..2].iter().all(|fault| sample.iter().any(|it| it.fault == *fault)));
    }

    #[test]
    fn pairs_are_different_and_have_different_moments() {
        let all = injections(3);
        let pairs = pairs(&all, &mut Rng::from_key(1), 100);
        // 6 faults have 15 pairs, 3 of them at the same moment.
        assert_eq!(pairs.len(), 12);
        assert!(pairs.iter().all(|pair| pair.0[0].moment != pair.0[1].moment));
    }
}
