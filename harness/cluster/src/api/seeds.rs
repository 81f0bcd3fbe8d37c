//! Runs a test with one seed or many, and builds the command that replays a seed.

use harness_sim::chance;

use super::builder::Builder;
use super::sim::Sim;
use crate::model::error::Result;
use crate::model::outcome::{Failure, Run, not_deterministic};
use crate::runner::settings::{first_seed, number_from_env, test_command};
use crate::runner::threads::run_until_failure;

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
    pub fn try_run<T: Send>(
        &self,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Result<Run<T>, Failure> {
        let seed = first_seed(&self.config);
        let mut run = self.execute(seed, replay_command()(seed), &test)?;
        run.transcript.prints_on_panic = true;
        Ok(run)
    }

    /// Runs `test` with each seed, in parallel, and returns the runs in order. The first seed runs
    /// twice, to check that the test is deterministic.
    ///
    /// `ANATOMY_SEED` replaces the seeds with a single one, and `ANATOMY_JOBS` limits the threads.
    ///
    /// # Panics
    /// If a run [fails](Failure), or there are no seeds.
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
        let (mut seeds, only) = (seeds.into_iter(), number_from_env("ANATOMY_SEED"));
        let first = only.or(seeds.next()).expect("a sweep needs at least one seed");
        let replay = replay_command();
        let execute = |seed| self.execute(seed, replay(seed), &test);
        let seeds = [first].into_iter().chain(seeds.take_while(|_| only.is_none()));
        let results = chance::ignore(|| run_until_failure(seeds, execute, Result::is_err));
        let runs: Vec<_> = results.into_iter().collect::<Result<_, _>>()?;
        let difference = match execute(first) {
            Ok(again) if again.to_string() != runs[0].to_string() => "different notes".to_owned(),
            Ok(again) if again.digest != runs[0].digest => "different network traffic".to_owned(),
            Ok(_) => return Ok(runs),
            Err(failure) => format!("a failure ({})", failure.message),
        };
        let message = not_deterministic(&difference, true);
        Err(Failure::new(first, message, &runs[0].transcript))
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
