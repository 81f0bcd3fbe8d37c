//! Starts a search, and sets its limits.

use std::num::NonZero;
use std::panic::Location;
use std::time::Duration;

use futures_util::FutureExt;
use harness_sim::chance;

use super::builder::Builder;
use super::execution::Test;
use super::seeds::or_panic;
use super::sim::Sim;
use crate::model::config::{Config, Detail};
use crate::model::error::Result;
use crate::model::outcome::Failure;
use crate::runner::settings::number_from_env;
use crate::search::driver::isolation::Subject;
use crate::search::driver::replay::{Replay, parse};
use crate::search::driver::summary::Search;
use crate::search::driver::trial::Trial;
use crate::search::driver::{self, Job};
use crate::search::shared::origin::Order;

/// # Fault search
impl Builder {
    /// Searches for the faults that make `test` fail. Its [`Sim::chaos`] calls say what may fail and
    /// when, and the search decides where.
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// use anatomy_cluster::{Chaos, Etcd, sim};
    ///
    /// sim().etcd(Etcd::members(3)).search(async |sim| {
    ///     let patience = Duration::from_secs(120);
    ///     sim.chaos(["etcd-1", "etcd-2"], Chaos::ANY);
    ///     sim.eventually(patience, async || sim.etcd().put("order", "paid").await).await?;
    ///     sim.heal();
    ///     let order = sim.eventually(patience, async || sim.etcd().get("order").await).await?;
    ///     assert_eq!(order.as_deref(), Some("paid"));
    ///     Ok(())
    /// });
    /// ```
    ///
    /// After a baseline without those faults, it gives each distinct statement, request and file a crash, a lost reply
    /// and a held message. It follows up runs that reach new ones with further faults. Then come other kinds and
    /// durations, pairs and triples, the repeated calls, and random schedules with other seeds.
    /// Some runs also split socket reads, make tasks yield at tokio's locks, and [preempt](Self::preemption) simulated clients.
    /// If the test draws inputs, the
    /// faults are spread over many of them.
    ///
    /// Each run gets its own process, so statics do not leak between runs. For that, the test binary is
    /// started again for this test: **the code before `search` runs twice**, and changes to captured
    /// state are discarded, as are return values. If that code may be random, the baseline also runs
    /// once in the test's own process, for comparison. Where a second process is impossible or
    /// differs, the search says so and uses threads.
    ///
    /// # Panics
    /// If a run [fails](Failure), no fault could be injected, or no run met a [condition](Sim::sometimes). The
    /// message has the minimal schedule, and ends with the command that replays it.
    #[track_caller]
    pub fn search<T: Send>(&self, test: impl AsyncFn(Sim) -> Result<T> + Sync) -> Search {
        or_panic(self.search_with(Job::Search, true, &|| test(Sim).boxed_local()))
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
        self.search_with(Job::Search, false, &|| test(Sim).boxed_local())
    }

