//! The part of a search that is outside a run: it plans schedules, executes them and reports.
//!
//! | module | content |
//! |---|---|
//! | `plan` | turns recorded points into schedules, most promising first |
//! | `stages`, `shrink` | the search itself, and the schedule that it reports |
//! | `summary`, `progress`, `replay` | what it prints |
//! | `trial`, `isolation` | execute runs, each in its own process where possible |

mod isolation;
mod plan;
mod progress;
mod replay;
mod shrink;
mod stages;
pub(super) mod summary;
mod trial;

use std::num::NonZero;
use std::panic::Location;
use std::time::Duration;

use harness_sim::chance;

use self::replay::{Replay, parse};
use self::stages::{Outcome, Task};
use self::summary::Search;
use self::trial::Trial;
use crate::report::{print_uncaptured, print_warnings};
use crate::search::shared::durations::Durations;
use crate::search::shared::schedule::Schedule;
use crate::search::shared::trace::Detail;
use crate::seeds::{number_from_env, or_panic, test_name};
use crate::{Builder, Failure, Result, Sim};

/// # Fault search
impl Builder {
    /// Searches for the faults that make `test` fail. Its [`Sim::chaos`] calls say what may fail and
    /// when, and the search decides where.
    ///
    /// After a baseline without those faults, it tries one fault at each distinct point where a target
    /// sends, receives, changes a file or syncs, then two and three faults, the repeated points, and
    /// random schedules with other seeds.
    /// Some runs also split socket reads, and make tasks yield at tokio's locks.
    ///
    /// Each run gets its own process, so statics do not leak between runs. For that, the test binary is
    /// started again for this test: **the code before `search` runs twice**, and changes to captured
    /// state are discarded, as are return values. If that code may be random, the baseline also runs
    /// once in the test's own process, for comparison. Where a second process is impossible or
    /// differs, the search says so and uses threads.
    ///
    /// # Panics
    /// If a run [fails](Failure), or no fault could be injected. The message has the minimal schedule,
    /// and ends with the command that replays it.
    #[track_caller]
    pub fn search<T: Send>(&self, test: impl AsyncFn(Sim) -> Result<T> + Sync) -> Search {
        or_panic(self.try_search(test))
    }

    /// Like [`search`](Self::search), for a test that expects a failure.
    ///
    /// # Errors
    /// The first failure, with its minimal [schedule](Failure::schedule). It does not depend on the
    /// number of cores.
    #[track_caller]
    pub fn try_search<T: Send>(
        &self,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Result<Search, Failure> {
        let replay = Replay::new();
        let budget = number_from_env("ANATOMY_SCHEDULES").map_or(self.budget, NonZero::get);
        let run = |schedule: &Schedule, detail| {
            let builder =
                Builder { schedule: Some(schedule.clone()), detail, budget, ..self.clone() };
            let seed = schedule.seed.unwrap_or(self.seed);
            Trial::new(builder.execute_traced(seed, replay.command(schedule), &test))
        };
        self.search_with(&run, &replay, budget)
    }

    /// Sets the number of runs in a [search](Self::search), not counting those that shrink a failure.
    /// The default is 500, and `ANATOMY_SCHEDULES` overrides it.
    ///
    /// # Panics
    /// If the number is 0.
    #[track_caller]
    pub fn budget(self, runs: usize) -> Self {
        assert!(runs > 0, "a search needs at least one run");
        Builder { budget: runs, ..self }
    }

    /// Makes a [search](Self::search) continue after a failure. It then reports each distinct failure
    /// once, with its own minimal schedule; see [`Failure::others`].
    ///
    /// Failures are the same if their messages differ only in values, such as numbers, IDs and lists.
    pub fn keep_going(self) -> Self {
        Builder { keeps_going: true, ..self }
    }

    /// Makes a [search](Self::search) start no further run after this much real time, except for
    /// three that confirm a failure. Its summary or report then says so. By default, there is no limit.
    ///
    /// With a limit, the machine's speed decides which runs are tried.
    pub fn real_time_limit(self, limit: Duration) -> Self {
        Builder { real_time_limit: Some(limit), ..self }
    }

    /// Pins a [`Schedule`] that a search has reported, as a regression test. [`Sim::chaos`] then
    /// injects exactly these faults, and `search` executes only this one run.
    ///
    /// The test fails if one of the faults no longer occurs, or has no effect.
    ///
    /// # Panics
    /// If the text is not a schedule.
    #[track_caller]
    pub fn schedule(self, schedule: &str) -> Self {
        Builder { schedule: Some(parse(schedule)), ..self }
    }

    /// Not generic, so that each test does not compile the search again.
    #[track_caller]
    fn search_with(
        &self,
        run: &trial::Run<'_>,
        replay: &Replay,
        budget: usize,
    ) -> Result<Search, Failure> {
        let seed = Some(self.first_seed()).filter(|seed| *seed != self.seed);
        let task = Task {
            pinned: replay
                .requested()
                .or(self.schedule.clone().map(|pinned| Schedule { seed, ..pinned })),
            baseline: Schedule { seed, stops_at_awaits: true, ..Schedule::default() },
            seed: self.first_seed(),
            budget,
            durations: Durations::of(self),
            keeps_going: self.keeps_going,
            real_time_limit: self.real_time_limit,
        };
        let identity = format!("{} {self:?}", Location::caller());
        let depends_on_chance = chance::has_read();
        let Outcome { summary, findings, warnings, output, .. } = chance::ignore(|| {
            isolation::search(&task, run, identity, depends_on_chance, || self.warm_up())
        });
        print_warnings(&warnings);
        eprint!("{output}");
        let mut failures =
            findings.into_iter().map(|finding| finding.into_failure(self.seed, replay));
        let Some(mut failure) = failures.next() else {
            if task.pinned.is_none() {
                let name = test_name().unwrap_or("search".to_owned());
                print_uncaptured(&format!("{name}: {summary}"));
            }
            return Ok(summary);
        };
        failure.others = failures.collect();
        if self.keeps_going && summary.singles.tried > 0 {
            let count = failure.others.len() + 1;
            let last =
                failure.others.last_mut().map_or(&mut failure.details, |last| &mut last.details);
            *last += &format!(
                "\n\ndistinct failures in {} runs: {count}{}",
                summary.runs,
                summary.describe_coverage()
            );
        }
        Err(failure)
    }

    /// Initialises the simulated servers' statics, so that each forked run need not.
    fn warm_up(&self) {
        #[cfg(feature = "programs")]
        crate::programs::warm_up();
        let builder = Builder { detail: Detail::RESULT, ..self.clone() };
        builder.execute_traced(self.seed, String::new(), &async |_| Ok(()));
    }
}
