//! Runs a test with one seed or many, and builds the command that replays a seed.

use futures_util::FutureExt;
use harness_sim::chance;

use super::builder::Builder;
use super::execution::Test;
use super::sim::Sim;
use crate::model::config::{Config, Detail};
use crate::model::error::Result;
use crate::model::observed::{Tally, never_met};
use crate::model::outcome::{Failure, Run, different_notes, inconclusive, not_deterministic};
use crate::model::schedule::Schedule;
use crate::runner::settings::{first_seed, number_from_env, test_command};
use crate::runner::terminal::print_unmet;
use crate::runner::threads::run_until_failure;
use crate::search::driver::replay::{pin_line, requested_schedule};

/// Only this many runs of a sweep can be [compared](Run::diff), because their steps take much memory.
const SEEDS_WITH_STEPS: usize = 100;
const NOTHING_INJECTED: &str = "no fault of `chaos` had an effect in any seed. Call it before the target does its \
                                work, allow kinds that can affect the target, or use more seeds or `search`";

impl Builder {
    /// Starts the cluster, and runs `test` once it is ready. The run ends when `test` returns.
    ///
    /// # Panics
    /// If the run [fails](Failure). The message ends with the command that replays it.
    #[track_caller]
    pub fn run<T: Send>(&self, test: impl AsyncFn(Sim) -> Result<T> + Sync) -> Run<T> {
        or_panic(self.try_run(test))
    }