    /// Removes every fault from a failing schedule that its failure does not need, and shortens the others. Use it for
    /// the [schedule](Failure::schedule) of a failure under random chaos.
    ///
    /// # Panics
    /// If the text is not a schedule, or the test passes with it.
    #[track_caller]
    pub fn shrink<T: Send>(
        &self,
        schedule: &str,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Failure {
        let pinned = self.clone().schedule(schedule);
        let result = pinned.search_with(Job::Shrink, false, &|| test(Sim).boxed_local());
        result.expect_err("there is nothing to shrink, because the test passes with this schedule")
    }

    /// With `is_loud`, it prints a failure before it shrinks it.
    #[track_caller]
    fn search_with<T: Send>(
        &self,
        job: Job,
        is_loud: bool,
        test: Test<'_, T>,
    ) -> Result<Search, Failure> {
        let replay = Replay::new();
        let search = self.clone().with_requested_budget();
        let run = |order: &Order| search.run_order(order, replay.command(&order.schedule), test);
        // The driver is not generic, so that each test does not compile it again.
        let subject = Subject {
            run: &run,
            warm_up: &|| self.warm_up(),
            identity: format!("{} {self:?}", Location::caller()),
            depends_on_chance: chance::has_read(),
            replay: is_loud.then_some(&replay),
        };
        driver::search(&search.config, &subject, &replay, job)
    }

    /// Sets the number of runs in a [search](Self::search), not counting those that shrink a failure.
    /// The default is 500, and `ANATOMY_SCHEDULES` overrides it. With `ANATOMY_SHARD=2/8`, a search makes only the
    /// third of eight parts of these runs.
    ///
    /// # Panics
    /// If the number is 0.
    #[track_caller]
    pub fn budget(mut self, runs: usize) -> Self {
        assert!(runs > 0, "a search needs at least one run");
        self.config.budget = runs;
        self
    }

    /// Makes a [search](Self::search) continue after a failure. It then reports each distinct failure
    /// once, with its own minimal schedule; see [`Failure::others`].
    ///
    /// It prints each one as soon as it is shrunk. Failures are the same if they need the same kinds of faults, and
    /// their messages differ only in values, such as numbers, IDs and lists.
    pub fn keep_going(mut self) -> Self {
        self.config.keeps_going = true;
        self
    }

    /// Makes a [search](Self::search) end its runs after this much real time, except for
    /// three that confirm a failure. Its summary or report then says so. By default, there is no limit.
    ///
    /// With a limit, the machine's speed decides which runs are tried.
    pub fn real_time_limit(mut self, limit: Duration) -> Self {
        self.config.real_time_limit = Some(limit);
        self
    }

    /// Pins a [`Schedule`](crate::Schedule) that a search has reported, as a regression test. [`Sim::chaos`] then
    /// injects exactly these faults, and `search` executes only this one run.
    ///
    /// The test fails if one of the faults no longer occurs, or has no effect.
    ///
    /// # Panics
    /// If the text is not a schedule.
    #[track_caller]
    pub fn schedule(mut self, schedule: &str) -> Self {
        self.config.schedule = Some(parse(schedule));
        self
    }

    /// Searches for the command `anatomy search`, from the main thread of a process that has no other work.
    #[cfg(feature = "images")]
    #[doc(hidden)]
    pub fn search_for(
        mut self,
        front: &dyn driver::command::Front,
        (workspace, options): (&driver::command::Workspace, &driver::command::Options),
        test: impl AsyncFn(Sim) -> Result + Sync,
    ) -> driver::command::Searched {
        self.config.artifacts.clone_from(&options.artifacts);
        (self.config.wording, self.config.secrets) = (options.wording, options.secrets.clone());
        // The user has written no test that could have returned an error.
        let test = async || {
            let Err(error) = test(Sim).await else { return Ok(()) };
            crate::state::report::fail(error.reason());
            std::future::pending().await
        };
        let test = &|| test().boxed_local();
        let run =
            &|order: &Order| self.run_order(order, front.replay(&order.schedule.one_line()), test);
        let subject = Subject {
            run,
            warm_up: &|| self.warm_up(),
            identity: String::new(),
            depends_on_chance: false,
            replay: None,
        };
        driver::command::search(&self.config, &subject, (workspace, options), front)
    }

    #[track_caller]
    pub(super) fn with_requested_budget(mut self) -> Self {
        self.config.budget =
            number_from_env("ANATOMY_SCHEDULES").map_or(self.config.budget, NonZero::get);
        self
    }

    pub(super) fn run_order<T: Send>(
        &self,
        order: &Order,
        replay: String,
        test: Test<'_, T>,
    ) -> Trial {
        let Order { schedule, detail, guidance } = order.clone();
        let seed = schedule.seed.unwrap_or(self.config.seed);
        let mut builder = self.clone();
        builder.config = Config { schedule: Some(schedule), detail, guidance, ..builder.config };
        Trial::new(builder.execute_traced(seed, replay, test))
    }

    /// Initialises the simulated servers' statics, so that each forked run need not.
    pub(super) fn warm_up(&self) {
        #[cfg(feature = "programs")]
        harness_programs::warm_up();
        let mut builder = self.clone();
        builder.config.detail = Detail::RESULT;
        builder.execute_traced(self.config.seed, String::new(), &|| async { Ok(()) }.boxed_local());
    }
}
