//! Runs a test with one seed or many, and builds the command that replays a seed.

use std::collections::BTreeMap;
use std::env::{self, VarError};
use std::num::NonZero;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use harness_env::run_parallel;
use harness_sim::chance;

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
        let seed = self.first_seed();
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

    pub(crate) fn first_seed(&self) -> u64 {
        let pinned = self.schedule.as_ref().and_then(|schedule| schedule.seed);
        number_from_env("ANATOMY_SEED").or(pinned).unwrap_or(self.seed)
    }
}

/// Runs the items on threads. Returns their results in order, up to and including the first failure.
pub(crate) fn run_until_failure<I: Send, R: Send>(
    items: impl Iterator<Item = I> + Send,
    run: impl Fn(I) -> R + Sync,
    is_failure: impl Fn(&R) -> bool + Sync,
) -> Vec<R> {
    let has_failed = AtomicBool::new(false);
    let mut results = BTreeMap::new();
    run_parallel(
        jobs(),
        items.take_while(|_| !has_failed.load(Ordering::Relaxed)).enumerate(),
        |(index, item)| {
            let result = run(item);
            has_failed.fetch_or(is_failure(&result), Ordering::Relaxed);
            (index, result)
        },
        |(index, result)| _ = results.insert(index, result),
    );
    let count = results.values().position(&is_failure).map_or(usize::MAX, |index| index + 1);
    results.into_values().take(count).collect()
}

pub(crate) fn jobs() -> usize {
    number_from_env("ANATOMY_JOBS").or(thread::available_parallelism().ok()).map_or(1, NonZero::get)
}

pub(crate) fn not_deterministic(difference: &str, shares_memory: bool) -> String {
    let mut text = format!(
        "the test is not deterministic: a second run of this seed had {difference}. Look for:"
    );
    if shares_memory {
        text += "\n  - a static or a captured variable. Even an immutable lazy static, such as a `LazyLock<Regex>`, \
                 changes `HashMap` order in the run that initialises it; initialise it first, or use `search`\
                 \n  - a client that numbers its requests with a static, such as tokio-postgres; use `search`, \
                 which gives each run its own process";
    }
    text + "\n  - a file that outlives a run, or a path or process ID in a message\
            \n  - TLS through aws-lc, rustls's default provider, which ignores the seed; use ring instead"
}

#[track_caller]
pub(crate) fn or_panic<T>(result: Result<T, Failure>) -> T {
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

fn replay_command() -> impl Fn(u64) -> String {
    let command = test_command();
    move |seed| format!("ANATOMY_SEED={seed} {command}")
}

/// The test harness names each test's thread after the test.
pub(crate) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// Returns the command that runs the calling test.
pub(crate) fn test_command() -> String {
    let mut command = "cargo test".to_owned();
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {package}");
    }
    if let Some(test) = test_name() {
        command += &format!(" -- --exact {test}{}", ignored_flag());
    }
    command
}

/// Returns the flag without which a replay command would skip an `#[ignore]` test, if such tests are running.
pub fn ignored_flag() -> &'static str {
    let runs_ignored = env::args_os().any(|it| it == "--ignored" || it == "--include-ignored");
    if runs_ignored { " --include-ignored" } else { "" }
}