    /// Like [`run`](Self::run), for a test that expects a failure.
    ///
    /// # Errors
    /// The run failed.
    #[track_caller]
    pub fn try_run<T: Send>(
        &self,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Result<Run<T>, Failure> {
        self.run_once(&|| test(Sim).boxed_local())
    }

    #[track_caller]
    fn run_once<T: Send>(&self, test: Test<'_, T>) -> Result<Run<T>, Failure> {
        let mut builder = self.clone();
        let requested = requested_schedule();
        let seed = requested.as_ref().and_then(|it| it.seed).unwrap_or(first_seed(&self.config));
        builder.config.schedule = requested.or(builder.config.schedule);
        builder.config.detail = Detail::STEPS;
        let run = builder.execute(seed, replay_command()(seed), test);
        let mut run = run.map_err(|failure| builder.add_schedule(failure, test))?;
        let tally = Tally::from_iter([&run.transcript.observed]);
        let schedule = builder.config.schedule.clone().unwrap_or_default();
        if let Some(message) = tally.no_success_in(&schedule) {
            return Err(Failure::new(seed, message, &run.transcript));
        }
        print_unmet(&tally);
        run.transcript.prints_on_panic = true;
        Ok(run)
    }

    /// Runs `test` with each seed, in parallel, and returns the runs in order. The first seed runs
    /// twice, to check that the test is deterministic.
    ///
    /// `ANATOMY_SEED` replaces the seeds with a single one, and `ANATOMY_JOBS` limits the threads.
    ///
    /// # Panics
    /// If a run [fails](Failure), if [chaos](Sim::chaos) had no effect in any seed, if no seed met a
    /// [condition](Sim::sometimes), or if there are no seeds.
    #[track_caller]
    pub fn sweep<T: Send>(
        &self,
        seeds: impl IntoIterator<Item = u64, IntoIter: Send>,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Vec<Run<T>> {
        or_panic(self.try_sweep(seeds, test))
    }

    /// Like [`sweep`](Self::sweep), for a test that expects some seed to fail.
    ///
    /// # Errors
    /// The failure of the first failing seed, regardless of the number of threads.
    ///
    /// # Panics
    /// If there are no seeds.
    #[track_caller]
    pub fn try_sweep<T: Send>(
        &self,
        seeds: impl IntoIterator<Item = u64, IntoIter: Send>,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Result<Vec<Run<T>>, Failure> {
        self.run_seeds(&mut seeds.into_iter(), &|| test(Sim).boxed_local())
    }

    #[track_caller]
    fn run_seeds<T: Send>(
        &self,
        seeds: &mut (dyn Iterator<Item = u64> + Send),
        test: Test<'_, T>,
    ) -> Result<Vec<Run<T>>, Failure> {
        let only = number_from_env("ANATOMY_SEED");
        let first = only.or(seeds.next()).expect("a sweep needs at least one seed");
        let replay = replay_command();
        let execute = |(index, seed)| {
            let mut builder = self.clone();
            builder.config.detail.has_steps = index < SEEDS_WITH_STEPS;
            builder.execute(seed, replay(seed), test)
        };
        let seeds = [first].into_iter().chain(seeds.take_while(|_| only.is_none()));
        let results =
            chance::ignore(|| run_until_failure(seeds.enumerate(), execute, Result::is_err));
        let runs: Result<Vec<_>, _> = results.into_iter().collect();
        let runs = runs.map_err(|failure| self.add_schedule(failure, test))?;
        let mut effects = runs.iter().filter_map(|run| run.transcript.has_chaos_effect).peekable();
        let is_harmless = effects.peek().is_some() && !effects.any(|has_effect| has_effect);
        let tally = Tally::from_iter(runs.iter().map(|run| &run.transcript.observed));
        let gap =
            is_harmless.then(|| inconclusive(NOTHING_INJECTED)).or(tally.unmet().map(never_met));
        let excuses = tally.suite.too_many_excuses(self.config.wording).map(|it| inconclusive(&it));
        if let Some(message) = tally.no_success().or(excuses).or(gap.filter(|_| only.is_none())) {
            return Err(Failure::new(first, message, &runs[0].transcript));
        }
        print_unmet(&tally);
        let again = execute((0, first));
        let difference = match &again {
            Ok(again) if again.to_string() != runs[0].to_string() => {
                different_notes(&runs[0].to_string(), &again.to_string())
            }
            Ok(again) if again.digest != runs[0].digest => "different network traffic".to_owned(),
            Ok(_) => return Ok(runs),
            Err(failure) => format!("a failure ({})", failure.message),
        };
        let diff = again.map_or_else(|failure| runs[0].diff(&failure), |run| runs[0].diff(&run));
        let message = not_deterministic(&difference, Some(diff), true);
        Err(Failure::new(first, message, &runs[0].transcript))
    }

    /// Gives a failure under random chaos its schedule. One more run writes that down, and another one checks it.
    fn add_schedule<T: Send>(&self, mut failure: Failure, test: Test<'_, T>) -> Failure {
        if !failure.is_random {
            return failure;
        }
        let run = |schedule, detail| {
            let mut builder = self.clone();
            builder.config = Config { schedule, detail, ..builder.config };
            chance::ignore(|| builder.execute_traced(failure.seed, String::new(), test))
        };
        let faults = run(None, Detail::POINTS).trace.transcribed;
        let mut schedule = Schedule { faults, seed: Some(failure.seed), ..Schedule::default() };
        let check = run(Some(schedule.clone()), Detail::RESULT);
        let mut starts = check.trace.starts.iter();
        // A pin fails if one of its faults has no effect.
        schedule.faults.retain(|_| {
            starts.next().is_some_and(|it| it.as_ref().is_some_and(|it| it.has_effect))
        });
        let line = match check.result {
            Ok(_) => {
                "only the seed repeats this failure: a schedule of its faults passes".to_owned()
            }
            Err(_) => {
                format!("{}\n`shrink` finds the faults in it that matter", pin_line(&schedule))
            }
        };
        if check.result.is_err() {
            *failure.schedule = schedule;
        }
        let end = failure.details.rfind("replay with: ").expect("a report ends with its command");
        failure.details.insert_str(end, &(line + "\n"));
        failure
    }
}

#[track_caller]
pub(super) fn or_panic<T>(result: Result<T, Failure>) -> T {
    match result {
        Ok(value) => value,
        Err(failure) => panic!("{failure}"),
    }
}

fn replay_command() -> impl Fn(u64) -> String {
    let command = test_command();
    move |seed| format!("ANATOMY_SEED={seed} {command}")
}
