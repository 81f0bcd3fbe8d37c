//! Studies: the same test with each combination of the levels of some factors.

use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::panic::Location;
use std::sync::Arc;

use futures_util::{FutureExt, TryFutureExt};
use harness_sim::chance;
use serde::Serialize;

use super::builder::Builder;
use super::execution::Test;
use super::seeds::or_panic;
use super::sim::Sim;
use crate::model::config::Config;
use crate::model::error::Result;
use crate::model::naming::check_name;
use crate::model::outcome::{Failure, Run};
use crate::model::schedule::{Levels, Schedule};
use crate::search::driver::isolation::Subject;
use crate::search::driver::replay::{Replay, parse};
use crate::search::driver::study::{self, CutSets, Table, numbers};
use crate::search::driver::trial::{Run as Runner, Trial};
use crate::search::driver::{self, Job};
use crate::search::shared::origin::Order;
use crate::state::report::fail_as_inconclusive;

/// More would take days, and are probably a mistake.
const CELLS_MAX: usize = 10_000;

/// An experiment with a test and some factors. See [`Builder::study`].
#[derive(Clone, Debug)]
#[must_use = "call `sweep` or `cut_sets` to start the study"]
pub struct Study {
    builder: Builder,
    factors: Vec<(String, Vec<Level>)>,
}

#[derive(Clone)]
struct Level {
    name: String,
    apply: Arc<dyn Fn(Builder) -> Builder + Send + Sync>,
}

impl Debug for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// # Studies
impl Builder {
    /// Starts a study, which runs a test with each combination of some settings. A failure is a result there, so it
    /// neither stops the study nor panics.
    ///
    /// ```no_run
    /// use anatomy_cluster::{Chaos, Etcd, Result, Sim, sim};
    ///
    /// async fn writes(sim: Sim) -> Result {
    ///     sim.chaos("etcd", &[Chaos::PowerLoss]);
    ///     tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    ///     sim.etcd().put("key", "value").await
    /// }
    ///
    /// let study = sim().study().factor("members", [1, 3], |sim, n| sim.etcd(Etcd::members(*n)));
    /// println!("{}", study.sweep(0..100, writes));
    /// println!("{}", study.cut_sets(writes));
    /// ```
    pub fn study(self) -> Study {
        Study { builder: self, factors: Vec::new() }
    }
}

