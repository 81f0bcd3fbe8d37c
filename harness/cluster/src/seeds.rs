//! Runs a test with one seed or many, and builds the command that replays a seed.

use std::env::{self, VarError};
use std::num::NonZero;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use harness_env::run_parallel;

use crate::{Builder, Failure, Result, Run, Sim};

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
        let seed = number_from_env("ANATOMY_SEED").unwrap_or(self.seed);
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
        let has_failed = AtomicBool::new(false);
        let execute = |seed| {
            let result = self.execute(seed, replay(seed), &test);
            result.inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
        };
        let others = seeds.take_while(|_| only.is_none() && !has_failed.load(Ordering::Relaxed));
        let jobs = number_from_env("ANATOMY_JOBS").or(thread::available_parallelism().ok());
        let mut results = Vec::new();
        run_parallel(
            jobs.map_or(1, NonZero::get),
            [first].into_iter().chain(others).enumerate(),
            |(index, seed)| (index, execute(seed)),
            |result| results.push(result),
        );
        results.sort_unstable_by_key(|(index, _)| *index);
        let runs: Vec<_> =
            results.into_iter().map(|(_, result)| result).collect::<Result<_, _>>()?;
        let difference = match execute(first) {
            Ok(again) if again.to_string() != runs[0].to_string() => "different notes".to_owned(),
            Ok(again) if again.digest != runs[0].digest => "different network traffic".to_owned(),
            Ok(_) => return Ok(runs),
            Err(failure) => format!("a failure ({})", failure.message),
        };
        let message = format!(
            "the test is not deterministic: a second run of this seed had {difference}. \
             Look for state that outlives a run, such as a static, a file or a captured variable"
        );
        Err(Failure::new(first, message, &runs[0].transcript))
    }
}

#[track_caller]
fn or_panic<T>(result: Result<T, Failure>) -> T {
    match result {
        Ok(value) => value,
        Err(failure) => panic!("{failure}"),
    }
}

/// Reads a number from an environment variable. An empty variable counts as unset.
///
/// # Panics
/// If the value is invalid.
#[track_caller]
pub fn number_from_env<T: FromStr<Err = std::num::ParseIntError>>(name: &str) -> Option<T> {
    match env::var(name).as_deref().map(str::trim) {
        Ok("") | Err(VarError::NotPresent) => None,
        Ok(text) => match text.parse() {
            Ok(number) => Some(number),
            Err(error) => panic!("invalid {name}={text}: {error}"),
        },
        Err(error) => panic!("invalid {name}: {error}"),
    }
}

/// Must be called on the test's own thread, which has the test's name.
fn replay_command() -> impl Fn(u64) -> String {
    let mut command = "cargo test".to_owned();
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {package}");
    }
    if let Some(test) = thread::current().name().filter(|name| *name != "main") {
        command += &format!(" -- --exact {test}{}", ignored_flag());
    }
    move |seed| format!("ANATOMY_SEED={seed} {command}")
}

/// Returns the flag without which a replay command would skip an `#[ignore]` test, if such tests are running.
pub fn ignored_flag() -> &'static str {
    let runs_ignored = env::args_os().any(|it| it == "--ignored" || it == "--include-ignored");
    if runs_ignored { " --include-ignored" } else { "" }
}