impl Study {
    /// Adds a factor. For each run, `apply` gets the builder and the level, in the order of the factors. The test can
    /// read the level with [`Sim::level`]. Results and schedules name a level by its `Debug` text, without
    /// quotes and with `,` for `;`.
    ///
    /// # Panics
    /// If the name is taken or would not be a valid host name, if there are no levels or two with the same text, or if
    /// there would be more than 10,000 combinations.
    #[track_caller]
    pub fn factor<L: Debug + Send + Sync + 'static>(
        mut self,
        name: &str,
        levels: impl IntoIterator<Item = L>,
        apply: impl Fn(Builder, &L) -> Builder + Send + Sync + 'static,
    ) -> Self {
        check_name(name);
        assert!(self.factors.iter().all(|it| it.0 != name), "two factors are called {name:?}");
        let (apply, mut all) = (Arc::new(apply), Vec::<Level>::new());
        let cells: usize = self.factors.iter().map(|it| it.1.len()).product();
        for level in levels {
            assert!(
                cells * all.len() < CELLS_MAX,
                "a study can have at most {CELLS_MAX} combinations"
            );
            // A schedule has to be able to quote it.
            let text = format!("{level:?}").replace("\\\"", "").replace('"', "").replace(';', ",");
            let text = Vec::from_iter(text.split_whitespace()).join(" ");
            assert!(
                all.iter().all(|it| it.name != text),
                "two levels of {name} are called {text:?}"
            );
            let (factor, level, apply) = (name.to_owned(), Arc::new(level), apply.clone());
            let apply = move |builder| {
                let mut builder: Builder = apply(builder, &level);
                builder.config.levels.insert(factor.clone(), level.clone());
                builder
            };
            all.push(Level { name: text, apply: Arc::new(apply) });
        }
        assert!(!all.is_empty(), "the factor {name} has no levels");
        self.factors.push((name.to_owned(), all));
        self
    }

    /// Adds a [factor](Self::factor) that only the test reads, such as a load.
    ///
    /// # Panics
    /// As `factor`.
    #[track_caller]
    pub fn parameter<L: Debug + Send + Sync + 'static>(
        self,
        name: &str,
        levels: impl IntoIterator<Item = L>,
    ) -> Self {
        self.factor(name, levels, |builder, _| builder)
    }

    /// Runs `test` with each combination of levels and each seed, and counts the failures. [Chaos](Sim::chaos) is random.
    ///
    /// The table also has the median and the range of each number that the passing runs return. That can be one number,
    /// a `bool`, a `Duration` in seconds, or a tuple, map or struct of these. `None` and numbers that are not finite
    /// are left out, and the table then says how many runs had a number.
    ///
    /// As in a [search](Builder::search), each run gets its own process, and the code before this call runs twice.
    ///
    /// # Panics
    /// If there are no seeds, or one is there twice. With `ANATOMY_SCHEDULE`, it makes only that run, and then panics with the report.
    #[track_caller]
    pub fn sweep<T: Serialize + Send>(
        &self,
        seeds: impl IntoIterator<Item = u64>,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Table {
        let seeds = Vec::from_iter(seeds);
        assert!(!seeds.is_empty(), "a sweep needs at least one seed");
        assert!(BTreeSet::from_iter(&seeds).len() == seeds.len(), "a sweep has a seed twice");
        let convert = |value| {
            let problem =
                |error| fail_as_inconclusive(&format!("the test's value is no JSON: {error}"));
            serde_json::to_value(value).map_err(problem).unwrap_or_default()
        };
        let test = || test(Sim).map_ok(convert);
        self.sweep_seeds(seeds, &|| test().boxed_local())
    }

    #[track_caller]
    fn sweep_seeds(&self, seeds: Vec<u64>, test: Test<'_, serde_json::Value>) -> Table {
        let replay = Replay::new();
        let run = |Order { schedule, detail, .. }: &Order| {
            let mut builder = self.cell(&schedule.levels);
            let pinned = Some(schedule.clone()).filter(|it| it.fault_count() > 0);
            let pinned = pinned.or(builder.config.schedule.take());
            builder.config = Config { schedule: pinned, detail: *detail, ..builder.config };
            let seed = schedule.seed.unwrap_or(builder.config.seed);
            let execution = builder.execute_traced(seed, replay.command(schedule), test);
            let numbers = execution.result.as_ref().map_or_default(|value| numbers(value, ""));
            Trial { numbers, ..Trial::new(execution) }
        };
        self.perform(Job::Sweep(self.cells(), seeds), &run, &replay).0
    }

    /// Returns the minimal sets of levels, [operations](Sim::meanwhile) and faults that make `test` fail.
    ///
    /// It [searches](Builder::search) each combination of levels, with the builder's [budget](Builder::budget) for each.
    /// It then removes faults and skips operations until each one that is left is needed. It also tries each set with the
    /// other levels, and on the hosts whose names differ only in a number.
    ///
    /// # Panics
    /// With `ANATOMY_SCHEDULE`, it makes only that run, and then panics with the report.
    #[track_caller]
    pub fn cut_sets<T: Send>(&self, test: impl AsyncFn(Sim) -> Result<T> + Sync) -> CutSets {
        self.find_cut_sets(&|| test(Sim).map_ok(drop).boxed_local())
    }

    #[track_caller]
    fn find_cut_sets(&self, test: Test<'_, ()>) -> CutSets {
        let replay = Replay::new();
        let run = |order @ Order { schedule, .. }: &Order| {
            self.cell(&schedule.levels).run_order(order, replay.command(schedule), test)
        };
        self.perform(Job::CutSets(self.cells()), &run, &replay).1
    }

    /// Runs the schedule of a [`CutSet`](crate::CutSet) or of a control, with its levels. A factor that the schedule does
    /// not name has its first level. Like [`Builder::run`], it uses the test's own process.
    ///
    /// # Errors
    /// The run failed, or one of its faults no longer occurs.
    ///
    /// # Panics
    /// If the text is not a schedule, or has a level that this study lacks.
    #[track_caller]
    pub fn replay<T: Send>(
        &self,
        schedule: &str,
        test: impl AsyncFn(Sim) -> Result<T> + Sync,
    ) -> Result<Run<T>, Failure> {
        let schedule = parse(schedule);
        let mut builder = self.cell(&schedule.levels);
        builder.config.schedule = Some(schedule);
        builder.try_run(test)
    }

    #[track_caller]
    fn perform(&self, job: Job, run: &Runner<'_>, replay: &Replay) -> (Table, CutSets) {
        // An invalid level panics here, and not in each of its runs.
        self.cells().iter().for_each(|levels| _ = self.cell(levels));
        let subject = Subject {
            run,
            warm_up: &|| self.cell(&Levels::new()).warm_up(),
            identity: format!("{} {self:?}", Location::caller()),
            depends_on_chance: chance::has_read(),
            replay: None,
        };
        let config = self.builder.clone().with_requested_budget().config;
        if let Some(Schedule { levels, .. }) = replay.requested() {
            _ = self.cell(&levels);
            or_panic(driver::search(&config, &subject, replay, Job::Search));
            panic!("the run of ANATOMY_SCHEDULE has passed; unset it to get the study's result");
        }
        study::perform(&config, &subject, job)
    }

    /// Returns each combination of levels.
    fn cells(&self) -> Vec<Levels> {
        self.factors.iter().fold(vec![Levels::new()], |cells, (factor, levels)| {
            let extend = |cell: &Levels, level: &Level| {
                [&cell[..], &[(factor.clone(), level.name.clone())]].concat()
            };
            cells.iter().flat_map(|cell| levels.iter().map(|level| extend(cell, level))).collect()
        })
    }

    #[track_caller]
    fn cell(&self, levels: &Levels) -> Builder {
        let is_known = |(factor, level): &&(String, String)| {
            self.factors.iter().any(|it| it.0 == *factor && it.1.iter().any(|it| it.name == *level))
        };
        if let Some((factor, level)) = levels.iter().find(|it| !is_known(it)) {
            panic!("the schedule has {factor}={level}, but the study has {:?}", self.factors);
        }
        let factors = BTreeSet::from_iter(levels.iter().map(|it| &it.0));
        assert!(factors.len() == levels.len(), "the schedule has two levels for one factor");
        self.factors.iter().fold(self.builder.clone(), |builder, (factor, all)| {
            let named = all.iter().find(|it| levels.contains(&(factor.clone(), it.name.clone())));
            (named.unwrap_or(&all[0]).apply)(builder)
        })
    }
}
